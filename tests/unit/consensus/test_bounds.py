"""What the engines keep, accept and pack has limits."""

from dataclasses import replace

import pytest

from evmesh.node.consensus.bft.candidates import PROPOSALS_PER_ROUND_MAX
from evmesh.node.consensus.bft.early import PEERS_MAX, EarlyMessages
from evmesh.node.consensus.bft.evidence_pool import EVIDENCE_AGE_MAX, EvidencePool
from evmesh.node.consensus.bft.exchange import AnswerLimit
from evmesh.node.consensus.bft.messages import NONE, Status
from evmesh.node.consensus.bft.triage import DECIDED_AHEAD_MAX, ROUNDS_AHEAD_MAX
from evmesh.node.consensus.engine import BuildPayload, MalformedMessage
from evmesh.node.consensus.pos import state
from evmesh.node.consensus.pos.exchange import WAITING_MAX, WaitingBlocks
from evmesh.node.consensus.pos.messages import ATTESTATIONS_MAX, SLASHINGS_MAX, Body, SignedBlock, decode_body
from evmesh.node.consensus.proposal_fields import HEADER_BYTES_MAX, header_hash_of
from evmesh.node.consensus.validators import VALIDATORS_MAX, Validator, ValidatorSet
from evmesh.node.primitives import rlp
from evmesh.node.primitives.scalars import ZERO_HASH, Address
from tests.bft_bench import Bench
from tests.builders import transfer
from tests.driver_mesh import Cluster, virtually
from tests.unit.consensus.pos.scenes import GENESIS, block_of
from tests.unit.consensus.pos.test_state import RULES, TRANSITION, Chain, convicting

PEERS = [number.to_bytes(32, "big") for number in range(PEERS_MAX + 1)]


def test_the_number_of_validators():
    members = [Validator(Address(number.to_bytes(20, "big"))) for number in range(VALIDATORS_MAX + 1)]
    assert ValidatorSet(members[:-1]).total_weight == VALIDATORS_MAX
    with pytest.raises(ValueError, match=f"at most {VALIDATORS_MAX}"):
        ValidatorSet(members)


def test_a_proposer_gets_few_blocks_into_a_round():
    bench = Bench()
    bench.hear(*(bench.proposal(0, bench.block(b"%d" % number)) for number in range(PROPOSALS_PER_ROUND_MAX + 2)))
    assert len(bench.machine.candidates.proposals(0)) == PROPOSALS_PER_ROUND_MAX


def test_a_certificate_far_ahead_is_not_verified():
    bench = Bench()
    certificate = bench.decided(0, bench.block(b"b")).certificate
    assert bench.engine.triage(replace(certificate, height=1 + DECIDED_AHEAD_MAX)).wanted
    assert not bench.engine.triage(replace(certificate, height=2 + DECIDED_AHEAD_MAX)).wanted


def test_early_messages_of_far_rounds_and_of_too_many_peers_are_dropped():
    bench, early = Bench(), EarlyMessages()
    for round_number in (ROUNDS_AHEAD_MAX, ROUNDS_AHEAD_MAX + 1):
        (vote,) = bench.prevotes(round_number, None, [1])
        for peer in PEERS:
            early.keep(peer, vote)
    assert early.sizes == [1] * PEERS_MAX


def test_the_peers_that_bft_knows_and_answers():
    bench, limit = Bench(), AnswerLimit(1000)
    assert [limit.take(peer, 0) for peer in PEERS] == [True] * PEERS_MAX + [False]
    for peer in PEERS:
        bench.hear(Status(1, 0, 0, NONE), peer=peer)
    assert len(bench.engine._exchange.peer_heights) == PEERS_MAX


def test_evidence_is_kept_until_no_block_may_include_it():
    bench, pool = Bench(), EvidencePool()
    old, new = bench.equivocation(1, height=1), bench.equivocation(2, height=2)
    assert pool.add(old)
    assert pool.add(new)
    pool.forget_below(1 + EVIDENCE_AGE_MAX)
    assert list(pool.known.values()) == [old, new]
    pool.forget_below(2 + EVIDENCE_AGE_MAX)
    assert list(pool.known.values()) == [new]


