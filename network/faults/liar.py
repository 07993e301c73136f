"""A lying validator: an engine that wraps the honest one and changes its messages.

    inputs ──▶ honest engine ──▶ effects ──▶ Liar ──▶ driver

It works with all engines: a draft with a block is a proposal, and all other drafts are votes. It signs its false
messages directly with the key, without the check that keeps honest nodes from contradicting themselves. The kinds are
those of ``kinds.py``, except amnesia and twins, which affect the process.
"""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from typing import Final

from evmesh.network.faults.wrapped_engine import WrappedEngine
from evmesh.node.consensus.bft.messages import NIL, Kind, Proposal, Statement
from evmesh.node.consensus.engine import (
    ConsensusMessage,
    Domain,
    Draft,
    Effect,
    Engine,
    Input,
    MessageReceived,
    PeerDown,
    PeerUp,
    Publish,
    SendTo,
    SetTimer,
    SignAndPublish,
    TimerFired,
    TimerKey,
)
from evmesh.node.consensus.pos.checkpoints import Checkpoint
from evmesh.node.consensus.pos.messages import Attestation, SignedBlock
from evmesh.node.consensus.signer import Secp256k1Key
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.execution.block import transactions_root
from evmesh.node.primitives.scalars import GWEI, Address, Hash32
from evmesh.node.types.blocks import Block
from evmesh.node.types.transactions import FEE_MARKET, Transaction

OLD_MESSAGES_MAX: Final = 512
REPLAYED: Final = 4
"""The number of old messages that are sent again with each new one."""
EXTRA_BYTES_MAX: Final = 32
_LATE: Final = "withheld block"

Signed = Proposal | SignedBlock | Statement | Attestation


