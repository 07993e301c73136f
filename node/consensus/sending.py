"""Sends the messages of an engine to peers, and the stored blocks that they lack."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Final

from evmesh.node.consensus.doors import ChainDoor
from evmesh.node.consensus.engine import Codec, ConsensusMessage, SendDecided, SendStored
from evmesh.node.p2p.identity import NodeId
from evmesh.node.p2p.switch import Switch
from evmesh.node.p2p.wire import PAYLOAD_BYTES_MAX
from evmesh.node.primitives.bounded_cache import BoundedCache
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.types.blocks import Block

LARGE_TOPIC: Final = "consensus/proposal"
SMALL_TOPIC: Final = "consensus/vote"
STORED_BYTES_MAX: Final = 2 * 1024 * 1024
"""An answer to a status or request has stored blocks up to this size, or a single larger one."""
REMEMBERED_PER_PEER_MAX: Final = 512
"""A node remembers up to so many of the blocks that ``send_stored`` has sent to one peer."""


class Sender:
    """Carries out the effects that send something. Without a switch it does nothing."""

    def __init__(self, codec: Codec, chain: ChainDoor, switch: Switch | None) -> None:
        self.shorten: Callable[[ConsensusMessage, bytes, NodeId | None], Collection[NodeId]] = lambda *sent: ()
        """Sends a message with a block in a shorter form, to one peer or to all. Returns the peers that get it so."""
        self._codec = codec
        self._chain = chain
        self._switch = switch
        self._last_decided: dict[NodeId, tuple[range, int]] = {}
        """For each peer: the numbers of the canonical blocks last sent, and the link's position after them."""
        self._stored_sent: dict[NodeId, BoundedCache[Hash32, int]] = {}
        """For each peer: the blocks that ``send_stored`` has sent, and the link's position after each."""
        if switch is not None:
            switch.on_peer_down(self._forget)

    def _forget(self, peer: NodeId) -> None:
        self._last_decided.pop(peer, None)
        self._stored_sent.pop(peer, None)

    def publish(self, message: ConsensusMessage) -> None:
        """Gossip a message: peers forward it to all nodes."""
        if self._switch is not None:
            topic, payload = self._topic(message), message.encode()
            others = () if topic == SMALL_TOPIC else self.shorten(message, payload, None)
            self._switch.gossip.publish(topic, payload, others)

    def send(self, peer: bytes | None, message: ConsensusMessage) -> None:
        """Send to one peer, or to all connected peers (None)."""
        if self._switch is not None:
            payload = message.encode()
            for node_id in self._switch.peer_ids() if peer is None else [NodeId(peer)]:
                self._send(node_id, message, payload)

    def send_decided(self, effect: SendDecided) -> None:
        """Send canonical blocks. If not all fit, send the oldest, which the peer can add to its chain at once.

        A peer asks again and again while a long answer is on the way. It then only gets the blocks after that answer.
        But a peer on another branch asks for older blocks, and gets all of them.
        """
        if self._switch is None:
            return
        peer, first = NodeId(effect.peer), effect.first
        sent, position = self._last_decided.get(peer, (range(0), 0))
        if first in sent and self._switch.is_on_the_way(peer, position):
            first = sent.stop
        blocks = map(self._chain.block_to_send, range(first, effect.last + 1))
        for number, (message, payload) in enumerate(self._with_seals(blocks), first):
            if not self._send(peer, message, payload):
                return
            self._last_decided[peer] = range(effect.first, number + 1), self._switch.position(peer)

    def send_stored(self, effect: SendStored) -> None:
        """Send blocks of any branch. If not all fit, send the newest; the peer then asks for the missing parent.

        A peer asks again in each slot. Copies would fill a slow link, so it gets no block that is still on the way.
        """
        switch, peer = self._switch, NodeId(effect.peer)
        if switch is None:
            return
        sent = self._stored_sent.get(peer) or BoundedCache(REMEMBERED_PER_PEER_MAX)
        newest_first = [
            block_hash
            for block_hash in reversed(effect.hashes)
            if (position := sent.peek(block_hash)) is None
            or not (block_hash in effect.extras or switch.is_on_the_way(peer, position))
        ]
        answer = zip(newest_first, self._with_seals(map(self._chain.block_to_send, newest_first)), strict=False)
        for block_hash, (message, payload) in reversed(list(answer)):
            if self._send(peer, message, payload):
                sent.put(block_hash, switch.position(peer))
                self._stored_sent[peer] = sent

    def _with_seals(self, blocks: Iterable[Block | None]) -> Iterator[tuple[ConsensusMessage, bytes]]:
        """Yield the message for each block and its encoding, until a block is missing or the answer is full."""
        size = 0
        for block in blocks:
            seal = self._chain.seal_of(block.hash) if block else None
            if block is None or seal is None:
                return
            message = self._codec.decided(block, seal)
            payload = message.encode()
            if size + len(payload) > (STORED_BYTES_MAX if size else PAYLOAD_BYTES_MAX):
                return
            size += len(payload)
            yield message, payload

    def _topic(self, message: ConsensusMessage) -> str:
        return LARGE_TOPIC if self._codec.is_large(message) else SMALL_TOPIC

    def _send(self, peer: NodeId, message: ConsensusMessage, payload: bytes) -> bool:
        """Send the short form if there is one, else the payload. Returns whether it was sent.

        A peer behind a congested link gets no block: what it lacks is probably on the way. Else it will ask again.
        """
        topic = self._topic(message)
        if self._switch is None or (topic == LARGE_TOPIC and self._switch.is_congested(peer)):
            return False
        if topic == LARGE_TOPIC and self.shorten(message, payload, peer):
            return True
        return self._switch.send(peer, topic, payload)
