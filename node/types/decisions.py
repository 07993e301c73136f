"""Decisions: the nodes of a development network agree on these one by one, in a ledger (chain/ledger.py).

A decision has the form of a block, so that the engines need no changes. Its only transaction has the content: orders
from users (change the state, return to an earlier block, change a setting), or blocks of the chain that clients see.
All decisions together result in the *position*: the head of that chain, the state before its next block, and the
settings.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import field, fields
from operator import attrgetter
from typing import Final, TypeAlias

from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen, remember
from evmesh.node.primitives.scalars import Address, Hash32, word_to_address
from evmesh.node.types.blocks import Block, decode_block
from evmesh.node.types.invalid import InvalidBlock, InvalidTransaction
from evmesh.node.types.operations import ORDERS, MalformedOperations, Operation, decode_operations, encode_operations
from evmesh.node.types.receipts import Receipt, decode_receipts, encode_receipts
from evmesh.node.types.transactions import UNSIGNED, Transaction
from evmesh.node.types.transactions import decode as decode_transaction

ORDER_ID_BYTES: Final = 16
ORDERS_MAX: Final = 64
"""The maximum in one decision."""
BLOCKS_MAX: Final = 32
"""The maximum in one decision."""


class MalformedDecision(ValueError):
    """The bytes are no valid decision, order or position. The text has the reason."""


@frozen
class Settings:
    """Settings that users can change. None: not set. Times are in seconds."""

    automine: int | None = None
    """1: each transaction gets a block at once."""
    interval_ms: int | None = None
    """Milliseconds between blocks, with or without transactions."""
    time: int | None = None
    """The time on the chain's clock when the nodes' clocks showed ``since``. None: the same time as theirs."""
    since: int | None = None
    next_time: int | None = None
    """The timestamp of the next block."""
    time_step: int | None = None
    """The time between two blocks. With it, the clock has no effect."""
    base_fee: int | None = None
    """The base fee of the next block, in wei."""
    gas_limit: int | None = None
    """The gas limit of all further blocks."""
    coinbase: int | None = None
    """The address that gets the tips."""
    prev_randao: int | None = None
    """prevRandao of the next block."""
    snapshots: int | None = None
    """The number of snapshots so far."""
    _raw: bytes | None = field(default=None, init=False, repr=False, compare=False)
    """The encoding: most decisions change no setting."""

    def coinbase_or(self, default: Address) -> Address:
        """The coinbase of the next block."""
        return default if self.coinbase is None else word_to_address(self.coinbase)

    def prev_randao_or(self, default: Hash32) -> Hash32:
        """prevRandao of the next block."""
        return default if self.prev_randao is None else Hash32(self.prev_randao.to_bytes(32, "big"))

    def encode(self) -> bytes:
        """RLP of a list for each setting, which is empty if it is not set."""
        raw = self._raw
        if raw is None:
            raw = rlp.encode([[] if value is None else [value] for value in _VALUES(self)])
            remember(self, "_raw", raw)
        return raw


SETTINGS: Final = tuple(known.name for known in fields(Settings) if known.init)
_VALUES: Final = attrgetter(*SETTINGS)


@frozen
class Position:
    """The state of the chain that clients see, after a decision."""

    head: Hash32
    root: Hash32
    """The state before the next block: that of the head, with the later changes by users."""
    settings: Settings = Settings()
    _raw: bytes | None = field(default=None, init=False, repr=False, compare=False)
    """The encoding, which the decision's header and the database both need."""

    def encode(self) -> bytes:
        """RLP([head, root, settings])."""
        raw = self._raw
        if raw is None:
            head, root = rlp.encode_bytes(self.head), rlp.encode_bytes(self.root)
            raw = rlp.encode_list((head, root, self.settings.encode()))
            remember(self, "_raw", raw)
        return raw


def decode_position(data: bytes) -> Position:
    """The inverse of ``Position.encode``. Raises MalformedDecision."""
    try:
        head, root, settings = rlp.as_list(rlp.decode(data), "position", 3)
        return Position(
            Hash32(rlp.as_bytes(head, "head", 32)), Hash32(rlp.as_bytes(root, "root", 32)), _settings(settings)
        )
    except rlp.RLPError as error:
        raise MalformedDecision(str(error)) from error


def _settings(item: rlp.Item) -> Settings:
    items = rlp.as_list(item, "settings")
    if len(items) > len(SETTINGS):
        raise rlp.RLPError(f"settings: {len(items)}, more than {len(SETTINGS)}")
    values: dict[str, int] = {}
    for name, item in zip(SETTINGS, items, strict=False):
        value = rlp.as_list(item, name)
        if value:
            values[name] = rlp.as_int(value[0], name)
    return Settings(**values)


# --- orders -------------------------------------------------------------------------------------


@frozen
class Write:
    """Change the state. Only orders of this kind can share a decision."""

    operations: tuple[Operation, ...]
    keeps_storage: bool = False
    """Keep an empty account if an operation sets one of its slots. Earlier versions stored False."""


