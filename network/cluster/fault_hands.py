"""Starts and ends faults on a running network.

Commands and plans both use this. A fault is written to the board before it starts, and removed after it has ended, so
that ``evmesh why`` always finds the cause of a problem.
"""

from __future__ import annotations

import contextlib
import signal
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Final

from evmesh.network.cluster import byzantine, companion, node_disk, process
from evmesh.network.cluster.fault_board import ActiveFault, Board, change_board
from evmesh.network.cluster.process import ProcessRecord, send_signal
from evmesh.network.cluster.readiness import wait_until
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.cluster.supervisor import restart_node
from evmesh.network.cluster.turns import changing_node
from evmesh.network.failures import Failure
from evmesh.network.faults.kinds import (
    BYZANTINE,
    CUTS,
    GONE_WITH_THE_PROCESS,
    KINDS,
    Group,
    warn_of_lies_without_effect,
)
from evmesh.network.faults.link_faults import Link, spoiled_links
from evmesh.network.faults.steered_clock import CLOCK_FILE, Steering, read_steering, steer
from evmesh.network.faults.vocabulary import FaultAction

STOP_SECONDS: Final = 10.0


def carry_out(run: RunDirectory, board: Board) -> None:
    """Make the link process apply the board, if it runs or must run."""
    runs = companion.record_of(run, companion.COMPANION_LINKS) is not None
    if (runs or companion.needs_link_process(run)) and run.running():
        companion.apply(run, board)


def note(run: RunDirectory, fault: FaultAction, replaces: Iterable[str] = ()) -> None:
    """Add a fault to the board. A fault on single nodes replaces earlier ones of its kind and of ``replaces``."""
    kinds = (fault.kind, *replaces)

    def change(board: Board) -> Board:
        if fault.what.group is not Group.LINK:
            for node in fault.targets:
                board = board.without_node(node, kinds)
        return board.with_fault(fault)

    _, board = change_board(run.path, change)
    carry_out(run, board)


def forget(run: RunDirectory, node: str, kinds: Iterable[str]) -> list[ActiveFault]:
    """Remove the faults of a node from the board, and return them."""
    wanted = tuple(kinds)
    before, board = change_board(run.path, lambda board: board.without_node(node, wanted))
    gone = [fault for fault in before.faults if fault not in board.faults]
    if gone:
        carry_out(run, board)
    if any(fault.kind == "slow-node" for fault in gone) and board.on_node(node, "pause") is None:
        _continue(run, node)
    return gone


def _continue(run: RunDirectory, node: str) -> None:
    """Send SIGCONT to a node. A slow node needs it too if the link process has died while it held the node paused."""
    record = run.record(node)
    if record is not None:
        send_signal(record, signal.SIGCONT)


def running_node(run: RunDirectory, name: str) -> ProcessRecord:
    """The process of a node. Raises BadInput if the node does not exist, Failure if it does not run."""
    run.node(name)
    record = run.record(name)
    if record is None or not record.alive:
        raise Failure(f"{name} is not running", f"start it with: evmesh restart {name}")
    return record


# ---- links


def cut(run: RunDirectory, faults: Sequence[FaultAction], words: str) -> None:
    """Replace all cuts between nodes by these. ``words``: the text for users. Raises Failure."""

    def change(board: Board) -> Board:
        board = board.without(lambda fault: fault.kind in CUTS)
        for fault in faults:
            board = board.with_fault(fault, words)
        return board

    _, board = change_board(run.path, change)
    carry_out(run, board)


def heal(run: RunDirectory, everything: bool = False) -> tuple[list[str], list[str]]:
    """End all faults of links, and with ``everything`` also pauses, slow nodes and wrong clocks.

    Returns texts for (ended faults, remaining faults). Raises Failure.
    """

    def ends(fault: ActiveFault) -> bool:
        lasting = fault.kind in ("slow-node", "pause") or fault.group is Group.CLOCK
        return fault.group is Group.LINK or (everything and lasting)

    before, board = change_board(run.path, lambda board: board.without(ends))
    carry_out(run, board)
    for fault in before.faults:
        for node in fault.action.targets if ends(fault) else ():
            if fault.kind in ("pause", "slow-node"):
                _continue(run, node)
            elif fault.group is Group.CLOCK:
                steer(run.node_dir(node) / CLOCK_FILE, 0, 0)
    healed = list(dict.fromkeys(str(fault) for fault in before.faults if ends(fault)))
    return healed, list(dict.fromkeys(str(fault) for fault in board.lasting))


def spoil(
    run: RunDirectory, between: Sequence[Link], faults: Sequence[FaultAction], clear: bool = False, reset: bool = False
) -> Board:
    """Start faults on links. They replace faults of the same kind that are on no other links.

    ``between``: the links (from, to). ``clear``: first end all faults on them. ``reset``: break their connections once.
    Cuts stay. Returns the new board. Raises Failure.
    """
    names = run.node_names()
    kinds = [fault.kind for fault in faults]

    def left_of(fault: ActiveFault) -> list[ActiveFault]:
        touched = spoiled_by(fault, names)
        elsewhere = [link for link in touched if link not in between]
        if elsewhere != touched and (clear or (fault.kind in kinds and not elsewhere)):
            return fault.only_on(elsewhere)
        return [fault]

    def change(board: Board) -> Board:
        board = replace(board, faults=tuple(left for fault in board.faults for left in left_of(fault)))
        for fault in faults:
            board = board.with_fault(fault)
        return board.with_reset(between) if reset else board

    _, board = change_board(run.path, change)
    carry_out(run, board)
    return board


