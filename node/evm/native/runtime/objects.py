"""Reads and makes objects of the interpreter. The caller holds the interpreter's lock."""

from __future__ import annotations

from typing import Final

from evmesh.node.evm.native.compiler.intrinsics import (
    apart,
    ask,
    inline,
    is_null,
    load64,
    load_pointer,
    unlikely,
)
from evmesh.node.evm.native.compiler.types import Struct, ptr, u32, u64, u256

TYPE: Final = 8
"""Where an object of CPython has its type, its number of items, and these (Include/cpython)."""
COUNT: Final = 16
BYTES: Final = 32
LIST_ITEMS: Final = 24
SUBCLASS_OF_INT: Final = 24
"""The bit of a type's flags."""
BIG_ENDIAN: Final = 0
LITTLE_ENDIAN: Final = 1
BLOOM_ENTRIES: Final = 4096


class BloomEntry(Struct):
    """An address or topic that a log had, and the start of its hash, which has its bits of the bloom filter."""

    content: u256
    size: u64
    hashed: u64


class Python(Struct):
    """Objects and functions of the interpreter."""

    bytes_type: u64
    list_type: u64
    tuple_type: u64
    int_type: u64
    log_type: u64
    tuple_items: u64
    """Where a tuple has its items. Python 3.14 moved them."""
    sixty_four: u64
    plain_encode: ptr
    plain_decode: ptr
    plain_root: ptr
    plain_bloom: ptr
    plain_hash: ptr
    new_log: ptr
    """Makes a Log of a tuple."""
    none: ptr
    new_bytes: ptr
    """PyBytes_FromStringAndSize"""
    new_list: ptr
    """PyList_New"""
    set_item: ptr
    """PyList_SetItem"""
    new_tuple: ptr
    """PyTuple_New"""
    set_in_tuple: ptr
    """PyTuple_SetItem"""
    get_item: ptr
    """PyDict_GetItemWithError"""
    set_in_dict: ptr
    """PyDict_SetItem"""
    new_number: ptr
    """PyLong_FromUnsignedLongLong"""
    new_long_number: ptr
    """_PyLong_FromByteArray"""
    type_flags: ptr
    """PyType_GetFlags"""
    to_number: ptr
    """PyLong_AsLongLongAndOverflow"""
    low_bits: ptr
    """PyLong_AsUnsignedLongLongMask"""
    shift_right: ptr
    """PyNumber_Rshift"""
    keep: ptr
    """Py_IncRef"""
    release: ptr
    """Py_DecRef"""
    forget_error: ptr
    """PyErr_Clear"""
    call: ptr
    """PyObject_CallOneArg"""
    call_with: ptr
    """PyObject_CallObject"""
    number_to_bytes: ptr
    """_PyLong_AsByteArray"""
    new_signed_number: ptr
    """PyLong_FromLongLong"""
    unlock: ptr
    """PyEval_SaveThread"""
    lock: ptr
    """PyEval_RestoreThread"""
    curve: ptr
    parse_signature: ptr
    recover_key: ptr
    serialize_key: ptr
    """The context and the functions of libsecp256k1."""
    bloom_entries: ptr
    """BLOOM_ENTRIES of BloomEntry. The interpreter's lock protects them."""
    room: ptr
    room_end: ptr
    """Memory for an encoding. The interpreter's lock protects it."""


@inline
def in_python(python: Python, function: ptr, argument: ptr) -> ptr:
    """What a function of Python returns for the argument. Null if it raises an error."""
    ask(python.forget_error, argument)
    return ptr(ask(python.call, function, u64(argument)))


def none(python: Python) -> ptr:
    """A new reference to None, by which a function leaves its work to Python. Clears the interpreter's error."""
    ask(python.forget_error, python.none)
    ask(python.keep, python.none)
    return python.none


@inline
def is_number(python: Python, item: ptr) -> bool:
    """Whether the object is an int, or of a subclass."""
    return u64(ask(python.type_flags, load_pointer(item, TYPE))) >> SUBCLASS_OF_INT & 1 == 1


@inline
def is_bytes(python: Python, item: ptr, size: u64) -> bool:
    """Whether the object is exactly so many bytes."""
    return load64(item, TYPE) == python.bytes_type and load64(item, COUNT) == size


@apart
def store_number(python: Python, item: ptr, target: ptr, size: u64, byte_order: u64) -> bool:
    """Write a number to ``size`` bytes. False if the object is no number, is negative or does not fit."""
    if not is_number(python, item):
        return False
    return u32(ask(python.number_to_bytes, item, u64(target), size, byte_order, 0, 1)) == 0


@apart
def fill(python: Python, made: ptr, index: u64, item: ptr) -> ptr:
    """Put a new object into a new tuple, and return the tuple. If either is null, release both and return null."""
    if unlikely(is_null(made) or is_null(item)):
        ask(python.release, made)
        ask(python.release, item)
        return ptr(0)
    ask(python.set_in_tuple, made, index, u64(item))
    return made
