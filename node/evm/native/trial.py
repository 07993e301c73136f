"""Compiles the native machine and runs it for the first time, in a process of its own, because both could crash.

    python -m evmesh.node.evm.native.trial compile     the object file on standard output
    python -m evmesh.node.evm.native.trial run         the object file on standard input

``object_file.py`` starts both. After a crash it does not use the native machine.
"""

from __future__ import annotations

import sys
from importlib import import_module
from typing import Any, Final, cast

from evmesh.node.crypto import secp256k1
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.evm.gas_schedule import GasSchedule
from evmesh.node.evm.instruction import Instruction, instruction_set
from evmesh.node.evm.instructions import context, control, memory, stack
from evmesh.node.evm.message import BlockEnvironment, CallKind, Message, TransactionEnvironment
from evmesh.node.evm.native import llvm, object_file, object_functions
from evmesh.node.evm.native.compiler.module import compile_module
from evmesh.node.evm.native.interpreter import catalogue
from evmesh.node.evm.native.machine import NativeMachine
from evmesh.node.evm.opcodes import Opcode
from evmesh.node.evm.outcome import Success
from evmesh.node.evm.spec import EvmRules, Spec
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.runtime.platform import limits
from evmesh.node.state.journal import JournaledState
from evmesh.node.trie.ordered_root import root_in_python

_ROWS: Final = (
    (Opcode.ADDRESS, 0, 1, context.address),
    (Opcode.BALANCE, 1, 1, context.balance),
    (Opcode.KECCAK256, 2, 1, memory.keccak),
    (Opcode.MSTORE, 2, 0, memory.mstore),
    (Opcode.PUSH1, 0, 1, stack.push(1)),
    (Opcode.RETURN, 2, 0, control.return_),
)
CODE: Final = bytes.fromhex("3031600052602060002060005260206000f3")
"""Returns the hash of its own balance. So it uses the interpreter, the state and a large function."""
BALANCE: Final = 1234
GAS: Final = 100_000


class _OneAccount:
    """A state with a single balance, which records nothing."""

    has_transient_storage = False

    def account_facts(self, address: Address) -> tuple[bool, int, int, bytes, bool, bool, bool]:
        """The facts about an account, as in ``JournaledState``."""
        return True, 1, BALANCE, keccak256(CODE), True, False, False

    def __getattr__(self, name: str) -> Any:
        return lambda *arguments: None


def compile_here() -> bytes:
    """Compile the machine in this process."""
    modules = {name: import_module(f"{__package__}.{module}") for name, module in object_file.EXPORTS.items()}
    exports = {name: getattr(module, name) for name, module in modules.items()}
    return llvm.compile_object(compile_module(exports, catalogue.handlers(), llvm.target_triple()))


def run(content: bytes) -> bool:
    """Load the machine, run a message and encode an item. Returns whether the results are correct."""
    loaded = object_file.load_here(content)
    vm = NativeMachine(loaded)
    nobody, nothing = Address(bytes(20)), Hash32(bytes(32))
    rows = (Instruction(opcode, opcode.name, 0, pops, pushes, execute) for opcode, pops, pushes, execute in _ROWS)
    rules = EvmRules(gas=GasSchedule(), instructions=instruction_set(rows), precompiles={})
    outcome = vm.run_message(
        Message(CallKind.CALL, nobody, nobody, nobody, CODE, b"", 0, GAS),
        cast("JournaledState", _OneAccount()),
        BlockEnvironment(1, 1, 1, nobody, GAS, nothing, 0, 0, lambda number: nothing),
        TransactionEnvironment(nobody, 0),
        Spec(name="trial", evm=rules, transaction_types=(), last_header_field=None),
    )
    correct = isinstance(outcome, Success) and outcome.output == keccak256(BALANCE.to_bytes(32, "big"))
    return correct and (not object_functions.layout_is_known() or _reads_objects(loaded))


def _reads_objects(loaded: object_file.LoadedObject) -> bool:
    functions, items = object_functions.functions(loaded), [b"one", b"two"]
    decoded = functions.decode(functions.encode((2**70, items)))
    digest = key = keccak256(CODE)
    return (
        decoded == [(2**70).to_bytes(9, "big"), items]
        and functions.hash_bytes(CODE * 20) == keccak256(CODE * 20)
        and functions.list_root(items) == root_in_python(items)
        and functions.recover_signer(digest, *secp256k1.sign(digest, key)) == secp256k1.address_of_private_key(key)
    )


def main(what: str) -> int:
    """Do one of the two. Returns 0 for success."""
    limits.leave_no_core_file()
    if what == "compile":
        sys.stdout.buffer.write(compile_here())
        return 0
    return 0 if run(sys.stdin.buffer.read()) else object_file.WRONG_ANSWER


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
