"""A fault with its targets and times, and plans, which are lists of faults.

A plan file is JSON or TOML. Times are milliseconds after the start:

    {"faults": [{"at_ms": 5000, "kind": "loss", "targets": ["n0"], "share": 0.2, "until_ms": 9000}]}

    [[faults]]
    at_ms = 5000
    kind = "partition"
    targets = ["n0", "n1"]        # cut off from all others
    until_ms = 20000

The kinds and their parameters are in ``network/faults/kinds.py``.
"""

from __future__ import annotations

import difflib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from evmesh.network.failures import nearest
from evmesh.network.faults.kinds import KINDS, BadPlan, FaultKind, Unit, Value, kind_named
from evmesh.network.user_files import read_json, read_toml

PLAN_BYTES_MAX: Final = 16 * 1024 * 1024
TIME_MS_MAX: Final = 10**9
_OWN_FIELDS: Final = ("at_ms", "kind", "targets", "until_ms")


@dataclass(frozen=True)
class FaultAction:
    """One fault. ``until_ms`` None: it lasts until all faults are healed. Raises BadPlan."""

    at_ms: int
    kind: str
    targets: tuple[str, ...] = ()
    parameters: Mapping[str, Value] = field(default_factory=dict)
    until_ms: int | None = None

    def __post_init__(self) -> None:
        kind = kind_named(self.kind)
        _check_time("at_ms", self.at_ms)
        if self.until_ms is not None:
            _check_time("until_ms", self.until_ms)
            if not kind.lasts:
                raise BadPlan(f"{kind.name} happens once, so it cannot have until_ms")
            if self.until_ms <= self.at_ms:
                raise BadPlan(f"until_ms {self.until_ms} is not after at_ms {self.at_ms}")
        if kind.needs_targets and not self.targets:
            raise BadPlan(f"{kind.name} needs targets: a list of node names")
        given = {name: kind.parameter(name).checked(value) for name, value in self.parameters.items()}
        complete: dict[str, Value] = {}
        for parameter in kind.parameters:
            if parameter.name in given:
                complete[parameter.name] = given[parameter.name]
            elif parameter.default is not None:
                complete[parameter.name] = parameter.default
            else:
                raise BadPlan(f"{kind.name} needs {parameter.name}: {parameter.text} ({parameter.unit.value})")
        object.__setattr__(self, "parameters", complete)

    @property
    def what(self) -> FaultKind:
        """The kind of the fault."""
        return KINDS[self.kind]

    def number(self, name: str) -> int:
        """The value of an integer parameter."""
        value = self.parameters[name]
        assert isinstance(value, int), f"{self.kind}.{name} is no whole number"
        return value

    def share(self, name: str = "share") -> float:
        """The value of a parameter that is a probability."""
        value = self.parameters[name]
        assert isinstance(value, int | float), f"{self.kind}.{name} is no number"
        return float(value)

    def flag(self, name: str) -> bool:
        """The value of a boolean parameter."""
        return self.parameters[name] is True

    def nodes(self, name: str) -> tuple[str, ...]:
        """The value of a parameter with names of nodes."""
        value = self.parameters[name]
        assert isinstance(value, tuple), f"{self.kind}.{name} names no nodes"
        return value

    def named(self) -> tuple[str, ...]:
        """All nodes in targets and parameters, without duplicates."""
        names = list(self.targets)
        for value in self.parameters.values():
            if isinstance(value, tuple):
                names.extend(value)
        return tuple(dict.fromkeys(names))

    def without(self, gone: Iterable[str]) -> FaultAction | None:
        """The fault for a network without these nodes, or None if nothing remains."""
        left_out = dict.fromkeys(gone)

        def kept(names: tuple[str, ...]) -> tuple[str, ...]:
            return tuple(name for name in names if name not in left_out)

        parameters = {
            name: kept(value) if isinstance(value, tuple) else value for name, value in self.parameters.items()
        }
        targets = kept(self.targets)
        if self.targets and not targets:
            return None
        if any(value == () and self.parameters[name] != () for name, value in parameters.items()):
            return None  # an empty list would mean all nodes
        return replace(self, targets=targets, parameters=parameters)

    def to_json(self) -> dict[str, Any]:
        """JSON values. Omits parameters that have their default."""
        document: dict[str, Any] = {"at_ms": self.at_ms, "kind": self.kind}
        if self.targets:
            document["targets"] = list(self.targets)
        for parameter in self.what.parameters:
            value = self.parameters[parameter.name]
            if value != parameter.default:
                document[parameter.name] = list(value) if isinstance(value, tuple) else value
        if self.until_ms is not None:
            document["until_ms"] = self.until_ms
        return document

    @classmethod
    def from_json(cls, document: object) -> FaultAction:
        """The opposite of ``to_json``. Raises BadPlan."""
        if not isinstance(document, Mapping):
            raise BadPlan("expected an object with at_ms, kind and targets")
        if "kind" not in document:
            raise BadPlan("kind is missing: the name of a fault, one of " + ", ".join(KINDS))
        if "at_ms" not in document:
            raise BadPlan("at_ms is missing: milliseconds after the start")
        kind = kind_named(document["kind"])
        parameters = {}
        for name, value in document.items():
            if name not in _OWN_FIELDS:
                _check_field(kind, name)
                parameters[name] = value
        targets = document.get("targets", ())
        if not isinstance(targets, list | tuple) or not all(isinstance(name, str) for name in targets):
            raise BadPlan("targets: expected a list of node names")
        return cls(document["at_ms"], kind.name, tuple(targets), parameters, document.get("until_ms"))

    def __str__(self) -> str:
        """One line: ``5.0 s..9.0 s loss n0 share=0.2``."""
        until = "" if self.until_ms is None else f"..{self.until_ms / 1000:.1f} s"
        settings = []
        for parameter in self.what.parameters:
            value = self.parameters[parameter.name]
            if value != parameter.default:
                shown = ",".join(value) if isinstance(value, tuple) else value
                settings.append(f"{parameter.name}={shown}")
        words = [f"{self.at_ms / 1000:.1f} s{until}", self.kind, ",".join(self.targets) or "all", *settings]
        return " ".join(words)


