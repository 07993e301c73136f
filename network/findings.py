"""The result of a comparison of two nodes: where they start to differ, and what differs there."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import field
from enum import Enum
from typing import Any

from evmesh.network.client import RpcError
from evmesh.node.primitives.frozen import frozen

Ask = Callable[..., Any]
"""``ask(method, *params)`` returns a node's result. Raises Failure."""
Json = Mapping[str, Any]


class Kind(Enum):
    """The kind of difference."""

    NONE = "no difference"
    INPUT = "different input"
    RULES = "different fork rules"
    EXECUTION = "different execution"
    HASHING = "different hashing"


@frozen
class Step:
    """The instruction whose effect differs between the nodes, and the differences."""

    index: int
    pc: int
    opcode: str
    depth: int
    differs: Mapping[str, tuple[Any, Any]]
    """For each differing value (gas cost, stack, memory, …) what the two nodes have."""


@frozen
class Change:
    """A part of the state that differs after the transaction."""

    account: str
    what: str
    """balance, nonce, code, or a slot."""
    values: tuple[Any, Any]


@frozen
class Finding:
    """The result. Pairs are (first node's, second node's)."""

    kind: Kind
    number: int | None = None
    hashes: tuple[str | None, str | None] = (None, None)
    refused_by: int | None = None
    """0 or 1: the node that does not accept the block and stays at its parent."""
    header: Mapping[str, tuple[Any, Any]] = field(default_factory=dict)
    transaction: int | None = None
    transaction_hash: str | None = None
    results: Mapping[str, tuple[Any, Any]] = field(default_factory=dict)
    step: Step | None = None
    changes: tuple[Change, ...] = ()
    raw_block: str | None = None
    operations: str | None = None
    """The state changes that consensus prescribed before the transactions (RLP). They are not part of the block."""
    refusal: str = ""
    """What a client of others says about the block that it refuses."""
    unseen: tuple[str, ...] = ()
    """What could not be compared, and why: a client lacks a method, or a trace exceeds a limit."""
    decision: int | None = None
    """The number of the decision, on a development network. For a proposal: the last one before it."""
    is_proposal: bool = False
    """Whether the block is in neither chain."""


@contextmanager
def skip_if_refused(what: str, unseen: list[str]) -> Iterator[None]:
    """If a node refuses a request for ``what``, add its reason to ``unseen``. The user still needs the rest."""
    try:
        yield
    except RpcError as error:
        unseen.append(f"{what}: {error.message}")


def differences(first: Json, second: Json, names: Sequence[str]) -> dict[str, tuple[Any, Any]]:
    """The members with different values."""
    return {name: (first.get(name), second.get(name)) for name in names if first.get(name) != second.get(name)}


def state_changes(first: Json, second: Json) -> tuple[Change, ...]:
    """The differences in the state after the transaction."""
    found: list[Change] = []
    for account in sorted({*first, *second}):
        a, b = first.get(account, {}), second.get(account, {})
        found += [Change(account, what, pair) for what, pair in differences(a, b, ("balance", "nonce", "code")).items()]
        slots, others = a.get("storage", {}), b.get("storage", {})
        found += [
            Change(account, f"slot {slot}", (slots.get(slot), others.get(slot)))
            for slot in sorted({*slots, *others})
            if slots.get(slot) != others.get(slot)
        ]
    return tuple(found)
