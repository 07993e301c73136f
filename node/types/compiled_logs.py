"""The compiled function that finds logs in a stored block and writes them as JSON, if the native machine is here."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, TypeAlias

LogsAsText: TypeAlias = tuple[int, int, bytes]
"""The number of logs, the bytes of their data, and their JSON objects with commas between them."""
SearchLogs: TypeAlias = Callable[[bytes, bytes, bytes, bytes, int, bytes, int, int, int], LogsAsText | None]
"""Returns None if the block is damaged. The arguments:

- the results of ``pack_template`` and ``pack_filter``
- the block's receipts and body as the database has them, and its number, hash and timestamp
- limits for the number of logs and for the bytes of their data; above a limit the text is empty
"""

functions: Final[list[SearchLogs]] = []
"""The function, or nothing."""


def use(search: SearchLogs) -> None:
    """Use this function."""
    functions[:] = [search]


def pack_template(text: bytes) -> bytes:
    """Split the JSON of a log at each %, which stands for a value. Each part follows a byte with its length."""
    return b"".join([bytes([len(part)]) + part for part in text.split(b"%")])


def pack_filter(addresses: Sequence[bytes], topics: Sequence[Sequence[bytes]]) -> bytes:
    """For the address and each topic: the number of alternatives, and these as sorted little-endian words."""
    parts = []
    for group in (addresses, *topics):
        words = sorted([int.from_bytes(entry, "little") for entry in group])
        parts += [len(words).to_bytes(8, "little"), *[word.to_bytes(32, "little") for word in words]]
    return b"".join(parts)
