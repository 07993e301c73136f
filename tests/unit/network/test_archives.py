"""The end of a tar archive shows damage that ``tarfile`` does not report."""

import gzip
import io
import tarfile

import pytest

from evmesh.network import archives
from evmesh.network.vectors.fields import FixtureError
from evmesh.network.vectors.files import read_all

FILES = [(name, b'{"gas": 1}') for name in ("a.json", "b.json", "c.json")]


def tar():
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w") as archive:
        for name, content in FILES:
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    return file.getvalue()


def read(tmp_path, content):
    (tmp_path / "tests.tar").write_bytes(content)
    return list(read_all([tmp_path / "tests.tar"]))


@pytest.mark.parametrize(
    "content",
    [tar(), gzip.compress(tar(), mtime=0), tar()[:-4] + b"junk", tar()[: 6 * tarfile.BLOCKSIZE]],
    ids=["plain", "gzip", "padding of any bytes", "no end mark"],
)
def test_a_whole_archive_is_read(tmp_path, content):
    assert read(tmp_path, content) == FILES


@pytest.mark.parametrize(
    "content",
    [gzip.compress(tar(), compresslevel=0, mtime=0).replace(b": 1}", b": 2}", 1), tar().replace(b"b.json", b"x.json")],
    ids=["changed content", "changed header"],
)
def test_a_damaged_archive_is_refused(tmp_path, content):
    with pytest.raises(FixtureError, match="not a whole tar archive"):
        read(tmp_path, content)


def test_the_padding_has_a_limit(tmp_path):
    with pytest.raises(FixtureError, match="not a whole tar archive"):
        read(tmp_path, gzip.compress(tar() + bytes(archives.PADDING_BYTES_MAX), compresslevel=1))
