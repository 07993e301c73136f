"""Access lists and authorizations in eth_sendTransaction reach all nodes of a development chain."""

from __future__ import annotations

from dataclasses import replace

import pytest

from evmesh.network.simulator.blueprint import make_blueprint
from evmesh.network.simulator.simulation import RequestRefused, Simulation
from evmesh.node.crypto.secp256k1 import address_of_private_key, sign
from evmesh.node.rpc import encoding
from evmesh.node.types.transactions import Authorization

RICH, POOR, TARGET = "0x" + "ab" * 20, "0x" + "ac" * 20, "0x" + "cd" * 20
KEY = b"\x07" * 32
AUTHORITY = "0x" + address_of_private_key(KEY).hex()
ACCESSES = [{"address": TARGET, "storageKeys": ["0x" + "00" * 32]}]
PRICE = {"gasPrice": hex(2 * 10**9)}


class Network(Simulation):
    def __init__(self, **settings):
        super().__init__(1, blueprint=make_blueprint(1, dev=True, **settings))
        self.start()
        self.run_for(2000)
        self.rpc("n0", "anvil_setBalance", RICH, hex(10**20))
        self.rpc("n0", "anvil_autoImpersonateAccount", True)
        unsigned = Authorization(0, bytes.fromhex(TARGET[2:]), 0, 0, 0, 0)
        y_parity, r, s = sign(unsigned.signing_hash(), KEY)
        self.authorizations = [encoding.authorization(replace(unsigned, y_parity=y_parity, r=r, s=s))]

    def send(self, sender, **fields):
        """The transaction and its receipt, from a node that only got its bytes."""
        sender = sender or self.rpc("n0", "eth_accounts")[0]
        sent = self.rpc("n0", "eth_sendTransaction", {"from": sender, "to": TARGET, **fields})
        self.run_for(1000)
        return self.rpc("n2", "eth_getTransactionByHash", sent), self.rpc("n2", "eth_getTransactionReceipt", sent)


SENDERS = pytest.mark.parametrize("sender", [None, RICH, POOR], ids=["signed", "pays", "free"])


@SENDERS
@pytest.mark.parametrize("fees", [{}, PRICE], ids=["no fees", "gasPrice"])
def test_an_authorization_delegates_its_account(sender, fees):
    with Network() as network:
        tx, receipt = network.send(sender, authorizationList=network.authorizations, **fees)
        assert (tx["type"], receipt["type"], tx["authorizationList"]) == ("0x4", "0x4", network.authorizations)
        assert network.rpc("n2", "eth_getCode", AUTHORITY, "latest") == "0xef0100" + TARGET[2:]


@SENDERS
def test_an_access_list_is_paid_for(sender):
    with Network() as network:
        tx, receipt = network.send(sender, accessList=ACCESSES)
        assert (tx["type"], tx["accessList"], int(receipt["gasUsed"], 16)) == ("0x2", ACCESSES, 21_000 + 2_400 + 1_900)


@pytest.mark.parametrize(("sender", "problem"), [(None, "missing sidecar"), (RICH, "cannot send blobs")])
@pytest.mark.parametrize("fees", [{}, PRICE], ids=["no fees", "gasPrice"])
def test_blob_hashes_are_refused_and_not_dropped(sender, problem, fees):
    with Network() as network, pytest.raises(RequestRefused, match=problem):
        network.send(sender, blobVersionedHashes=["0x01" + "11" * 31], **fees)


def test_no_transaction_has_authorizations_and_blobs():
    with Network() as network, pytest.raises(RequestRefused, match="both authorizationList and blobVersionedHashes"):
        network.send(None, blobVersionedHashes=["0x01" + "11" * 31], authorizationList=network.authorizations)


def test_unsigned_authorizations_follow_the_rules_of_signed_ones():
    with Network(hardfork="cancun") as network, pytest.raises(RequestRefused, match="not supported"):
        network.send(RICH, authorizationList=network.authorizations, gas="0x20000")
    with Network() as network, pytest.raises(RequestRefused, match="create contract"):
        network.send(RICH, authorizationList=network.authorizations, gas="0x20000", to=None, data="0x00")


def test_a_dump_keeps_the_lists():
    with Network() as network:
        tx, receipt = network.send(POOR, authorizationList=network.authorizations, accessList=ACCESSES)
        dump = network.rpc("n0", "anvil_dumpState")
    with Network() as other:
        other.rpc("n0", "anvil_loadState", dump)
        other.run_for(1000)
        assert other.rpc("n2", "eth_getTransactionByHash", tx["hash"]) == tx
        assert other.rpc("n2", "eth_getTransactionReceipt", tx["hash"]) == receipt
    assert tx["accessList"] == ACCESSES
