"""State changes of a block outside its transactions: system calls, withdrawals, execution requests.

first   state changes that consensus prescribes (types/operations.py)
start   store the parent beacon root (EIP-4788) and parent hash (EIP-2935); missing or failing contracts are ignored
end     withdrawals (EIP-4895); requests: deposits from logs (EIP-6110), and what the contracts for withdrawals
        (EIP-7002) and consolidations (EIP-7251) return, which must exist and not fail; their hash (EIP-7685)
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from hashlib import sha256
from typing import Final, TypeAlias

from evmesh.node.evm.call_stack import execute_message
from evmesh.node.evm.message import CallKind, Message, TransactionEnvironment
from evmesh.node.evm.outcome import Halt, Outcome, Revert
from evmesh.node.evm.spec import RequestSource, Spec
from evmesh.node.execution.context import ExecutionContext
from evmesh.node.primitives.scalars import GWEI, Address, Hash32
from evmesh.node.state.journal import JournaledState
from evmesh.node.types.blocks import Header, Withdrawal
from evmesh.node.types.invalid import BlockReason, InvalidBlock
from evmesh.node.types.operations import Operation, RestoreState, SetBalance, SetCode, SetNonce, SetStorage
from evmesh.node.types.receipts import Log, Receipt

SYSTEM_ADDRESS: Final = Address(bytes.fromhex("fffffffffffffffffffffffffffffffffffffffe"))
SYSTEM_CALL_GAS: Final = 30_000_000
"""The gas limit of a system call. The block does not count this gas."""

SYSTEM_CALL_SLOTS: Final = 16
"""A system call gets state gas for so many new storage slots (EIP-8037)."""
DEPOSIT_EVENT_TOPIC: Final = bytes.fromhex("649bbc62d0e31342afea4e5cd82d4049e7e1ee912fc0889aa790803be39038c5")
"""keccak256("DepositEvent(bytes,bytes,bytes,bytes,bytes)")."""
_DEPOSIT_EVENT_BYTES: Final = 576
_DEPOSIT_FIELDS: Final = ((160, 48), (256, 32), (320, 8), (384, 96), (512, 8))
"""Offset and size of pubkey, withdrawal credentials, amount, signature, index in the event's data (EIP-6110)."""


SystemCall: TypeAlias = Callable[[Address, bytes], Outcome]
"""Makes a system call to an address with these data."""


def system_call(target: Address, data: bytes, journal: JournaledState, context: ExecutionContext) -> Outcome:
    """Call ``target`` as SYSTEM_ADDRESS without value or fees. Keeps the changes if the call succeeds."""
    journal.begin_transaction()
    message = Message(
        kind=CallKind.CALL,
        caller=SYSTEM_ADDRESS,
        target=target,
        code_address=target,
        code=journal.code(target),
        data=data,
        value=0,
        gas=SYSTEM_CALL_GAS,
        transfers_value=False,
        state_gas=SYSTEM_CALL_SLOTS * context.spec.gas.state_slot,
    )
    environment = TransactionEnvironment(origin=SYSTEM_ADDRESS, gas_price=context.block.base_fee_per_gas)
    outcome = execute_message(message, journal, context.block, environment, context.spec, context.vm)
    journal.end_transaction()
    return outcome


def start_of_block(header: Header, spec: Spec, call: SystemCall) -> None:
    """Make the fork's system calls before the first transaction. Ignores their results."""
    inputs = {"parent_hash": header.parent_hash, "parent_beacon_block_root": header.parent_beacon_block_root}
    for wanted in spec.system_calls:
        data = inputs[wanted.input]
        assert data is not None, "check_header checked the form"
        call(wanted.address, data)


def apply_operations(operations: Sequence[Operation], journal: JournaledState, keeps_storage: bool = False) -> None:
    """Apply state changes that consensus prescribes. Removes accounts that are then empty (EIP-161).

    ``keeps_storage``: keep an empty account if an operation sets one of its slots. Users may set its code later.
    """
    if not operations:
        return
    journal.begin_transaction()
    for operation in operations:
        match operation:
            case SetStorage(address, slot, value):
                journal.touch(address)
                journal.set_storage(address, slot, value)
            case SetBalance(address, balance):
                journal.set_balance(address, balance)
            case SetNonce(address, nonce):
                journal.set_nonce(address, nonce)
            case SetCode(address, code):
                journal.touch(address)
                journal.set_code(address, code)
            case RestoreState():
                pass  # block_run.py sets the block's state root instead
    if keeps_storage:
        kept = {operation.address for operation in operations if isinstance(operation, SetStorage)}
        journal.begin_transaction()  # forgets which accounts are touched
        for operation in operations:
            if not isinstance(operation, RestoreState) and operation.address not in kept:
                journal.touch(operation.address)
    journal.end_transaction()


