"""``evmesh anvil --init``: the file adds accounts to the usual development chain, and options replace its values."""

import json
import time

import pytest

from evmesh.network.failures import BadInput
from evmesh.network.fork_needs import with_needs
from evmesh.network.genesis import FACTORY, adopt_genesis
from evmesh.network.manifest import Manifest
from evmesh.network.provision import funded_accounts
from evmesh.node.chain.genesis import genesis_from_json
from evmesh.node.primitives.hexadecimal import from_data
from tests.unit.network.genesis_forms import FORMS, RICH, WEI

ACCOUNTS = funded_accounts(Manifest())
CANCUN = {"chainId": 5, "shanghaiTime": 0, "cancunTime": 0}


def adopted(folder, document, **values):
    """The genesis as nodes read it, its ``config``, and what the user is told."""
    path = folder / "genesis.json"
    path.write_text(json.dumps(document))
    told = []
    manifest = Manifest(like_anvil=True).with_values({"dev": True, "genesis": str(path), **values}, "test").checked()
    document = adopt_genesis(path, manifest, ACCOUNTS, [(ACCOUNTS[0].address, 1)], told.append)
    return genesis_from_json(with_needs(document, path, report=told.append)), document["config"], "\n".join(told)


@pytest.mark.parametrize("values", [{}, {"hardfork": "prague"}], ids=["its own forks", "prague"])
@pytest.mark.parametrize("name", FORMS)
def test_files_of_all_tools_get_the_accounts_and_the_deployer(tmp_path, name, values):
    genesis, _, _ = adopted(tmp_path, FORMS[name], **values)
    assert genesis.alloc[bytes.fromhex(RICH)].balance == WEI
    assert genesis.alloc[ACCOUNTS[9].address].balance == 10_000 * 10**18
    assert genesis.alloc[from_data(FACTORY)].code


def test_an_account_of_the_file_is_not_funded(tmp_path):
    genesis, _, _ = adopted(tmp_path, {"alloc": {ACCOUNTS[0].address.hex(): {"balance": "5"}}}, balance="7")
    assert [genesis.alloc[account.address].balance for account in ACCOUNTS[:2]] == [5, 7 * 10**18]


def test_options_replace_the_values_of_the_file(tmp_path):
    document = {"config": CANCUN, "gasLimit": "0x7a12000", "baseFeePerGas": "0x9", "number": "0x5", "timestamp": "0x7"}

    def values(**options):
        genesis, _, _ = adopted(tmp_path, document, **options)
        header = genesis.block().header
        return genesis.chain_id, header.gas_limit, header.base_fee_per_gas, header.number, header.timestamp

    assert values() == (5, 128_000_000, 9, 5, 7)
    assert values(chain_id=6, gas_limit=50_000, base_fee=0, number=0, timestamp=3) == (6, 50_000, 0, 0, 3)


def test_a_low_gas_limit_is_raised(tmp_path):
    genesis, _, told = adopted(tmp_path, {"alloc": {}, "gasLimit": "0x1388"})
    assert genesis.gas_limit == 30_000_000
    assert "gasLimit is raised" in told


def test_only_a_file_with_forks_after_the_merge_keeps_its_own(tmp_path):
    _, config, _ = adopted(tmp_path, {"config": {"londonBlock": 100}})
    assert (config["londonBlock"], config["bpo2Time"]) == (0, 0)
    _, config, told = adopted(tmp_path, {"config": CANCUN})
    assert "pragueTime" not in config
    assert "--hardfork bpo2 replaces them" in told


def test_the_hardfork_option_replaces_all_forks_also_those_of_other_chains(tmp_path):
    _, config, _ = adopted(tmp_path, {"config": CANCUN | {"canyonTime": 0}}, hardfork="shanghai")
    assert [key for key in config if key.endswith("Time")] == ["shanghaiTime"]


def test_a_planned_fork_counts_from_the_start_of_the_network(tmp_path):
    before = int(time.time())
    _, config, _ = adopted(tmp_path, {"config": CANCUN}, hardfork="amsterdam+60s")
    assert before + 60 <= config["amsterdamTime"] <= time.time() + 60


def test_a_file_without_config_and_alloc_is_refused(tmp_path):
    with pytest.raises(BadInput, match="not a geth genesis file"):
        adopted(tmp_path, {RICH: {"balance": "5"}})
