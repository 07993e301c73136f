"""Applies a decision to the chain that clients see. The result depends only on the position before it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import field, replace
from typing import Any, Final

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.genesis import Genesis
from evmesh.node.chain.ground import preimages
from evmesh.node.chain.kept_blocks import has_no_gaps, problem_with
from evmesh.node.execution.system_calls import apply_operations
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address
from evmesh.node.state.commit import commit
from evmesh.node.state.journal import JournaledState
from evmesh.node.storage import schema
from evmesh.node.storage.database import Batch
from evmesh.node.types.blocks import Header
from evmesh.node.types.decisions import (
    Adopt,
    Change,
    Content,
    Drop,
    Keep,
    KeptBlock,
    Mine,
    Position,
    Reset,
    Return,
    Rollback,
    Settings,
    TakeSnapshot,
    Write,
    decode_position,
)

TIME_JUMP_MAX: Final = 2**62
"""Timestamps jump up to this Unix time, and then grow by one in each block. So they never exceed a header's 64 bits."""


class Refused(ValueError):
    """An honest proposer does not make such a decision. The text has the reason."""


@frozen
class Outcome:
    """The effects of a decision."""

    position: Position
    batch: Batch = field(default_factory=Batch)
    """New state and snapshots."""
    returned: bool = False
    written: tuple[Address, ...] | None = ()
    """Accounts that users have changed; None if they are not known."""
    dropped: tuple[Drop | Reset, ...] = ()
    """Orders that the transaction pool must execute."""
    first: Genesis | None = None
    """The chain starts again with this first block."""
    answers: dict[bytes, int] = field(default_factory=dict)
    """The answer to each order: the number of a snapshot or of new blocks, or whether it had an effect (1 or 0)."""


def carry_out(chain: Chain, position: Position, content: Content) -> Outcome:
    """Execute the orders of a decision without blocks. Raises Refused."""
    if any(isinstance(ordered.order, Mine) for ordered in content.orders):
        raise Refused("an order to make blocks without blocks")
    if len(content.orders) > 1 and not all(isinstance(ordered.order, Write) for ordered in content.orders):
        raise Refused("orders of several kinds in one decision")
    if not content.orders:
        return Outcome(position)
    order = content.orders[0].order
    match order:
        case Write():
            return _write(chain, position, content)
        case Change(values):
            changed: dict[str, Any] = dict(values)
            outcome = Outcome(replace(position, settings=replace(position.settings, **changed)))
        case TakeSnapshot():
            outcome = _take_snapshot(Outcome(position))
        case Return(snapshot, again):
            outcome = _return(chain, position, snapshot, content.clock)
            if again and outcome.returned:
                outcome = _take_snapshot(outcome)
        case Rollback(depth):
            outcome = _roll_back(chain, position, depth, content.clock)
        case Drop():
            outcome = Outcome(position, dropped=(order,))
        case Reset():
            outcome = _reset(chain, position, order, content.clock)
        case Keep(blocks):
            outcome = _keep(chain, position, blocks)
        case Adopt():
            outcome = _adopt(chain, position, order)
    answer = 1
    if isinstance(order, TakeSnapshot) or (isinstance(order, Return) and order.again and outcome.returned):
        answer = position.settings.snapshots or 0
    elif isinstance(order, Return | Rollback | Adopt):
        answer = int(outcome.returned)
    outcome.answers[content.orders[0].id] = answer
    return outcome


def _write(chain: Chain, position: Position, content: Content) -> Outcome:
    view = chain.view_of(position.root)
    journal = JournaledState(view)
    for ordered in content.orders:
        if isinstance(ordered.order, Write):
            apply_operations(ordered.order.operations, journal, ordered.order.keeps_storage)
    diff = journal.diff()
    committed = commit(view.root, diff, chain.nodes_at(chain.head))
    batch = Batch()
    chain.store.stage_state(batch, committed.nodes | preimages(diff), committed.codes)
    answers = {ordered.id: 1 for ordered in content.orders}
    return Outcome(replace(position, root=committed.root), batch, written=tuple(diff.accounts), answers=answers)


def _take_snapshot(outcome: Outcome) -> Outcome:
    """Add a snapshot of its position to an outcome."""
    position = outcome.position
    number = position.settings.snapshots or 0
    outcome.batch.put(schema.snapshot(number), position.encode())
    return replace(outcome, position=replace(position, settings=replace(position.settings, snapshots=number + 1)))


def _delete_snapshots(chain: Chain, first: int) -> Batch:
    """A batch that deletes the snapshots from number ``first`` on."""
    batch = Batch()
    for key, _ in chain.store.database.iterate(schema.SNAPSHOT, first.to_bytes(8, "big")):
        batch.delete(key)
    return batch


def _return(chain: Chain, position: Position, snapshot: int, clock: int) -> Outcome:
    raw = chain.store.database.get(schema.snapshot(snapshot))
    if raw is None:
        return Outcome(position)
    then = decode_position(raw)
    batch = _delete_snapshots(chain, snapshot)
    header = chain.header_by_hash(then.head)
    assert header is not None, "blocks of the ledger are never deleted"
    settings = replace(
        then.settings,
        automine=position.settings.automine,
        interval_ms=position.settings.interval_ms,
        snapshots=position.settings.snapshots,
        **_clock_from(header, clock),
    )
    return Outcome(replace(then, settings=settings), batch, returned=True, written=None)