class Liar(WrappedEngine):
    """Replaces ``inner``. ``lie``: a Byzantine kind.

    ``share``: the share of occasions on which it lies. It can be changed, and so can ``late_ms``.
    """

    def __init__(
        self,
        inner: Engine,
        keys: Iterable[Secp256k1Key],
        domain: Domain,
        lie: str,
        share: float = 1.0,
        chance: random.Random | None = None,
        late_ms: int = 0,
    ) -> None:
        """``late_ms``: when a withheld block is sent after all; 0: never. Raises ValueError if ``lie`` is none."""
        if lie not in LIES:
            raise ValueError(f"{lie!r} is not one of {', '.join(LIES)}")
        super().__init__(inner)
        self._keys = {key.address: key for key in keys}
        self._domain = domain
        self._lie = LIES[lie]
        self.share = share
        self._chance = chance or random.Random()
        self._peers: dict[bytes, None] = {}
        self._old: deque[ConsensusMessage] = deque(maxlen=OLD_MESSAGES_MAX)
        self._votes: deque[Attestation] = deque(maxlen=64)
        self.late_ms = late_ms
        self._withheld: deque[ConsensusMessage] = deque()
        self._shown = 0

    def handle(self, event: Input) -> list[Effect]:
        """Call the honest engine and change its effects."""
        match event:
            case PeerUp():
                self._peers[event.peer] = None
            case PeerDown():
                self._peers.pop(event.peer, None)
            case MessageReceived():
                self._old.append(event.message)
            case TimerFired(_, TimerKey(kind)) if kind == _LATE and self._withheld:  # else a wrapped liar has set it
                return [SendTo(None, self._withheld.popleft())]
        effects: list[Effect] = []
        for effect in self._inner.handle(event):
            effects += self._with_lie(effect)
        return effects

    def _with_lie(self, effect: Effect) -> list[Effect]:
        if not isinstance(effect, SignAndPublish) or self._chance.random() >= self.share:
            return [effect]
        return self._lie(self, effect)

    # ---- the kinds of lies

    def _equivocate(self, effect: SignAndPublish) -> list[Effect]:
        """Propose a second valid block for the same turn, and send it to half of the peers first."""
        draft = effect.draft
        if not isinstance(draft, Proposal | SignedBlock):
            return [effect]
        header = draft.block.header
        other = _with_header(draft.block, extra_data=(b"or " + header.extra_data)[:EXTRA_BYTES_MAX])
        return [*self._whisper(self._with_block(draft, other)), effect]

    def _double_vote(self, effect: SignAndPublish) -> list[Effect]:
        """Make a second, different vote, and send it to half of the peers first."""
        draft = effect.draft
        if isinstance(draft, Statement):
            invented = Hash32(keccak256(b"another block" + draft.block_hash)) if draft.is_nil else NIL
            other: Draft = replace(draft, block_hash=invented, valid_round=-1)
        elif isinstance(draft, Attestation):
            head = draft.target.root if draft.head != draft.target.root else draft.source.root
            other = replace(draft, head=Hash32(head))
        else:
            return [effect]
        return [*self._whisper(other), effect]

    def _surround(self, effect: SignAndPublish) -> list[Effect]:
        """pos: vote with an older source and a newer target than in an earlier vote."""
        draft = effect.draft
        if not isinstance(draft, Attestation):
            return [effect]
        inner = next((vote for vote in self._votes if vote.target.epoch < draft.target.epoch), None)
        self._votes.append(draft)
        if inner is None or inner.source.epoch == 0:
            return [effect]
        wide = replace(draft, source=Checkpoint(inner.source.epoch - 1, inner.source.root))
        return [*self._whisper(wide), effect]

    def _wrong_root(self, effect: SignAndPublish) -> list[Effect]:
        draft = effect.draft
        if not isinstance(draft, Proposal | SignedBlock):
            return [effect]
        root = Hash32(keccak256(b"wrong" + draft.block.header.state_root))
        return [replace(effect, draft=self._with_block(draft, _with_header(draft.block, state_root=root)))]

    def _invalid_transaction(self, effect: SignAndPublish) -> list[Effect]:
        """Add a transaction whose sender cannot pay for it."""
        draft = effect.draft
        if not isinstance(draft, Proposal | SignedBlock):
            return [effect]
        block = replace(draft.block, transactions=(*draft.block.transactions, self._unpayable()))
        block = _with_header(block, transactions_root=transactions_root(block))
        return [replace(effect, draft=self._with_block(draft, block))]

    def _unpayable(self) -> Transaction:
        unsigned = Transaction(
            type=FEE_MARKET,
            nonce=0,
            gas_limit=21_000,
            to=Address(bytes(20)),
            value=1,
            data=b"",
            max_fee_per_gas=100 * GWEI,
            max_priority_fee_per_gas=GWEI,
            chain_id=self._domain.chain_id,
        )
        return unsigned.signed_by(keccak256(self._chance.randbytes(32)))

    def _withhold(self, effect: SignAndPublish) -> list[Effect]:
        draft = effect.draft
        if not isinstance(draft, Proposal | SignedBlock):
            return [effect]
        if not self.late_ms or draft.validator not in self._keys:
            return []
        self._withheld.append(self._signed(draft))
        self._shown += 1
        return [SetTimer(TimerKey(_LATE, self._shown), self.late_ms)]

    def _be_silent(self, effect: SignAndPublish) -> list[Effect]:
        return [effect] if isinstance(effect.draft, Proposal | SignedBlock) else []

    def _replay(self, effect: SignAndPublish) -> list[Effect]:
        """Send old messages again with each new one."""
        known = list(self._old)
        again = self._chance.sample(known, min(REPLAYED, len(known)))
        return [effect, *(SendTo(None, message) for message in again), *(Publish(message) for message in again[:1])]

    # ---- making and sending the messages

    def _with_block(self, draft: Proposal | SignedBlock, block: Block) -> Proposal | SignedBlock:
        """A copy of the proposal with another block, without a signature."""
        if isinstance(draft, SignedBlock):
            return replace(draft, block=block, signature=b"")
        statement = draft.statement
        return Proposal(
            Statement(Kind.PROPOSAL, statement.height, statement.round, block.hash, -1, statement.validator), block
        )

    def _whisper(self, draft: Draft) -> list[Effect]:
        """Sign a draft without the usual check, and send it to half of the peers."""
        assert isinstance(draft, Signed)
        if draft.validator not in self._keys:
            return []
        message = self._signed(draft)
        listening = sorted(self._peers)
        return [SendTo(peer, message) for peer in listening[: (len(listening) + 1) // 2]]

    def _signed(self, draft: Draft) -> ConsensusMessage:
        return draft.signed(self._keys[draft.validator].sign(draft.signing_digest(self._domain)))


def _with_header(block: Block, **fields: object) -> Block:
    """A copy of the block with other header fields. The new header must not keep the cached hash."""
    return replace(block, header=replace(block.header, **fields))  # type: ignore[arg-type]


LIES: Final[Mapping[str, Callable[[Liar, SignAndPublish], list[Effect]]]] = {
    "equivocating-proposer": Liar._equivocate,
    "double-vote": Liar._double_vote,
    "surround-vote": Liar._surround,
    "wrong-state-root": Liar._wrong_root,
    "invalid-transaction": Liar._invalid_transaction,
    "withheld-block": Liar._withhold,
    "silent-voter": Liar._be_silent,
    "stale-replay": Liar._replay,
}
