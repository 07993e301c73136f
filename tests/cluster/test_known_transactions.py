"""A node process checks each transaction of a proposal, even if it knows the transaction from its pool or its chain."""

import json
import sys
from dataclasses import replace

from evmesh.network.cluster import byzantine
from evmesh.network.wallet import build
from evmesh.node.crypto.secp256k1 import ORDER
from evmesh.node.protocols.compact_blocks import TRANSACTIONS_MIN
from tests.cluster import liar_with_known_transactions as liar
from tests.cluster.conftest import FEES


def test_lies_with_known_transactions_are_refused(start_network, monkeypatch):
    net = start_network(log_level="debug")
    honest = net.nodes[:3]
    monkeypatch.setattr(
        byzantine, "command_of", lambda run, name: [sys.executable, liar.__file__, str(run.config_file(name))]
    )
    net.byz("n3", "wrong-root")  # starts that program, and tells the judge that n3 lies

    def send(nonce):
        transaction = build(net.accounts[0], net.chain_id, nonce, FEES, 21_000, net.accounts[1].address, 1)
        net[0].client.send_raw(transaction.encode())
        return transaction

    def expect_refusal(transactions, reason, root=True):
        written = net.run.node_dir("n3") / "next-lie.json"
        written.write_text(json.dumps({"raw": [one.encode().hex() for one in transactions], "root": root}))
        written.replace(written.with_name(liar.LIE_FILE))
        logs = [net.run.log_file(node.name) for node in honest]
        net.wait_until(lambda: all(reason in log.read_text("utf-8") for log in logs), what=reason)

    included = send(0)
    net.wait_finalized(included.hash)
    queued = [send(5 + step) for step in range(TRANSACTIONS_MIN)]  # enough for a compact proposal
    net.wait_until(lambda: all(node.rpc("txpool_status")["queued"] == hex(len(queued)) for node in honest))

    expect_refusal([included], "NONCE_MISMATCH_TOO_LOW")
    expect_refusal(queued, "NONCE_MISMATCH_TOO_HIGH")
    mirrored = replace(queued[0], s=ORDER - queued[0].s, y_parity=1 - queued[0].y_parity)  # EIP-2 forbids it
    expect_refusal([mirrored], "INVALID_SIGNATURE_VRS")
    expect_refusal(queued, "the block's body does not belong to its header", root=False)
    net.wait_blocks(2, honest)
    assert net.same_state(honest)
    assert [node.nonce(0) for node in honest] == [1, 1, 1]
