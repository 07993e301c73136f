"""A page of the manual as a reader uses it: every command typed into one shell, every answer compared with the page.

Compared is the shape: numbers, hashes, times and names of networks and nodes may be others. A line ``…`` or ``⋮`` of
the page stands for any number of lines. A command that ends with another code than 0 is followed by ``echo $?``.
"""

import itertools
import os
import re
import subprocess
import time
from dataclasses import dataclass, field

from evmesh.network.cluster import network_names, ports
from evmesh.network.patience import patient

ELISION = ("…", "⋮")
STARTING = re.compile(r"evmesh up\b|scripts/run\b")
USUAL_PORTS = (*range(8545, 8549), *range(30303, 30307), 8600)
ANY_PORT = ("EVMESH_PORT", "EVMESH_P2P_PORT", "EVMESH_PAGE_PORT")
LOOKING = re.compile(r"evmesh (status|tree|why|watch|accounts|whatif)\b")
"""Commands that change nothing: what they tell may take a moment to come true."""
LOOKING_SECONDS = 60
FENCE = re.compile(r"^```(\w*)\n(.*?)^```$", re.M | re.S)
FILE_NAME = re.compile(r"# ([\w.-]+\.\w+)\n")

_ADJECTIVES, _ANIMALS = (words.replace(" ", "|") for words in (network_names._ADJECTIVES, network_names._ANIMALS))
_NODES = r"\bn\d+\b(?:(?:, ?| and |\|)n\d+\b)*"
_SHAPES = (
    (r"0x[0-9a-fA-F]+(?:…[0-9a-fA-F]*)?", "HASH"),
    (r"\b[0-9a-f]{32}\b", "DIGEST"),
    (
        rf"\b(?:{network_names._ADJECTIVES.replace(' ', '|')})-(?:{network_names._ANIMALS.replace(' ', '|')})\b",
        "NETWORK",
    ),
    (r"\b\d\d:\d\d:\d\d\b", "TIME"),
    (r"(?<![\w.])\d[\d,]*(?:\.\d+)? ?(?:ms|s|min)\b", "SPAN"),
    (_NODES, "NODES"),
    (r"\b(?:HASH, )*HASH\b", "HASH"),
    # of a block in the tree: which marks it has follows from the moment of the look
    (r"  (?:safe|justified|votes NODES)\b", ""),
    (r"\d[\d,]*(?:\.\d+)?", "NUMBER"),
    (r"\s+", " "),
)


@dataclass
class Step:
    """A file to write, or a command with the lines that the page shows below it."""

    text: str
    file: str = ""
    answer: list = field(default_factory=list)
    exit_code: int = 0


TWO_BRANCHES = Step("evmesh tree | grep '^├─ #'")
"""A reorg needs a block on each side of the split. Proposers are drawn at random, so this can take many slots."""


def steps_of(page):
    """What a reader of the page does, in order."""
    found = []
    for kind, text in FENCE.findall(page):
        if kind == "console":
            lines = iter(text.splitlines())
            for line in lines:
                if line == "$ echo $?":
                    found[-1].exit_code = int(next(lines))
                elif line.startswith("$ "):
                    found.append(Step(line[2:]))
                else:
                    found[-1].answer.append(line)
        elif name := FILE_NAME.match(text):
            found.append(Step(text, name[1]))
    return found


def shape(line):
    """A line without what differs from run to run."""
    for pattern, word in _SHAPES:
        line = re.sub(pattern, word, line)
    return line.strip()


def fits(page, said):
    """Whether an answer has the page's shape. Lines of one shape that follow each other count as one."""
    wanted, given = ([key for key, _ in itertools.groupby(map(shape, lines))] for lines in (page, said))
    marks = {shape(mark) for mark in ELISION}
    reached = {0}  # lines of the answer that may be behind us
    for one in wanted:
        if one in marks:
            reached = set(range(min(reached), len(given) + 1)) if reached else set()
        else:
            reached = {at + 1 for at in reached if at < len(given) and given[at] == one}
    return len(given) in reached


class Terminal:
    """One bash, as a reader has it open."""

    def __init__(self, folder, environment):
        self._bash = subprocess.Popen(
            ["bash", "--noprofile", "--norc"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            cwd=folder,
            env=environment,
        )

    def type(self, command):
        """(exit code, lines of standard output and error)."""
        end = f"--- {time.monotonic_ns()}"
        self._bash.stdin.write(f"{{ {command}\n}} </dev/null; printf '\\n%s %d\\n' '{end}' $?\n")
        self._bash.stdin.flush()
        lines = []
        for line in self._bash.stdout:
            if line.startswith(end):
                return int(line.split()[-1]), "".join(lines).removesuffix("\n").splitlines()
            lines.append(line)
        raise AssertionError(f"{command}: the shell has ended\n{''.join(lines)}")

    def choose_ports(self):
        """Let the next network be where the pages say, or anywhere while others are there.

        Beside other workers of pytest nobody can promise that a free port stays so.
        """
        free = "PYTEST_XDIST_WORKER" not in os.environ and all(ports.is_free("127.0.0.1", one) for one in USUAL_PORTS)
        self.type(f"unset {' '.join(ANY_PORT)}" if free else f"export {'=0 '.join(ANY_PORT)}=0")

    def close(self):
        """End it."""
        self._bash.stdin.close()
        self._bash.wait()
        self._bash.stdout.close()


def follow(page, terminal, replaced=()):
    """Do all that a page says. Raises AssertionError for the first command that answers otherwise."""
    for step in steps_of(page):
        text = step.text
        for old, new in replaced:
            text = re.sub(old, new, text)
        if step.file:
            code, said = terminal.type(f"cat > {step.file} <<'END OF FILE'\n{text}END OF FILE")
            assert code == 0, said
            continue
        if STARTING.match(text):
            terminal.choose_ports()
        if text.startswith("evmesh heal") and any(line.startswith("reorg on") for line in step.answer):
            _compare(TWO_BRANCHES, TWO_BRANCHES.text, terminal)
        _compare(step, text, terminal)


def _compare(step, text, terminal):
    """Type the text, and raise AssertionError unless it answers as the step shows."""
    deadline = time.monotonic() + patient(LOOKING_SECONDS)
    while True:
        code, said = terminal.type(text)
        good = code == step.exit_code and (not step.answer or fits(step.answer, said))
        if good or not LOOKING.match(text) or time.monotonic() > deadline:
            break
        time.sleep(1)
    assert good, "\n".join([f"$ {text}", *said, f"[exit code {code}]", "--- the page:", *step.answer])
