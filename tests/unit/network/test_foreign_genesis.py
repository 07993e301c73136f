"""Genesis files that other tools wrote start a network here, keep their accounts, and say what was left out."""

import json

import pytest

from evmesh.network.accounts import checksum_address, derive_accounts
from evmesh.network.failures import BadInput
from evmesh.network.foreign_genesis import as_mined, read_foreign, signers_of
from evmesh.network.fork_needs import with_needs
from evmesh.network.genesis import adopt_genesis
from evmesh.network.manifest import Manifest
from evmesh.node.chain.genesis import Genesis, genesis_from_json
from evmesh.node.engine_rules import pos_rules
from evmesh.node.primitives.scalars import Address
from tests.unit.network.genesis_forms import (
    CLIQUE,
    FORMS,
    ISTANBUL,
    MERGED,
    QBFT,
    RICH,
    SIGNERS,
    VANITY,
    WEI,
    forks,
    form,
)

VOTER = derive_accounts(b"seed", 1)[0].address


def adopted(folder, document, **values) -> tuple[Genesis, str]:
    """As nodes read it, and what the user is told."""
    path = folder / "genesis.json"
    path.write_text(document if isinstance(document, str) else json.dumps(document))
    told: list[str] = []
    manifest = Manifest().with_values(values, "test")
    document = adopt_genesis(path, manifest, [], [(VOTER, 1)], told.append)
    return genesis_from_json(with_needs(document, path, report=told.append)), "\n".join(told)


@pytest.mark.parametrize("engine", ["pos", "bft"])
@pytest.mark.parametrize("name", FORMS)
def test_a_network_starts_from_it(tmp_path, name, engine):
    genesis, _ = adopted(tmp_path, FORMS[name], consensus=engine)
    assert genesis.schedule.starts_merged, "no engine here mines"
    assert genesis.alloc[Address(bytes.fromhex(RICH))].balance == WEI
    assert len(genesis.block().header.extra_data) <= 32
    if engine == "pos":
        assert pos_rules(genesis)


def test_what_was_left_out_or_added_is_said(tmp_path):
    genesis, told = adopted(tmp_path, FORMS["puppeth's clique"])
    assert f"the signers in extraData ({checksum_address(SIGNERS[0])}, " in told
    assert "and 1 more" in told
    assert "shanghaiTime and cancunTime added" in told
    assert genesis.extra_data == VANITY
    _, told = adopted(tmp_path, FORMS["Besu's development chain"], consensus="bft")
    assert "config.contractSizeLimit left out" in told
    _, told = adopted(tmp_path, FORMS["a fork nobody knows yet"])
    assert "config.zurichTime is left out" in told
    genesis, told = adopted(tmp_path, FORMS["no chain id"], chain_id=77)
    assert genesis.chain_id == 77
    assert "chain id 77" in told
    genesis, told = adopted(tmp_path, form(MERGED, alloc={}), consensus="bft")
    assert "has no accounts with ether; --accounts 10" in told
    assert adopted(tmp_path, form(MERGED))[1] == "", "nothing to say"


@pytest.mark.parametrize("extra_data", [CLIQUE, ISTANBUL, QBFT])
def test_signers_are_found(extra_data):
    assert signers_of(extra_data) == SIGNERS


def test_no_signers_in_free_text():
    assert signers_of(b"\xab" * 50) == []
    assert signers_of(b"hello") == []


def test_storage_is_hex_with_or_without_0x(tmp_path):
    genesis, _ = adopted(tmp_path, FORMS["code and storage"])
    contract = genesis.alloc[Address((0x314).to_bytes(20, "big"))]
    assert contract.storage == {0: 1, 0x10: 0x20}


def test_a_file_of_a_merged_chain_keeps_its_state_root(tmp_path):
    document = form(MERGED)
    assert adopted(tmp_path, document)[0].block().hash == genesis_from_json(document).block().hash


def test_a_chain_with_forks_at_0_and_no_terminal_difficulty_is_never_merged(tmp_path):
    path = tmp_path / "genesis.json"
    path.write_text(json.dumps(form({"chainId": 1, **forks("istanbul")}, difficulty="0x20000")))
    genesis = genesis_from_json(as_mined(read_foreign(path)).document)
    assert not genesis.schedule.starts_merged
    assert genesis.block().header.base_fee_per_gas is None


ACCOUNT = '{"balance": "0x1"}'


@pytest.mark.parametrize(
    ("document", "words"),
    [
        (f'{{"config": {{}}, "alloc": {{"{RICH}": {ACCOUNT}, "{RICH}": {ACCOUNT}}}}}', "is there twice"),
        (f'{{"config": {{}}, "alloc": {{"{RICH}": {ACCOUNT}, "0x{RICH.lower()}": {ACCOUNT}}}}}', "is there twice"),
        (form({}, {"balnce": "0x1"}), "balnce: unknown key"),
        (form({}, alloc={RICH: 5}), "expected an object"),
        (form({**MERGED, "bogotaTime": 5}), "bogotaTime"),
        (form({"chainId": -4}), "chainId"),
        (form({"chainId": 1.5}), "chainId"),
        (form({}) | {"number": hex(2**62)}, "number is"),
        (form({}) | {"gasLimit": "0x1", "gasUsed": "0x1"}, "gasUsed"),
        ({"engine": {}, "params": {}, "genesis": {}, "accounts": {}}, "Parity"),
        ({"alloc": {}}, 'no "config"'),
        ("{“config”: {}}", "not JSON"),
        ("", "not JSON"),
    ],
)
def test_what_cannot_be_used_is_named(tmp_path, document, words):
    with pytest.raises(ValueError if "bogota" in words else BadInput) as caught:
        adopted(tmp_path, document)
    assert words in str(caught.value)


def test_a_setting_that_the_file_overrules_is_reported(tmp_path):
    document = FORMS["ethash"] | {"gasLimit": hex(8_000_000)}
    genesis, told = adopted(tmp_path, document, gas_limit=50_000_000)
    assert genesis.gas_limit == 8_000_000
    assert "the setting gas_limit has no effect; write gasLimit in the file" in told
    assert "no effect" not in adopted(tmp_path, document, gas_limit=8_000_000)[1]


@pytest.mark.parametrize(
    ("header", "engine", "warning"),
    [
        ({"gasLimit": "4999"}, "bft", "no block is valid"),
        ({"gasLimit": "5000"}, "bft", "no transfer fits"),
        ({"gasLimit": "21000"}, "bft", ""),
        ({"timestamp": str(1000 * 1_800_000_000)}, "pos", "no blocks before that time"),
        ({"timestamp": str(1000 * 1_800_000_000)}, "bft", ""),
        ({"timestamp": "1700000000"}, "pos", ""),
    ],
)
def test_a_header_with_which_nothing_happens_gets_a_warning(tmp_path, header, engine, warning):
    _, told = adopted(tmp_path, FORMS["ethash"] | header, consensus=engine)
    assert warning in told if warning else "warning" not in told


@pytest.mark.parametrize(
    ("header", "told_of_it"), [({"slotNumber": 7}, True), ({"SlotNumber": "0x7"}, True), ({"slotNumber": "0x0"}, False)]
)
def test_a_slot_number_is_not_left_out_silently(tmp_path, header, told_of_it):
    _, told = adopted(tmp_path, FORMS["ethash"] | header)
    assert ("slotNumber is left out" in told) == told_of_it
