"""Changes single settings in the text of a node.toml, and keeps the rest.

Users edit these files, so a setting may have other spaces or quotes than evmesh writes, or a comment.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

from evmesh.network.failures import Failure
from evmesh.node.primitives.encodings import EncodingError, decode_text

_STRING: Final = r""""(?:\\.|[^"\\\n])*+"|'[^'\n]*+'"""
# the last bracket is optional, so that many lists without an end do not each cost a search of the whole text
_LIST: Final = rf"""\[(?:{_STRING}|#.*+|[^\]"'#]++)*+\]?"""
_VALUE: Final = rf"(?:{_LIST}|{_STRING}|[^\s#]++)"


def read(path: Path) -> str:
    """The text of the file, in any encoding that a node reads, with line feeds as line ends. Raises Failure."""
    try:
        return decode_text(path.read_bytes()).replace("\r\n", "\n")
    except EncodingError as error:
        raise Failure(f"cannot read {path}: {error}") from None


def with_value(text: str, key: str, value: str) -> str:
    """The text with another value, written in TOML, for the first setting of this name."""
    return re.sub(rf"(?m)({_start_of(key)}){_VALUE}", lambda found: found[1] + value, text, count=1)


def with_port(text: str, key: str, port: int) -> str:
    """The text with another port in a setting that is an address."""
    return re.sub(rf"""(?m)({_start_of(key)}["'][^"'\n]*:)\d+""", rf"\g<1>{port}", text, count=1)


def with_setting(text: str, section: str, key: str, value: str) -> str:
    """Like ``with_value``, but adds the setting to its section if it is missing."""
    if re.search(rf"(?m){_start_of(key)}", text):
        return with_value(text, key, value)
    return re.sub(rf"(?m){_header_of(section)}.*", lambda found: f"{found[0]}\n{key} = {value}", text, count=1)


def without_section(text: str, section: str) -> str:
    """The text without a section and its settings."""
    return re.sub(rf"(?ms){_header_of(section)}.*?(?=^[ \t]*+\[|\Z)", "", text, count=1)


def _start_of(key: str) -> str:
    return rf"^[ \t]*+{key}[ \t]*+=[ \t]*+"


def _header_of(section: str) -> str:
    return rf"^[ \t]*+\[[ \t]*+{section}[ \t]*+\]"
