"""Files of users: reads them, decodes their text and reports what is wrong; writes them whole or not at all."""

from __future__ import annotations

import json
import os
import re
import shutil
import tomllib
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, BinaryIO, Final

from evmesh.network.failures import BadInput
from evmesh.node.primitives import foreign_json
from evmesh.node.primitives.encodings import EncodingError, decode_text

_PART_BYTES: Final = 4 * 2**20
_COMMENTS: Final = re.compile(r'"(?:[^"\\]|\\.)*"|//[^\n]*|/\*.*?\*/', re.DOTALL)
"""Strings and comments. Besu accepts comments in JSON; a string can contain the same characters."""
_CURLY_QUOTES: Final = "“”„‟«»"

Pairs = Callable[[list[tuple[str, Any]]], Any]
"""Makes an object from its members, in the order of the file."""


def read_bytes(path: Path, bytes_max: int) -> bytes:
    """Read a whole file. Raises BadInput if that is not possible, or if it is too large (a device can have no end)."""
    parts: list[bytes] = []
    left = bytes_max
    try:
        with path.open("rb") as file:
            while part := file.read(_PART_BYTES):
                left -= len(part)
                if left < 0:
                    raise BadInput(f"{path} is larger than {bytes_max} bytes")
                parts.append(part)
        return b"".join(parts)
    except OSError as error:
        raise BadInput(f"{path} cannot be read: {error.strerror or error}") from None
    except MemoryError:
        raise _too_large(path) from None


def read_text(path: Path, bytes_max: int) -> str:
    """Read a text file in any Unicode encoding, with or without a byte order mark. Raises BadInput."""
    return text_of(read_bytes(path, bytes_max), path)


def text_of(data: bytes, path: Path) -> str:
    """As ``read_text``, for the content of a file."""
    try:
        return decode_text(data)
    except EncodingError as error:
        raise BadInput(f"{path}: {error}") from None
    except MemoryError:
        raise _too_large(path) from None


def read_json(path: Path, bytes_max: int, pairs: Pairs | None = None) -> Any:
    """Read a JSON file. Large numbers are exact, nesting is limited, and comments are ignored. Raises BadInput."""
    return json_of(read_text(path, bytes_max), path, pairs)


def json_of(text: str, path: Path, pairs: Pairs | None = None) -> Any:
    """As ``read_json``, for the text of a file."""
    try:
        try:
            return foreign_json.loads(text, object_pairs_hook=pairs, parse_constant=_no_number)
        except json.JSONDecodeError as error:
            plain = _COMMENTS.sub(_without_comment, text) if "//" in text or "/*" in text else text
            if plain == text:
                raise BadInput(f"{path} is not JSON: {error}", _hint(text, error.pos)) from None
            return foreign_json.loads(plain, object_pairs_hook=pairs, parse_constant=_no_number)
    except RecursionError:
        raise BadInput(f"{path} is not JSON: nested too deeply") from None
    except MemoryError:
        raise _too_large(path) from None
    except ValueError as error:
        raise BadInput(f"{path} is not JSON: {error}") from None


def _without_comment(found: re.Match[str]) -> str:
    """Remove a comment, but not its line feeds, so that line numbers in messages are right. Keep strings."""
    return found[0] if found[0].startswith('"') else " " + "\n" * found[0].count("\n")


def _hint(text: str, position: int) -> str:
    if not text.strip():
        return "the file is empty"
    if text.lstrip().startswith("```"):
        return "remove the lines with ```"
    if any(quote in text for quote in _CURLY_QUOTES):
        return 'use straight quotes: "'
    # Python 3.12 names the place of the closing bracket, 3.13 that of the comma before it.
    return "remove the comma there" if re.search(r",\s*[\]}]?$", text[: position + 1]) else ""


def read_toml(path: Path, bytes_max: int) -> dict[str, Any]:
    """Read a TOML file. Raises BadInput."""
    text = re.sub("\r\n?", "\n", read_text(path, bytes_max))
    try:
        return tomllib.loads(text)
    except RecursionError:
        raise BadInput(f"{path} is not TOML: nested too deeply") from None
    except ValueError as error:
        raise BadInput(f"{path} is not TOML: {error}") from None


@contextmanager
def writing(path: Path) -> Iterator[BinaryIO]:
    """Write a file, which appears when it is whole. It keeps its mode, and a link to it stays. Raises OSError."""
    if path.exists() and not path.is_file():  # write into a pipe or a device, because a rename would replace it
        with path.open("wb") as file:
            yield file
        return
    target = Path(os.path.realpath(path))
    part = target.with_name(f".{target.name}.part-{os.getpid()}")
    try:
        with part.open("wb") as file:
            with suppress(OSError):  # the file is new, or its file system has no modes
                shutil.copymode(target, part)
            yield file
        part.replace(target)
    except OSError as error:
        if error.filename == str(part):
            error.filename = str(path)
        raise
    finally:
        with suppress(OSError):
            part.unlink()


def number_of(value: object, default: int) -> int:
    """A number from a JSON file, or from decimal or hexadecimal text. ``default`` for other values."""
    try:
        return value if isinstance(value, int) else int(str(value), 16 if str(value)[:2] in ("0x", "0X") else 10)
    except ValueError:
        return default


def _too_large(path: Path) -> BadInput:
    return BadInput(f"{path} is too large for the available memory", "free some memory, or raise the limit (ulimit -v)")


def _no_number(text: str) -> Any:
    raise ValueError(f"{text} is no number")
