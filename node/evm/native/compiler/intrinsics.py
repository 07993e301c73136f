"""Operations for which Python has no operator. The compiler translates them; in normal Python they raise an error.

Loads and stores are little-endian, and addresses need no alignment. The caller must check bounds.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

from evmesh.node.evm.native.compiler.types import Struct, i64, ptr, u8, u16, u32, u64, u128, u256, u512

F = TypeVar("F", bound=Callable[..., Any])


class OnlyCompiled(TypeError):
    """Restricted Python was executed as normal Python."""

    def __init__(self) -> None:
        super().__init__("this is a name for the compiler of evmesh.node.evm.native, not a function of Python")


def handler(function: F) -> F:
    """Marks a function that ends with a jump to another one. Its parameters are (frame, pc, sp, gas, rows).

    ``return other(...)`` is then always a tail call, so that a chain of handlers uses no native stack.
    """
    function.__dict__["native_handler"] = True
    return function


def inline(function: F) -> F:
    """Marks a function that is inlined into its callers."""
    function.__dict__["native_inline"] = True
    return function


def apart(function: F) -> F:
    """Marks a function that is never inlined, because it is rarely used or large."""
    function.__dict__["native_apart"] = True
    return function


def likely(condition: bool) -> bool:
    """A condition that is usually true."""
    raise OnlyCompiled


def unlikely(condition: bool) -> bool:
    """A condition that is usually false."""
    raise OnlyCompiled


def load8(address: ptr, offset: u64 = 0) -> u8:
    """Load one byte."""
    raise OnlyCompiled


def load16(address: ptr, offset: u64 = 0) -> u16:
    """Load two bytes."""
    raise OnlyCompiled


def load32(address: ptr, offset: u64 = 0) -> u32:
    """Load four bytes."""
    raise OnlyCompiled


def load64(address: ptr, offset: u64 = 0) -> u64:
    """Load eight bytes."""
    raise OnlyCompiled


def load256(address: ptr, offset: u64 = 0) -> u256:
    """Load 32 bytes."""
    raise OnlyCompiled


def load_pointer(address: ptr, offset: u64 = 0) -> ptr:
    """Load an address."""
    raise OnlyCompiled


def store8(address: ptr, offset: u64, value: u8) -> None:
    """Store one byte."""
    raise OnlyCompiled


def store32(address: ptr, offset: u64, value: u32) -> None:
    """Store four bytes."""
    raise OnlyCompiled


def store64(address: ptr, offset: u64, value: u64) -> None:
    """Store eight bytes."""
    raise OnlyCompiled


def store256(address: ptr, offset: u64, value: u256) -> None:
    """Store 32 bytes."""
    raise OnlyCompiled


def store512(address: ptr, offset: u64, value: u512) -> None:
    """Store 64 bytes."""
    raise OnlyCompiled


def store_pointer(address: ptr, offset: u64, value: ptr) -> None:
    """Store an address."""
    raise OnlyCompiled


def swap_bytes(word: u256) -> u256:
    """Reverse the order of bytes. For all types with an even number of bytes."""
    raise OnlyCompiled


def leading_zeros(value: u256) -> u256:
    """The number of leading zero bits, in the type of ``value``; its width for 0."""
    raise OnlyCompiled


def rotate_left(value: u64, count: u64) -> u64:
    """Rotate to the left."""
    raise OnlyCompiled


def high_half(product: u128) -> u64:
    """The upper 64 bits."""
    raise OnlyCompiled


def copy_bytes(target: ptr, source: ptr, size: u64) -> None:
    """Copy memory. Source and target may overlap."""
    raise OnlyCompiled


def zero_bytes(target: ptr, size: u64) -> None:
    """Set memory to 0."""
    raise OnlyCompiled


def scratch(size: int) -> ptr:
    """Memory of a constant ``size`` that exists until the function returns."""
    raise OnlyCompiled


def is_null(address: ptr | Struct) -> bool:
    """Whether the address is 0."""
    raise OnlyCompiled


def ask(function: ptr, subject: ptr | Struct, *numbers: u64) -> i64:
    """Call a C function ``int64 f(void*, uint64, …)`` with up to six arguments. It may have fewer parameters."""
    raise OnlyCompiled


def jump(function: ptr, frame: Struct, pc: ptr, sp: ptr, gas: i64, rows: ptr) -> None:
    """Jump to the handler at an address. Only allowed in a ``return``."""
    raise OnlyCompiled


def call_handler(function: ptr, frame: Struct, pc: ptr, sp: ptr, gas: i64, rows: ptr) -> None:
    """Call the handler at an address. Returns at the end of its chain. C functions start handlers with it."""
    raise OnlyCompiled
