"""eth_simulateV1: executes calls in simulated blocks, with overrides for each block."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated, Final

from evmesh.node.chain.contents import Contents
from evmesh.node.evm.outcome import Revert, Success
from evmesh.node.evm.tracers.words import failure
from evmesh.node.execution.geth_words import geth_message
from evmesh.node.execution.overrides import OverrideError
from evmesh.node.execution.simulation import (
    BLOCKS_MAX,
    SimulatedBlock,
    SimulatedCall,
    SimulatedResult,
    SimulationError,
    SimulationProblem,
    SimulationSetup,
    simulate,
)
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import to_data, to_quantity
from evmesh.node.primitives.json_rpc import INTERNAL_ERROR, INVALID_PARAMS
from evmesh.node.rpc import encoding
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.call_parameters import NO_OVERRIDES, block_overrides, call_request, state_overrides
from evmesh.node.rpc.errors import RpcError, execution_reverted, invalid_params, refused
from evmesh.node.rpc.eth_calls import TimedMachine, check_chain
from evmesh.node.rpc.methods import Json, method
from evmesh.node.rpc.parameters import BlockId, Tag, address, boolean, fields, hash32, items, quantity64
from evmesh.node.types.blocks import Block, Withdrawal
from evmesh.node.types.invalid import InvalidBlock, InvalidTransaction, TransactionReason
from evmesh.node.types.transactions import LEGACY

CALLS_MAX: Final = 1_024
"""Calls in one block."""
WITHDRAWALS_MAX: Final = 1_024
VM_ERROR: Final = -32015
_CODES: Final[Mapping[TransactionReason, int]] = {
    TransactionReason.NONCE_MISMATCH_TOO_LOW: -38010,
    TransactionReason.NONCE_MISMATCH_TOO_HIGH: -38011,
    TransactionReason.INSUFFICIENT_MAX_FEE_PER_GAS: -38012,
    TransactionReason.INTRINSIC_GAS_TOO_LOW: -38013,
    TransactionReason.INSUFFICIENT_ACCOUNT_FUNDS: -38014,
    TransactionReason.SENDER_NOT_EOA: -38024,
    TransactionReason.INITCODE_SIZE_EXCEEDED: -38025,
    TransactionReason.PRIORITY_GREATER_THAN_MAX_FEE_PER_GAS: INVALID_PARAMS,
}
"""geth's error codes. All other reasons have the code of an internal error."""
_SIMULATION_CODES: Final[Mapping[SimulationProblem, int]] = {
    SimulationProblem.BLOCK_GAS: -38015,
    SimulationProblem.BLOCK_NUMBER: -38020,
    SimulationProblem.BLOCK_TIME: -38021,
    SimulationProblem.TOO_MANY_BLOCKS: -38026,
}


@frozen
class SimulationRequest:
    """The first argument of eth_simulateV1."""

    blocks: tuple[SimulatedBlock, ...]
    transfers: bool
    validation: bool
    full_transactions: bool


def simulation_request(value: object) -> SimulationRequest:
    """Parse the object. Raises ParameterError."""
    given = fields(value, "simulation")
    calls = given.get("blockStateCalls")
    blocks = () if calls is None else tuple(_block(block) for block in items(calls, "blockStateCalls"))

    def flag(name: str) -> bool:
        found = given.get(name)
        return found is not None and boolean(found)

    return SimulationRequest(
        blocks=blocks,
        transfers=flag("traceTransfers"),
        validation=flag("validation"),
        full_transactions=flag("returnFullTransactions"),
    )


def _block(value: object) -> SimulatedBlock:
    given = fields(value, "blockStateCalls entry")
    changes = fields(given.get("blockOverrides") or {}, "blockOverrides")
    state = given.get("stateOverrides")
    accounts = NO_OVERRIDES if state is None else state_overrides(state)
    calls = given.get("calls")
    beacon_root, withdrawals = changes.get("beaconRoot"), changes.get("withdrawals")
    return SimulatedBlock(
        overrides=block_overrides(changes),
        beacon_root=None if beacon_root is None else hash32(beacon_root),
        withdrawals=() if withdrawals is None else read_withdrawals(withdrawals),
        accounts=accounts.accounts,
        moves=accounts.moves,
        calls=() if calls is None else tuple(call_request(call) for call in items(calls, "calls", CALLS_MAX)),
    )


