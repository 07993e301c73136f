"""R9: nodes tell each other their status, and answer a peer's status with the messages that it lacks."""

from __future__ import annotations

from typing import Final

from evmesh.node.consensus.bft.early import PEERS_MAX
from evmesh.node.consensus.bft.messages import Kind, Polka, Statement, Status
from evmesh.node.consensus.bft.round_machine import RoundMachine, Step
from evmesh.node.consensus.bft.triage import DECIDED_AHEAD_MAX
from evmesh.node.consensus.engine import Effect, SendDecided, SendTo

STUCK_AFTER: Final = 4
"""A peer is stuck if it repeats its status after so many answers."""
RELAYED_MAX: Final = 4
"""Votes of any validator in one answer to a stuck peer. Without a quorum, all peers of all nodes are stuck."""


class AnswerLimit:
    """Allows one answer to each peer in a quarter of ``gossip_ms``, and limits the number of peers."""

    def __init__(self, gossip_ms: int) -> None:
        self._pause_ms = gossip_ms // 4
        self._answered_ms: dict[bytes, int] = {}

    def take(self, peer: bytes, now_ms: int) -> bool:
        """Whether the node may answer this peer now. If so, counts the answer."""
        last_ms = self._answered_ms.get(peer)
        allowed = len(self._answered_ms) < PEERS_MAX if last_ms is None else now_ms - last_ms >= self._pause_ms
        if allowed:
            self._answered_ms[peer] = now_ms
        return allowed

    def forget(self, peer: bytes) -> None:
        """Remove a peer that has disconnected."""
        self._answered_ms.pop(peer, None)


class Exchange:
    """Knows the heights of the peers, and decides what to send them."""

    def __init__(self, gossip_ms: int) -> None:
        self.peer_heights: dict[bytes, int] = {}
        self._gossip_ms = gossip_ms
        self._limit = AnswerLimit(gossip_ms)
        self._answered: dict[bytes, tuple[Status, int]] = {}
        """Each peer's last status at this node's height, and how many answers it has got for it."""
        self._quiet_until_ms = 0
        """Until then, peers may still be receiving or executing the newest proposal."""
        self._owes_status = False
        """A peer has reported a lower height since the last broadcast. Its sync needs to know this node's height."""

    def on_proposal(self, now_ms: int, execution_ms: int) -> None:
        """Note a proposal of the current height. ``execution_ms``: the time for executing a recent block."""
        self._quiet_until_ms = now_ms + self._gossip_ms // 4 + 2 * execution_ms

    def on_peer_down(self, peer: bytes) -> None:
        """Remove a peer that has disconnected."""
        self.peer_heights.pop(peer, None)
        self._answered.pop(peer, None)
        self._limit.forget(peer)

    def has_peer_above(self, height: int) -> bool:
        """Whether a peer has reported a higher height."""
        return max(self.peer_heights.values(), default=0) > height

    def repeat_status(self, machine: RoundMachine, is_resting: bool) -> list[Effect]:
        """Broadcast this node's status. ``is_resting``: it has decided a block, and the next one is not due yet.

        Such a node lacks nothing. So it stays silent, unless a peer has reported another height.
        """
        if is_resting and not self._owes_status and not self.has_peer_above(machine.height):
            return []
        self._owes_status = False
        return self.tell_status(None, machine)

    def tell_status(self, peer: bytes | None, machine: RoundMachine) -> list[Effect]:
        """Send this node's status to one peer or to all, unless the node is executing a decided block from a peer.

        Each peer would answer with that block and the next ones. A slow node would then spend its time on the copies.
        """
        certified = machine.certified
        if certified is not None and machine.candidates.verdict(certified.block) is None:
            return []
        return [SendTo(peer, machine.status())]

    def on_status(self, peer: bytes, status: Status, machine: RoundMachine) -> list[Effect]:
        """Send a peer what it lacks. A peer that is ahead gets this node's status, so that it does the same."""
        if peer in self.peer_heights or len(self.peer_heights) < PEERS_MAX:
            self.peer_heights[peer] = status.height
        height, now_ms = machine.height, machine.at.monotonic_ms
        self._owes_status |= status.height < height
        too_soon = status.height in (height, height - 1) and now_ms < self._quiet_until_ms
        if too_soon or not self._limit.take(peer, now_ms):
            return []
        if status.height < height:
            last = min(height - 1, status.height + DECIDED_AHEAD_MAX - 1)
            return [SendDecided(peer, max(1, status.height), last)]
        if status.height == height:
            return self._answer_same_height(peer, status, machine)
        return self.tell_status(peer, machine)

    def _answer_same_height(self, peer: bytes, status: Status, machine: RoundMachine) -> list[Effect]:
        answers: list[Effect] = []
        if machine.valid_round > status.valid_round and machine.valid_block and machine.valid_polka:
            evidence = machine.candidates.evidence(machine.valid_block.hash)
            answers.append(SendTo(peer, Polka(machine.valid_block, machine.valid_polka, evidence)))
        for round_number in dict.fromkeys((status.round, machine.round)):
            if status.step == Step.PROPOSE or round_number != status.round:
                answers += [SendTo(peer, proposal) for proposal in machine.candidates.proposals(round_number)[:1]]
            answers += [SendTo(peer, own) for own in machine.signed_in(round_number) if isinstance(own, Statement)]
        return answers + [SendTo(peer, vote) for vote in self._votes_if_stuck(peer, status, machine)]

    def _votes_if_stuck(self, peer: bytes, status: Status, machine: RoundMachine) -> list[Statement]:
        """Some of the counted votes, others each time. The peer may have no connection to their validators."""
        last, answers = self._answered.get(peer, (status, 0))
        answers = answers if last == status else 0
        self._answered[peer] = (status, answers + 1)
        if answers < STUCK_AFTER:
            return []
        # the votes that took this node to its round are in that round or the one before
        rounds = [one for one in sorted({status.round, machine.round - 1, machine.round}) if one >= status.round]
        kinds = (Kind.PREVOTE, Kind.PRECOMMIT)
        votes = [vote for one in rounds for kind in kinds for vote in machine.votes.voters(kind, one)]
        first = (answers - STUCK_AFTER) * RELAYED_MAX
        return [votes[(first + index) % len(votes)] for index in range(min(RELAYED_MAX, len(votes)))]
