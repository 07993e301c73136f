"""Compiled functions that read and make objects of Python: for RLP, hashes, tries, transactions, logs and signers.

The interpreter calls them as it calls its own functions in C, which takes a tenth of the time of a call by ctypes.
"""

from __future__ import annotations

import ctypes
import sys
from array import array
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, Final, NamedTuple

from evmesh.node.crypto import hashes, secp256k1
from evmesh.node.evm.native.compiler.types import layout, size_of
from evmesh.node.evm.native.object_file import LoadedObject
from evmesh.node.evm.native.runtime import objects
from evmesh.node.primitives import rlp
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.trie import ordered_root
from evmesh.node.trie.compiled import FindValue, UpdateTrie
from evmesh.node.types import compiled_logs, receipts

ROOM_BYTES: Final = 64 * 1024
"""A longer list of strings is written straight into its result. Python joins other long lists from their items."""
_ONE_ARGUMENT: Final = 0x08
_SEVERAL_ARGUMENTS: Final = 0x80
"""METH_O and METH_FASTCALL"""
_FUNCTIONS: Final = {
    "new_bytes": "PyBytes_FromStringAndSize",
    "new_list": "PyList_New",
    "set_item": "PyList_SetItem",
    "new_tuple": "PyTuple_New",
    "set_in_tuple": "PyTuple_SetItem",
    "get_item": "PyDict_GetItemWithError",
    "set_in_dict": "PyDict_SetItem",
    "new_number": "PyLong_FromUnsignedLongLong",
    "new_long_number": "_PyLong_FromByteArray",
    "type_flags": "PyType_GetFlags",
    "to_number": "PyLong_AsLongLongAndOverflow",
    "low_bits": "PyLong_AsUnsignedLongLongMask",
    "shift_right": "PyNumber_Rshift",
    "keep": "Py_IncRef",
    "release": "Py_DecRef",
    "forget_error": "PyErr_Clear",
    "call": "PyObject_CallOneArg",
    "call_with": "PyObject_CallObject",
    "number_to_bytes": "_PyLong_AsByteArray",
    "new_signed_number": "PyLong_FromLongLong",
    "unlock": "PyEval_SaveThread",
    "lock": "PyEval_RestoreThread",
}


class _Definition(ctypes.Structure):
    """PyMethodDef"""

    _fields_ = (
        ("name", ctypes.c_char_p),
        ("address", ctypes.c_void_p),
        ("flags", ctypes.c_int),
        ("text", ctypes.c_char_p),
    )


def layout_is_known() -> bool:
    """Whether this interpreter has the functions, and objects with the layout, that objects.py uses."""
    sample, word = (b"four", [1, 2]), ctypes.sizeof(ctypes.c_void_p)
    return (
        word == 8
        and all(hasattr(ctypes.pythonapi, symbol) for symbol in _FUNCTIONS.values())
        and sys.implementation.name == "cpython"
        and bytes.__basicsize__ == objects.BYTES + 1
        and [_word(sample[0], at) for at in (objects.TYPE, objects.COUNT)] == [id(bytes), 4]
        and [_word(sample, at) for at in (objects.TYPE, objects.COUNT)] == [id(tuple), 2]
        and _word(sample, tuple.__basicsize__ + word) == id(sample[1])
        and ctypes.c_size_t.from_address(_word(sample[1], objects.LIST_ITEMS)).value == id(1)
    )


def _word(owner: object, offset: int) -> int:
    return ctypes.c_size_t.from_address(id(owner) + offset).value


OrderResults = tuple[int, int, int, int, int, bytes, tuple[receipts.Log, ...]]
RunOrder = Callable[..., OrderResults | None]
"""See interpreter/orders.py."""


