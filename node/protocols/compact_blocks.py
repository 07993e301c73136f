"""Proposals without transactions, for peers that have these in their pools (as in BIP 152).

    proposer  ── the proposal of the block without transactions, and an id of each transaction ──▶  another node
              ◀── the positions of those that are not in its pool ──
              ── these transactions ──▶  it completes the proposal, as if the proposer had sent all of it

The signature covers the block's header only, so a node checks the proposal before it looks for transactions. If it
cannot complete it, gossip fetches the whole proposal.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import Any, Final, NamedTuple

from evmesh.node.consensus.doors import ChainDoor
from evmesh.node.consensus.driver import ConsensusDriver
from evmesh.node.consensus.engine import ConsensusMessage
from evmesh.node.consensus.proposal_fields import has_its_body
from evmesh.node.consensus.sending import LARGE_TOPIC
from evmesh.node.p2p import scoring
from evmesh.node.p2p.identity import NodeId
from evmesh.node.p2p.rate_limit import Rate, TokenBucket
from evmesh.node.p2p.requests import RequestFailed, RequestRefused
from evmesh.node.p2p.switch import Switch
from evmesh.node.p2p.verdict import IGNORE, NOTED, REJECT, Verdict
from evmesh.node.p2p.wire import MESSAGE_ID_BYTES, PAYLOAD_BYTES_MAX, MessageId, message_id
from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.runtime.task_scope import TaskScope
from evmesh.node.txpool.pool import TxPool
from evmesh.node.types.blocks import Block
from evmesh.node.types.invalid import InvalidTransaction
from evmesh.node.types.transaction_lists import encodings_of, hashes_of, size_of_all
from evmesh.node.types.transactions import Transaction, decode

COMPACT: Final = "consensus/compact"
"""Topic, and the key in the hello of nodes that understand it."""
MISSING: Final = "consensus/missing"
"""Request for the transactions at some positions of a block."""
TRANSACTIONS_MIN: Final = 16
BYTES_MIN: Final = 32 * 1024
"""A block with fewer transactions is sent whole, unless they have so many bytes."""
TRANSACTIONS_MAX: Final = 2**16
"""A block with more is sent whole."""
ID_BYTES: Final = 8
"""The start of the transaction's hash. If two transactions share it, a node may need the whole proposal."""
POSITION_BYTES: Final = 4
ANSWER_MS: Final = 2000
AGAIN_MS: Final = 1000
"""After this time a proposal is only sent whole."""
SENT_MAX: Final = 4
"""So many proposals of this node are kept for requests. Sending one drops those below the finalized block."""
TRIES: Final = Rate(20, 40)
"""How often a peer can make this node look for transactions."""
COMPLETED_BYTES: Final = Rate(4 * 1024 * 1024, PAYLOAD_BYTES_MAX)
"""How many bytes of transactions a peer can make this node hash. A short list can name large ones, also many times."""


class _Sent:
    """The encoded transactions of a proposal, and the peers that have asked for some. Each may do so once."""

    def __init__(self, block: Block, now_ms: int) -> None:
        self.number = block.number
        self.transactions = encodings_of(block.transactions)  # the objects take five times the memory
        self.first_ms = now_ms
        self.asked_by: dict[NodeId, None] = {}


@frozen
class _Compact:
    """A message that has come without the transactions of its block. ``name``: the id of the whole message."""

    peer: NodeId
    published: bool
    """Whether it was for all nodes."""
    name: MessageId
    message: ConsensusMessage
    ids: list[bytes]
    budget: TokenBucket
    """What is left of the peer's COMPLETED_BYTES."""


class _Limits(NamedTuple):
    """What is left of one peer's TRIES and COMPLETED_BYTES."""

    tries: TokenBucket
    completed_bytes: TokenBucket