def read_withdrawals(value: object) -> tuple[Withdrawal, ...]:
    """Parse a list of withdrawals. Raises ParameterError."""
    return tuple(_withdrawal(item) for item in items(value, "withdrawals", WITHDRAWALS_MAX))


def _withdrawal(value: object) -> Withdrawal:
    given = fields(value, "withdrawal")
    return Withdrawal(
        index=quantity64(given.get("index")),
        validator_index=quantity64(given.get("validatorIndex")),
        address=address(given.get("address")),
        amount_gwei=quantity64(given.get("amount")),
    )


@method("eth_simulateV1")
async def eth_simulate(
    api: Api, request: Annotated[SimulationRequest, simulation_request], block: BlockId = Tag.LATEST
) -> list[Json]:
    """Execute calls in simulated blocks. Returns the blocks, with output, logs, gas and status of each call."""
    if not request.blocks:
        raise invalid_params("empty input")
    if len(request.blocks) > BLOCKS_MAX:
        raise RpcError(_SIMULATION_CODES[SimulationProblem.TOO_MANY_BLOCKS], "too many blocks")
    chain = api.backend.chain
    header, view = api.blocks.committed(block)
    setup = SimulationSetup(
        header=header,
        view=view,
        nodes=chain.nodes_at(chain.head if block is Tag.PENDING else header),
        spec_of=chain.spec_for,
        block_hash=chain.block_hashes(header),
        chain_id=chain.chain_id,
        vm=TimedMachine(api.backend.vm, api.lane.deadline()),
        gas_cap=api.backend.limits.gas_cap,
        validation=request.validation,
        transfers=request.transfers,
    )
    answer: list[Json] = await api.lane.run(_simulate, setup, request)
    return answer


def _simulate(setup: SimulationSetup, request: SimulationRequest) -> list[Json]:
    """Run the simulation in the worker thread. Raises RpcError."""
    for block in request.blocks:
        for call in block.calls:
            check_chain(call, setup.chain_id)
    try:
        results = simulate(setup, request.blocks)
    except SimulationError as error:
        raise RpcError(_SIMULATION_CODES[error.problem], str(error)) from None
    except InvalidTransaction as error:
        message = f"err: {geth_message(error)} (supplied gas {error.facts.get('supplied_gas', 0)})"
        raise RpcError(_CODES.get(error.reason, INTERNAL_ERROR), message) from None
    except (OverrideError, InvalidBlock) as error:
        raise refused(str(error)) from None
    return [_block_json(result, request.full_transactions) for result in results]


def _block_json(result: SimulatedResult, full_transactions: bool) -> Json:
    block = result.block
    answer = encoding.block(Contents(block), full_transactions)
    if full_transactions:
        for shown, tx in zip(answer["transactions"], block.transactions, strict=True):
            if tx.type == LEGACY:
                shown["v"] = "0x0"  # simulated transactions have no signature
    answer["calls"] = [_call(block, index, call) for index, call in enumerate(result.calls)]
    return answer


def _call(block: Block, index: int, call: SimulatedCall) -> Json:
    outcome = call.result.outcome
    succeeded = isinstance(outcome, Success)
    answer: Json = {
        "returnData": to_data(outcome.output if succeeded else b""),
        "logs": [
            encoding.log(log, block.header, block.transactions[index].hash, index, number) for log, number in call.logs
        ],
        "gasUsed": to_quantity(call.result.gas_used),
        "maxUsedGas": to_quantity(call.result.gas_used_before_refund),
        "status": "0x1" if succeeded else "0x0",
    }
    if isinstance(outcome, Revert):
        answer["error"] = execution_reverted(outcome.output).to_json()
    elif not succeeded:
        answer["error"] = {"message": failure(outcome), "code": VM_ERROR}
    return answer
