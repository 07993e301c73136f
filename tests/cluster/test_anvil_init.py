"""``evmesh anvil`` with a genesis file or a saved state: its options and defaults apply as in anvil."""

import json

from evmesh.network.genesis import predeployed
from tests.cluster.anvil_command import DEPLOYER, OTHER, anvil

TLOAD = {"data": "0x60005c"}
"""Needs Cancun."""


def test_a_file_with_only_accounts_adds_them_to_the_usual_chain(shell, tmp_path):
    path = tmp_path / "genesis.json"
    path.write_text(json.dumps({"alloc": {OTHER: {"balance": "0x9"}}}))
    with anvil(shell, "--init", path, "--disable-block-gas-limit", "--number", 9, "--timestamp", 1000) as client:
        assert client.call("eth_getCode", DEPLOYER, "latest") != "0x"
        assert client.call("eth_call", TLOAD, "latest") == "0x"
        client.call("eth_sendTransaction", {"from": client.call("eth_accounts")[9], "to": OTHER, "value": "0x1"})
        assert client.call("eth_getBalance", OTHER, "latest") == "0xa"
        block = client.block("latest")
        assert (int(block["number"], 16), int(block["gasLimit"], 16)) == (10, 2**63 - 1)
        assert 1000 < int(block["timestamp"], 16) < 2000


def test_a_loaded_chain_keeps_its_gas_limit_unless_an_option_sets_it(shell, tmp_path):
    state = tmp_path / "state.json"
    with anvil(shell, "--gas-limit", 40_000_000, "--dump-state", state) as client:
        client.call("evm_mine")
    for words, gas_limit in (((), 40_000_000), (("--gas-limit", 50_000_000), 50_000_000)):
        with anvil(shell, "--load-state", state, *words) as client:
            client.call("anvil_mine", 2)
            assert [int(client.block(number)["gasLimit"], 16) for number in (2, 3)] == [gas_limit] * 2


def test_what_a_user_has_removed_from_the_first_state_stays_away_after_a_restart(shell, tmp_path):
    path, zero = tmp_path / "genesis.json", "0x" + "00" * 32
    path.write_text(json.dumps({"alloc": {OTHER: {"code": "0x00", "storage": {"0x1": "0x7", "0x2": "0x8"}}}}))
    words = ("--init", path, "--state", tmp_path / "state.json")
    with anvil(shell, *words) as client:
        emptied = client.call("eth_accounts")[1]
        client.call("anvil_setBalance", emptied, "0x0")
        client.call("anvil_setCode", DEPLOYER, "0x")
        client.call("anvil_setStorageAt", OTHER, "0x1", zero)
    with anvil(shell, *words) as client:
        slots = [int(client.call("eth_getStorageAt", OTHER, slot, "latest"), 16) for slot in ("0x1", "0x2")]
        balance, code = (
            client.call("eth_getBalance", emptied, "latest"),
            client.call("eth_getCode", DEPLOYER, "latest"),
        )
        assert (slots, balance, code) == ([0, 8], "0x0", "0x")


def test_a_state_of_a_chain_without_system_contracts_does_not_remove_their_code(shell, tmp_path):
    """anvil saves the address of EIP-2935 without code if the chain that it has forked has none."""
    called = [address for address in predeployed() if address.lower() != DEPLOYER]
    state = tmp_path / "state.json"
    state.write_text(json.dumps({"accounts": {address: {"nonce": 0, "code": "0x"} for address in called}}))
    with anvil(shell, "--load-state", state, "--hardfork", "amsterdam+1h") as client:
        assert [address for address in called if client.call("eth_getCode", address, "latest") == "0x"] == []
        client.call("evm_mine")
        assert client.block_number() == 1
