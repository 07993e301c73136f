"""What transactions pay where new state has its own gas, and the rules that came with it."""

import pytest

from evmesh.node.evm.interpreter import Interpreter
from evmesh.node.evm.outcome import Halt
from evmesh.node.evm.transfer_logs import EMITTER, TRANSFER_TOPIC
from evmesh.node.execution.calls import CallRequest, CallSetup, estimate_gas
from evmesh.node.execution.context import ExecutionContext
from evmesh.node.execution.geth_words import geth_message
from evmesh.node.execution.transaction import apply_transaction
from evmesh.node.execution.validity import check_transaction
from evmesh.node.forks import amsterdam
from evmesh.node.primitives.scalars import GWEI
from evmesh.node.state.genesis_state import GenesisAccount
from evmesh.node.state.journal import JournaledState
from evmesh.node.types.invalid import InvalidTransaction
from tests.unit.execution.world import CHAIN_ID, NOBODY, SENDERS, World, authorization, contract, set_code, transaction

EXECUTION_MAX = 2**24
STORES = contract(1)
SENDS_ALL_TO_ITSELF = bytes.fromhex("30ff")
ALLOC = {STORES: GenesisAccount(nonce=1, code=bytes.fromhex("60015f5500"))}


def run(tx, journal=None):
    """Its result on a small state, and the journal after it."""
    journal = journal or JournaledState(World(ALLOC).view())
    spec = amsterdam.SPEC
    checked = check_transaction(
        tx,
        accounts=journal,
        spec=spec,
        chain_id=CHAIN_ID,
        base_fee=GWEI,
        blob_base_fee=1,
        gas_available=2**32,
        blob_gas_available=0,
    )
    context = World(ALLOC).context()
    return apply_transaction(checked, journal, ExecutionContext(context.block, spec, Interpreter())), journal


@pytest.mark.parametrize(
    ("fields", "gas"),
    [
        ({"to": SENDERS[0], "value": 1}, 12_000),
        ({"to": SENDERS[1], "value": 0}, 15_000),
        ({"to": SENDERS[1], "value": 1}, 21_000),
        ({"to": NOBODY, "value": 1}, 204_600),
        ({"to": None, "value": 0}, 207_600),
    ],
)
def test_reference_cases_of_the_eip(fields, gas):
    result, _ = run(transaction(gas_limit=gas, **fields))
    assert (result.succeeded, result.gas_used) == (True, gas)
    if gas <= 21_000:
        with pytest.raises(InvalidTransaction):
            run(transaction(gas_limit=gas - 1, **fields))
    else:
        result, journal = run(transaction(gas_limit=gas - 1, **fields))
        assert isinstance(result.outcome, Halt)
        assert (result.gas_used, result.block_gas[1], journal.nonce(SENDERS[0])) == (gas - 1, 0, 1)


def test_gas_above_the_execution_limit_pays_for_new_state_alone():
    fields = {"to": STORES, "value": 0}
    spilled, _ = run(transaction(gas_limit=EXECUTION_MAX, **fields))
    reserved, _ = run(transaction(gas_limit=EXECUTION_MAX + 97_920, **fields))
    assert spilled.gas_used == reserved.gas_used == 15_000 + 5 + 12_100 + 97_920
    assert spilled.block_gas[1] == reserved.block_gas[1] == 97_920
    burns = transaction(gas_limit=EXECUTION_MAX + 1_000, to=None, value=0, data=b"\xfe")
    assert run(burns)[0].gas_used == EXECUTION_MAX, "the reservoir comes back"


def test_a_transfer_leaves_a_log():
    result, _ = run(transaction(gas_limit=300_000, value=5))
    (log,) = result.logs
    assert log == (EMITTER, (TRANSFER_TOPIC, bytes(12) + SENDERS[0], bytes(12) + NOBODY), (5).to_bytes(32, "big"))
    assert run(transaction(gas_limit=300_000, value=5, to=SENDERS[0]))[0].logs == ()


def test_a_contract_that_ends_in_its_first_transaction_keeps_its_balance():
    result, journal = run(transaction(gas_limit=300_000, to=None, value=7, data=SENDS_ALL_TO_ITSELF))
    created = result.contract_address
    assert (journal.balance(created), journal.nonce(created), journal.code(created)) == (7, 0, b"")


def test_an_authorization_pays_for_what_is_new_and_stays_after_a_failure():
    fields = {"gas_limit": 500_000, "value": 0, "to": None}
    existing = set_code(0, authorization(1, STORES), **fields | {"to": STORES})
    result, journal = run(existing)
    assert result.block_gas[1] == 23 * 1_530 + 97_920
    assert journal.code(SENDERS[1]).endswith(STORES)
    too_little = set_code(0, authorization(1, STORES), gas_limit=40_000, value=0, to=STORES)
    result, journal = run(too_little)
    assert (result.gas_used, journal.code(SENDERS[1]), journal.nonce(SENDERS[1])) == (40_000, b"", 0)


@pytest.mark.parametrize(
    ("to", "value", "data", "gas"),
    [
        (SENDERS[0], 1, b"", 12_000),
        (SENDERS[1], 0, b"", 15_000),
        (SENDERS[1], 1, b"", 21_000),
        (NOBODY, 1, b"", 204_600),
        (STORES, 0, b"", 12_000 + 3_000 + 5 + 12_100 + 97_920),
        (None, 0, b"", 207_600),
    ],
)
def test_estimates_know_of_state_gas(to, value, data, gas):
    context = World(ALLOC).context()
    setup = CallSetup(World(ALLOC).view(), ExecutionContext(context.block, amsterdam.SPEC, Interpreter()), 50_000_000)
    request = CallRequest(sender=SENDERS[0], to=to, value=value, data=data)
    assert estimate_gas(request, setup, error_per_mille=0) == gas


def test_the_error_for_too_much_calldata_names_the_gas_that_it_needs():
    with pytest.raises(InvalidTransaction) as refused:
        run(transaction(to=STORES, value=0, gas_limit=20_000_000, data=bytes(300_000)))
    assert geth_message(refused.value).endswith(f"(cap: {EXECUTION_MAX}, tx: {15_000 + 64 * 300_000})")
