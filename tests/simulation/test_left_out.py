"""If the proposer leaves a transaction out, the diagnosis says so and does not blame the votes."""

import pytest

from evmesh import Network
from evmesh.network.cluster.held_back import reason_for_no_block
from evmesh.network.failures import TimedOut
from evmesh.node.chain import payloads


def why_late(wait, what):
    with pytest.raises(TimedOut) as late:
        wait(what, seconds=10)
    return "\n".join(late.value.log)


def test_a_transaction_that_takes_too_long(monkeypatch):
    with Network(on="simulator", seed=1, dev=True, mining=False) as net:
        slow = net.send(0, 1, value=1, gas=21_000)
        raw, before = net[0].rpc("eth_getRawTransactionByHash", slow), net[0].rpc("evm_snapshot")
        with monkeypatch.context() as patch:
            patch.setattr(payloads, "ALONE_MS_MAX", -1)  # virtual time stands still during execution
            net[0].rpc("evm_mine")  # the proposer tries it once
        net[0].rpc("evm_revert", before)
        net.sleep(1)
        net[0].rpc("eth_sendRawTransaction", raw)
        later = net.send(0, 1, value=1, gas=21_000)
        assert not reason_for_no_block(net[0].rpc("evmesh_status")), "evm_mine does not wait for it"
        net[0].rpc("evm_setAutomine", True)
        reason = "is left out of blocks by n0, because it takes too long"
        assert f"It {reason}" in why_late(net.wait_included, slow)
        waits = f"It waits for {slow}, which has its sender's nonce 0. That one {reason}"
        assert waits in why_late(net.wait_included, later)
        cause = f"Cause: n0: leaving out {slow}, because it takes too long"
        assert why_late(net.wait_until, lambda: False) == f"No blocks come, although all nodes run.\n{cause}"
        net[0].rpc("anvil_dropTransaction", slow)
        assert "leftOut" not in net[0].rpc("evmesh_status")