def spoiled_by(fault: ActiveFault, names: Sequence[str]) -> list[Link]:
    """The links that a fault delays, loses or slows down. Empty for a cut."""
    return [] if fault.group is not Group.LINK or fault.kind in CUTS else spoiled_links(fault.action, names)


# ---- processes


def kill(run: RunDirectory, node: str) -> ProcessRecord:
    """Kill a node (SIGKILL), as in a crash. Raises Failure."""
    record = running_node(run, node)
    note(run, FaultAction(0, "crash", (node,)), ["pause"])
    process.kill_all([record])
    return record


def pause(run: RunDirectory, node: str) -> ProcessRecord:
    """Pause a node (SIGSTOP). Raises Failure."""
    record = running_node(run, node)
    note(run, FaultAction(0, "pause", (node,)))
    if not send_signal(record, signal.SIGSTOP):
        raise Failure(f"{node} has just ended", f"start it with: evmesh restart {node}")
    # SIGSTOP takes effect when the process is next scheduled, and until then it counts as running
    wait_until(lambda: record.paused or not record.alive, STOP_SECONDS, f"{node} paused")
    return record


def resume(run: RunDirectory, node: str) -> ProcessRecord:
    """Continue a paused node (SIGCONT). Raises Failure."""
    record = running_node(run, node)
    if not send_signal(record, signal.SIGCONT):
        raise Failure(f"{node} has just ended", f"start it with: evmesh restart {node}")
    forget(run, node, ["pause"])
    return record


def stop(run: RunDirectory, node: str, hard: bool = False) -> None:
    """Stop a node if it runs, or kill it with ``hard``."""
    record = run.record(node)
    if record is not None and record.alive:
        if hard:
            process.kill_all([record])
        else:
            process.stop_all([record], STOP_SECONDS)


def start(run: RunDirectory, node: str, seconds: float | None = None) -> ProcessRecord:
    """Start a stopped node. This ends the fault that stopped it. Raises Failure, TimedOut."""
    with changing_node(run, node):
        forget(run, node, ["kill-between-effects"])  # else the program that kills itself would be started
        record = restart_node(run, node, seconds)
        forget(run, node, GONE_WITH_THE_PROCESS)
    return record


def restart(run: RunDirectory, node: str, hard: bool = False) -> ProcessRecord:
    """Stop a node if it runs, or kill it with ``hard``, and start it. Raises Failure, TimedOut."""
    with changing_node(run, node):
        stop(run, node, hard)
        return start(run, node)


def kill_between_effects(run: RunDirectory, node: str, effects: int) -> None:
    """Start a node that kills itself after so many effects of its engine."""
    with changing_node(run, node):
        stop(run, node)
        note(run, FaultAction(0, "kill-between-effects", (node,), {"effects": effects}))
        with contextlib.suppress(Failure):  # it may die before it is ready
            restart_node(run, node)


# ---- clocks


def set_clock(run: RunDirectory, node: str, fault: FaultAction) -> None:
    """Set the clock of a running node wrong. Raises Failure."""
    running_node(run, node)
    path = run.node_dir(node) / CLOCK_FILE
    now_ms = time.monotonic_ns() // 1_000_000
    steering = read_steering(path)
    wrong_ms = steering.wrong_by_ms(now_ms)
    note(run, fault, ["clock-jump"] if fault.kind == "clock-offset" else [])
    match fault.kind:
        case "clock-offset":
            steer(path, fault.number("offset_ms"), steering.drift_ppm)
        case "clock-drift":
            steer(path, wrong_ms, fault.number("ppm"))
        case "clock-jump":
            steer(path, wrong_ms + fault.number("by_ms"), steering.drift_ppm)


def right_clock(run: RunDirectory, node: str) -> None:
    """Correct the clock of a node."""
    steer(run.node_dir(node) / CLOCK_FILE, 0, 0)
    forget(run, node, [name for name, kind in KINDS.items() if kind.group is Group.CLOCK])


