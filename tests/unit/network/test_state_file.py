"""Files for ``anvil --load-state`` as people have them."""

import gzip
import json
from types import SimpleNamespace

import pytest

from evmesh.network import state_file
from evmesh.network.failures import BadInput
from evmesh.node.crypto.hashes import keccak256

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


def sent_accounts(accounts):
    """The accounts in the requests that load them, in their order."""
    requests = []
    state_file.load(SimpleNamespace(call=lambda _, dump: requests.append(dump)), {"accounts": accounts}, pytest.fail)
    parts = [json.loads(gzip.decompress(bytes.fromhex(dump[2:]))) for dump in requests]
    return [pair for part in parts for pair in part["accounts"].items()]


def test_the_progress_counts_the_parts_of_a_large_account(monkeypatch):
    monkeypatch.setattr(state_file, "SLOTS_AT_ONCE", 4)
    state, seen = {"accounts": {"0x" + "aa" * 20: {"storage": {hex(slot): "0x1" for slot in range(16)}}}}, []
    state_file.load(SimpleNamespace(call=lambda *request: True), state, pytest.fail, seen.append)
    assert seen == [25, 50, 75, 100]


def test_accounts_and_slots_are_loaded_in_the_order_of_their_tries(monkeypatch):
    monkeypatch.setattr(state_file, "SLOTS_AT_ONCE", 4)
    addresses = [bytes([number]) * 20 for number in range(10)]
    sent = sent_accounts({"0x" + address.hex(): {} for address in addresses})
    assert [name for name, _ in sent] == ["0x" + address.hex() for address in sorted(addresses, key=keccak256)]
    sent = sent_accounts({"0x" + "aa" * 20: {"storage": {hex(slot): "0x1" for slot in range(10)}}})
    slots = [int(slot, 16) for _, account in sent for slot in account["storage"]]
    assert slots == sorted(range(10), key=lambda slot: keccak256(slot.to_bytes(32)))


@pytest.mark.parametrize("name", ["", "nobody", "-1", "0x" + "ff" * 33])
def test_an_invalid_address_or_slot_reaches_the_node_that_refuses_it(name):
    accounts = {name: {"storage": {name: "0x1"}}}
    assert dict(sent_accounts(accounts)) == accounts


def test_the_later_spelling_of_a_slot_is_still_written_last():
    spellings = ["0x01", "0x1", "1"]
    [(_, account)] = sent_accounts({"0x" + "aa" * 20: {"storage": dict.fromkeys(spellings, "0x1")}})
    assert list(account["storage"]) == spellings