@dataclass(frozen=True)
class Plan:
    """Faults, sorted by time."""

    actions: tuple[FaultAction, ...] = ()

    def __post_init__(self) -> None:
        ordered = sorted(enumerate(self.actions), key=lambda pair: (pair[1].at_ms, pair[0]))
        object.__setattr__(self, "actions", tuple(action for _, action in ordered))

    @property
    def end_ms(self) -> int:
        """The time at which the last fault has started, and all faults with an end have ended."""
        return max((max(action.at_ms, action.until_ms or 0) for action in self.actions), default=0)

    def byzantine(self) -> tuple[str, ...]:
        """The nodes that lie at some time. All others are honest."""
        return tuple(
            dict.fromkeys(name for action in self.actions if action.what.is_byzantine for name in action.targets)
        )

    def twins(self) -> dict[str, None]:
        """The nodes that run twice."""
        return dict.fromkeys(name for action in self.actions if action.kind == "twins" for name in action.targets)

    def check_names(self, names: Iterable[str]) -> None:
        """Raises BadPlan if the plan names an unknown node."""
        known = dict.fromkeys(names)
        for position, action in enumerate(self.actions):
            for name in action.named():
                if name not in known:
                    hint = nearest(name, known, f"there are {', '.join(known)}")
                    raise BadPlan(f"fault {position + 1} ({action.kind}): there is no node {name!r}; {hint}")

    def without(self, gone: Iterable[str]) -> Plan:
        """The plan for a network without these nodes."""
        names = tuple(gone)
        left = (action.without(names) for action in self.actions)
        return Plan(tuple(action for action in left if action is not None))

    def to_json(self) -> dict[str, Any]:
        """JSON values."""
        return {"faults": [action.to_json() for action in self.actions]}

    @classmethod
    def from_json(cls, document: object) -> Plan:
        """The opposite of ``to_json``. Raises BadPlan, which gives the number of the fault (from 1)."""
        if not isinstance(document, Mapping) or set(document) - {"faults"}:
            unknown = (
                ", ".join(repr(name) for name in document if name != "faults") if isinstance(document, Mapping) else ""
            )
            raise BadPlan('expected {"faults": [...]}' + (f"; unknown: {unknown}" if unknown else ""))
        listed = document.get("faults", [])
        if not isinstance(listed, list):
            raise BadPlan("faults: expected a list")
        actions = []
        for position, entry in enumerate(listed):
            try:
                actions.append(FaultAction.from_json(entry))
            except BadPlan as problem:
                raise BadPlan(f"fault {position + 1}: {problem}") from problem
        return cls(tuple(actions))


def read_plan(path: Path) -> Plan:
    """Read a plan file: TOML if its name ends in .toml, else JSON. Raises BadInput, which names the file."""
    document = (read_toml if path.suffix.lower() == ".toml" else read_json)(path, PLAN_BYTES_MAX)
    try:
        return Plan.from_json(document)
    except BadPlan as error:
        raise BadPlan(f"{path}: {error}") from error


def _check_time(name: str, value: object) -> None:
    if isinstance(value, bool) or not isinstance(value, int) or not 0 <= value <= TIME_MS_MAX:
        raise BadPlan(f"{name}: expected milliseconds, a whole number up to {TIME_MS_MAX}")


def _check_field(kind: FaultKind, name: object) -> None:
    if not isinstance(name, str):
        raise BadPlan(f"{name!r} is no name of a field")
    near = difflib.get_close_matches(name, _OWN_FIELDS, n=1, cutoff=0.75)
    if near and all(parameter.name != name for parameter in kind.parameters):
        raise BadPlan(f"{kind.name} has no {name!r}; did you mean {near[0]}?")
    kind.parameter(name)


__all__ = ["KINDS", "BadPlan", "FaultAction", "FaultKind", "Plan", "Unit", "Value", "kind_named", "read_plan"]
