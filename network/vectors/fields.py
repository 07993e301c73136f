"""Reads and checks JSON from any source. Each error names the field and the problem."""

from __future__ import annotations

import string
from collections.abc import Mapping, Sequence
from typing import Any, Final

import orjson

from evmesh.node.execution.fees import BLOB_FEE_EXPONENT_MAX
from evmesh.node.primitives.encodings import EncodingError, decode_text
from evmesh.node.primitives.scalars import Address, Hash32

DIGITS_MAX: Final = 80
"""For numbers as text. A 256-bit number has 78 decimal digits."""
SHOWN_MAX: Final = 40
"""The number of characters of an invalid value that a message shows."""
NAME_MAX: Final = 160
"""The maximum number of characters of a name in a message."""
_HEX_DIGITS: Final = frozenset(string.hexdigits)


def cut(name: str) -> str:
    """Cut a name for a message, because keys in a file can have any length."""
    return name if len(name) <= NAME_MAX else f"{name[:NAME_MAX]}…"


class FieldError(ValueError):
    """A field is invalid."""

    def __init__(self, field: str, why: str) -> None:
        field = cut(field)
        super().__init__(f"{field}: {why}" if field else why)
        self.field = field
        self.why = why


class FixtureError(Exception):
    """An input file is invalid. The message names the file, the case, the field and the problem."""

    def __init__(self, file: str, case: str, field: str, why: str) -> None:
        case = cut(case)
        super().__init__(": ".join(part for part in (file, case, field, why) if part))
        self.file = file
        self.case = case
        self.field = field
        self.why = why

    def __reduce__(self) -> tuple[type[FixtureError], tuple[str, str, str, str]]:
        """So that the error can be passed between processes."""
        return FixtureError, (self.file, self.case, self.field, self.why)


def parse_json(content: bytes) -> Any:
    """Decode JSON. Raises FieldError with the position of the mistake. The parser limits the nesting."""
    try:
        return orjson.loads(content)
    except orjson.JSONDecodeError as error:
        problem = error
    try:
        text = decode_text(content)  # editors can use another encoding or write a byte order mark
        if text.encode() != content:
            return orjson.loads(text)
    except (EncodingError, orjson.JSONDecodeError) as error:
        raise FieldError("", f"not JSON: {error}") from None
    raise FieldError("", f"not JSON: {problem}")


def shown(value: object) -> str:
    """An invalid value for a message, cut if it is long."""
    text = repr(value)
    return text if len(text) <= SHOWN_MAX else f"{text[:SHOWN_MAX]}… ({len(text)} characters)"


def mapping(value: object, field: str) -> Mapping[str, Any]:
    """A JSON object."""
    if not isinstance(value, dict):
        raise FieldError(field, f"expected an object, found {shown(value)}")
    return value


def sequence(value: object, field: str, length: int | None = None) -> Sequence[Any]:
    """A JSON array, with exactly ``length`` items if given."""
    if not isinstance(value, list):
        raise FieldError(field, f"expected an array, found {shown(value)}")
    if length is not None and len(value) != length:
        raise FieldError(field, f"expected {length} items, found {len(value)}")
    return value


def text(value: object, field: str) -> str:
    """A JSON string."""
    if not isinstance(value, str):
        raise FieldError(field, f"expected a string, found {shown(value)}")
    return value


def member(holder: Mapping[str, Any], key: str, field: str) -> Any:
    """A required member. ``field``: the name of the object, for messages."""
    if key not in holder or holder[key] is None:
        raise FieldError(f"{field}.{key}" if field else key, "missing")
    return holder[key]


def number(value: object, field: str, bits: int = 256) -> int:
    """A non-negative number of at most ``bits`` bits, as JSON number, decimal text, or hexadecimal text with 0x."""
    if isinstance(value, bool) or not isinstance(value, int | str):
        raise FieldError(field, f"expected a number, found {shown(value)}")
    if isinstance(value, int):
        found = value
    else:
        digits = value[2:] if value.startswith(("0x", "0X")) else value
        if not digits and value:
            found = 0
        else:
            if len(digits.lstrip("0")) > DIGITS_MAX:
                raise FieldError(field, f"a number of {len(digits)} digits")
            if not digits.isascii() or not all(digit in _HEX_DIGITS for digit in digits):
                raise FieldError(field, f"expected a number, found {shown(value)}")
            try:
                found = int(digits, 16 if len(digits) != len(value) else 10)
            except ValueError:
                raise FieldError(field, f"expected a number, found {shown(value)}") from None
    if not 0 <= found < 1 << bits:
        raise FieldError(field, f"{shown(value)} is not a number of {bits} bits")
    return found


def data(value: object, field: str, size: int | None = None) -> bytes:
    """Hexadecimal bytes with or without 0x, exactly ``size`` if given."""
    digits = text(value, field)
    digits = digits[2:] if digits.startswith(("0x", "0X")) else digits
    try:
        if not digits.isascii() or any(character.isspace() for character in digits):
            raise ValueError
        found = bytes.fromhex(digits)
    except ValueError:
        raise FieldError(field, f"expected hex bytes, found {shown(value)}") from None
    if size is not None and len(found) != size:
        raise FieldError(field, f"expected {size} bytes, found {len(found)}")
    return found


def address(value: object, field: str) -> Address:
    """An address of 20 bytes."""
    return Address(data(value, field, 20))


def word(value: object, field: str) -> Hash32:
    """A value of 32 bytes. Shorter text is a number."""
    return Hash32(number(value, field).to_bytes(32, "big"))


def excess_blob_gas(value: object, field: str, fraction: int) -> int:
    """An excess blob gas. Rejects values whose fee exceeds 256 bits."""
    found = number(value, field, 64)
    if found > BLOB_FEE_EXPONENT_MAX * fraction:
        raise FieldError(field, f"{found} makes a blob fee of more than 256 bits")
    return found
