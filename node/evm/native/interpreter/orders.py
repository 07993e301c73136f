"""Python's entry to ``transaction.py``: takes a transaction as objects, and returns its results as objects.

Packing and unpacking these values in Python takes longer than a transfer of tokens.
"""

from __future__ import annotations

from typing import Final

from evmesh.node.evm.native.compiler.intrinsics import (
    ask,
    copy_bytes,
    load64,
    load256,
    load_pointer,
    scratch,
    swap_bytes,
    zero_bytes,
)
from evmesh.node.evm.native.compiler.types import Struct, i64, layout, ptr, size_of, u64, u256
from evmesh.node.evm.native.interpreter.transaction import run_system_call, run_transaction
from evmesh.node.evm.native.runtime.log_objects import make_logs
from evmesh.node.evm.native.runtime.objects import (
    BYTES,
    COUNT,
    LITTLE_ENDIAN,
    TYPE,
    Python,
    fill,
    is_bytes,
    none,
    store_number,
)
from evmesh.node.evm.native.runtime.records import GIVEN_UP, REVERTED, SUCCEEDED, Frame, Order, Run, Surroundings

ORDER_BYTES: Final = size_of(Order)
WORDS_AT: Final = layout(Order)["value"].offset
NUMBERS_AT: Final = layout(Order)["gas_limit"].offset
RESULTS_AT: Final = layout(Order)["status"].offset
WORDS: Final = (NUMBERS_AT - WORDS_AT) // 32
NUMBERS: Final = (layout(Order)["access_list"].offset - NUMBERS_AT) // 8
RESULTS: Final = (ORDER_BYTES - RESULTS_AT) // 8


class Arguments(Struct):
    """The first arguments of ``run_order``. The fields of Order from ``value`` to ``is_long`` follow."""

    run: ptr
    """The address of the Run, as a number."""
    addresses: ptr
    """The list to which the bridge adds the address of each account in the table."""
    sender: ptr
    target: ptr
    data: ptr
    access_list: ptr


ARGUMENTS: Final = size_of(Arguments) // 8 + WORDS + NUMBERS


def run_order(state: ptr, arguments: ptr, count: u64) -> ptr:
    """Run a transaction or system call. Returns the fields of Order from ``status`` on, the output and the logs.

    Returns None, without any effect, if a value does not fit or the run is given up.
    """
    python = Python(state + BYTES)
    given = Arguments(arguments)
    order = Order(scratch(ORDER_BYTES))
    if count != ARGUMENTS or not read_order(python, given, order):
        return none(python)
    run = Run(ptr(ask(python.low_bits, given.run)))
    frame = Frame(run.frames)
    surroundings = Surroundings(run.surroundings)
    surroundings.origin = order.sender
    surroundings.gas_price = order.price
    thread: ptr = ptr(0)
    if order.is_long != 0:
        thread = ptr(ask(python.unlock, thread))
    if order.is_system_call != 0:
        run_system_call(run, frame, order, given.data + BYTES)
    else:
        run_transaction(run, frame, order, given.data + BYTES)
    if order.is_long != 0:
        ask(python.lock, thread)
    if order.status == GIVEN_UP:
        return none(python)
    results: ptr = ptr(ask(python.new_tuple, ptr(u64(RESULTS + 2))))
    for index in range(RESULTS):
        number: ptr = ptr(ask(python.new_signed_number, load_pointer(ptr(order), RESULTS_AT + 8 * index)))
        results = fill(python, results, index, number)
    size: u64 = frame.output_size if order.status == SUCCEEDED or order.status == REVERTED else u64(0)
    results = fill(python, results, RESULTS, ptr(ask(python.new_bytes, frame.output, size)))
    return fill(python, results, RESULTS + 1, make_logs(python, run, given.addresses))


def read_order(python: Python, given: Arguments, order: Order) -> bool:
    """Copy the arguments to the order. False if one has another type or does not fit."""
    if not (
        is_bytes(python, given.sender, 20)
        and is_bytes(python, given.target, 20)
        and load64(given.data, TYPE) == python.bytes_type
        and load64(given.access_list, TYPE) == python.bytes_type
    ):
        return False
    zero_bytes(ptr(order), ORDER_BYTES)
    order.sender = address_word(given.sender)
    order.target = address_word(given.target)
    order.data_size = load64(given.data, COUNT)
    order.access_list = given.access_list + BYTES
    order.access_list_size = load64(given.access_list, COUNT)
    values: ptr = ptr(given) + size_of(Arguments)
    for word in range(WORDS):
        place: ptr = ptr(order) + WORDS_AT + 32 * word
        if not store_number(python, load_pointer(values, 8 * word), place, 32, LITTLE_ENDIAN):
            return False
    for number in range(NUMBERS):
        place = ptr(order) + NUMBERS_AT + 8 * number
        fits: bool = store_number(python, load_pointer(values, 8 * (WORDS + number)), place, 8, LITTLE_ENDIAN)
        if not fits or i64(load64(place)) < 0:
            return False
    return True


def address_word(address: ptr) -> u256:
    """The word for a bytes object with an address."""
    word: ptr = scratch(32)
    zero_bytes(word, 12)
    copy_bytes(word + 12, address + BYTES, 20)
    return swap_bytes(load256(word))
