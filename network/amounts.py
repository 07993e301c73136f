"""Amounts and durations as users write them: ``1eth``, ``0.5 ether``, ``20gwei``, ``7`` (wei), ``2min``."""

from __future__ import annotations

import re
from typing import Final

from evmesh.network.failures import BadInput
from evmesh.node.primitives.scalars import ETHER, GWEI, U256_MAX

_UNITS: Final = {"wei": 1, "gwei": GWEI, "nano": GWEI, "nanoether": GWEI, "eth": ETHER, "ether": ETHER}
_AMOUNT: Final = re.compile(r"([0-9][0-9_]*)(?:\.([0-9]+))?(?:e([+-]?[0-9]{1,3}))?\s*([a-z]*)")
_PREFIXED: Final = re.compile(r"0x[0-9a-f]+|0o[0-7]+|0b[01]+")
_AMOUNT_LENGTH_MAX: Final = 120
TIME_UNITS_MS: Final = {
    "ms": 1,
    **dict.fromkeys(("s", "sec", "secs", "second", "seconds"), 1000),
    **dict.fromkeys(("m", "min", "mins", "minute", "minutes"), 60_000),
    **dict.fromkeys(("h", "hour", "hours"), 3_600_000),
    **dict.fromkeys(("d", "day", "days"), 86_400_000),
}
"""The units of all durations that users write, in milliseconds."""


def parse_amount(text: str) -> int:
    """Parse an amount to wei. A number without a unit is in wei. Raises BadInput.

    Accepts the same as cast: ``1ether``, ``1e18``, ``0x10``; also in quotes.
    """
    plain = unquoted(text).lower() if len(text) <= _AMOUNT_LENGTH_MAX else ""
    if _PREFIXED.fullmatch(plain):
        return _checked(int(plain, 0), text)
    found = _AMOUNT.fullmatch(plain) if plain.isascii() else None
    if found is None or found[4] not in ("", *_UNITS):
        hint = "write it like 1eth, 0.5eth, 20gwei or 7 (wei)"
        raise BadInput(f"{text!r} is not an amount", f"{hint}, without a comma" if "," in text else hint)
    # exact integers, because Decimal rounds to 28 digits by default
    fraction, exponent = found[2] or "", int(found[3] or 0)
    numerator: int = int(found[1].replace("_", "") + fraction) * _UNITS.get(found[4], 1) * 10 ** max(exponent, 0)
    wei, rest = divmod(numerator, 10 ** (len(fraction) + max(-exponent, 0)))
    if rest:
        raise BadInput(f"{text!r} is not a whole number of wei", "use fewer decimals or a larger unit")
    return _checked(wei, text)


def parse_ether(text: str) -> int:
    """Parse an amount to wei. A number without a unit is in ether, as in other tools' options for balances.

    Raises BadInput.
    """
    plain = unquoted(text)
    if re.fullmatch(r"[0-9_]+(\.[0-9]+)?", plain):
        return parse_amount(f"{plain}eth")
    if not plain[-1:].isalpha() or _PREFIXED.fullmatch(plain.lower()):
        raise BadInput(f"{text!r} is not an amount", "a bare number is ether here; write it like 10, 0.5eth or 1e18wei")
    return parse_amount(plain)


def is_bare(text: str) -> bool:
    """Whether an amount has no unit, so that messages should say which one it is."""
    return unquoted(text)[-1:].isdigit() or unquoted(text).lower().startswith("0x")


def unquoted(text: str) -> str:
    """The text without spaces and quotes around it, which tables and shells can leave."""
    plain = text.strip()
    return plain[1:-1].strip() if len(plain) > 1 and plain[0] == plain[-1] and plain[0] in "\"'" else plain


def _checked(wei: int, text: str) -> int:
    if wei > U256_MAX:
        raise BadInput(f"{text!r} is more than 2^256 - 1 wei")
    return wei


def format_ether(wei: int, decimals: int | None = None) -> str:
    """The amount in ether as a decimal number, with 18 digits or at most ``decimals`` without trailing zeros."""
    whole, part = divmod(abs(wei), ETHER)
    sign = "-" if wei < 0 else ""
    text = f"{part:018}"
    if decimals is None:
        return f"{sign}{whole}.{text}"
    text = text[:decimals].rstrip("0")
    return f"{sign}{whole}.{text}" if text else f"{sign}{whole}"


def parse_seconds(text: str) -> int:
    """Parse a duration to milliseconds. A number without a unit is in seconds. Raises BadInput."""
    found = re.fullmatch(r"([0-9]{1,12}(?:\.[0-9]{1,6})?)\s*([a-z]*)", text.strip().lower())
    if found is None or found[2] not in ("", *TIME_UNITS_MS):
        raise BadInput(f"{text!r} is not a duration", "write it like 30, 1.5s or 2min")
    return round(float(found[1]) * TIME_UNITS_MS[found[2] or "s"])
