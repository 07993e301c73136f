"""Users' tests replace the system contracts by mocks. A development network must go on with any of them."""

import pytest

from evmesh import Network
from evmesh.node.execution.system_calls import DEPOSIT_EVENT_TOPIC
from evmesh.node.forks import prague
from evmesh.node.primitives.hexadecimal import to_data

WITHDRAWALS = to_data(prague.WITHDRAWAL_REQUESTS.address)
DEPOSITS = to_data(prague.SPEC.requests[0].address)
REVERTS = "0x5f5ffd"
EMPTY_DEPOSIT_EVENT = "0x7f" + DEPOSIT_EVENT_TOPIC.hex() + "5f5fa1"


@pytest.mark.parametrize("consensus", ["bft", "pos"])
@pytest.mark.parametrize(
    ("address", "code"),
    [(WITHDRAWALS, "0x"), (WITHDRAWALS, REVERTS), (DEPOSITS, EMPTY_DEPOSIT_EVENT)],
    ids=["missing", "reverts", "malformed deposit"],
)
def test_blocks_come_with_a_broken_system_contract(consensus, address, code):
    with Network(on="simulator", seed=1, dev=True, consensus=consensus) as net:
        net[0].rpc("anvil_setCode", address, code)
        sent = net.send(0, bytes.fromhex(DEPOSITS[2:]), gas=100_000)
        assert net.wait_included(sent)["status"] == "0x1"
        assert net[0].rpc("eth_getCode", address, "latest") == code
