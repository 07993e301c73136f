"""Hexadecimal in JSON-RPC: "data" has all bytes, "quantity" is a number without leading zeros (execution-apis)."""

from __future__ import annotations

from binascii import unhexlify
from typing import Final


class HexError(ValueError):
    """The text is not valid hexadecimal. The message says why, as in geth if geth has a message for it."""


def are_hex_digits(text: str) -> bool:
    """Whether the text has only hexadecimal digits. ``int`` would also take signs, spaces and underscores."""
    return not text.strip("0123456789abcdefABCDEF")


def to_data(data: bytes) -> str:
    """Bytes as hexadecimal with 0x."""
    return "0x" + data.hex()


to_quantity: Final = hex
"""A non-negative number as hexadecimal with 0x, without leading zeros."""


def from_data(text: object, size: int | None = None) -> bytes:
    """Decode hexadecimal with 0x and an even number of digits, to exactly ``size`` bytes if given."""
    if not isinstance(text, str):
        raise HexError("expected a hex string")
    if text[:2] not in ("0x", "0X"):
        raise HexError("hex string without 0x prefix" if text else "empty hex string")
    digits = text[2:]
    try:
        data = unhexlify(digits)  # bytes.fromhex would ignore spaces
    except ValueError:
        raise HexError("hex string of odd length" if len(digits) % 2 else "invalid hex string") from None
    if size is not None and len(data) != size:
        raise HexError(f"hex string has length {len(digits)}, want {size * 2}")
    return data


def from_quantity(text: object, bits: int = 256) -> int:
    """Decode a number of at most ``bits`` bits, with 0x and without leading zeros."""
    if not isinstance(text, str):
        raise HexError("expected a hex string")
    if text == "":
        raise HexError("empty hex string")
    if not text.startswith(("0x", "0X")):
        raise HexError("hex string without 0x prefix")
    digits = text[2:]
    if digits == "":
        raise HexError('hex string "0x"')
    if len(digits) > 1 and digits[0] == "0":
        raise HexError("hex number with leading zero digits")
    if len(digits) > bits // 4:
        raise HexError(f"hex number > {bits} bits")
    if not are_hex_digits(digits):
        raise HexError("invalid hex string")
    return int(digits, 16)
