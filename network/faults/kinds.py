"""All kinds of faults: name, description, parameters, and whether they last.

The simulator and real networks use the same table. It does not say how to cause a fault; that code is in
``network/simulator`` and ``network/cluster``.
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Mapping
from enum import Enum
from pathlib import Path
from typing import Final, TypeAlias

from evmesh.network.failures import BadInput, nearest
from evmesh.network.say import say
from evmesh.node.primitives.frozen import frozen
from evmesh.node.types.engines import ENGINES, EngineFacts

Value: TypeAlias = int | float | bool | tuple[str, ...]
"""The value of a parameter. A tuple of strings has the names of nodes."""

BUG_FILE: Final = "evm-bug"
"""A file next to a node's node.toml with the name of the seeded bug of its EVM (evm_bugs.py)."""
CUTS: Final = ("partition", "one-way-partition", "bridge")
"""The kinds that cut links."""
GONE_WITH_THE_PROCESS: Final = ("crash", "kill-between-effects", "pause", "torn-log", "full-disk")
"""The kinds that end when a node is restarted."""
SHORT_LIES: Final = {
    "equivocate": "equivocating-proposer",
    "wrong-root": "wrong-state-root",
    "invalid-tx": "invalid-transaction",
    "withhold": "withheld-block",
    "silent": "silent-voter",
}
"""The short names in ``evmesh byz``. All other lies have the name of the fault."""


class BadPlan(BadInput, ValueError):
    """An invalid fault or plan. The message names the fault and says what to write."""


class Group(Enum):
    """What a fault affects."""

    PROCESS = "process"
    DISK = "disk"
    CLOCK = "clock"
    LINK = "link"
    BYZANTINE = "byzantine"


class Unit(Enum):
    """The unit of a parameter."""

    COUNT = "count"
    MILLISECONDS = "ms"
    BYTES = "bytes"
    BYTES_PER_SECOND = "bytes/s"
    PPM = "parts per million"
    SHARE = "share (0 to 1)"
    NODES = "node names"
    FLAG = "true or false"


@frozen
class Parameter:
    """A parameter of a kind. If ``default`` is None, it is required."""

    name: str
    unit: Unit
    default: Value | None
    text: str
    low: float = 0
    high: float = 10**9

    def checked(self, value: object) -> Value:
        """The value with the right type. Raises BadPlan."""
        if self.unit is Unit.NODES:
            if isinstance(value, list | tuple) and all(isinstance(name, str) for name in value):
                return tuple(value)
            raise BadPlan(f"{self.name}: expected a list of node names")
        if self.unit is Unit.FLAG:
            if isinstance(value, bool):
                return value
            raise BadPlan(f"{self.name}: expected true or false")
        if isinstance(value, bool) or not isinstance(value, int | float):
            raise BadPlan(f"{self.name}: expected a number ({self.unit.value})")
        if self.unit is not Unit.SHARE and not isinstance(value, int):
            raise BadPlan(f"{self.name}: expected a whole number ({self.unit.value})")
        high = min(self.high, 1) if self.unit is Unit.SHARE else self.high
        if not self.low <= value <= high:
            raise BadPlan(f"{self.name}: {value} is not in {self.low:g}..{high:g} ({self.unit.value})")
        return value


@frozen
class FaultKind:
    """A kind of fault. ``lasts``: whether it lasts until its end.

    Otherwise it happens once, and ``until_ms`` is ignored.
    """

    name: str
    group: Group
    text: str
    parameters: tuple[Parameter, ...] = ()
    lasts: bool = True
    needs_targets: bool = True

    @property
    def is_byzantine(self) -> bool:
        """Whether its targets count as faulty validators."""
        return self.group is Group.BYZANTINE

    def parameter(self, name: str) -> Parameter:
        """The parameter with this name. Raises BadPlan, which suggests the most similar name."""
        for parameter in self.parameters:
            if parameter.name == name:
                return parameter
        names = [parameter.name for parameter in self.parameters]
        known = f"it takes {', '.join(names) or 'nothing but times and targets'}"
        raise BadPlan(f"{self.name} has no {name!r}; {nearest(name, names, known)}")


_OTHERS: Final = Parameter("others", Unit.NODES, (), "the other ends of the links; empty: all other nodes")
_ONE_WAY: Final = Parameter("one_way", Unit.FLAG, False, "only the direction from targets to others")
_LINK: Final = (_OTHERS, _ONE_WAY)
_RATE: Final = Parameter("share", Unit.SHARE, 1.0, "the share of occasions on which it happens")


def _link(name: str, text: str, *parameters: Parameter) -> FaultKind:
    return FaultKind(name, Group.LINK, text, (*parameters, *_LINK), needs_targets=False)


def _byzantine(name: str, text: str, *parameters: Parameter) -> FaultKind:
    return FaultKind(name, Group.BYZANTINE, text, (_RATE, *parameters))


