"""The judge's rule of supply on blocks that lose ether: by SELFDESTRUCT, or because a balance wraps around."""

import pytest

from evmesh import Network
from evmesh.network.cluster.supply_check import check_supply
from evmesh.network.invariants import BlockFacts
from evmesh.network.wallet import build, wait_included
from tests.cluster.conftest import FEES

TO_ITSELF = "30ff"


def sent(cluster, to, data=""):
    client, sender = cluster.clients[0], cluster.accounts[0]
    tx = build(sender, cluster.chain_id, client.nonce(sender.address), FEES, 500_000, to, 7, bytes.fromhex(data))
    inclusion = wait_included(client, client.send_raw(tx.encode()), 30)
    assert inclusion.succeeded
    return inclusion.receipt


def is_checked(client, receipt):
    block_hash, tx_hash = (bytes.fromhex(receipt[name][2:]) for name in ("blockHash", "transactionHash"))
    block = BlockFacts(int(receipt["blockNumber"], 16), block_hash, bytes(32), bytes(32), (tx_hash,))
    return check_supply(client, block)


def test_a_new_contract_may_burn_its_ether(cluster):
    assert not is_checked(cluster.clients[0], sent(cluster, None, TO_ITSELF))


@pytest.mark.parametrize("code", [TO_ITSELF, "33ff"])
def test_an_old_contract_burns_nothing(cluster, code):
    contract = sent(cluster, None, f"61{code}5f526002601ef3")["contractAddress"]
    assert is_checked(cluster.clients[0], sent(cluster, bytes.fromhex(contract[2:])))


def test_a_balance_may_wrap_around():
    """The genesis files of geth's development chains give an account almost 2^256 wei."""
    rich = "11" * 20
    with Network(on="simulator", nodes=1, dev=True) as net:
        net[0].rpc("anvil_setBalance", "0x" + rich, hex(2**256 - 9))
        receipt = net.wait_included(net.send(0, bytes.fromhex(rich), value=10))
        assert net[0].balance(bytes.fromhex(rich)) == 1
        assert is_checked(net[0].client, receipt)
