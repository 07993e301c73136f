"""eth_simulateV1: executes calls in simulated blocks on top of a real one.

complete(blocks) -> for each: header -> overrides -> system calls -> calls -> withdrawals, requests -> roots

Without ``validation`` it ignores fees, nonces and signatures. It stores nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import KW_ONLY, replace
from enum import Enum, auto
from typing import Final

from evmesh.node.crypto.hashes import EMPTY_TRIE_ROOT
from evmesh.node.evm.machine import TransactionResult, VirtualMachine
from evmesh.node.evm.spec import Spec
from evmesh.node.evm.tracers.log_tracer import LogTracer
from evmesh.node.execution.block import finished
from evmesh.node.execution.block_run import BlockRun
from evmesh.node.execution.calls import CallRequest, check_call
from evmesh.node.execution.context import BlockHashes, ExecutionContext, execution_context
from evmesh.node.execution.fees import base_fee, excess_blob_gas
from evmesh.node.execution.header import next_slot_number
from evmesh.node.execution.ommers import pay_rewards
from evmesh.node.execution.overrides import BlockOverrides, with_moved_precompiles
from evmesh.node.execution.validity import CheckedTransaction, nonce_mismatch
from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import U64_MAX, ZERO_HASH, Address, Hash32
from evmesh.node.state.overrides import AccountOverride, override_accounts
from evmesh.node.state.running_root import RunningRoot
from evmesh.node.state.view import StateView
from evmesh.node.trie.nodes import NodeSource
from evmesh.node.types.blocks import Block, Header, Withdrawal
from evmesh.node.types.invalid import InvalidTransaction, TransactionReason
from evmesh.node.types.receipts import EMPTY_BLOOM, Log
from evmesh.node.types.transactions import LEGACY, Transaction

BLOCKS_MAX: Final = 256
SECONDS_A_BLOCK: Final = 12
"""The time between blocks if the request does not set one, as on mainnet."""


class SimulationProblem(Enum):
    """What is wrong with a simulation request."""

    BLOCK_NUMBER = auto()
    BLOCK_TIME = auto()
    TOO_MANY_BLOCKS = auto()
    BLOCK_GAS = auto()


class SimulationError(Exception):
    """The requested blocks are out of order, too many or full. The message is geth's."""

    def __init__(self, problem: SimulationProblem, message: str) -> None:
        super().__init__(message)
        self.problem = problem


_NO_OVERRIDES: Final = BlockOverrides()


@frozen
class SimulatedBlock:
    """A requested block. ``moves``: for each overridden account the new address of its precompile, or None."""

    _: KW_ONLY
    overrides: BlockOverrides = _NO_OVERRIDES
    beacon_root: Hash32 | None = None
    withdrawals: tuple[Withdrawal, ...] = ()
    accounts: Mapping[Address, AccountOverride]
    moves: Mapping[Address, Address | None]
    calls: tuple[CallRequest, ...] = ()


@frozen
class SimulatedCall:
    """The result of one call, and its logs with their indexes in the block."""

    result: TransactionResult
    logs: Sequence[tuple[Log, int]]


@frozen
class SimulatedResult:
    """A simulated block and the results of its calls."""

    block: Block
    calls: Sequence[SimulatedCall]


@frozen
class SimulationSetup:
    """The real block that the simulation continues, and its state. ``spec_of`` returns the rules for a header."""

    _: KW_ONLY
    header: Header
    view: StateView
    nodes: NodeSource
    spec_of: Callable[[Header], Spec]
    block_hash: BlockHashes
    chain_id: int
    vm: VirtualMachine
    gas_cap: int
    """The gas limit for all calls together."""
    validation: bool = False
    transfers: bool = False
    """Also add a log for each transfer of ether."""


