"""What /metrics tells of blocks, execution, reorganisations and consensus."""

from __future__ import annotations

import re
from typing import Any

import pytest

from evmesh.node.rpc.node_metrics import REQUEST_KINDS_MAX, RequestMetrics, register_node_metrics
from evmesh.node.telemetry.metrics import Metrics


def samples(devnet: Any) -> dict[str, float]:
    text = devnet.metrics.render().decode()
    return {name: float(value) for name, value in re.findall(r"^(evmesh_\S+) (\S+)$", text, re.MULTILINE)}


async def test_blocks_gas_and_execution_are_counted(devnet: Any) -> None:
    register_node_metrics(devnet.metrics, devnet.backend)
    await devnet.send(devnet.signed(value=1))
    first = await devnet.mine()
    other = await devnet.mine(parent=devnet.chain.genesis_hash, extra=b"other")
    assert devnet.chain.head.hash == other
    told = samples(devnet)
    assert told["evmesh_blocks_total"] == 2
    assert told["evmesh_transactions_total"] == 1
    assert told["evmesh_gas_total"] == 21_000
    assert told['evmesh_block_execution_seconds_count{kind="built"}'] == 2
    assert 'evmesh_block_execution_seconds_count{kind="executed"}' not in told
    assert told["evmesh_reorganisation_depth_blocks_count"] == 1
    assert told['evmesh_reorganisation_depth_blocks_bucket{le="1"}'] == 1
    assert told["evmesh_head_block_number"] == 1
    assert first != other


async def test_consensus_numbers_are_those_that_the_engine_has(devnet: Any, monkeypatch: Any) -> None:
    register_node_metrics(devnet.metrics, devnet.backend)
    facts = {"height": 7, "round": 2, "evidence": [1, 2], "slot": None, "watchOnly": True}
    monkeypatch.setattr(type(devnet.backend.consensus), "inspect", lambda self: facts)
    told = samples(devnet)
    assert told["evmesh_consensus_height"] == 7
    assert told["evmesh_consensus_round"] == 2
    assert told["evmesh_consensus_evidence"] == 2
    assert "evmesh_consensus_slot" not in told


async def test_an_operator_finds_what_he_needs(devnet: Any) -> None:
    register_node_metrics(devnet.metrics, devnet.backend)
    await devnet.send(devnet.signed(value=1))
    await devnet.mine()
    await devnet.ask("eth_call", {"to": "0x" + "00" * 20})
    told = samples(devnet)
    for name in (
        "evmesh_head_block_number",
        "evmesh_safe_block_number",
        "evmesh_finalized_block_number",
        "evmesh_peers",
        "evmesh_pool_pending",
        "evmesh_pool_queued",
        "evmesh_consensus_round",
        'evmesh_block_execution_seconds_sum{kind="built"}',
        "evmesh_gas_total",
        'evmesh_rpc_requests_total{method="eth_call",outcome="ok"}',
        'evmesh_rpc_duration_seconds_bucket{le="0.025",method="eth_call"}',
    ):
        assert name in told, name


def test_a_scrape_has_every_request_once_however_many_kinds_there_were() -> None:
    metrics = Metrics()
    requests = RequestMetrics(metrics)
    times_ms = [0, 0, 0, *range(3 * REQUEST_KINDS_MAX), 700, 700]
    for elapsed_ms in times_ms:
        requests.observe("eth_call", elapsed_ms, True)
        assert len(requests._counts) <= REQUEST_KINDS_MAX
    requests.observe("eth_call", 0, False)
    for _ in range(2):
        found = dict(line.rsplit(" ", 1) for line in metrics.render().decode().splitlines())
        assert float(found['evmesh_rpc_requests_total{method="eth_call",outcome="ok"}']) == len(times_ms)
        assert float(found['evmesh_rpc_requests_total{method="eth_call",outcome="error"}']) == 1
        assert float(found['evmesh_rpc_duration_seconds_bucket{le="0.001",method="eth_call"}']) == 6
        assert float(found['evmesh_rpc_duration_seconds_sum{method="eth_call"}']) == pytest.approx(sum(times_ms) / 1000)
