"""prestateTracer against the state that each state test really leaves."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from evmesh.network.vectors.allocations import Alloc, alloc_after, read_alloc, reader
from evmesh.network.vectors.state_cases import StateCase
from evmesh.node.evm.interpreter import Interpreter
from evmesh.node.evm.tracers.catalogue import make_tracer
from evmesh.node.evm.tracers.mux_tracer import MuxTracer
from evmesh.node.evm.tracers.transaction_tracer import Budget
from evmesh.node.execution.context import ExecutionContext
from evmesh.node.execution.tracing import transaction_start
from evmesh.node.execution.transaction import apply_transaction
from evmesh.node.execution.validity import check_transaction
from evmesh.node.state.genesis_state import GenesisAccount, state_from_alloc
from evmesh.node.state.journal import JournaledState
from evmesh.node.state.view import TrieView
from evmesh.node.types.transactions import decode
from tests.unit.evm.tracers.test_over_vectors import OFFICIAL, OFFICIAL_EVERY, OWN, _cases


def traced(case: StateCase, alloc: Alloc) -> tuple[dict[str, Any], Alloc]:
    """The traces of the case's transaction on these accounts, and the accounts after it."""
    state, block, budget = state_from_alloc(alloc), case.block, Budget()
    journal = JournaledState(TrieView(state.root, reader(state.nodes), reader(state.codes)))
    context, tx = ExecutionContext(block, case.spec, Interpreter()), decode(bytes.fromhex(case.post["txbytes"][2:]))
    checked = check_transaction(
        tx,
        accounts=journal,
        spec=case.spec,
        chain_id=block.chain_id,
        base_fee=block.base_fee_per_gas,
        blob_base_fee=block.blob_base_fee,
        gas_available=block.gas_limit,
        blob_gas_available=2**32,
    )
    options = {"read": {}, "changed": {"diffMode": True}}
    tracer = MuxTracer({name: make_tracer("prestateTracer", one, budget) for name, one in options.items()}, budget)
    tracer.begin(transaction_start(journal, tx, tx.sender, context))
    result = apply_transaction(checked, journal, context, tracer)
    tracer.end(result.gas_used, result.outcome, journal)
    return tracer.result(), alloc_after(alloc, journal.diff())


def with_changes(alloc: Alloc, changes: dict[str, Any]) -> Alloc:
    """Apply a trace in diff mode, as its readers do."""
    pre, post, found = read_alloc(changes["pre"], "pre"), read_alloc(changes["post"], "post"), dict(alloc)
    for address in pre.keys() - post.keys():
        del found[address]
    for address, new in post.items():
        old, named = alloc.get(address, GenesisAccount()), changes["post"]["0x" + address.hex()]
        replaced = pre[address].storage if address in pre else {}
        found[address] = GenesisAccount(
            balance=(new if "balance" in named else old).balance,
            nonce=(new if "nonce" in named else old).nonce,
            code=(new if "codeHash" in named else old).code,
            storage={slot: value for slot, value in old.storage.items() if slot not in replaced} | dict(new.storage),
        )
    return found


def not_empty(alloc: Alloc) -> dict[str, Any]:
    return {
        address.hex(): (one.balance, one.nonce, one.code, {slot: value for slot, value in one.storage.items() if value})
        for address, one in alloc.items()
        if one.balance or one.nonce or one.code
    }


def check(case: StateCase) -> None:
    traces, after = traced(case, case.alloc)
    assert not_empty(with_changes(case.alloc, traces["changed"])) == not_empty(after), case.id
    # the format cannot show an account that only has storage, which blocks a creation (EIP-7610)
    only_storage = {address: one for address, one in case.alloc.items() if not (one.nonce or one.code) and one.storage}
    again, _ = traced(case, {**read_alloc(traces["read"], "read"), **only_storage})
    assert again["changed"] == traces["changed"], f"{case.id}: the prestate is not enough to execute it again"


def valid(cases: Iterator[StateCase]) -> list[StateCase]:
    return [case for case in cases if "txbytes" in case.post and not case.post.get("expectException")]


@pytest.mark.parametrize(("archive", "every"), [(OWN, 1), (OFFICIAL, OFFICIAL_EVERY)], ids=["own", "official"])
def test_the_traces_have_all_changes_and_all_that_was_read(archive: Any, every: int) -> None:
    if not archive.is_file():
        pytest.skip("the official state tests are not beside this checkout")
    cases = valid(_cases(archive, every))
    assert len(cases) > 10
    for case in cases:
        check(case)
