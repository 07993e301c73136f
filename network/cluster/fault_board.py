"""The active faults of a running network, in a file that commands write and the link process reads.

``faults.json`` is in the run directory. A restarted link process finds the same faults, and ``evmesh why`` finds which
fault explains a problem.
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import field, replace
from pathlib import Path
from typing import Any, Final

from evmesh.network.cluster.process import locked, write_json
from evmesh.network.cluster.run_directory import deleted
from evmesh.network.failures import Failure
from evmesh.network.faults.kinds import BadPlan, Group, Unit, Value
from evmesh.network.faults.vocabulary import FaultAction
from evmesh.node.primitives.frozen import frozen

FILE_NAME: Final = "faults.json"
PAST: Final = ("lost-disk", "clock-jump")
_LOCK_NAME: Final = ".faults.lock"


@frozen
class ActiveFault:
    """An active fault. ``since_ms``: the wall time of its start."""

    action: FaultAction
    since_ms: int
    words: str = ""
    """The text for users. Empty: the default text of its kind."""

    @property
    def kind(self) -> str:
        """The name of its kind."""
        return self.action.kind

    @property
    def group(self) -> Group:
        """What it affects."""
        return self.action.what.group

    @property
    def clock(self) -> str:
        """The time of its start, such as ``14:02:11``; empty in virtual time."""
        return "" if not self.since_ms else time.strftime("%H:%M:%S", time.localtime(self.since_ms / 1000))

    def touches(self, node: str) -> bool:
        """Whether it affects this node, or one end of a connection."""
        return node in self.action.targets

    def only_on(self, links: Sequence[tuple[str, str]]) -> list[ActiveFault]:
        """This fault of links, reduced to these links (from, to): one fault for each sender."""
        rest = []
        for sender in dict.fromkeys(source for source, _ in links):
            others = tuple(target for source, target in links if source == sender)
            parameters = {**self.action.parameters, "others": others, "one_way": True}
            rest.append(ActiveFault(replace(self.action, targets=(sender,), parameters=parameters), self.since_ms))
        return rest

    def __str__(self) -> str:
        if self.words:
            return self.words
        given = self.action.parameters
        settings = [
            _amount(self.action.what.parameter(name).unit, value)
            for name, value in given.items()
            if not isinstance(value, bool | tuple)
        ]
        where = ",".join(self.action.targets) or "all"
        if "others" in given:
            where += f" {'->' if given.get('one_way') else '<->'} {','.join(self.action.nodes('others')) or 'all'}"
        return " ".join([self.kind, *settings, "of" if self.kind.startswith("clock") else "on", where])

    def to_json(self) -> dict[str, Any]:
        """JSON values."""
        return {"since_ms": self.since_ms, "words": self.words, **self.action.to_json()}

    @classmethod
    def from_json(cls, document: Mapping[str, Any]) -> ActiveFault:
        """The opposite of ``to_json``. Raises BadPlan, KeyError."""
        rest = {key: value for key, value in document.items() if key not in ("since_ms", "words")}
        return cls(FaultAction.from_json(rest), int(document["since_ms"]), str(document.get("words", "")))


@frozen
class Board:
    """All active faults, the oldest first. ``generation`` increases with each change."""

    generation: int = 0
    faults: tuple[ActiveFault, ...] = ()
    resets: Mapping[str, int] = field(default_factory=dict)
    """For each link ``n0>n1`` the generation in which its connections must be broken."""
    liars: tuple[str, ...] = ()
    """Nodes that have ever lied. Evidence from that time can convict them later."""

    def of_group(self, *groups: Group) -> list[ActiveFault]:
        """The faults that affect links, processes, …"""
        return [fault for fault in self.faults if fault.group in groups]

    @property
    def lasting(self) -> list[ActiveFault]:
        """The faults that continue. A lost disk is in the past, but the judge must know about it."""
        return [fault for fault in self.faults if fault.kind not in PAST]

    @property
    def has_slow_node(self) -> bool:
        """Whether the link process pauses and continues some node."""
        return any(fault.kind == "slow-node" for fault in self.faults)

    def on_node(self, node: str, kind: str) -> ActiveFault | None:
        """The latest fault of this kind on a node."""
        found = [fault for fault in self.faults if fault.kind == kind and fault.touches(node)]
        return found[-1] if found else None

    def kill_of(self, node: str) -> ActiveFault | None:
        """The fault with which a command has killed a node. None if no command has."""
        return self.on_node(node, "crash") or self.on_node(node, "kill-between-effects")

    def with_fault(self, action: FaultAction, words: str = "") -> Board:
        """A copy with another fault that starts now."""
        new_liars = action.targets if action.what.is_byzantine else ()
        liars = (*self.liars, *(node for node in new_liars if node not in self.liars))
        return replace(self, faults=(*self.faults, ActiveFault(action, now_ms(), words)), liars=liars)

    def cleared(self) -> Board:
        """A copy without faults. ``liars`` stays."""
        return Board(self.generation, liars=self.liars)

    def without(self, gone: Callable[[ActiveFault], bool]) -> Board:
        """A copy without the faults for which ``gone`` returns True."""
        return replace(self, faults=tuple(fault for fault in self.faults if not gone(fault)))

    def without_node(self, node: str, kinds: Iterable[str]) -> Board:
        """A copy without faults of these kinds on a node. Each of these affects a single node."""
        wanted = tuple(kinds)
        return self.without(lambda fault: fault.kind in wanted and fault.touches(node))

    def with_reset(self, links: Iterable[tuple[str, str]]) -> Board:
        """A copy in which the connections of these links must be broken once."""
        return replace(
            self, resets={**self.resets, **{f"{source}>{target}": self.generation + 1 for source, target in links}}
        )

    def to_json(self) -> dict[str, Any]:
        """JSON values."""
        return {
            "generation": self.generation,
            "faults": [fault.to_json() for fault in self.faults],
            "resets": dict(self.resets),
            "liars": list(self.liars),
        }


def _amount(unit: Unit, value: Value) -> str:
    if unit is Unit.PPM:
        return f"{value} ppm"
    if unit is Unit.SHARE and not isinstance(value, tuple):
        return f"{100 * value:g}%"
    return f"{value} {unit.value}" if unit is not Unit.COUNT else str(value)


def now_ms() -> int:
    """The wall time."""
    return time.time_ns() // 1_000_000


def read_board(directory: Path) -> Board:
    """The faults in a run directory, or none if there is no file. Raises Failure."""
    path = directory / FILE_NAME
    try:
        content = json.loads(path.read_text("utf-8"))
        return Board(
            int(content["generation"]),
            tuple(ActiveFault.from_json(entry) for entry in content["faults"]),
            {str(key): int(value) for key, value in content.get("resets", {}).items()},
            tuple(str(node) for node in content.get("liars", ())),
        )
    except FileNotFoundError:
        return Board()
    except (OSError, ValueError, KeyError, TypeError, AttributeError, BadPlan) as error:
        raise Failure(f"{path} cannot be used: {error}", f"remove it with: rm {path}") from None


def change_board(directory: Path, change: Callable[[Board], Board]) -> tuple[Board, Board]:
    """Replace the board by the result of ``change``. Only one command at a time can do this. Returns (before, after).

    Raises Failure.
    """
    try:
        with locked(directory / _LOCK_NAME):
            before = read_board(directory)
            after = replace(change(before), generation=before.generation + 1)
            write_json(directory / FILE_NAME, after.to_json())
    except FileNotFoundError:
        raise deleted(directory) from None
    return before, after