def complete(blocks: Sequence[SimulatedBlock], base: Header) -> list[SimulatedBlock]:
    """Add missing numbers and timestamps, and empty blocks for skipped numbers. Raises SimulationError."""
    completed: list[SimulatedBlock] = []
    number, time = base.number, base.timestamp
    for block in blocks:
        wanted = number + 1 if block.overrides.number is None else block.overrides.number
        if wanted <= number:
            raise SimulationError(
                SimulationProblem.BLOCK_NUMBER, f"block numbers must be in order: {wanted} <= {number}"
            )
        if wanted - base.number > BLOCKS_MAX:
            raise SimulationError(SimulationProblem.TOO_MANY_BLOCKS, "too many blocks")
        for missing in range(number + 1, wanted):
            time += SECONDS_A_BLOCK
            completed.append(SimulatedBlock(overrides=BlockOverrides(number=missing, time=time), accounts={}, moves={}))
        chosen = time + SECONDS_A_BLOCK if block.overrides.time is None else block.overrides.time
        if chosen <= time:
            raise SimulationError(
                SimulationProblem.BLOCK_TIME, f"block timestamps must be in order: {chosen} <= {time}"
            )
        number, time = wanted, chosen
        completed.append(replace(block, overrides=replace(block.overrides, number=number, time=time)))
    return completed


def simulate(setup: SimulationSetup, blocks: Sequence[SimulatedBlock]) -> list[SimulatedResult]:
    """Execute ``blocks`` on ``setup``. Raises SimulationError, OverrideError, InvalidTransaction, InvalidBlock."""
    return _Simulation(setup).run(complete(blocks, setup.header))


