"""The actions of the buttons. They call the same functions as the commands with these names.

An action is a JSON object: ``{"do": "partition", "groups": [["n0"], ["n1", "n2", "n3"]]}``. Unknown fields are
rejected.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial
from typing import Any, Final

from evmesh.network.cluster import fault_hands, fault_words, lies
from evmesh.network.cluster.process import ProcessRecord
from evmesh.network.cluster.reorg import bring_about, check_depth, sides_of
from evmesh.network.cluster.reports import braced, listed, take_reports
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import BadInput
from evmesh.network.faults.link_faults import partitions
from evmesh.network.faults.vocabulary import FaultAction
from evmesh.network.page.decoding import printable

DEPTH_MAX: Final = 32


class Actions:
    """The buttons of one network."""

    def __init__(self, run: RunDirectory) -> None:
        self._run = run
        self._known: dict[str, tuple[tuple[str, ...], Callable[[Mapping[str, Any]], str]]] = {
            "partition": (("groups",), self._partition),
            "heal": (("all",), self._heal),
            "link": (("source", "target", "delay_ms", "jitter_ms", "loss", "one_way", "clear"), self._link),
            "kill": (("node",), partial(self._signal, fault_hands.kill, "killed")),
            "pause": (("node",), partial(self._signal, fault_hands.pause, "paused")),
            "resume": (("node",), partial(self._signal, fault_hands.resume, "resumed")),
            "restart": (("node",), self._restart),
            "byz": (("node", "kind"), self._byz),
            "clear": (("node", "what"), self._clear),
            "reorg": (("depth",), self._reorg),
        }

    def fields(self) -> dict[str, tuple[str, ...]]:
        """The fields of each action."""
        return {name: fields for name, (fields, _) in self._known.items()}

    def do(self, wanted: Mapping[str, Any]) -> dict[str, str]:
        """Do the action and return a description: ``{"text": …}``.

        Raises BadInput and the errors of the called functions.
        """
        name = wanted.get("do")
        if not isinstance(name, str) or name not in self._known:
            raise BadInput(f"unknown action {str(name)[:40]!r}", f"known: {', '.join(self._known)}")
        fields, action = self._known[name]
        check_fields([key for key in wanted if key != "do"], fields)
        return {"text": action(wanted)}

    def _partition(self, wanted: Mapping[str, Any]) -> str:
        groups = wanted.get("groups")
        if not isinstance(groups, list) or len(groups) < 2 or not all(isinstance(group, list) for group in groups):
            raise BadInput("groups: expected at least two lists of nodes")
        fault_words.require_links(self._run)
        sides = [fault_words.node_list(self._run, ",".join(map(str, group))) for group in groups]
        fault_words.check_sides(self._run, sides)
        split = " | ".join(braced(side) for side in sides)
        fault_hands.cut(self._run, partitions(sides), f"partition {split}")
        quorum = fault_words.quorum_words(self._run, sides)
        return f"split: {split}" + (f", {quorum}" if quorum else "")

    def _heal(self, wanted: Mapping[str, Any]) -> str:
        healed, left = fault_hands.heal(self._run, _flag(wanted, "all"))
        text = f"healed: {'; '.join(healed)}" if healed else "there were no faults to end"
        return text + (f"; still on: {'; '.join(left)}" if left else "")

    def _link(self, wanted: Mapping[str, Any]) -> str:
        fault_words.require_links(self._run)
        source, target = self._node(wanted, "source"), self._node(wanted, "target")
        if source == target:
            raise BadInput(f"a link has two ends, and {source} is one node", "choose another")
        one_way, clear = _flag(wanted, "one_way"), _flag(wanted, "clear")
        both: dict[str, Any] = {"others": (target,), "one_way": one_way}
        faults: list[FaultAction] = []
        if delay := _number(wanted, "delay_ms", 600_000):
            faults.append(fault_words.action("delay", (source,), delay_ms=int(delay), **both))
        if jitter := _number(wanted, "jitter_ms", 600_000):
            faults.append(fault_words.action("jitter", (source,), jitter_ms=int(jitter), **both))
        if loss := _number(wanted, "loss", 1):
            faults.append(fault_words.action("loss", (source,), share=loss, **both))
        if not faults and not clear:
            raise BadInput("set a delay or a loss", "or clear the link")
        between = [(source, target)] if one_way else [(source, target), (target, source)]
        board = fault_hands.spoil(self._run, between, faults, clear=True)
        told = "; ".join(str(active) for active in board.faults if active.action in faults)
        return told or f"no fault on {source} {'->' if one_way else '<->'} {target}"

    def _signal(self, send: Callable[[RunDirectory, str], ProcessRecord], done: str, wanted: Mapping[str, Any]) -> str:
        node = self._node(wanted, "node")
        return f"{node} {done} (pid {send(self._run, node).pid})"

    def _restart(self, wanted: Mapping[str, Any]) -> str:
        node = self._node(wanted, "node")
        self._run.bug_file(node).unlink(missing_ok=True)  # as in the command: a bug must be selected at each start
        return f"{node} runs again (pid {fault_hands.restart(self._run, node).pid})"

    def _byz(self, wanted: Mapping[str, Any]) -> str:
        node, kind = self._node(wanted, "node"), wanted.get("kind")
        if not isinstance(kind, str):
            raise BadInput("kind: expected the name of a lie")
        name = lies.named(self._run, node, kind[:40])
        lies.check_heeded(node, name, fault_words.weights_of(self._run))
        lies.tell(self._run, node, name)
        return f"{node} is honest again" if name == lies.HONEST else f"{node} lies: {name}"

    def _clear(self, wanted: Mapping[str, Any]) -> str:
        node = self._node(wanted, "node")
        match wanted.get("what"):
            case "clock":
                fault_hands.right_clock(self._run, node)
                return f"the clock of {node} is right again"
            case "slow":
                fault_hands.forget(self._run, node, ["slow-node"])
                return f"{node} is as fast as before"
            case "disk":
                alive = fault_hands.free_disk(self._run, node)
                return f"{node} has no disk limit any more" + ("" if alive else "; it does not run")
        raise BadInput("what: expected clock, slow or disk")

    def _reorg(self, wanted: Mapping[str, Any]) -> str:
        depth = int(_number(wanted, "depth", DEPTH_MAX) or 1)
        reports = take_reports(self._run)
        check_depth(reports, depth)
        fault_words.require_links(self._run)
        done = bring_about(self._run, sides_of(reports), depth, lambda text: None)
        what = f"reorg on {listed(done.losers)}: {done.loss.depth} deep" if done.loss.depth else "no block was replaced"
        return f"{what}; #{done.after.finalized} is final on all nodes"

    def _node(self, wanted: Mapping[str, Any], key: str) -> str:
        name = wanted.get(key)
        if not isinstance(name, str):
            raise BadInput(f"{key}: expected the name of a node")
        return self._run.node(name[:40]).name


def check_fields(given: Iterable[object], known: Sequence[str]) -> None:
    """Raises BadInput for fields of a request that do not exist."""
    unknown = [printable(str(name), 40) for name in given if name not in known]
    if unknown:
        raise BadInput(f"there is no field {', '.join(unknown)}", f"it takes {', '.join(known) or 'none'}")


def _flag(wanted: Mapping[str, Any], key: str) -> bool:
    value = wanted.get(key, False)
    if not isinstance(value, bool):
        raise BadInput(f"{key}: expected true or false")
    return value


def _number(wanted: Mapping[str, Any], key: str, most: float) -> float | None:
    """A number from 0 to ``most``, or None if it is missing."""
    value = wanted.get(key)
    if value is None:
        return None
    if isinstance(value, bool) or not isinstance(value, int | float) or not 0 <= value <= most:
        raise BadInput(f"{key}: expected a number from 0 to {most:g}")
    return value