def test_evidence_of_a_later_height_is_not_verified():
    bench = Bench()
    assert bench.engine.triage(bench.equivocation(1, height=1)).wanted
    assert bench.engine.triage(bench.equivocation(1, height=2)).why == "evidence of a height too far away"


def test_a_polka_of_a_far_round_is_ignored():
    bench = Bench()
    bench.hear(bench.polka(ROUNDS_AHEAD_MAX + 1, bench.block(b"far")))
    assert bench.machine.round == 0
    bench.hear(bench.polka(ROUNDS_AHEAD_MAX, bench.block(b"near")))
    assert bench.machine.round == ROUNDS_AHEAD_MAX


def test_a_long_header_is_not_hashed():
    assert header_hash_of(rlp.encode([[bytes(HEADER_BYTES_MAX - 6)], [], []]))
    with pytest.raises(rlp.RLPError, match="too long"):
        header_hash_of(rlp.encode([[bytes(HEADER_BYTES_MAX - 5)], [], []]))


def test_a_block_has_no_more_bytes_than_the_engine_asks_for():
    async def main():
        cluster = Cluster()
        node = cluster.nodes[0]
        await node.start()  # alone, so it decides nothing
        transactions = tuple(transfer(0, nonce) for nonce in range(3))
        for tx in transactions:
            node.add(tx)
        head, size = node.chain.head, sum(len(tx.encode()) for tx in transactions)
        effect = BuildPayload(1, head.hash, 1, head.timestamp + 1, ZERO_HASH, ZERO_HASH, 1000)
        for bytes_max, count in ((size, 3), (size - 1, 2)):
            built = await node.driver.block_jobs.build(replace(effect, bytes_max=bytes_max))
            assert list(built.block.transactions) == list(transactions[:count])
        await cluster.stop()

    virtually(main())


def test_the_votes_and_slashings_in_a_body_of_pos():
    chain = Chain()
    vote, slashing = chain.votes(0)[0], convicting(chain, 0)
    full = Body(1, vote.validator, (vote,) * ATTESTATIONS_MAX, (slashing,) * SLASHINGS_MAX)
    assert decode_body(full.encode()) == full
    with pytest.raises(MalformedMessage, match=f"more than {ATTESTATIONS_MAX} attestations"):
        decode_body(Body(1, vote.validator, (*full.attestations, vote), ()).encode())
    with pytest.raises(MalformedMessage, match=f"more than {SLASHINGS_MAX} slashings"):
        decode_body(Body(1, vote.validator, (), (*full.slashings, slashing)).encode())


def test_a_proposer_of_pos_packs_no_more_than_a_body_may_have(monkeypatch):
    chain = Chain()
    chain.grow(9)
    votes, slashings = chain.votes(9), [convicting(chain, index) for index in range(2)]
    monkeypatch.setattr(state, "ATTESTATIONS_MAX", 1)
    monkeypatch.setattr(state, "SLASHINGS_MAX", 1)
    assert len(votes) == 2
    assert TRANSITION.packed(chain.at(10), votes, []) == ((votes[0],), ())
    assert TRANSITION.packed(chain.at(10), [], slashings) == ((), (slashings[0],))


def test_a_proposer_of_pos_displaces_only_its_own_waiting_blocks():
    def orphan(proposer, slot):
        body = Body(slot, RULES.validators.addresses[proposer], (), ())
        return SignedBlock(block_of(RULES, GENESIS.header, body), body, bytes(65))

    waiting, honest = WaitingBlocks(), orphan(0, 1000)
    waiting.add(honest, None)
    for slot in range(1, 2 * WAITING_MAX):
        waiting.add(orphan(1, slot), None)
    assert len(waiting) == WAITING_MAX
    assert honest.block.hash in waiting
