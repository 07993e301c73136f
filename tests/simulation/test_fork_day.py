"""The time of a fork comes between two blocks. Estimates, the pool and the next block all use the new rules."""

from __future__ import annotations

import pytest

from evmesh import Network
from evmesh.network.client import RpcError
from evmesh.network.load.constant_blobs import constant_sidecar
from evmesh.node.primitives.hexadecimal import to_data

RECEIVER = "0x" + "ab" * 20
FORK_SECONDS = 20
CALL_GAS_AMSTERDAM = 15_000


def before(fork="amsterdam", **settings):
    settings = {"nodes": 1, "dev": True, "mining": True} | settings
    return Network(on="simulator", seed=1, hardfork=f"{fork}+{FORK_SECONDS}s", **settings)


def send(net, **fields):
    return net[0].rpc("eth_sendTransaction", {"from": net[0].rpc("eth_accounts")[0], "to": RECEIVER, **fields})


@pytest.mark.parametrize("nodes", [1, 4])
def test_the_first_transaction_after_the_fork_may_have_its_lower_gas(nodes):
    with before(nodes=nodes) as net:
        with pytest.raises(RpcError, match="intrinsic gas too low"):
            net.send(0, 1, gas=CALL_GAS_AMSTERDAM)
        net.sleep(FORK_SECONDS + 1)
        receipt = net.wait_included(net.send(0, 1, gas=CALL_GAS_AMSTERDAM))
        assert int(receipt["gasUsed"], 16) == CALL_GAS_AMSTERDAM


def test_a_transaction_that_the_next_block_cannot_take_is_refused():
    with before() as net:
        net.sleep(FORK_SECONDS + 1)
        with pytest.raises(RpcError, match="floor data gas"):
            net.send(0, 1, data=bytes(1000), gas=32_000)


def test_the_rules_follow_the_time_that_users_set_also_back():
    with before() as net:
        for gas, seconds in ((CALL_GAS_AMSTERDAM, 3600), (21_000, 0), (CALL_GAS_AMSTERDAM, 3600)):
            snapshot = net[0].rpc("evm_snapshot")
            net[0].rpc("evm_increaseTime", seconds)
            assert int(net.wait_included(send(net))["gasUsed"], 16) == gas
            net[0].rpc("evm_revert", snapshot)


def test_a_state_change_does_not_drop_what_waits_for_the_first_block_of_the_fork():
    with before(mining=False) as net:
        net.sleep(FORK_SECONDS + 1)
        sent = send(net)
        net[0].rpc("anvil_setBalance", RECEIVER, 1)
        net[0].rpc("evm_mine")
        assert net[0].block()["transactions"] == [sent]


def test_a_pending_block_from_before_the_fork_is_built_again():
    with before(mining=False) as net:
        send(net)
        assert net[0].rpc("eth_estimateGas", {"to": RECEIVER}) == hex(21_000)
        net.sleep(FORK_SECONDS + 1)
        assert net[0].rpc("eth_estimateGas", {"to": RECEIVER}) == hex(CALL_GAS_AMSTERDAM)


def test_a_failing_transaction_gets_no_more_gas_than_the_new_fork_allows():
    with before("osaka") as net:
        net[0].rpc("anvil_setCode", RECEIVER, "0xfe")
        net.sleep(FORK_SECONDS + 1)
        receipt = net[0].rpc("eth_getTransactionReceipt", send(net))
        assert (receipt["status"], receipt["gasUsed"]) == ("0x0", hex(2**24))


def test_a_state_change_under_pos_has_enough_gas_for_the_block_after_the_fork():
    with before(consensus="pos") as net:
        for number in range(1, FORK_SECONDS + 5):
            code = "0x" + f"{number:02x}" * 1000
            net[0].rpc("anvil_setCode", RECEIVER, code)
            assert net[0].rpc("eth_getCode", RECEIVER) == code
        assert "blockAccessListHash" in net[0].block()


def test_a_blob_transaction_gets_a_fee_for_the_first_block_that_has_blobs():
    sidecar = constant_sidecar(3)
    parts = {name: [to_data(part) for part in getattr(sidecar, name)] for name in ("blobs", "commitments", "proofs")}
    with before("cancun") as net:
        net.sleep(FORK_SECONDS + 1)
        sent = send(net, **parts)
        assert net[0].block()["transactions"] == [sent]


def test_a_development_network_goes_on_with_a_gas_limit_for_one_transfer():
    with before(nodes=4) as net:
        net[0].rpc("evm_setBlockGasLimit", hex(21_000))
        net[0].rpc("evm_increaseTime", FORK_SECONDS)
        block = net.wait_included(net.send(0, 1, value=1, gas=21_000))["blockNumber"]
        listed = net[3].rpc("eth_getBlockAccessList", block)
        assert sum(1 + len(account["storageReads"]) for account in listed) > 21_000 // 2_000