def _roll_back(chain: Chain, position: Position, depth: int, clock: int) -> Outcome:
    header = chain.header_by_number(chain.head.number - depth) if depth else None
    if header is None or not chain.has_state(header):
        return Outcome(position)
    settings = replace(position.settings, base_fee=None, prev_randao=None, **_clock_from(header, clock))
    after = Position(header.hash, chain.ground(header).root, settings)
    return Outcome(after, returned=True, written=None)


def _reset(chain: Chain, position: Position, order: Reset, clock: int) -> Outcome:
    if order.start is not None and chain.genesis.pin is None:
        return Outcome(position)  # these nodes cannot fetch another chain's state
    batch = _delete_snapshots(chain, 0)
    genesis = chain.genesis if order.start is None else chain.genesis.started_from(order.start)
    block = genesis.block()
    first = first_position(genesis)
    settings = replace(first.settings, snapshots=position.settings.snapshots)
    if settings.since is not None or order.start is not None:
        settings = replace(settings, **_clock_from(block.header, clock))
    after = Position(block.hash, first.root, settings)
    return Outcome(after, batch, returned=True, written=None, dropped=(order,), first=genesis)


def _keep(chain: Chain, position: Position, blocks: Sequence[KeptBlock]) -> Outcome:
    batch = Batch()
    for kept in blocks:
        # never replace a block that these nodes have executed
        if chain.header_by_hash(kept.block.hash) is None and not problem_with(kept):
            chain.store.stage_block(batch, kept.block, kept.receipts)
    return Outcome(position, batch)


def _adopt(chain: Chain, position: Position, order: Adopt) -> Outcome:
    header = chain.header_by_hash(order.head)
    if header is None or not has_no_gaps(chain, header):
        return Outcome(position)
    batch = Batch()
    if order.previous_end is not None:
        batch.delete(schema.ground(order.previous_end))
    settings = replace(position.settings, base_fee=None, prev_randao=None)
    return Outcome(Position(order.head, position.root, settings), batch, returned=True, written=None)


def first_position(genesis: Genesis) -> Position:
    """The position before the first decision."""
    block, rules = genesis.block(), genesis.consensus
    interval_ms = rules.block_time_ms if rules.mining in ("interval", "mixed") else None
    settings = Settings(automine=int(rules.mining in ("demand", "mixed")), interval_ms=interval_ms)
    if genesis.pin is not None and genesis.pin.since:
        settings = replace(settings, **_clock_from(block.header, genesis.pin.since))
    return Position(block.hash, block.header.state_root, settings)


def _clock_from(header: Header, clock: int) -> dict[str, Any]:
    """After a return to an earlier block, the chain's clock continues from the time of that block."""
    return {"time": header.timestamp, "since": clock, "next_time": None}


# --- blocks and time ----------------------------------------------------------------------------


def after_blocks(position: Position, content: Content) -> Outcome:
    """The effects of a decision with blocks, after their execution. Raises Refused."""
    if len(content.orders) > 1 or any(not isinstance(ordered.order, Mine) for ordered in content.orders):
        raise Refused("blocks come alone, or with one order to make them")
    settings = position.settings
    for block in content.blocks:
        settings = after_block(settings, block.header, content.clock)
    answers = {ordered.id: len(content.blocks) for ordered in content.orders}
    if not content.blocks:
        return Outcome(position, answers=answers)
    head = content.blocks[-1].header
    return Outcome(Position(head.hash, head.state_root, settings), answers=answers)


def after_block(settings: Settings, header: Header, clock: int) -> Settings:
    """Clear the settings for one block. If users have set the time, the chain's clock continues from it."""
    if settings.next_time is not None:
        settings = replace(settings, time=header.timestamp, since=clock, next_time=None)
    if settings.base_fee is None and settings.prev_randao is None:
        return settings
    return replace(settings, base_fee=None, prev_randao=None)


def time_at(settings: Settings, clock: int) -> int:
    """The time on the chain's clock when the node's clock shows ``clock`` (seconds)."""
    if settings.time is None or settings.since is None:
        return clock
    return settings.time + max(0, clock - settings.since)


def next_timestamp(parent: Header, settings: Settings, clock: int, step: int = 0) -> int:
    """The timestamp of the block after ``parent``, made when the node's clock shows ``clock``.

    ``step``: the seconds between the blocks of one order, in place of those in the settings.
    """
    if settings.next_time is not None:
        return nearest_timestamp(parent, settings.next_time)
    seconds = step or settings.time_step
    return nearest_timestamp(parent, parent.timestamp + seconds if seconds else time_at(settings, clock))


def nearest_timestamp(parent: Header, wanted: int) -> int:
    """The timestamp nearest to ``wanted`` that a block after ``parent`` may have."""
    return max(parent.timestamp + 1, min(wanted, TIME_JUMP_MAX))
