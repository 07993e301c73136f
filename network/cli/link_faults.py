"""``partition``, ``heal`` and ``link``: start and end faults between nodes."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

import click

from evmesh.network.cli.completing import node_names
from evmesh.network.cli.group import Seconds
from evmesh.network.cli.on_network import on_network
from evmesh.network.cli.output import Output, seconds
from evmesh.network.cli.quantities import bytes_per_second, duration_ms, share
from evmesh.network.cluster import aftermath, fault_hands
from evmesh.network.cluster.branch_watch import watch
from evmesh.network.cluster.fault_board import ActiveFault, read_board
from evmesh.network.cluster.fault_words import action, check_sides, node_list, quorum_words, require_links
from evmesh.network.cluster.observer import finality_seconds, running_clients
from evmesh.network.cluster.reports import braced
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import BadInput
from evmesh.network.faults.kinds import Group
from evmesh.network.faults.link_faults import Link, cut_links, partitions
from evmesh.network.faults.vocabulary import FaultAction
from evmesh.network.patience import patient

_FAULTS: Final[Mapping[str, tuple[str, str, Callable[[str], Any]]]] = {
    "delay": ("delay", "delay_ms", duration_ms),
    "jitter": ("jitter", "jitter_ms", duration_ms),
    "loss": ("loss", "share", share),
    "rate": ("slow-link", "bytes_per_s", bytes_per_second),
    "duplicate": ("duplication", "share", share),
    "reorder": ("reorder", "share", share),
}
"""For each option of ``link`` the kind of fault, its parameter, and the function that parses the value."""


@click.command(
    epilog="""\b
Examples:
  evmesh partition n0,n1 / n2,n3            the two sides cannot reach each other
  evmesh partition n3                       n3 alone, the others together
  evmesh partition n0,n1 / n2,n3 --one-way  n0 and n1 cannot send to n2 and n3, but receive
  evmesh partition n0 / n2,n3 --bridge n1   only n1 can reach both sides
  evmesh heal                               end all partitions
""",
)
@click.argument("groups", nargs=-1, required=True, metavar="NODES [/ NODES]...", shell_complete=node_names)
@click.option("--one-way", is_flag=True, help="Only from the first group to the second.")
@click.option("--bridge", metavar="NODES", help="These can reach both sides.")
@on_network()
def partition(run: RunDirectory, out: Output, groups: tuple[str, ...], one_way: bool, bridge: str | None) -> None:
    """Split the network into groups that cannot reach each other. Replaces an earlier split."""
    require_links(run)
    bridges = node_list(run, bridge) if bridge else ()
    sides = _sides(run, groups, bridges)
    arrow = " -> " if one_way else " | "
    split = arrow.join(braced(side) for side in sides)
    if bridges:
        if len(sides) != 2 or one_way:
            raise BadInput("a bridge needs two groups", "write it like: evmesh partition n0 / n2,n3 --bridge n1")
        actions = [action("bridge", bridges, side=tuple(sides[0]))]
        split += f" bridged by {','.join(bridges)}"
    elif one_way:
        if len(sides) != 2:
            raise BadInput("--one-way takes two groups", "write it like: evmesh partition n0 / n1,n2,n3 --one-way")
        actions = [action("one-way-partition", sides[0], others=tuple(sides[1]))]
    else:
        actions = partitions(sides)
    fault_hands.cut(run, actions, f"{actions[0].kind} {split}")
    # a bridge passes votes and blocks on
    quorum = "" if one_way else quorum_words(run, [run.node_names()] if bridges else sides)
    out.line(f"split: {split}" + (f"   {quorum}" if quorum else ""))
    out.document({"kind": actions[0].kind, "groups": sides, "bridge": list(bridges), "quorum": quorum or None})


def _sides(run: RunDirectory, words: Sequence[str], bridges: Sequence[str]) -> list[list[str]]:
    """The groups. With a single group, all other nodes are the second one. Raises BadInput."""
    texts = " ".join(words).replace("|", "/").split("/")
    if len(texts) == 1:
        _ask_for_slash(run, words)
    sides = [list(node_list(run, text.strip().replace(" ", ","))) for text in texts]
    if len(sides) == 1:
        sides.append([name for name in run.node_names() if name not in sides[0] and name not in bridges])
        if not sides[1]:
            raise BadInput("all nodes are in one group", "name the nodes of one side, for example: evmesh partition n3")
    check_sides(run, sides, bridges)
    return sides


def _ask_for_slash(run: RunDirectory, words: Sequence[str]) -> None:
    """Raises BadInput for ``n0,n1 n2,n3``. Single names (``n0 n1``) are one group, unless these are all nodes."""
    lists = [word.strip(",") for word in words if word.strip(",")]
    nobody_left = len(node_list(run, ",".join(lists))) == len(run.node_names())
    if len(lists) > 1 and (nobody_left or any("," in names for names in lists)):
        raise BadInput(
            f"{' '.join(words)} has no slash between the groups", f"write: evmesh partition {' / '.join(lists)}"
        )


@click.command(
    epilog="\b\nExamples:\n  evmesh heal          end all faults of links\n  evmesh heal --all    also those of nodes\n"
)
@click.option("--all", "everything", is_flag=True, help="End slow, paused and clock faults, too.")
@click.option("--no-wait", is_flag=True, help="Do not wait for the nodes to agree on one branch.")
@click.option("--timeout", type=Seconds(), help="Seconds to wait for that. Default: 60, and at least 5 epochs.")
@on_network()
def heal(run: RunDirectory, out: Output, everything: bool, no_wait: bool, timeout: float | None) -> None:
    """End all faults between nodes. After a split, report which blocks were replaced.

    Use evmesh restart for killed nodes.
    """
    clients = [] if no_wait else running_clients(run, 5.0)
    try:
        branches = watch(clients)
        healed, left = fault_hands.heal(run, everything)
        out.line(f"healed: {'; '.join(healed)}" if healed else "there were no faults to end")
        if left:
            out.line(f"still on: {'; '.join(left)}")
        after = None
        if branches is not None and healed:
            limit = finality_seconds(branches.clients[0]) if timeout is None else timeout
            after = aftermath.settled(branches, patient(limit))
            out.lines(after.lines())
            out.line(f"finalized #{after.finalized} on all nodes ({seconds(after.seconds)})")
        out.document({"healed": healed, "still_on": left, "after": after.to_json() if after else None})
    finally:
        for client in clients:
            client.close()


@click.command(
    epilog="""\b
