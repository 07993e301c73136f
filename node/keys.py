"""Reads and writes key files: 32 bytes as hexadecimal, in a file that only its owner can read."""

from __future__ import annotations

import os
import stat
from pathlib import Path
from typing import Final

from evmesh.node.primitives.encodings import EncodingError, decode_text
from evmesh.node.runtime.platform import system

KEYS_MAX: Final = 1024
NEW_KEYS_FILE: Final = "new-keys"
"""An empty file with this name in the folder of a new database says that the node's keys have signed nothing yet."""


class KeyFileError(ValueError):
    """The file is not a valid key file. The message never contains the key."""


def read_key(path: Path, private: bool = True) -> bytes:
    """Read the key (32 bytes) in ``path``. Raises KeyFileError.

    ``private``: only its owner may be able to read the file. A secret that two programs share may belong to two users.
    """
    try:
        mode = path.stat().st_mode
        text = decode_text(path.read_bytes()).strip().removeprefix("0x")
    except (OSError, EncodingError):
        raise KeyFileError(f"cannot read key file {path}") from None
    if private and stat.S_IMODE(mode) & 0o077 and not system.IS_WINDOWS:
        raise KeyFileError(f"key file {path} is readable by others; run: chmod 600 {path}")
    try:
        key = bytes.fromhex(text)
    except ValueError:
        raise KeyFileError(f"key file {path} does not hold hex") from None
    if len(key) != 32 or not any(key):
        raise KeyFileError(f"key file {path} must hold 32 bytes, not all zero")
    return key


def read_keys(path: Path) -> list[bytes]:
    """Read several keys, one per line. Raises KeyFileError."""
    try:
        lines = decode_text(path.read_bytes()).split()
        keys = [bytes.fromhex(line.removeprefix("0x")) for line in lines[:KEYS_MAX]]
    except (OSError, ValueError):
        raise KeyFileError(f"cannot read keys from {path}") from None
    if any(len(key) != 32 or not any(key) for key in keys):
        raise KeyFileError(f"key file {path} must hold 32 bytes in hex a line, not all zero")
    return keys


def write_key(path: Path, key: bytes) -> None:
    """Write a new file with mode 0600. Raises FileExistsError if it exists: keys are never overwritten."""
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    with os.fdopen(descriptor, "w", encoding="ascii") as file:
        file.write(key.hex() + "\n")
        file.flush()
        os.fsync(file.fileno())
