"""``up`` says how much of a block this machine can fill."""

from types import SimpleNamespace

import pytest

from evmesh.network.cluster import capacity


def said(gas_limit, processors=2, nodes=4, evm="native", block_time_ms=1000):
    network = SimpleNamespace(gas_limit=gas_limit, block_time_ms=block_time_ms, nodes=[None] * nodes)
    return capacity._warning(network, evm, 60e-6, processors)


@pytest.mark.parametrize(
    ("processors", "nodes", "transfers", "calls"),
    [(2, 4, 35, 167), (8, 4, 44, 167), (2, 1, 44, 167), (2, 9, 16, 113)],
)
def test_what_fits_into_a_block(processors, nodes, transfers, calls):
    words = f"in 1 s, this machine has time for {transfers} M gas of transfers, or {calls} M gas of calls"
    assert words in said(200_000_000, processors, nodes)


def test_nothing_is_said_of_blocks_that_become_full():
    assert not said(36_000_000)
    assert not said(200_000_000, block_time_ms=6000)
    assert "has time for 36 M gas of transfers, or 4 M gas" in said(36_000_000, 8, evm="plain")


@pytest.mark.parametrize(("mining", "warns"), [("demand", False), ("off", False), ("interval", True), ("", True)])
def test_blocks_on_demand_are_never_late(mining, warns):
    network = SimpleNamespace(gas_limit=10**12, block_time_ms=1000, mining=mining, nodes=[None])
    assert bool(capacity.warning(network, "native")) == warns