class CompactBlocks:
    """Sends and completes proposals without transactions."""

    def __init__(
        self, chain: ChainDoor, pool: TxPool, switch: Switch, driver: ConsensusDriver, runtime: Runtime
    ) -> None:
        self._chain = chain
        self._pool = pool
        self._switch = switch
        self._driver = driver
        self._runtime = runtime
        self._sent: dict[MessageId, _Sent] = {}
        self._limits: dict[NodeId, _Limits] = {}
        self._asking: dict[NodeId, None] = {}
        self._scope: TaskScope | None = None
        driver.sender.shorten = self._send
        switch.on_peer_up(self._on_peer_up)
        switch.on_peer_down(self._on_peer_down)
        switch.gossip.subscribe(COMPACT, self._judge, self._judge_at_once)
        switch.requests.serve(MISSING, self._serve)

    def start(self, scope: TaskScope) -> None:
        """Request missing transactions in tasks of ``scope``."""
        self._scope = scope

    def _on_peer_up(self, peer: NodeId) -> None:
        now_ms = self._runtime.clock.monotonic_ms()
        self._limits[peer] = _Limits(TokenBucket(TRIES, now_ms), TokenBucket(COMPLETED_BYTES, now_ms))

    def _on_peer_down(self, peer: NodeId) -> None:
        self._limits.pop(peer, None)

    # --- the sender ---

    def _send(self, message: ConsensusMessage, payload: bytes, only_to: NodeId | None) -> Collection[NodeId]:
        block = _block(message)
        if block.number < self._chain.head.number:
            return ()  # who lacks an older block probably lacks its transactions, too
        transactions = block.transactions
        if not self._are_worth_naming(transactions):
            return ()
        peers = [peer.node_id for peer in self._switch.peers() if peer.hello.get(COMPACT) == 1]
        if only_to is not None:
            peers = [only_to] if only_to in peers else []
        if not peers:
            return ()
        name, now_ms = message_id(LARGE_TOPIC, payload), self._runtime.clock.monotonic_ms()
        final = self._chain.finalized.number  # a peer that lacks an older block gets it by sync
        self._sent = {older: sent for older, sent in self._sent.items() if sent.number >= final}
        sent = self._sent.setdefault(name, _Sent(block, now_ms))
        if now_ms > sent.first_ms + AGAIN_MS:
            return ()  # who still needs it could not complete it
        if len(self._sent) > SENT_MAX:
            del self._sent[next(iter(self._sent))]
        ids = b"".join([tx_hash[:ID_BYTES] for tx_hash in hashes_of(transactions)])
        compact = rlp.encode((int(only_to is None), name, _with(message, ()).encode(), ids))
        for peer in peers:
            self._switch.send(peer, COMPACT, compact)
        return peers

    def _are_worth_naming(self, transactions: Sequence[Transaction]) -> bool:
        if len(transactions) >= TRANSACTIONS_MIN:
            return len(transactions) <= TRANSACTIONS_MAX
        # the one transaction of a development chain's decision is in no pool
        return sum(len(tx.encode()) for tx in transactions if tx.hash in self._pool) >= BYTES_MIN

    async def _serve(self, peer: NodeId, payload: bytes) -> bytes:
        sent = self._sent.get(MessageId(payload[:MESSAGE_ID_BYTES]))
        if sent is None or peer in sent.asked_by:
            raise RequestRefused("no such proposal, or asked before")
        sent.asked_by[peer] = None
        positions = [int.from_bytes(part, "big") for part in _split(payload[MESSAGE_ID_BYTES:], POSITION_BYTES)]
        if positions != sorted(set(positions)) or not positions or positions[-1] >= len(sent.transactions):
            raise RequestRefused("these are no positions in the block, in ascending order", scoring.REJECTED)
        return rlp.encode([sent.transactions[position] for position in positions])

    # --- the receiver ---

    async def _judge(self, peer: NodeId, payload: bytes) -> Verdict:
        return self._judge_at_once(peer, payload)

    def _judge_at_once(self, peer: NodeId, payload: bytes) -> Verdict:
        """Called as soon as the message is read: else the first votes for the block would overtake it."""
        try:
            published, name, hollow, ids = (rlp.decode_string(item) for item in rlp.split_list(payload, 4))
        except ValueError as error:
            return REJECT(f"no compact proposal: {error}")
        if len(name) != MESSAGE_ID_BYTES or len(ids) % ID_BYTES or len(ids) > ID_BYTES * TRANSACTIONS_MAX:
            return REJECT("no compact proposal: wrong length of its ids")

        def then(message: ConsensusMessage) -> Verdict:
            limits = self._limits.get(peer)
            if limits is None or not limits.tries.take(self._runtime.clock.monotonic_ms()):
                return IGNORE("too many compact proposals")
            named = _split(ids, ID_BYTES)
            self._complete(_Compact(peer, bool(published), MessageId(name), message, named, limits.completed_bytes))
            return NOTED

        return self._driver.judge_hollow(peer, hollow, then)

    def _complete(self, compact: _Compact) -> None:
        pool = self._pool.by_short_hash(ID_BYTES)
        found = list(map(pool.get, compact.ids))
        if all(found):
            self._deliver(compact, found)
        elif self._scope is not None and not self._scope.closing and compact.peer not in self._asking:
            self._asking[compact.peer] = None
            if compact.published:
                self._switch.gossip.expect(compact.peer, compact.name)
            self._scope.spawn(self._fetch(compact, found), "missing transactions")

    async def _fetch(self, compact: _Compact, found: list[Transaction | None]) -> None:
        missing = [position for position, tx in enumerate(found) if tx is None]
        wanted = b"".join([position.to_bytes(POSITION_BYTES, "big") for position in missing])
        fetched: list[Transaction] = []
        try:
            answer = await self._switch.requests.request(compact.peer, MISSING, compact.name + wanted, ANSWER_MS)
            fetched = await self._runtime.workers.run(_read, answer, len(missing))
        except RequestFailed:
            pass
        except (ValueError, InvalidTransaction) as error:
            self._switch.penalise(compact.peer, scoring.REJECTED, f"{MISSING}: {error}")
        finally:
            del self._asking[compact.peer]
        for position, tx in zip(missing, fetched, strict=False):
            found[position] = tx
        self._deliver(compact, found)

    def _deliver(self, compact: _Compact, found: Sequence[Transaction | None]) -> None:
        gossip, transactions = self._switch.gossip, tuple([tx for tx in found if tx is not None])
        size = size_of_all(transactions)
        if len(transactions) == len(found) and compact.budget.take(self._runtime.clock.monotonic_ms(), size):
            message = _with(compact.message, transactions)
            if has_its_body(_block(message)) and self._driver.has_valid_size(payload := message.encode()):
                if not compact.published or gossip.complete(compact.peer, LARGE_TOPIC, payload):
                    self._driver.on_synced_block(compact.peer, message)
                return
        if compact.published:
            gossip.fetch(compact.peer, LARGE_TOPIC, compact.name)


def _block(message: Any) -> Block:
    """The block of a message on LARGE_TOPIC: all of them have one."""
    block: Block = message.block
    return block


def _with(message: Any, transactions: tuple[Transaction, ...]) -> Any:
    return replace(message, block=replace(message.block, transactions=transactions))


def _split(data: bytes, size: int) -> list[bytes]:
    return [data[start : start + size] for start in range(0, len(data), size)]


def _read(answer: bytes, count: int) -> list[Transaction]:
    """Decode transactions. Raises ValueError, InvalidTransaction. Runs in a worker."""
    items = rlp.split_list(answer, count)
    return [decode(rlp.decode_string(item)) for item in items]