def apply_withdrawals(withdrawals: Iterable[Withdrawal], journal: JournaledState) -> None:
    """Credit withdrawals (EIP-4895). An amount of 0 creates no account (EIP-161)."""
    journal.begin_transaction()
    for withdrawal in withdrawals:
        journal.add_balance(withdrawal.address, withdrawal.amount_gwei * GWEI)
    journal.end_transaction()


def deposit_events(receipts: Iterable[Receipt]) -> list[Log]:
    """The logs that have the topic of a DepositEvent. Receipts without these bytes are not decoded."""
    with_topic = (receipt for receipt in receipts if DEPOSIT_EVENT_TOPIC in receipt.encode())
    return [log for receipt in with_topic for log in receipt.logs if DEPOSIT_EVENT_TOPIC in log.topics]


def collect_requests(
    logs: Iterable[Log], spec: Spec, call: SystemCall, code_of: Callable[[Address], bytes]
) -> tuple[bytes, ...]:
    """The execution requests with data, each as type byte ‖ data, ordered by type (EIP-7685).

    Raises InvalidBlock if a deposit log has an invalid layout, or if a request contract is missing or fails.
    """
    requests: list[bytes] = []
    for source in spec.requests:
        try:
            data = _deposits(logs, source) if source.from_logs else _call_request_contract(source, call, code_of)
        except InvalidBlock:
            if not source.may_fail:
                raise
            continue
        if data:
            requests.append(bytes((source.request_type,)) + data)
    return tuple(requests)


def requests_hash(requests: Sequence[bytes]) -> Hash32:
    """sha256 of the sha256 of each request that has data (EIP-7685)."""
    return Hash32(sha256(b"".join(sha256(request).digest() for request in requests if len(request) > 1)).digest())


def _call_request_contract(source: RequestSource, call: SystemCall, code_of: Callable[[Address], bytes]) -> bytes:
    if not code_of(source.address):
        raise InvalidBlock(BlockReason.SYSTEM_CONTRACT_EMPTY, contract=source.address)
    outcome = call(source.address, b"")
    if isinstance(outcome, Revert | Halt):
        raise InvalidBlock(
            BlockReason.SYSTEM_CONTRACT_CALL_FAILED,
            contract=source.address,
            outcome="revert" if isinstance(outcome, Revert) else outcome.reason.value,
        )
    return outcome.output


def _deposits(logs: Iterable[Log], source: RequestSource) -> bytes:
    deposits = [
        _deposit(log.data)
        for log in logs
        if log.address == source.address and log.topics and log.topics[0] == DEPOSIT_EVENT_TOPIC
    ]
    return b"".join(deposits)


def _deposit(data: bytes) -> bytes:
    """The 192-byte deposit in the data of a DepositEvent. Accepts only the standard ABI layout (EIP-6110)."""
    if len(data) != _DEPOSIT_EVENT_BYTES:
        raise InvalidBlock(
            BlockReason.INVALID_DEPOSIT_EVENT_LAYOUT, problem="length", log=len(data), ours=_DEPOSIT_EVENT_BYTES
        )
    fields: list[bytes] = []
    for index, (offset, size) in enumerate(_DEPOSIT_FIELDS):
        log_offset = int.from_bytes(data[32 * index : 32 * index + 32], "big")
        log_size = int.from_bytes(data[offset : offset + 32], "big")
        if log_offset != offset or log_size != size:
            raise InvalidBlock(
                BlockReason.INVALID_DEPOSIT_EVENT_LAYOUT,
                problem=f"field {index}",
                log=f"{log_size} bytes at {log_offset}",
                ours=f"{size} bytes at {offset}",
            )
        fields.append(data[offset + 32 : offset + 32 + size])
    return b"".join(fields)
