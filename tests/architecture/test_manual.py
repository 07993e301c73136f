"""A README of one screen, one index, and pages that speak of today."""

import inspect
import re
from pathlib import Path

import pytest

from evmesh.network import manifest_values
from evmesh.network.faults.kinds import KINDS
from evmesh.network.python_reference import as_markdown
from evmesh.node import config

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "network" / "docs"
README_BYTES_MAX = 8_000
PAGES = sorted(path for room in ("node", "network", "tests") for path in (ROOT / room).rglob("*.md"))
HISTORY = re.compile(
    r"\bat commit\b|\bcommit [0-9a-f]{7,40}\b|\bbefore, \d|\(#\d+\)|(?<![…\w])(?=[a-f]*\d)(?=\d*[a-f])[0-9a-f]{7}\b"
)
VARIABLE = re.compile(r"\bEVMESH_[A-Z0-9_]*[A-Z]\b")
OF_OLDER_SCRIPTS = {"hot"}


def text_of(name):
    return (DOCS / name).read_text("utf-8")


def test_the_readme_is_short():
    assert (ROOT / "README.md").stat().st_size < README_BYTES_MAX


def test_the_readme_is_the_index_of_every_page():
    linked = re.findall(r"\]\(([^)#\s]+\.md)\)", (ROOT / "README.md").read_text("utf-8"))
    assert sorted(linked) == sorted(str(path.relative_to(ROOT)) for path in PAGES)


@pytest.mark.parametrize("path", [ROOT / "README.md", *PAGES], ids=lambda path: str(path.relative_to(ROOT)))
def test_no_page_is_a_diary(path):
    assert HISTORY.findall(path.read_text("utf-8")) == []


def test_a_diary_is_found():
    for words in ("`scripts/bench` at commit", "since 3eee5ed", "19 with its receipt; before, 43"):
        assert HISTORY.search(words), words
    assert not HISTORY.search("0xd6351db3…f40762, 1797616468 and feeded, 59c6f56d04617f2080a0c0a419d1c186")


@pytest.mark.parametrize("path", [ROOT / "README.md", *PAGES], ids=lambda path: str(path.relative_to(ROOT)))
def test_no_command_has_a_comment(path):
    """On a Mac the shell is zsh, which by default passes a typed comment to the command as arguments."""
    page = path.read_text("utf-8")
    scripts = "".join(re.findall(r"^```(?:sh|bash|shell)\n(.*?)^```$", page, re.M | re.S))
    commands = [*re.findall(r"^\$ .*", page, re.M), *scripts.splitlines()]
    assert [command for command in commands if re.search(r"(^|\s)# ", command)] == []


def test_the_page_on_python_is_of_today():
    assert text_of("PYTHON.md") == as_markdown(), "python -m evmesh.network.python_reference > network/docs/PYTHON.md"


def test_every_setting_is_told():
    page = text_of("SETTINGS.md")
    keys = {*manifest_values.READERS, *manifest_values.NODE_READERS} - OF_OLDER_SCRIPTS
    for section in config._SECTIONS.values():
        keys |= {*inspect.signature(section).parameters} - OF_OLDER_SCRIPTS
    assert [key for key in sorted(keys) if f"`{key}`" not in page] == []


def test_every_fault_is_told():
    rows = {row[1]: row[0] for row in re.findall(r"^(\| `([\w-]+)` \|.*)$", text_of("FAULTS.md"), re.M)}
    for kind in KINDS.values():
        assert kind.text in rows[kind.name]
        own = [one.name for one in kind.parameters if one.name not in ("others", "one_way", "share")]
        assert [name for name in own if f"`{name}`" not in rows[kind.name]] == []


def test_every_variable_is_told():
    page = text_of("SETTINGS.md")
    settings = {f"EVMESH_{key.upper()}" for key in manifest_values.READERS}
    sources = [path for room in ("node", "network", "scripts/src") for path in (ROOT / room).rglob("*.py")]
    read = {name for path in sources for name in VARIABLE.findall(path.read_text("utf-8"))} - settings
    assert [name for name in sorted(read) if name not in page] == []


@pytest.mark.parametrize("path", [ROOT / "README.md", *PAGES], ids=lambda path: str(path.relative_to(ROOT)))
def test_links_to_a_heading_find_it(path):
    for target, heading in re.findall(r"\]\((?!https?:)([^)#\s]*)#([^)\s]+)\)", path.read_text("utf-8")):
        page = (path.parent / target if target else path).read_text("utf-8")
        assert heading in {anchor(title) for title in re.findall(r"^#+ (.+)$", page, re.M)}, f"{target}#{heading}"


def anchor(title):
    """Of a heading, as GitHub makes it."""
    return re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-")