Examples:
  evmesh link n0 n1 --delay 200ms --jitter 50ms   slow and irregular, in both directions
  evmesh link n0 n1,n2 --loss 10% --one-way       some data from n0 to them gets lost
  evmesh link all all --rate 100kB/s              limit the bandwidth of all links
  evmesh link n0 n1 --reset                       break the connection once
  evmesh link n0 n1                               show its faults
  evmesh link n0 n1 --clear                       end its faults
""",
)
@click.argument("source", shell_complete=node_names)
@click.argument("target", shell_complete=node_names)
@click.option("--delay", metavar="TIME", help="Added one way, for example 200ms.")
@click.option("--jitter", metavar="TIME", help="Maximum of an additional random delay.")
@click.option("--loss", metavar="SHARE", help="The share of data that is lost, and sent again after a timeout (TCP).")
@click.option("--rate", metavar="RATE", help="The maximum bytes per second, such as 100kB/s.")
@click.option("--duplicate", metavar="SHARE", help="The share of data that arrives twice (TCP drops the second).")
@click.option("--reorder", metavar="SHARE", help="The share of data that arrives late (TCP keeps the order).")
@click.option("--reset", is_flag=True, help="Break the present connections between them.")
@click.option("--one-way", is_flag=True, help="Only from SOURCE to TARGET.")
@click.option("--clear", is_flag=True, help="End all of these faults between them (a partition stays: evmesh heal).")
@on_network()
def link(
    run: RunDirectory,
    out: Output,
    /,
    source: str,
    target: str,
    reset: bool,
    one_way: bool,
    clear: bool,
    **settings: str | None,
) -> None:
    """Cause faults between two nodes. SOURCE and TARGET are nodes, lists of nodes, or all."""
    require_links(run)
    ends = node_list(run, source), node_list(run, target)
    names = run.node_names()
    between = [(source, target) for source in ends[0] for target in ends[1] if source != target]
    if not one_way:
        between += [(target, source) for source, target in between if (target, source) not in between]
    if not between:
        raise BadInput(f"a link has two ends, {source} and {target} are the same node", "name two nodes")
    actions = _actions(ends, one_way, settings)
    if clear and (actions or reset):
        raise BadInput("--clear cannot be combined with other options", "use --clear first, then set the faults")
    if clear or actions or reset:
        board = fault_hands.spoil(run, between, actions, clear, reset)
    else:
        board = read_board(run.path)
    shown = [fault for fault in board.of_group(Group.LINK) if _touching(fault, between, names)]
    label = f"{source} {'->' if one_way else '<->'} {target}"
    states = list(dict.fromkeys(str(fault) for fault in shown))
    if reset:
        out.line(f"{label}: connections closed; the nodes will connect again")
    out.line(f"{label}: {'; '.join(states) if states else 'no fault'}")
    out.document(
        {
            "source": list(ends[0]),
            "target": list(ends[1]),
            "reset": reset,
            "faults": [fault.to_json() for fault in shown],
        }
    )


def _actions(
    ends: tuple[Sequence[str], Sequence[str]], one_way: bool, settings: dict[str, str | None]
) -> list[FaultAction]:
    return [
        action(kind, ends[0], others=tuple(ends[1]), one_way=one_way, **{parameter: parse(text)})
        for option, (kind, parameter, parse) in _FAULTS.items()
        if (text := settings[option]) is not None
    ]


def _touching(fault: ActiveFault, between: Sequence[Link], names: Sequence[str]) -> bool:
    touched = fault_hands.spoiled_by(fault, names) or cut_links(fault.action, names)
    return any(link in between for link in touched)
