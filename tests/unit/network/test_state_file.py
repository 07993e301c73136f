"""Files for ``anvil --load-state`` as people have them."""

import gzip
import json

import pytest

from evmesh.network import state_file
from evmesh.network.failures import BadInput

STATE = {"accounts": {"0x" + "aa" * 20: {"nonce": 1, "balance": "0x7", "code": "0x", "storage": {}}}}
TEXT = json.dumps(STATE)
PACKED = gzip.compress(TEXT.encode(), mtime=0)


@pytest.mark.parametrize(
    "content",
    [
        TEXT.encode(),
        TEXT.encode("utf-8-sig"),
        TEXT.encode("utf-16"),
        b"// from a test\r\n" + TEXT.encode(),
        PACKED,
        b"0x" + PACKED.hex().encode() + b"\n",
        b'"0x' + PACKED.hex().encode() + b'"\r\n',
    ],
    ids=["plain", "mark", "utf-16", "comment", "gzip", "hex", "quoted hex"],
)
def test_a_state_in_each_form(tmp_path, content):
    path = tmp_path / "state"
    path.write_bytes(content)
    assert state_file.read(path) == STATE


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        (b"", "the file is empty"),
        (b'{"accounts": {},}', "remove the comma there"),
        (b"0x1f8", "odd length"),
        pytest.param(PACKED[:-9], "not a whole gzip file", id="cut off"),
        (b'{"alloc": {}}', 'lacks the object "accounts"'),
        (b"[]", 'lacks the object "accounts"'),
    ],
)
def test_a_mistake_names_the_file_and_the_cause(tmp_path, content, reason):
    path = tmp_path / "state.json"
    path.write_bytes(content)
    with pytest.raises(BadInput) as caught:
        state_file.read(path)
    assert "state.json" in str(caught.value)
    assert reason in f"{caught.value} {caught.value.hint}"
