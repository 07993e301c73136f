"""The protocols of virtual machines and tracers.

How the ``Interpreter`` calls an instruction (the native machine has its own way):

- The loop checks the stack size, charges the base gas, sets ``frame.pc`` to the position after the opcode and calls
  ``execute(frame)``. So PUSHn finds its immediate at ``frame.pc``, and PC pushes ``frame.pc - 1``.
- ``execute`` has four steps: **stack** (pop the operands), **gas** (charge the dynamic gas), **operation** (compute,
  use the host, push the result), **pc** (only jumps and pushes). It changes nothing outside the frame before all gas
  is paid. The stack, memory and gas of a halted frame are discarded.
- It returns None to continue, ``Success`` or ``Revert`` to end the frame, or a ``ChildCall`` if another frame must run
  first. ``call_stack.resume`` then gives the frame the outcome, and the machine continues at ``frame.pc``.
- It raises ``FrameHalted`` for an exceptional halt.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from typing import Protocol, TypeAlias

from evmesh.node.evm.frame import ChildCall, Frame
from evmesh.node.evm.message import BlockEnvironment, Message, TransactionEnvironment
from evmesh.node.evm.outcome import Halt, Outcome, Success
from evmesh.node.evm.spec import Spec
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.state.journal import JournaledState
from evmesh.node.types.receipts import Log
from evmesh.node.types.transactions import Transaction

FrameResult: TypeAlias = Outcome | ChildCall


class Tracer:
    """Observes an execution; it must not change anything. This one does nothing.

    The gas cost of an instruction is the difference of ``frame.gas`` between its step and the next event of the frame:
    the next step, the ``enter`` of a child, ``fault`` or ``exit``.
    """

    def enter(self, message: Message) -> None:
        """A message starts: the transaction's (depth 0) or a call's. Also for precompiles and refused calls."""

    def step(self, frame: Frame, opcode: int) -> None:
        """Before each instruction. ``frame.pc`` is the position of the opcode; no gas is charged yet."""

    def fault(self, frame: Frame, opcode: int, halt: Halt) -> None:
        """The instruction of the last step halted its frame."""

    def exit(self, message: Message, outcome: Outcome) -> None:
        """The message has ended. For a contract creation ``outcome.output`` is the deployed code."""


class VirtualMachine(Protocol):
    """Runs frames. The interpreter and the native machine implement it."""

    def run_frame(self, frame: Frame, tracer: Tracer | None = None) -> FrameResult:
        """Run ``frame`` from its ``pc`` until it ends or calls another contract."""
        ...


class MessageMachine(ABC):
    """A machine that can also run a whole message, including its calls. Not used with a tracer.

    An abstract class, because ``execute_message`` checks for it each time, and ``isinstance`` on a protocol takes as
    long as running a small message.
    """

    @abstractmethod
    def run_frame(self, frame: Frame, tracer: Tracer | None = None) -> FrameResult:
        """As in ``VirtualMachine``."""

    @abstractmethod
    def run_message(
        self,
        message: Message,
        host: JournaledState,
        block: BlockEnvironment,
        tx: TransactionEnvironment,
        spec: Spec,
        gas_max: int = 0,
    ) -> Outcome | None:
        """Run a whole message. None if the machine cannot; then nothing has changed, and ``run_frame`` must do it.

        ``gas_max``: also None if the code needs more than this gas. Code cannot notice that. 0: no limit.
        """

    def open_block(
        self, host: JournaledState, block: BlockEnvironment, spec: Spec, unchanged: bool = False
    ) -> BlockTables | None:
        """Tables for the transactions of a block, if the machine has these.

        The host has just begun a transaction. Until ``settle`` nothing else may read or change the host.
        ``unchanged``: the root of the host's view stands for the host's whole state.
        """
        return None


@frozen
class TransactionResult:
    """What one transaction did. Gas in units, ``effective_gas_price`` in wei a gas.

    ``gas_used_before_refund``, at least the calldata floor, is the lowest gas limit with which the same execution fits.
    ``contract_address`` is set if the transaction created a contract.
    """

    gas_used: int
    gas_used_before_refund: int
    outcome: Outcome
    logs: tuple[Log, ...]
    contract_address: Address | None
    effective_gas_price: int
    block_gas: tuple[int, int] | None = None
    """(regular gas before refunds, state gas), which the block counts separately (EIP-7778, EIP-8037).

    None before these EIPs: then the block counts ``gas_used``.
    """

    @property
    def succeeded(self) -> bool:
        """Status 1 of the receipt (EIP-658)."""
        return isinstance(self.outcome, Success)


Included: TypeAlias = tuple[bool, int, tuple[Log, ...], tuple[int, int] | None]
"""What a block needs of a TransactionResult: ``succeeded``, ``gas_used``, ``logs`` and ``block_gas``."""


def block_gas(used: int, for_state: int, floor: int, spec: Spec) -> tuple[int, int] | None:
    """What a transaction adds to the block's two sums: execution gas and state gas (EIP-7778, EIP-8037).

    ``used`` is all gas used before refunds. None if the fork has a single sum.
    """
    return None if spec.execution_gas_max is None else (max(used - for_state, floor), for_state)


class BlockTables(ABC):
    """Keeps accounts and slots in the machine's own memory between the transactions of a block."""

    @abstractmethod
    def payer(self, address: Address) -> tuple[int, int, bytes]:
        """The current nonce, balance in wei, and code."""

    def balance(self, address: Address) -> int:
        """The current balance in wei."""
        return self.payer(address)[1]

    def code(self, address: Address) -> bytes:
        """The current code."""
        return self.payer(address)[2]

    @abstractmethod
    def run_transaction(
        self, tx: Transaction, sender: Address, price: int, gas: int, floor: int, call_gas: int = 0
    ) -> TransactionResult | None:
        """Execute a valid transaction. ``price``: wei per gas; ``gas``: for the message; ``floor``: the calldata floor.

        ``call_gas``: drop all changes and logs, and give up if the message needs more gas. Code cannot notice that.
        None if the machine cannot. Then nothing has changed, and the caller must ``settle`` and execute it on the host.
        """

    @abstractmethod
    def run_if_payable(self, tx: Transaction, sender: Address, gas: int, floor: int, funds: int) -> Included | None:
        """As ``run_transaction``, for one that has passed ``check_static`` only. ``funds``: its maximum cost in wei.

        None, without any effect, unless it covers the base fee, and its sender has its nonce, the funds and no code.
        None also if the machine cannot. In both cases the caller must check it and use ``run_transaction``.
        """

    def run_system_call(self, caller: Address, target: Address, data: bytes, gas: int) -> Outcome | None:
        """Call ``target`` without value or fees, while all accounts are cold. Keeps the changes of a success.

        None if the machine cannot. Then nothing has changed, and the caller must ``settle`` and make the call on the
        host.
        """
        return None

    @property
    @abstractmethod
    def is_large(self) -> bool:
        """Whether the tables have read so much state that a reader should free them and open others."""

    @abstractmethod
    def settle(self) -> None:
        """Write all changes to the host, which has just begun a transaction, and free the tables."""

    @abstractmethod
    def committed(self, root: Hash32) -> None:
        """Tell that the host's state after ``settle`` has this root, so that the next block can use the same tables."""

    @abstractmethod
    def abandon(self) -> None:
        """Free the tables and discard their changes."""