class ObjectFunctions(NamedTuple):
    """Functions with the same results and errors as those in Python."""

    encode: Callable[[rlp.Encodable], bytes]
    decode: Callable[[bytes], rlp.Item]
    split: Callable[[bytes, int], list[bytes] | None]
    list_root: Callable[[list[bytes]], Hash32]
    read_record: Callable[[bytes, bytes], tuple[Any, ...] | None]
    find_value: FindValue
    update_trie: UpdateTrie
    logs_bloom: Callable[[Iterable[receipts.Log]], bytes]
    recover_signer: secp256k1.RecoverSigner
    recover_sender: Callable[[bytes], Address | None]
    run_order: RunOrder
    search_logs: compiled_logs.SearchLogs
    hash_bytes: Callable[[bytes], Hash32]


def functions(loaded: LoadedObject) -> ObjectFunctions:
    """Make the functions. All that they need stays in memory for good."""
    room = ctypes.create_string_buffer(ROOM_BYTES)
    bloom_entries = ctypes.create_string_buffer(objects.BLOOM_ENTRIES * size_of(objects.BloomEntry))
    needed = {
        "sixty_four": 64,
        "plain_encode": rlp.encode_in_parts,
        "plain_decode": rlp.decode_plainly,
        "plain_root": ordered_root.root_in_python,
        "plain_bloom": receipts.bloom_in_python,
        "plain_hash": hashes.keccak_by_library,
        "log_type": receipts.Log,
        "new_log": partial(tuple.__new__, receipts.Log),
        "none": None,
    }
    values = {name: id(value) for name, value in needed.items()} | {"tuple_items": tuple.__basicsize__}
    values |= {f"{kind.__name__}_type": id(kind) for kind in (bytes, list, tuple, int)}
    values |= {name: _address(getattr(ctypes.pythonapi, symbol)) for name, symbol in _FUNCTIONS.items()}
    values |= {"room": ctypes.addressof(room), "room_end": ctypes.addressof(room) + ROOM_BYTES}
    values |= {"bloom_entries": ctypes.addressof(bloom_entries)}
    values |= secp256k1.library_addresses()
    state = array("Q", (values[name] for name in layout(objects.Python))).tobytes()
    _KEPT.append((loaded, room, bloom_entries, needed, state))
    return ObjectFunctions(
        _function(loaded, "encode_rlp", state, _ONE_ARGUMENT),
        _function(loaded, "decode_rlp", state, _ONE_ARGUMENT),
        _function(loaded, "split_rlp", state, _SEVERAL_ARGUMENTS),
        _function(loaded, "list_root", state, _ONE_ARGUMENT),
        _function(loaded, "read_record", state, _SEVERAL_ARGUMENTS),
        _function(loaded, "find_value", state, _SEVERAL_ARGUMENTS),
        _function(loaded, "update_trie", state, _SEVERAL_ARGUMENTS),
        _function(loaded, "logs_bloom", state, _ONE_ARGUMENT),
        _function(loaded, "recover_signer", state, _SEVERAL_ARGUMENTS),
        _function(loaded, "recover_sender", state, _ONE_ARGUMENT),
        _function(loaded, "run_order", state, _SEVERAL_ARGUMENTS),
        _function(loaded, "search_logs", state, _SEVERAL_ARGUMENTS),
        _function(loaded, "hash_bytes", state, _ONE_ARGUMENT),
    )


def _function(loaded: LoadedObject, name: str, state: bytes, arguments: int) -> Callable[..., Any]:
    definition = _Definition(name.encode(), loaded.addresses[name], arguments, None)
    _KEPT.append(definition)
    make = ctypes.pythonapi.PyCFunction_NewEx
    make.restype = ctypes.py_object
    make.argtypes = [ctypes.c_void_p, ctypes.py_object, ctypes.c_void_p]
    made: Callable[..., Any] = make(ctypes.addressof(definition), state, None)
    return made


def _address(function: Any) -> int:
    return ctypes.cast(function, ctypes.c_void_p).value or 0


_KEPT: Final[list[object]] = []
"""What compiled code and functions of the interpreter refer to by address."""
