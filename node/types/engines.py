"""The differences between the consensus engines, as values.

Genesis, node and network use a fact (``ENGINES[name].final_at_once``) and never compare the engine's name. Other
differences are in tables with the engines as keys, next to the code that needs them.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import KW_ONLY
from typing import Final

from evmesh.node.primitives.frozen import frozen


@frozen
class EngineFacts:
    """The facts about one engine."""

    _: KW_ONLY
    name: str
    """The name in genesis files."""
    title: str = ""
    """The name for users, if it is another one."""
    alone: bool = False
    """The network is a single node without votes, which makes a block when there are transactions."""
    final_at_once: bool = True
    """If False, there can be several branches, and nodes can follow different ones until a block is final."""
    two_thirds_suffice: bool = False
    """A decision needs at least two thirds of the voting weight. If False, it needs more than two thirds."""
    in_slots: bool = False
    """The time of a block depends only on its slot. The genesis file sets the length of slots and epochs."""
    block_time_ms_min: int = 1
    block_time_ms_max: int = 3_600_000
    votes_in_header: bool = False
    """The header's parentBeaconBlockRoot commits to votes, so its fork (EIP-4788) must be active from block 0."""
    validators_in_state: bool = False
    """A contract stores the validators, so transactions can change them."""
    many_keys: bool = False
    """One node can have the keys of several validators."""
    runs_elsewhere: bool = False
    """Any Ethereum client can execute the blocks. Otherwise consensus writes to the state outside of transactions."""
    votes_span_epochs: bool = False
    """A vote has a source and a later target checkpoint, so one vote can surround another."""

    def quorum(self, total: int) -> int:
        """The lowest weight that decides, if this is the total weight."""
        return -(-2 * total // 3) if self.two_thirds_suffice else 2 * total // 3 + 1


INSTANT: Final = EngineFacts(name="instant", alone=True)
BFT: Final = EngineFacts(name="bft", validators_in_state=True)
POS: Final = EngineFacts(
    name="pos",
    title="proof of stake",
    final_at_once=False,
    two_thirds_suffice=True,
    in_slots=True,
    block_time_ms_min=1000,
    block_time_ms_max=60_000,
    votes_in_header=True,
    many_keys=True,
    runs_elsewhere=True,
    votes_span_epochs=True,
)

ONLY_EVMESH: Final = (
    "The engine bft and networks for development need nodes of evmesh, because they change the state outside of "
    "transactions, and other clients do not."
)
"""For users who want another client in such a network."""

ENGINES: Final[Mapping[str, EngineFacts]] = {engine.name: engine for engine in (INSTANT, BFT, POS)}
