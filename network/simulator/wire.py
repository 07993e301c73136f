"""p2p without connections, for level 1: messages go from switch to switch under LinkPolicy.

This leaves out the expensive parts: handshakes, ciphers, framing, forwarding. Messages may get lost or arrive out of
order. All nodes of a run share one codec, so each message is decoded once and each signature is checked once.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection
from contextvars import copy_context
from typing import Any, Final

from evmesh.network.faults.link_policy import NS_PER_MS
from evmesh.network.simulator.entropy import seeded_random
from evmesh.network.simulator.world import World
from evmesh.node.consensus.engine import Codec, ConsensusMessage
from evmesh.node.consensus.sending import LARGE_TOPIC, SMALL_TOPIC
from evmesh.node.p2p.gossip import Gossip
from evmesh.node.p2p.identity import NodeId
from evmesh.node.p2p.requests import RequestFailed, Requests
from evmesh.node.p2p.switch import Switch
from evmesh.node.p2p.wire import MessageId
from evmesh.node.types.blocks import Block

REMEMBERED_MAX: Final = 2048
_CONSENSUS: Final = (LARGE_TOPIC, SMALL_TOPIC)


class SharedCodec:
    """Decodes each message once, and checks its signatures once."""

    def __init__(self, codec: Codec) -> None:
        self._codec = codec
        # called for each message
        self.height_of, self.is_large = codec.height_of, codec.is_large
        self._messages: dict[bytes, ConsensusMessage] = {}
        self._checked: dict[int, ConsensusMessage] = {}

    def __getattr__(self, name: str) -> Any:
        return getattr(self._codec, name)

    def decode(self, data: bytes) -> ConsensusMessage:
        """Decode a message. Raises MalformedMessage."""
        message = self._messages.get(data)
        if message is None:
            if len(self._messages) >= REMEMBERED_MAX:
                self._messages.clear()
                self._checked.clear()
            message = self._messages[data] = self._codec.decode(data)
        return message

    claim = decode
    """This also decodes its block."""

    def decided(self, block: Block, seal: bytes) -> ConsensusMessage:
        """The message that sends a decided block. Raises MalformedMessage."""
        name = bytes(block.hash)  # no message is that short
        if name not in self._messages:
            self._messages[name] = self._codec.decided(block, seal)
        return self._messages[name]

    def check(self, message: ConsensusMessage) -> None:
        """Verify all signatures. Raises MalformedMessage."""
        if id(message) not in self._checked:
            self._codec.check(message)
            self._checked[id(message)] = message  # keeps the object alive, so that its id is not used again


class Wire:
    """All links of a run. ``on_sent(name, payload)`` is called before each consensus message leaves; False stops it."""

    def __init__(self, world: World, on_sent: Callable[[str, bytes], bool]) -> None:
        self.on_sent = on_sent
        self.hears: Callable[[str, str], bool] | None = None
        """Whether the target hears the source, if there are twins, which only some nodes hear."""
        self._world = world
        self._chance = seeded_random(world.seed, "wire")
        self._switches: dict[NodeId, WireSwitch] = {}

    def join(self, switch: WireSwitch) -> None:
        """A node starts: connect it to all running nodes."""
        self._switches[switch.node_id] = switch
        for other in self.others(switch):
            switch.meet(other.node_id)
            self._soon(other, other.meet, switch.node_id)

    def leave(self, switch: WireSwitch) -> None:
        """Disconnect a node that has stopped."""
        self._switches.pop(switch.node_id, None)

    def others(self, switch: WireSwitch) -> list[WireSwitch]:
        """Every other node that runs."""
        machines = self._world.machines
        return [other for other in self._switches.values() if other is not switch and machines[other.name].is_up]

    def find(self, node_id: NodeId) -> WireSwitch | None:
        """The node with this id, if it runs."""
        switch = self._switches.get(node_id)
        return switch if switch is not None and self._world.machines[switch.name].is_up else None

    def carry(self, source: WireSwitch, target: WireSwitch, topic: str, payload: bytes) -> None:
        """Deliver a message under the link policy."""
        if self.hears is not None and not self.hears(source.name, target.name):
            return
        loop = self._world.loop
        fate = self._world.policy.deliveries(source.name, target.name, len(payload), loop.now_ns, self._chance)
        for after_ns in fate.after_ns:
            # whole milliseconds: what arrives together is handled in one round of the loop
            due_ns = loop.now_ns + max(1, after_ns // NS_PER_MS) * NS_PER_MS
            loop.at_ns(due_ns, target.arrive, source.node_id, topic, payload, context=target.context)

    def _soon(self, switch: WireSwitch, action: Callable[[NodeId], None], node_id: NodeId) -> None:
        self._world.loop.at_ns(self._world.loop.now_ns, action, node_id, context=switch.context)


class WireSwitch(Switch):
    """One node's switch."""

    def __init__(self, wire: Wire, name: str, *settings: Any) -> None:
        """``settings``: as for Switch."""
        super().__init__(*settings)
        self.name = name
        self.context = copy_context()
        """The node's own context: a paused node receives messages later, a dead one never."""
        self.gossip = self._topics = _WireGossip(self, *settings[2:4])
        self.requests = _NoRequests(settings[3], self.penalise)
        self._wire = wire
        self._judging: dict[asyncio.Task[object], None] = {}

    async def start(self) -> None:
        """Connect to the others."""
        self._wire.join(self)

    async def stop(self) -> None:
        """Disconnect from them."""
        self._wire.leave(self)
        self._stopping.set()
        for task in self._judging:
            task.cancel()

    async def wait_stopped(self) -> None:
        """Returns when the node has left."""
        await self._stopping.wait()

    def meet(self, node_id: NodeId) -> None:
        """A peer has connected."""
        for callback in self._up_callbacks:
            callback(node_id)

    def peer_ids(self) -> list[NodeId]:
        """All other running nodes."""
        return [other.node_id for other in self._wire.others(self)]

    def publish(self, topic: str, payload: bytes) -> None:
        """Send to all other nodes."""
        if topic not in _CONSENSUS or self._wire.on_sent(self.name, payload):
            for other in self._wire.others(self):
                self._wire.carry(self, other, topic, payload)

    def send(self, node_id: NodeId, topic: str, payload: bytes) -> bool:
        """Send to one node. False when it does not run."""
        target = self._wire.find(node_id)
        if target is not None and (topic not in _CONSENSUS or self._wire.on_sent(self.name, payload)):
            self._wire.carry(self, target, topic, payload)
        return target is not None

    def arrive(self, peer: NodeId, topic: str, payload: bytes) -> None:
        """Hand a message to the handler of its topic."""
        if self._stopping.is_set():
            return
        judgement = self._topics.handler(topic)(peer, payload)
        if topic not in _CONSENSUS:
            task = asyncio.get_running_loop().create_task(judgement, name=f"topic {topic}")
            self._judging[task] = None
            task.add_done_callback(lambda done: self._judging.pop(done, None))
            return
        try:
            judgement.send(None)  # a handler of short messages never waits, so it needs no task
        except StopIteration:
            return
        raise AssertionError(f"a message of {len(payload)} bytes is too long for level 1")


class _WireGossip(Gossip):
    def __init__(self, switch: WireSwitch, *settings: Any) -> None:
        runtime, log = settings
        super().__init__(runtime.clock, log, switch.penalise)
        self._switch = switch

    def handler(self, topic: str) -> Callable[[NodeId, bytes], Any]:
        """The handler of a topic's messages."""
        return self._handlers[topic]

    def publish(self, topic: str, payload: bytes, others: Collection[NodeId] = ()) -> MessageId:
        self._switch.publish(topic, payload)
        return MessageId(b"")

    def send(self, node_id: NodeId, topic: str, payload: bytes) -> bool:
        return self._switch.send(node_id, topic, payload)


class _NoRequests(Requests):
    async def request(self, node_id: NodeId, name: str, payload: bytes, *settings: Any, **named: Any) -> bytes:
        """Refused: at level 1, engines send a node that is behind the decisions it missed."""
        raise RequestFailed("there are no requests at level 1")
