"""Finds the damage in a tar archive that ``tarfile`` does not report."""

from __future__ import annotations

import gzip
import tarfile
import zlib
from typing import Final

DAMAGE: Final = (tarfile.TarError, gzip.BadGzipFile, EOFError, zlib.error)
"""The errors that a damaged archive causes."""
PADDING_BYTES_MAX: Final = 16 * 2**20


def check_end(archive: tarfile.TarFile) -> None:
    """Read what follows the last member. Raises one of DAMAGE.

    ``tarfile`` stops before gzip's checksum, and it mistakes a damaged header for the end of the archive.
    """
    rest = archive.fileobj.read(PADDING_BYTES_MAX + 1)
    if any(rest[: tarfile.BLOCKSIZE]) or len(rest) > PADDING_BYTES_MAX:
        raise tarfile.ReadError("a header is damaged, or there is data after the end of the archive")
