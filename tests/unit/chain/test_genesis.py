"""genesis.json: read, refused with the field's name, and the same block on every node."""

import json
from dataclasses import replace

import pytest

from evmesh.network.hardfork import Hardfork
from evmesh.node.chain.genesis import ConsensusRules, GenesisError, genesis_from_json, parse_genesis
from evmesh.node.crypto.hashes import EMPTY_TRIE_ROOT
from evmesh.node.forks.schedule import ForkSchedule
from tests.builders import genesis_json, make_chain, make_genesis


def test_same_document_same_hash_whatever_the_order() -> None:
    document = genesis_json()
    shuffled = dict(reversed(document.items()))
    shuffled["alloc"] = dict(reversed(document["alloc"].items()))  # type: ignore[attr-defined]
    assert genesis_from_json(document).block().hash == genesis_from_json(shuffled).block().hash


def test_header_has_the_forks_fields() -> None:
    header = make_genesis().block().header
    assert header.requests_hash is not None
    assert header.excess_blob_gas == 0
    plain = make_genesis(config={"chainId": 1, "terminalTotalDifficulty": 0}).block()
    assert plain.header.withdrawals_root is None
    assert plain.withdrawals is None


def test_consensus_rules() -> None:
    config = dict(genesis_json()["config"])  # type: ignore[call-overload]
    config["evmesh"] = {
        "engine": "bft",
        "blockTimeMs": 250,
        "validators": [{"address": "0x" + "02" * 20, "weight": 3}, {"address": "0x" + "01" * 20}],
    }
    genesis = make_genesis(config=config)
    assert [v.weight for v in genesis.consensus.validators] == [1, 3]
    assert genesis.consensus.block_time_ms == 250
    config["evmesh"]["blockTimeMs"] = 251
    assert make_genesis(config=config).rules_hash() != genesis.rules_hash()
    assert make_genesis(config=config).block().hash == genesis.block().hash


def test_rules_of_engine_pos() -> None:
    config = dict(genesis_json()["config"])  # type: ignore[call-overload]
    config["evmesh"] = {
        "engine": "pos",
        "slotMs": 2000,
        "slotsPerEpoch": 4,
        "validators": [{"address": "0x" + "02" * 20}],
    }
    genesis = make_genesis(config=config)
    assert (genesis.consensus.slot_ms, genesis.consensus.slots_per_epoch) == (2000, 4)
    for key in ("slotMs", "slotsPerEpoch"):
        other = (
            {**config, "evmesh": {**config["evmesh"], key: 8000}}
            if key == "slotMs"
            else config | {"evmesh": {**config["evmesh"], key: 8}}
        )
        assert make_genesis(config=other).rules_hash() != genesis.rules_hash()


def test_a_network_can_allow_larger_contracts() -> None:
    usual = make_genesis()
    config: dict[str, object] = dict(genesis_json()["config"])  # type: ignore[call-overload]
    larger = make_genesis(config={**config, "evmesh": {"codeSizeLimit": 100_000}})
    spec = larger.schedule.spec_at(1, 2)
    assert (spec.evm.code_size_max, spec.evm.initcode_size_max) == (100_000, 200_000)
    assert larger.rules_hash() != usual.rules_hash()