def steering_of(run: RunDirectory, node: str) -> tuple[int, Steering]:
    """(the present error of a node's clock in ms, its settings)."""
    steering = read_steering(run.node_dir(node) / CLOCK_FILE)
    return steering.wrong_by_ms(time.monotonic_ns() // 1_000_000), steering


# ---- disks


def fill_disk(run: RunDirectory, node: str, free_bytes: int) -> int:
    """Limit the free disk space of a running node. Returns the limit in bytes. Raises Failure."""
    record = running_node(run, node)
    limit = node_disk.fill_disk(run, node, record, free_bytes)
    note(run, FaultAction(0, "full-disk", (node,), {"free_bytes": free_bytes}))
    return limit


def free_disk(run: RunDirectory, node: str) -> bool:
    """Remove the limit. Returns whether the node still runs."""
    record = run.record(node)
    alive = record is not None and record.alive
    if record is not None and alive:
        node_disk.free_disk(record)
    forget(run, node, ["full-disk"])
    return alive


def make_room(run: RunDirectory, node: str) -> None:
    """Remove the limit, and start the node if it has stopped because of it. Raises Failure, TimedOut."""
    if not free_disk(run, node):
        start(run, node)


def lose_disk(run: RunDirectory, node: str) -> None:
    """Kill a node and delete its database."""
    with changing_node(run, node):
        stop(run, node, hard=True)
        node_disk.lose_disk(run, node)
        note(run, FaultAction(0, "lost-disk", (node,)))


def tear_log(run: RunDirectory, node: str) -> None:
    """Kill a node and write an incomplete record to its consensus log. Raises Failure."""
    node_disk.check_has_log(run, node)
    with changing_node(run, node):
        stop(run, node, hard=True)
        node_disk.tear_log(run, node)


# ---- lies


def begin_lie(run: RunDirectory, fault: FaultAction, twin_peers: Iterable[str] = ()) -> None:
    """Make a node lie. The board gets the fault first, because the judge must not treat the node as honest.

    Raises Failure.
    """
    node = fault.targets[0]
    warn_of_lies_without_effect([fault.kind], run.network().engine)
    with changing_node(run, node):
        if fault.kind == "twins":
            end_lies(run, node)  # the node's process stays, so it would go on with an earlier lie
            note(run, fault)
            try:
                byzantine.start_twin(run, node, tuple(twin_peers))
            except Failure:
                end_lies(run, node)
                raise
            return
        byzantine.stop_twin(run, node)
        note(run, fault, BYZANTINE)
        stop(run, node, hard=fault.kind == "amnesia")
        if fault.kind == "amnesia":
            node_disk.forget_votes(run, node)
        start(run, node)


def end_lies(run: RunDirectory, node: str) -> None:
    """Make a node honest again."""
    with changing_node(run, node):
        lied = forget(run, node, BYZANTINE)
        byzantine.stop_twin(run, node)
        if any(fault.kind not in byzantine.BY_PROCESS for fault in lied):
            restart(run, node)


# ---- any kind

Hand = Callable[[RunDirectory, str, FaultAction], object]

_BEGIN: Final[Mapping[str, Hand]] = {
    "crash": lambda run, node, fault: kill(run, node),
    "kill-between-effects": lambda run, node, fault: kill_between_effects(run, node, fault.number("effects")),
    "pause": lambda run, node, fault: pause(run, node),
    "restart": lambda run, node, fault: restart(run, node),
    "slow-node": lambda run, node, fault: note(run, fault),
    "lost-disk": lambda run, node, fault: lose_disk(run, node),
    "torn-log": lambda run, node, fault: tear_log(run, node),
    "full-disk": lambda run, node, fault: fill_disk(run, node, fault.number("free_bytes")),
    **dict.fromkeys(("clock-offset", "clock-drift", "clock-jump"), set_clock),
    **dict.fromkeys(BYZANTINE, lambda run, node, fault: begin_lie(run, fault)),
}


def _ensure_runs(run: RunDirectory, node: str) -> None:
    with changing_node(run, node):
        record = run.record(node)
        if record is None or not record.alive:
            start(run, node)


def _end_pause(run: RunDirectory, node: str) -> None:
    """Unlike ``resume``, this accepts a node that was killed during its pause."""
    _continue(run, node)
    forget(run, node, ["pause"])


_END: Final[Mapping[str, Hand]] = {
    "crash": lambda run, node, fault: _ensure_runs(run, node),
    "kill-between-effects": lambda run, node, fault: restart(run, node),
    "pause": lambda run, node, fault: _end_pause(run, node),
    "slow-node": lambda run, node, fault: forget(run, node, [fault.kind]),
    "lost-disk": lambda run, node, fault: _ensure_runs(run, node),
    "torn-log": lambda run, node, fault: _ensure_runs(run, node),
    "full-disk": lambda run, node, fault: make_room(run, node),
    **dict.fromkeys(("clock-offset", "clock-drift"), lambda run, node, fault: right_clock(run, node)),
    **dict.fromkeys(BYZANTINE, lambda run, node, fault: end_lies(run, node)),
}


def begin(run: RunDirectory, fault: FaultAction) -> None:
    """Start any fault. Raises Failure."""
    if fault.what.group is Group.LINK:
        note(run, fault)
        return
    for node in fault.targets:
        _BEGIN[fault.kind](run, node, FaultAction(0, fault.kind, (node,), fault.parameters))


def end(run: RunDirectory, fault: FaultAction) -> None:
    """End a fault, and undo its effects as far as possible. Raises Failure."""
    if fault.what.group is Group.LINK:
        _, board = change_board(run.path, lambda board: board.without(lambda active: active.action == fault))
        carry_out(run, board)
        return
    for node in fault.targets:
        hand = _END.get(fault.kind)
        if hand is not None:
            hand(run, node, fault)