@frozen
class Change:
    """Change the settings with these names. None resets a setting."""

    values: tuple[tuple[str, int | None], ...]


@frozen
class TakeSnapshot:
    """Store the position under the next snapshot number."""


@frozen
class Return:
    """Return to a snapshot, and delete it and all later ones."""

    snapshot: int
    again: bool = False
    """Take a snapshot of the same position. The answer is its number, or 0 if there was nothing to return to."""


@frozen
class Rollback:
    """Return to the block this many heights below the head."""

    depth: int


@frozen
class Mine:
    """Make this many blocks, the first with the waiting transactions. ``step``: seconds between them, if given.

    A proposer whose time is up makes fewer. The answer is how many.
    """

    blocks: int = 1
    step: int = 0
    transactions: tuple[Transaction, ...] = ()
    """Transactions that the proposer may not have yet. They were waiting at the node that got the request."""


@frozen
class Start:
    """A block of another chain from which the chain starts again, and what its first own block needs."""

    state_root: Hash32
    block_hash: Hash32
    number: int
    timestamp: int
    base_fee: int
    """Of the next block, in wei."""
    nonces: tuple[tuple[Address, int], ...]
    """The nonces of the funded accounts."""

    def encode(self) -> bytes:
        """RLP of the fields in their order."""
        return rlp.encode((self.state_root, self.block_hash, self.number, self.timestamp, self.base_fee, self.nonces))


def decode_start(data: bytes) -> Start:
    """The inverse of ``Start.encode``. Raises RLPError."""
    fields = rlp.decode(rlp.limited(data))
    state_root, block_hash, number, timestamp, base_fee, nonces = rlp.as_list(fields, "start", 6)
    pairs = [rlp.as_list(item, "account", 2) for item in rlp.as_list(nonces, "nonces")]
    return Start(
        Hash32(rlp.as_bytes(state_root, "state root", 32)),
        Hash32(rlp.as_bytes(block_hash, "block hash", 32)),
        rlp.as_int(number, "number", 63),
        rlp.as_int(timestamp, "timestamp", 63),
        rlp.as_int(base_fee, "base fee"),
        tuple(
            (Address(rlp.as_bytes(address, "address", 20)), rlp.as_int(nonce, "nonce", 64)) for address, nonce in pairs
        ),
    )


@frozen
class Reset:
    """Return to the first block, and delete the waiting transactions and the snapshots.

    ``start``: the block of another chain to start from; None for the genesis file.
    """

    start: Start | None = None


@frozen
class Drop:
    """Drop waiting transactions from the pools: one by its hash, or all."""

    hash: Hash32 | None = None


@frozen
class KeptBlock:
    """A block of another chain, which these nodes have not executed."""

    block: Block
    receipts: tuple[Receipt, ...]


@frozen
class Keep:
    """Store such blocks, for ``Adopt``."""

    blocks: tuple[KeptBlock, ...]


@frozen
class Adopt:
    """Replace the chain's blocks by those up to a kept one. The state stays as it is."""

    head: Hash32
    previous_end: Hash32 | None = None
    """The head so far, or the last block of a dump's previous part. Nodes delete what users wrote on top of it."""


Order: TypeAlias = Write | Change | TakeSnapshot | Return | Rollback | Mine | Reset | Drop | Keep | Adopt


@frozen
class Ordered:
    """An order with a random id, so that it is executed only once."""

    id: bytes
    order: Order

    def encode(self) -> bytes:
        """RLP([id, kind, …])."""
        return rlp.encode(_order_item(self))


def _order_item(ordered: Ordered) -> list[rlp.Encodable]:
    match ordered.order:
        case Write(operations, keeps_storage):
            return [ordered.id, 1, encode_operations(operations), *((1,) if keeps_storage else ())]
        case Change(values):
            named: list[rlp.Encodable] = [
                [name.encode(), *(() if value is None else (value,))] for name, value in values
            ]
            return [ordered.id, 2, named]
        case TakeSnapshot():
            return [ordered.id, 3]
        case Return(snapshot, again):
            return [ordered.id, 4, snapshot, *((1,) if again else ())]
        case Rollback(depth):
            return [ordered.id, 5, depth]
        case Mine(blocks, step, transactions):
            known = [tx.encode() for tx in transactions]
            return [ordered.id, 6, blocks, step, known]
        case Reset(start):
            return [ordered.id, 7, *(() if start is None else (start.encode(),))]
        case Drop(transaction):
            return [ordered.id, 8, *(() if transaction is None else (transaction,))]
        case Keep(blocks):
            return [ordered.id, 9, [[kept.block.encode(), encode_receipts(kept.receipts)] for kept in blocks]]
        case Adopt(head, previous_end):
            return [ordered.id, 10, head, *(() if previous_end is None else (previous_end,))]


def decode_order(data: bytes) -> Ordered:
    """The inverse of ``Ordered.encode``. Raises MalformedDecision."""
    try:
        return _ordered(rlp.decode(rlp.limited(data)))
    except (rlp.RLPError, MalformedOperations, InvalidBlock, InvalidTransaction) as error:
        raise MalformedDecision(f"order: {error}") from error


