"""Changes single settings in the text of a node.toml, and keeps the rest.

Users edit these files, so a setting may have other spaces or quotes than evmesh writes, or a comment.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

from evmesh.network.user_files import text_of

_STRING: Final = r""""(?:\\.|[^"\\\n])*+"|'[^'\n]*+'"""
# the closing bracket is optional; otherwise a file with many unclosed lists would take quadratic time
_LIST: Final = rf"""\[(?:{_STRING}|#.*+|[^\]"'#]++)*+\]?"""
_VALUE: Final = rf"(?:{_LIST}|{_STRING}|[^\s#]++)"


def read(path: Path) -> str:
    """Read the file in any Unicode encoding, and change CRLF to LF. Raises BadInput."""
    return text_of(path.read_bytes(), path).replace("\r\n", "\n")


def with_value(text: str, key: str, value: str) -> str:
    """Replace the value of the first setting named ``key``. ``value`` is TOML, so a string needs its quotes."""
    return re.sub(rf"(?m)({_start_of(key)}){_VALUE}", lambda found: found[1] + value, text, count=1)


def with_port(text: str, key: str, port: int) -> str:
    """Replace the port of a ``host:port`` setting."""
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