def test_a_network_can_do_without_the_gas_cap_of_transactions() -> None:
    config = {**genesis_json()["config"], **Hardfork("amsterdam", 100).config(0)}
    usual, without = (make_genesis(config={**config, "evmesh": {"txGasCap": cap}}) for cap in (True, False))
    assert [usual.schedule.spec_at(1, time).transaction_gas_limit_max for time in (2, 100)] == [2**24, 2**32 - 1]
    assert [without.schedule.spec_at(1, time).transaction_gas_limit_max for time in (2, 100)] == [None, 2**32 - 1]
    assert without.rules_hash() != usual.rules_hash()


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"config": 3}, "config: expected an object"),
        ({"config": {"evmesh": {"txGasCap": 0}}}, "txGasCap: expected true or false"),
        ({"gasLimit": "x"}, "gasLimit"),
        ({"gasLimit": "0x" + "f" * 17}, "outside"),
        ({"gasLimit": -1}, "outside"),
        ({"gasLimit": True}, "expected a number"),
        ({"gasLimit": "0x" + "f" * 5000}, "too long"),
        ({"extraData": "0x" + "00" * 33}, "at most 32"),
        ({"coinbase": "0x00"}, "coinbase"),
        ({"alloc": {"0x12": {}}}, "alloc.0x12"),
        ({"alloc": {"0x" + "11" * 20: {"balnce": "1"}}}, "balnce: unknown key"),
        ({"alloc": {"0x" + "11" * 20: {"storage": {"zz": "1"}}}}, "storage key zz"),
        ({"alloc": {"0x" + "11" * 20: {"code": "60"}}}, "code"),
        ({"config": {"evmesh": {"engine": "raft"}}}, "not one of instant, bft"),
        ({"config": {"evmesh": {"engin": "bft"}}}, "unknown key"),
        ({"config": {"evmesh": {"validators": [{"address": "0x" + "01" * 20, "weight": 0}]}}}, "at least 1"),
        ({"config": {"evmesh": {"validators": [{"address": "0x" + "01" * 20}] * 2}}}, "twice"),
        ({"config": {"evmesh": {"validators": [{}]}}}, "validators[0].address"),
        (
            {"config": {"evmesh": {"engine": "pos", "blockTimeMs": 5}}},
            "known to engine pos are codeSizeLimit",
        ),
        ({"config": {"evmesh": {"slotMs": 1000}}}, "known to engine bft"),
        ({"config": {"evmesh": {"engine": "pos", "slotMs": "x"}}}, "slotMs"),
        ({"config": {"terminalTotalDifficulty": 0, "evmesh": {"engine": "pos"}}}, "parentBeaconBlockRoot (EIP-4788)"),
    ],
)
def test_refusals_name_the_field(changes: dict[str, object], words: str) -> None:
    with pytest.raises(GenesisError) as refusal:
        make_genesis(**changes)
    assert words in str(refusal.value)


@pytest.mark.parametrize("text", ["", "[", "[]", "null", '{"config": {}', "[" * 100_000])
def test_not_a_genesis(text: str) -> None:
    with pytest.raises(GenesisError):
        parse_genesis(text)


def test_text_round_trip() -> None:
    assert parse_genesis(json.dumps(genesis_json())).block().hash == make_genesis().block().hash


def test_balances_beyond_64_bits_are_exact() -> None:
    document = genesis_json()
    document["alloc"] = {"0x" + "11" * 20: {"balance": 10**27 + 1}}
    genesis = parse_genesis(json.dumps(document))
    assert [account.balance for account in genesis.alloc.values()] == [10**27 + 1]


def test_blob_gas_that_would_not_fit_into_the_next_header_is_refused() -> None:
    with pytest.raises(GenesisError, match="excessBlobGas plus blobGasUsed"):
        genesis_from_json(genesis_json(excessBlobGas=hex(2**64 - 1), blobGasUsed=hex(2**32)))


def test_reading_a_genesis_does_not_build_its_state() -> None:
    """That takes most of the time for a large file, and the command that checks the file does not need it."""
    document = genesis_json()
    document["config"]["evmesh"] = {"engine": "pos"}
    assert not genesis_from_json(document)._state


def test_a_chain_does_not_keep_the_first_state_in_memory() -> None:
    genesis = genesis_from_json(genesis_json())
    chain = make_chain(genesis=genesis)
    assert genesis.block().header == chain.head
    assert not genesis._state
    assert make_chain(genesis=genesis).store.node(chain.head.state_root) is not None


@pytest.mark.parametrize("forgotten", [False, True])
def test_a_copy_with_other_accounts_has_their_state(forgotten: bool) -> None:
    genesis = make_genesis()
    root = genesis.block().header.state_root
    if forgotten:
        genesis.forget_state()
    assert replace(genesis, alloc={}).block().header.state_root == EMPTY_TRIE_ROOT
    assert genesis.block().header.state_root == genesis.state.root == root


@pytest.mark.parametrize(("timestamp", "initcode_size_max"), [(9, None), (10, 2000)])
def test_a_code_size_limit_also_limits_init_code_from_shanghai_on(timestamp, initcode_size_max) -> None:
    schedule = ConsensusRules(code_size_limit=1000).adjusted(ForkSchedule.from_config({"shanghaiTime": 10}))
    evm = schedule.spec_at(1, timestamp).evm
    assert (evm.code_size_max, evm.initcode_size_max) == (1000, initcode_size_max)
