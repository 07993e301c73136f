"""A long response is a list of pieces, because joining them would double the memory that it takes."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, TypeAlias

JOINED_BYTES_MAX: Final = 256 * 1024
"""Up to this size, joining a response takes less time than writing its pieces."""

Response: TypeAlias = bytes | list[bytes]
"""The text, or its pieces in order."""


class EncodedList(list[bytes]):
    """A method's result that is JSON text already. Each item has one or more values, with commas between them."""


def in_brackets(items: Sequence[Response], before: bytes = b"", after: bytes = b"") -> Response:
    """The JSON list of these texts, between ``before`` and ``after``."""
    pieces = [before + b"["]
    for item in items:
        pieces += (item, b",") if isinstance(item, bytes) else (*item, b",")
    if items:
        pieces.pop()
    pieces.append(b"]" + after)
    return pieces if size_of(pieces) > JOINED_BYTES_MAX else joined(pieces)


def size_of(response: Response) -> int:
    """Its length in bytes."""
    return len(response) if isinstance(response, bytes) else sum(map(len, response))


def joined(response: Response) -> bytes:
    """Its whole text."""
    return response if isinstance(response, bytes) else b"".join(response)


def pieces_of(response: Response) -> list[bytes]:
    """Its pieces; at least one."""
    return [response] if isinstance(response, bytes) else response


def portions_of(response: Response) -> Iterator[bytearray]:
    """Its text in parts of about JOINED_BYTES_MAX, for a writer that copies what it gets."""
    portion = bytearray()
    for piece in pieces_of(response):
        for start in range(0, len(piece), JOINED_BYTES_MAX):
            portion += piece[start : start + JOINED_BYTES_MAX]
            if len(portion) >= JOINED_BYTES_MAX:
                yield portion
                portion = bytearray()
    if portion:
        yield portion