class _Simulation:
    def __init__(self, setup: SimulationSetup) -> None:
        self._setup = setup
        self._state = RunningRoot(setup.view, setup.nodes)
        self._hashes: dict[int, Hash32] = {}
        self._gas_left = setup.gas_cap

    def run(self, blocks: Sequence[SimulatedBlock]) -> list[SimulatedResult]:
        parent = self._setup.header
        results: list[SimulatedResult] = []
        for block in blocks:
            result = self._block(block, parent)
            parent = result.block.header
            self._hashes[parent.number] = parent.hash
            results.append(result)
        return results

    def _block_hash(self, number: int) -> Hash32:
        known = self._hashes.get(number)
        return known if known is not None else self._setup.block_hash(number)

    def _header(self, block: SimulatedBlock, parent: Header) -> tuple[Header, Spec]:
        """The header for execution. The default coinbase and gas limit are the parent's."""
        changes = block.overrides
        assert changes.number is not None
        assert changes.time is not None
        header = Header(
            parent_hash=parent.hash,
            coinbase=parent.coinbase if changes.fee_recipient is None else changes.fee_recipient,
            state_root=ZERO_HASH,
            transactions_root=EMPTY_TRIE_ROOT,
            receipts_root=EMPTY_TRIE_ROOT,
            logs_bloom=EMPTY_BLOOM,
            number=changes.number,
            gas_limit=parent.gas_limit if changes.gas_limit is None else changes.gas_limit,
            gas_used=0,
            timestamp=changes.time,
            prev_randao=ZERO_HASH if changes.prev_randao is None else changes.prev_randao,
            difficulty=parent.difficulty,
        )
        spec = self._setup.spec_of(header)
        difficulty = 0 if spec.difficulty is None else parent.difficulty
        excess = excess_blob_gas(parent, spec) if spec.blobs is not None and parent.excess_blob_gas is not None else 0
        return (
            replace(
                header,
                difficulty=difficulty if changes.difficulty is None else changes.difficulty,
                **spec.later_fields(
                    base_fee_per_gas=self._base_fee(changes, parent),
                    excess_blob_gas=excess,
                    parent_beacon_block_root=block.beacon_root,
                    slot_number=next_slot_number(parent),
                ),
            ),
            spec,
        )

    def _base_fee(self, changes: BlockOverrides, parent: Header) -> int:
        if changes.base_fee_per_gas is not None:
            return changes.base_fee_per_gas
        return base_fee(parent) if self._setup.validation else 0

    def _block(self, block: SimulatedBlock, parent: Header) -> SimulatedResult:
        setup = self._setup
        header, spec = self._header(block, parent)
        moved = with_moved_precompiles(spec, block.moves)
        context = replace(execution_context(header, spec, setup.vm, setup.chain_id, self._block_hash), spec=moved)
        if block.overrides.blob_base_fee is not None:
            context = replace(context, block=replace(context.block, blob_base_fee=block.overrides.blob_base_fee))
        override_accounts(self._state.journal, block.accounts)
        if spec.access_lists:
            self._state.start_access_list()
        journal = self._state.journal
        run = BlockRun(header, journal, context, self._state.root)
        run.start()
        transactions, calls = [], []
        logs = 0
        for request in block.calls:
            checked = self._checked(request, run.gas_left, context)
            tracer = LogTracer(logs, setup.transfers, context.spec.evm.transfer_logs)
            result = run.apply_checked(checked, tracer)
            if journal.nonce(request.sender) > U64_MAX:
                # only without validation: overflow of the 64-bit nonce, as in geth
                journal.set_nonce(request.sender, 0)
            logs = tracer.next_number
            self._gas_left -= result.gas_used
            transactions.append(checked.tx)
            calls.append(SimulatedCall(result, tracer.logs))
        withdrawals = block.withdrawals if header.withdrawals_root is not None else None
        executed = run.finish(withdrawals)
        if spec.block_reward:
            pay_rewards(journal, header.coinbase, spec.block_reward, (), spec)
        return SimulatedResult(
            finished(Block(header, tuple(transactions), (), withdrawals), executed, self._state.root()), calls
        )

    def _checked(self, request: CallRequest, gas_left: int, context: ExecutionContext) -> CheckedTransaction:
        """The next call. Raises SimulationError, InvalidTransaction."""
        journal, environment = self._state.journal, context.block
        validation = self._setup.validation
        tx = self._transaction(request, gas_left, context)
        if not validation and tx.max_fee_per_gas == 0 and tx.max_priority_fee_per_gas == 0:
            environment = replace(environment, base_fee_per_gas=0)  # a call without fees is free
        try:
            if validation:
                _check_nonce(tx, request.sender, journal.nonce(request.sender))
            return check_call(tx, request.sender, journal, environment, context.spec, free_blobs=not validation)
        except InvalidTransaction as refusal:
            refusal.facts["supplied_gas"] = tx.gas_limit
            raise

    def _transaction(self, request: CallRequest, gas_left: int, context: ExecutionContext) -> Transaction:
        """The call as an unsigned transaction. The default gas limit is what is left in the block and the gas cap."""
        limit = context.block.gas_limit
        gas = gas_left if request.gas is None else request.gas
        if gas > gas_left:
            raise SimulationError(
                SimulationProblem.BLOCK_GAS, f"block gas limit reached: {limit - gas_left} >= {limit}"
            )
        gas = min(gas, self._gas_left)
        nonce = self._state.journal.nonce(request.sender) if request.nonce is None else request.nonce
        if request.gas_price is None and context.spec.has_base_fee:
            return request.transaction(request.type, context.block.chain_id, nonce, gas).sent_by(request.sender)
        # as in geth, the block has a legacy transaction, but the call runs with its access list and authorizations
        legacy = replace(request, gas_price=request.fee_cap)
        raw = rlp.encode((nonce, legacy.fee_cap, gas, request.to or b"", request.value, request.data, 0, 0, 0))
        return legacy.transaction(LEGACY, None, nonce, gas).sent_by(request.sender, raw)


def _check_nonce(tx: Transaction, sender: Address, state_nonce: int) -> None:
    if tx.nonce != state_nonce:
        raise nonce_mismatch(sender, tx.nonce, state_nonce)
    if tx.nonce == U64_MAX:
        raise InvalidTransaction(TransactionReason.NONCE_IS_MAX, sender=sender, tx_nonce=tx.nonce)
