"""A genesis file of a user makes blocks under every fork that it schedules, or is refused with the fork's name."""

import json
import time

import pytest

from evmesh.network.cluster import run_directory
from evmesh.network.failures import BadInput
from evmesh.network.manifest import Manifest
from evmesh.network.provision import choose_places, provision
from evmesh.node.chain.genesis import genesis_from_json
from evmesh.node.forks import amsterdam, cancun, prague

WITHDRAWALS = prague.WITHDRAWAL_REQUESTS.address
CONSOLIDATIONS = prague.CONSOLIDATION_REQUESTS.address
BLOBS = {"target": 6, "max": 9, "baseFeeUpdateFraction": 5_007_716}


def write(path, alloc=None, gas_limit=30_000_000, **config):
    config = {"chainId": 77, "terminalTotalDifficulty": 0, "shanghaiTime": 0, "cancunTime": 0} | config
    header = {"gasLimit": hex(gas_limit), "difficulty": "0x0", "timestamp": "0x5"}
    path.write_text(json.dumps(header | {"config": config, "alloc": alloc or {}}))
    return path


@pytest.fixture
def start(state_home, tmp_path):
    """The genesis that nodes get for a user's file, and what the user is told."""

    def start(alloc=None, settings=None, **config):
        told = []
        file = write(tmp_path / "genesis.json", alloc, **config)
        values = {"nodes": 1, "port": 0, "p2p_port": 0, "genesis": file} | (settings or {})
        manifest = Manifest().with_values(values, "test").checked()
        run = run_directory.create(f"run-{time.monotonic_ns()}")
        provision(manifest, run, choose_places(manifest)[0], report=told.append)
        return genesis_from_json(json.loads(run.genesis_file.read_text())), told

    return start


@pytest.mark.parametrize("prague_time", [0, 2**40])
def test_contracts_that_a_fork_calls_are_added_and_named(start, prague_time):
    genesis, told = start(pragueTime=prague_time)
    assert genesis.alloc[WITHDRAWALS].code
    assert genesis.alloc[CONSOLIDATIONS].code
    (note,) = [line for line in told if "alloc" in line]
    assert all(word in note for word in ("EIP-7002", "EIP-7251", "pragueTime", "another hash"))


def test_a_file_that_needs_nothing_keeps_its_state(start):
    genesis, told = start(alloc={"0x" + "11" * 20: {"balance": "0x1"}})
    assert (len(genesis.alloc), told) == (1, [])
    assert cancun.BEACON_ROOTS.address not in genesis.alloc


def test_an_account_without_code_keeps_its_balance(start):
    genesis, _ = start(alloc={WITHDRAWALS.hex(): {"balance": "0x7"}}, pragueTime=0)
    assert genesis.alloc[WITHDRAWALS].balance == 7
    assert genesis.alloc[WITHDRAWALS].code
    assert genesis.schedule.spec_at(1, 9).name == "Prague"


def test_without_additions_a_fork_that_rules_is_refused_and_one_ahead_is_warned_of(start):
    settings = {"system_contracts": False}
    with pytest.raises(BadInput, match=r"EIP-7002.* for pragueTime") as refused:
        start(settings=settings, pragueTime=0)
    assert "--no-system-contracts" in refused.value.hint
    genesis, told = start(settings=settings, pragueTime=2**40)
    assert genesis.alloc == {}
    assert any("will stop" in line and "EIP-7251" in line for line in told)


def test_code_that_fails_is_refused_by_address_and_fork(start):
    alloc = {"0x" + CONSOLIDATIONS.hex(): {"balance": "0x0", "code": "0xfe"}}
    with pytest.raises(BadInput, match=r"pragueTime calls the contract 0x0000BBdDc7C.* fails"):
        start(alloc=alloc, pragueTime=2**40)


def test_every_fork_of_the_schedule_is_tried(start):
    genesis, _ = start(pragueTime=10, osakaTime=20, bpo1Time=30, blobSchedule={"bpo1": BLOBS})
    assert genesis.schedule.spec_at(1, 30).name == "BPO1"
    assert genesis.alloc[WITHDRAWALS].code


AMSTERDAM = {"pragueTime": 0, "osakaTime": 0, "amsterdamTime": 2**40}


def test_amsterdam_gets_the_builder_contracts_and_the_factory(start):
    genesis, told = start(**AMSTERDAM)
    for address in (amsterdam.BUILDER_DEPOSITS.address, amsterdam.BUILDER_EXITS.address, amsterdam.CREATE2_FACTORY):
        assert genesis.alloc[address].code
        assert genesis.alloc[address].nonce == 1
    assert any("EIP-8282" in line and "EIP-7997" in line and "amsterdamTime" in line for line in told)


def test_without_additions_amsterdam_is_refused_or_warned_of(start):
    settings = {"system_contracts": False}
    with pytest.raises(BadInput, match=r"EIP-8282.* for amsterdamTime"):
        start(settings=settings, **AMSTERDAM | {"amsterdamTime": 0})
    alloc = {"0x" + address.hex(): {"balance": "0x0", "code": "0x00"} for address in (WITHDRAWALS, CONSOLIDATIONS)}
    _, told = start(alloc=alloc, settings=settings, **AMSTERDAM)
    assert any("will stop" in line and "EIP-8282" in line for line in told)


def test_a_gas_limit_that_allows_no_block_is_only_a_warning(start):
    _, told = start(gas_limit=30_000, pragueTime=0, osakaTime=0, amsterdamTime=0)
    assert any(line.startswith("warning") and "allows no block under amsterdam" in line for line in told)


def test_a_chain_id_that_peers_cannot_exchange_needs_a_single_node(start):
    with pytest.raises(BadInput, match="chainId"):
        start(chainId=2**63, settings={"nodes": 2})
    assert start(chainId=2**63)[0].chain_id == 2**63
    assert start(chainId=2**63 - 1, settings={"nodes": 2})[0].chain_id == 2**63 - 1