_ALL: Final = (
    FaultKind("crash", Group.PROCESS, "the process is killed (SIGKILL) and starts again when the fault ends"),
    FaultKind(
        "kill-between-effects",
        Group.PROCESS,
        "the process is killed between two effects of its engine: after signing, before sending, and so on",
        (Parameter("effects", Unit.COUNT, 3, "the number of effects before that", high=10_000),),
    ),
    FaultKind("pause", Group.PROCESS, "the process is paused (SIGSTOP); its connections stay open"),
    FaultKind("restart", Group.PROCESS, "the process is stopped and starts again at once", lasts=False),
    FaultKind(
        "slow-node",
        Group.PROCESS,
        "all computations of the node take longer",
        (Parameter("work_ms", Unit.MILLISECONDS, 200, "added to each piece of work", high=60_000),),
    ),
    FaultKind("lost-disk", Group.DISK, "the process is killed and its disk is empty when it starts again"),
    FaultKind("torn-log", Group.DISK, "a power failure: data without fsync is lost, the last write can be incomplete"),
    FaultKind(
        "full-disk",
        Group.DISK,
        "the disk is full",
        (Parameter("free_bytes", Unit.BYTES, 0, "the remaining free space", high=10**12),),
    ),
    FaultKind(
        "clock-offset",
        Group.CLOCK,
        "the wall clock has a constant offset",
        (Parameter("offset_ms", Unit.MILLISECONDS, None, "how far ahead; negative: behind", low=-(10**9)),),
    ),
    FaultKind(
        "clock-drift",
        Group.CLOCK,
        "clock and timers run too fast or too slow",
        (Parameter("ppm", Unit.PPM, None, "how much too fast; negative: too slow", low=-500_000, high=500_000),),
    ),
    FaultKind(
        "clock-jump",
        Group.CLOCK,
        "the wall clock jumps once",
        (Parameter("by_ms", Unit.MILLISECONDS, None, "how far forward; negative: back", low=-(10**9)),),
        lasts=False,
    ),
    FaultKind(
        "partition",
        Group.LINK,
        "targets and others cannot reach each other",
        (_OTHERS,),
    ),
    FaultKind(
        "one-way-partition",
        Group.LINK,
        "targets cannot send to others, but others can send to them",
        (_OTHERS,),
    ),
    FaultKind(
        "bridge",
        Group.LINK,
        "the network is split in two, and only targets can reach both sides",
        (Parameter("side", Unit.NODES, None, "the nodes of one side; all others are the other side"),),
    ),
    _link("delay", "frames take longer", Parameter("delay_ms", Unit.MILLISECONDS, None, "one way", high=600_000)),
    _link(
        "jitter",
        "frames take longer by a random time",
        Parameter("jitter_ms", Unit.MILLISECONDS, None, "at most, one way", high=600_000),
    ),
    _link("loss", "frames get lost", Parameter("share", Unit.SHARE, None, "of the frames")),
    _link("duplication", "frames arrive twice", Parameter("share", Unit.SHARE, None, "of the frames")),
    _link(
        "reorder",
        "frames arrive in another order",
        Parameter("share", Unit.SHARE, None, "of the frames"),
        Parameter("by_ms", Unit.MILLISECONDS, 50, "how much later, at most", high=600_000),
    ),
    _link(
        "slow-link",
        "the link transfers few bytes per second",
        Parameter("bytes_per_s", Unit.BYTES_PER_SECOND, None, "carried", low=1, high=10**12),
    ),
    _byzantine("equivocating-proposer", "signs two different proposals for one turn, and sends each to some nodes"),
    _byzantine("double-vote", "signs two different votes where only one is allowed, and sends each to some nodes"),
    _byzantine("surround-vote", "pos: signs a vote that surrounds an earlier one"),
    _byzantine("wrong-state-root", "proposes blocks with a wrong state root"),
    _byzantine("invalid-transaction", "proposes blocks with an invalid transaction"),
    _byzantine(
        "withheld-block",
        "does not send its proposals, or sends them late",
        Parameter("late_ms", Unit.MILLISECONDS, 0, "the delay; 0: never send them", high=600_000),
    ),
    _byzantine("silent-voter", "does not send its votes"),
    _byzantine("stale-replay", "sends old messages again"),
    FaultKind("amnesia", Group.BYZANTINE, "is killed, and forgets what it has signed"),
    FaultKind("twins", Group.BYZANTINE, "runs twice with one key; some nodes are connected to each"),
)

KINDS: Final[Mapping[str, FaultKind]] = {kind.name: kind for kind in _ALL}
BYZANTINE: Final = tuple(kind.name for kind in _ALL if kind.is_byzantine)


def lies_under(engine: EngineFacts) -> tuple[str, ...]:
    """The false behaviour that validators of an engine can have."""
    return tuple(name for name in BYZANTINE if name != "surround-vote" or engine.votes_span_epochs)


def warn_of_lies_without_effect(kinds: Iterable[str], engine: str) -> None:
    """Warn of lies that the engine's validators cannot tell. They are no error, so one plan can serve all engines."""
    for kind in dict.fromkeys(kinds):
        if kind in BYZANTINE and kind not in lies_under(ENGINES[engine]):
            say(f"warning: {kind} has no effect under {engine}", sys.stderr)


def lie_named(text: str, *others: str) -> str:
    """The kind of a lie, by its short or full name, or one of ``others``. Raises BadPlan."""
    name = SHORT_LIES.get(text, text)
    if name in others or name in BYZANTINE:
        return name
    lies = [name for name in BYZANTINE if name not in SHORT_LIES.values()]
    known = [*SHORT_LIES, *lies, *others]
    raise BadPlan(f"unknown lie {text!r}", nearest(text, known))


def bug_of(folder: Path) -> str:
    """The name of the seeded bug of a node's EVM; empty if there is none."""
    try:
        return (folder / BUG_FILE).read_text("ascii").strip()
    except OSError:
        return ""


def kind_named(name: object) -> FaultKind:
    """The kind with this name. Raises BadPlan, which suggests the most similar name."""
    kind = KINDS.get(name) if isinstance(name, str) else None
    if kind is None:
        raise BadPlan(f"there is no fault {name!r}; {nearest(str(name), KINDS)}")
    return kind