def _ordered(item: rlp.Item) -> Ordered:
    order_id, kind, *rest = _at_least(rlp.as_list(item, "order"), 2)
    return Ordered(rlp.as_bytes(order_id, "id", ORDER_ID_BYTES), _order(rlp.as_int(kind, "kind", 8), rest))


def _at_least(items: list[rlp.Item], count: int) -> list[rlp.Item]:
    if len(items) < count:
        raise rlp.RLPError(f"{len(items)} items")
    return items


def _order(kind: int, rest: list[rlp.Item]) -> Order:
    match kind, len(rest):
        case 1, 1:
            return Write(decode_operations(rlp.as_bytes(rest[0], "operations")))
        case 1, 2 if rest[1] == b"\x01":
            return Write(decode_operations(rlp.as_bytes(rest[0], "operations")), keeps_storage=True)
        case 2, 1:
            return Change(tuple(_change(item) for item in rlp.as_list(rest[0], "changes")))
        case 3, 0:
            return TakeSnapshot()
        case 4, 1:
            return Return(rlp.as_int(rest[0], "snapshot", 64))
        case 4, 2 if rest[1] == b"\x01":
            return Return(rlp.as_int(rest[0], "snapshot", 64), again=True)
        case 5, 1:
            return Rollback(rlp.as_int(rest[0], "depth", 64))
        case 6, 3:
            blocks, step = rlp.as_int(rest[0], "blocks", 16), rlp.as_int(rest[1], "step", 40)
            if not 0 < blocks <= BLOCKS_MAX:
                raise rlp.RLPError(f"blocks: {blocks}, not 1 to {BLOCKS_MAX}")
            known = rlp.as_list(rest[2], "transactions")
            return Mine(blocks, step, tuple(decode_transaction(rlp.as_bytes(item, "transaction")) for item in known))
        case 7, 0:
            return Reset()
        case 7, 1:
            return Reset(decode_start(rlp.as_bytes(rest[0], "start")))
        case 8, 0:
            return Drop()
        case 8, 1:
            return Drop(Hash32(rlp.as_bytes(rest[0], "hash", 32)))
        case 9, 1:
            return Keep(tuple(_kept(rlp.as_list(item, "block", 2)) for item in rlp.as_list(rest[0], "blocks")))
        case 10, 1 | 2:
            return Adopt(*(Hash32(rlp.as_bytes(item, "hash", 32)) for item in rest))
    raise rlp.RLPError(f"kind {kind} with {len(rest)} items")


def _kept(item: list[rlp.Item]) -> KeptBlock:
    block, receipts = (rlp.as_bytes(part, "kept block") for part in item)
    return KeptBlock(decode_block(block), decode_receipts(receipts))


def _change(item: rlp.Item) -> tuple[str, int | None]:
    name, *value = _at_least(rlp.as_list(item, "change"), 1)
    text = rlp.as_bytes(name, "name").decode("ascii", "replace")
    if text not in SETTINGS or text == "snapshots" or len(value) > 1:
        raise rlp.RLPError(f"change of {text!r}")
    return text, rlp.as_int(value[0], text) if value else None


# --- decisions ----------------------------------------------------------------------------------


@frozen
class Content:
    """The content of a decision: orders, then blocks. ``clock``: the proposer's time in seconds."""

    clock: int
    orders: tuple[Ordered, ...] = ()
    blocks: tuple[Block, ...] = ()

    def transaction(self, chain_id: int, number: int) -> Transaction:
        """The content as the only transaction of decision ``number``."""
        orders = [_order_item(ordered) for ordered in self.orders]
        data = rlp.encode((self.clock, orders, [block.encode() for block in self.blocks]))
        return Transaction(
            type=UNSIGNED,
            nonce=number,
            gas_limit=0,
            to=ORDERS,
            value=0,
            data=data,
            max_fee_per_gas=0,
            max_priority_fee_per_gas=0,
            chain_id=chain_id,
            origin=Address(ORDERS),
        )


def read_content(transactions: Sequence[Transaction]) -> Content:
    """The content of a decision with these transactions. Raises MalformedDecision."""
    if len(transactions) != 1 or transactions[0].type != UNSIGNED:
        raise MalformedDecision(f"a decision has one transaction with its content, not {len(transactions)}")
    try:
        clock, orders, blocks = rlp.as_list(rlp.decode(rlp.limited(transactions[0].data)), "decision", 3)
        ordered, made = rlp.as_list(orders, "orders"), rlp.as_list(blocks, "blocks")
        if len(ordered) > ORDERS_MAX or len(made) > BLOCKS_MAX:
            raise MalformedDecision(f"{len(ordered)} orders and {len(made)} blocks are too many")
        return Content(
            rlp.as_int(clock, "clock", 64),
            tuple(_ordered(item) for item in ordered),
            tuple(decode_block(rlp.as_bytes(item, "block")) for item in made),
        )
    except (rlp.RLPError, MalformedOperations, InvalidBlock, InvalidTransaction) as error:
        raise MalformedDecision(str(error)) from error
