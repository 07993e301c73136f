"""Blob transactions are fetched one by one, and checked only on request."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from evmesh.network.load.constant_blobs import constant_sidecar, hashes_of
from evmesh.node.p2p.verdict import VerdictKind
from evmesh.node.protocols.transaction_messages import BLOBS, HASHES, WANTED
from evmesh.node.types.blobs import Sidecar, encode_wrapped
from evmesh.node.types.transactions import BLOB, Transaction
from tests.unit.execution.world import transaction
from tests.unit.protocols_transactions.pools import Pools

SIDECAR = constant_sidecar(5)


def blob_transaction(**fields: Any) -> Transaction:
    return transaction(
        **{"type": BLOB, "blob_versioned_hashes": hashes_of(SIDECAR), "max_fee_per_blob_gas": 10, **fields}
    )


def test_blob_transactions_are_announced_and_fetched_with_their_blobs(pools: Pools) -> None:
    pools.line("a", "b", "c")
    tx = blob_transaction()

    async def add() -> None:
        pools.pools["a"].add(tx, True, SIDECAR)

    pools.world.do("a", add())
    pools.world.wait(3000)
    assert pools.all_have(tx)
    assert pools.pools["c"].sidecar(tx.hash) == SIDECAR
    assert pools.batches() == []
    assert [(source, to) for source, to, topic, _ in pools.sent if topic == BLOBS] == [("a", "b"), ("b", "c")]


def test_blobs_that_nobody_asked_for_are_not_looked_at(pools: Pools, monkeypatch: pytest.MonkeyPatch) -> None:
    pools.line("a", "b")
    checked: list[int] = []
    monkeypatch.setattr(Sidecar, "holds", lambda self: checked.append(1) or True)
    payload = encode_wrapped(blob_transaction().encode(), SIDECAR)
    assert pools.judge("b", "a", BLOBS, payload) is VerdictKind.IGNORE
    assert checked == []
    assert pools.judge("b", "a", BLOBS, b"\x03junk") is VerdictKind.REJECT
    assert pools.judge("b", "a", BLOBS, bytes(6 * 2**20)) is VerdictKind.REJECT


@pytest.mark.parametrize("bad", ["proof", "transaction"])
def test_blobs_that_do_not_hold_are_a_lie(pools: Pools, bad: str) -> None:
    pools.line("a", "b")
    tx = blob_transaction() if bad == "proof" else blob_transaction(gas_limit=20_999)
    broken = replace(SIDECAR, proofs=(SIDECAR.commitments[0], *SIDECAR.proofs[1:])) if bad == "proof" else SIDECAR
    # the answer is lost on the way, so that the hash stays wanted
    pools.world.members["a"].switch.send = lambda *_: True  # type: ignore[method-assign]
    assert pools.judge("b", "a", HASHES, tx.hash) is VerdictKind.IGNORE
    assert pools.judge("b", "a", BLOBS, encode_wrapped(tx.encode(), broken)) is VerdictKind.REJECT
    assert tx.hash not in pools.pools["b"]


def test_a_late_answer_with_blobs_is_checked_once(pools: Pools, monkeypatch: pytest.MonkeyPatch) -> None:
    pools.line("a", "b")
    checked: list[int] = []
    monkeypatch.setattr(Sidecar, "holds", lambda self: bool(checked.append(1)))
    tx = blob_transaction()
    pools.judge("b", "a", HASHES, tx.hash)
    pools.world.wait(5000)
    verdicts = [pools.judge("b", "a", BLOBS, encode_wrapped(tx.encode(), SIDECAR)) for _ in range(2)]
    assert (verdicts, checked) == ([VerdictKind.REJECT, VerdictKind.IGNORE], [1])


def test_blobs_that_the_pool_refused_are_not_checked_again_after_a_block(pools: Pools) -> None:
    pools.line("a", "b")
    unpaid = blob_transaction(value=10**30)
    pools.judge("b", "a", HASHES, unpaid.hash)
    assert pools.judge("b", "a", BLOBS, encode_wrapped(unpaid.encode(), SIDECAR)) is VerdictKind.IGNORE
    pools.exchanges["b"].on_new_head(pools.chain.head)
    pools.sent.clear()
    pools.judge("b", "a", HASHES, unpaid.hash)
    assert all(topic != WANTED for _, _, topic, _ in pools.sent)


def test_a_peer_gets_the_same_blobs_again_only_after_a_while(pools: Pools) -> None:
    pools.line("a", "b")
    tx = blob_transaction()

    async def add() -> None:
        pools.pools["a"].add(tx, True, SIDECAR)

    pools.world.do("a", add())
    for waited_ms, answers in ((1000, 1), (30_000, 2)):
        pools.world.wait(waited_ms)
        pools.judge("a", "b", WANTED, tx.hash * 2)
        assert sum(topic == BLOBS for _, _, topic, _ in pools.sent) == answers
