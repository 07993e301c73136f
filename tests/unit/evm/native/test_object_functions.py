"""The compiled functions for objects against those in Python: the same results and the same errors."""

from __future__ import annotations

import dataclasses
import functools
import gc
import random
import sys
from collections.abc import Callable
from enum import IntEnum
from typing import Any

import pytest

from evmesh.node.crypto import secp256k1
from evmesh.node.crypto.hashes import keccak_by_library
from evmesh.node.evm.native import object_file, object_functions
from evmesh.node.evm.native.runtime import objects
from evmesh.node.primitives import rlp
from evmesh.node.primitives.records import ANY, LIST, STRING, TARGET, Record
from evmesh.node.trie.ordered_root import root_in_python
from evmesh.node.types import transactions
from evmesh.node.types.invalid import InvalidTransaction
from evmesh.node.types.receipts import Log, bloom_in_python
from evmesh.node.types.transactions import Transaction
from tests.peak_memory import peak_bytes
from tests.unit.evm.native.compiling import needs_llvm

pytestmark = [needs_llvm, pytest.mark.skipif(not object_functions.layout_is_known(), reason="another kind of Python")]


class Kind(IntEnum):
    VOTE = 2


@functools.cache
def compiled() -> object_functions.ObjectFunctions:
    return object_functions.functions(object_file.load())


def drawn(chance: random.Random, depth: int = 0) -> Any:
    kind = chance.randrange(8 if depth < 5 else 5)
    if kind < 2:
        return chance.randbytes(chance.choice((0, 1, 1, 20, 32, 55, 56, 300)))
    if kind < 4:
        return chance.getrandbits(chance.choice((1, 7, 8, 62, 63, 64, 65, 127, 128, 255, 256, 500)))
    if kind == 4:
        return chance.choice((b"", 0, Kind.VOTE, True, b"\x7f", b"\x80", bytearray(b"ab")))
    items = [drawn(chance, depth + 1) for _ in range(chance.randrange(6))]
    return items if kind % 2 else tuple(items)


def outcome(function: Callable[[Any], object], given: object) -> object:
    try:
        return function(given)
    except Exception as error:
        return type(error), str(error)


def test_drawn_items_have_the_same_encoding_and_come_back() -> None:
    encode, decode = compiled()[:2]
    chance = random.Random(1)
    for _ in range(2000):
        item = drawn(chance)
        encoded = rlp.encode_plainly(item)
        assert encode(item) == encoded
        assert decode(encoded) == rlp.decode_plainly(encoded)


def test_changed_bytes_have_the_same_items_or_errors() -> None:
    decode = compiled().decode
    chance = random.Random(2)
    refused = 0
    for _ in range(4000):
        encoded = bytearray(rlp.encode_plainly(drawn(chance)))
        for _ in range(chance.randrange(1, 3)):
            encoded[chance.randrange(len(encoded))] = chance.choice((0, 0x7F, 0x81, 0xB8, 0xBF, 0xC0, 0xF8, 0xFF))
        given = bytes(encoded[: chance.randrange(len(encoded) + 1)] if chance.random() < 0.2 else encoded)
        expected = outcome(rlp.decode_plainly, given)
        assert outcome(decode, given) == expected
        refused += isinstance(expected, tuple)
    assert refused > 1000


def test_lists_split_alike() -> None:
    chance = random.Random(4)
    refused = 0
    for _ in range(3000):
        encoded = bytearray(rlp.encode_plainly([drawn(chance) for _ in range(chance.randrange(5))]))
        if chance.random() < 0.3:
            encoded[chance.randrange(len(encoded))] = chance.choice((0, 0x81, 0xB8, 0xC0, 0xF8))
        given, most = bytes(encoded), chance.randrange(7)
        expected = outcome(lambda data, known=most: rlp.split_plainly(data, known), given)
        found = compiled().split(given, most)
        assert found == (None if isinstance(expected, tuple) else expected)
        refused += found is None
    assert 500 < refused < 2500


@pytest.mark.parametrize("item", [-1, [-(2**70)], "text", [None], [1.5], (b"", ["text"]), 2**70 * Kind.VOTE])
def test_other_items_have_the_same_errors(item: object) -> None:
    assert outcome(compiled().encode, item) == outcome(rlp.encode_plainly, item)


@pytest.mark.parametrize("given", [b"", bytearray(b"\x01"), memoryview(b"\xc0"), 5, None])
def test_other_input_has_the_same_result(given: object) -> None:
    assert outcome(compiled().decode, given) == outcome(rlp.decode_plainly, given)


def nested(depth: int) -> bytes:
    encoded = b"\xc0"
    for _ in range(depth):
        encoded = rlp.encode_length(len(encoded), 0xC0) + encoded
    return encoded


def test_depth_has_the_same_limit() -> None:
    encode, decode = compiled()[:2]
    deepest = nested(rlp.DEPTH_MAX - 1)
    assert encode(decode(deepest)) == deepest
    with pytest.raises(rlp.RLPError, match="nested deeper"):
        decode(nested(rlp.DEPTH_MAX))
    with pytest.raises(rlp.RLPError):
        decode(nested(5000))


def test_long_items_have_the_same_encoding(monkeypatch: pytest.MonkeyPatch) -> None:
    encode = compiled().encode
    monkeypatch.setattr(rlp, "encode", encode)
    for size in (object_functions.ROOM_BYTES - 20, object_functions.ROOM_BYTES, 3 * object_functions.ROOM_BYTES):
        for item in (bytes(size), [b"x" * 40] * (size // 41), [2**255] * (size // 33)):
            assert encode(item) == rlp.encode_plainly(item)


def test_the_logs_of_a_long_receipt_are_encoded_by_compiled_code(monkeypatch: pytest.MonkeyPatch) -> None:
    receipt = (1, 2_000_000, bytes(256), (Log(bytes(20), (bytes(32),) * 3, bytes(32)),) * 1000)
    expected = rlp.encode_plainly(receipt)
    monkeypatch.setattr(rlp, "encode", compiled().encode)
    monkeypatch.delattr(rlp, "encode_int")  # Python cannot encode the gas without it
    assert rlp.encode(receipt) == expected


def test_a_long_string_in_a_message_is_copied_once(monkeypatch: pytest.MonkeyPatch) -> None:
    message = (2, b"", b"\x01", b"\x80", b"ab", bytes(56), bytes(1_000_000), ())
    monkeypatch.setattr(rlp, "encode", compiled().encode)
    assert rlp.encode(message) == rlp.encode_plainly(message)
    assert peak_bytes(rlp.encode, message) < 1_100_000


@pytest.mark.parametrize("count", [*range(1, 36), 127, 128, 129, 130, 255, 256, 257, 258, 300, 4100])
def test_lists_have_the_same_root(count: int) -> None:
    chance = random.Random(count)
    for sizes in ((1, 2, 3), (30, 33, 55, 56, 300)):
        items = [chance.randbytes(chance.choice(sizes)) for _ in range(count)]
        assert compiled().list_root(items) == root_in_python(items)


@pytest.mark.parametrize("items", [[], [b""], [b"a", b""], (b"a",), [b"x" * 2**17, b"a"], [b"a"] * 66_000])
def test_other_lists_have_the_same_result(items: Any) -> None:
    assert outcome(compiled().list_root, items) == outcome(root_in_python, items)


TYPES = (8, 32, 7, 32, STRING + 20, STRING + 32, STRING, TARGET, ANY, ANY, LIST)


def test_records_have_the_same_values() -> None:
    chance = random.Random(3)
    read = {True: 0, False: 0}
    for _ in range(6000):
        types = [chance.choice(TYPES) for _ in range(chance.randrange(6))]
        items = [fitting(chance, kind) if chance.random() < 0.95 else drawn(chance) for kind in types]
        encoded = rlp.encode_plainly(items + [b""] * (chance.random() < 0.05))
        record = Record("drawn", **{f"field{index}": kind for index, kind in enumerate(types)})
        expected = outcome(lambda data, known=record: known.from_items(rlp.decode_plainly(data)), encoded)
        found = compiled().read_record(encoded, record.types)
        assert found == (None if is_error(expected) else expected)
        read[found is not None] += 1
    assert min(read.values()) > 500


def is_error(found: Any) -> bool:
    return bool(found) and isinstance(found[0], type)


def fitting(chance: random.Random, kind: int) -> Any:
    if kind <= 32:
        return chance.getrandbits(8 * chance.randrange(kind + 1))
    if kind == LIST:
        return [drawn(chance, 3) for _ in range(chance.randrange(3))]
    return chance.randbytes(chance.choice((0, 20)) if kind in (TARGET, ANY) else kind - STRING)


@pytest.mark.parametrize("data", [b"", b"\x80", b"\xc0\xc0", "text", None, b"\xc1\xc0"])
def test_no_record(data: Any) -> None:
    assert compiled().read_record(data, bytes((8,))) is None


def test_nothing_is_left_in_memory() -> None:
    encode, decode, read = compiled().encode, compiled().decode, compiled().read_record
    item = [b"one", 2**200, (b"two" * 30, [])]
    counts = [sys.getrefcount(part) for part in (item, item[1])]
    good, bad = encode(item), encode(item)[:-1] + b"\xc1"
    gc.collect()
    before = sys.getallocatedblocks()
    for _ in range(5000):
        encode(item)
        decode(good)
        outcome(decode, bad)
        assert read(good, bytes((ANY, 32, LIST))) is not None
        assert read(good, bytes((ANY, 32, ANY))) is read(good, b"") is None
    assert sys.getallocatedblocks() - before < 2500  # each leak would be 5000
    assert [sys.getrefcount(part) for part in (item, item[1])] == counts


def test_bloom_filters_and_encodings_of_logs() -> None:
    chance = random.Random(5)
    for _ in range(300):
        logs = tuple(
            Log(chance.randbytes(20), tuple(chance.randbytes(32) for _ in range(chance.randrange(5))), b"data")
            for _ in range(chance.randrange(6))
        )
        assert compiled().logs_bloom(logs) == compiled().logs_bloom(iter(logs)) == bloom_in_python(logs)
        assert compiled().encode(logs) == rlp.encode_plainly(logs)


@pytest.mark.parametrize("log", [None, (b"a", (), b""), Log(b"a", [b"b"], b""), Log(b"a", (7,), b""), Log(7, (), b"")])
def test_bloom_filters_of_other_objects_are_left_to_python(log: Any) -> None:
    try:
        expected = bloom_in_python((log,))
    except (AttributeError, TypeError) as error:
        with pytest.raises(type(error)):
            compiled().logs_bloom((log,))
    else:
        assert compiled().logs_bloom((log,)) == expected


def test_signers_are_those_that_the_binding_recovers() -> None:
    chance = random.Random(6)
    edges = (-1, 0, 1, 2, secp256k1.ORDER - 1, secp256k1.ORDER, 2**256 - 1, 2**256)
    found = []
    for _ in range(1500):
        digest = chance.randbytes(chance.choice((32,) * 8 + (0, 31, 33)))
        parity = chance.choice((0, 1) * 6 + (-1, 2, 3, 27, 2**32, 2**64))
        r, s = (chance.choice(edges) if chance.random() < 0.25 else chance.getrandbits(256) for _ in "rs")
        try:
            expected = secp256k1.address_of(secp256k1.recover(digest, parity, r, s))
        except secp256k1.SignatureError:
            expected = None
        assert compiled().recover_signer(digest, parity, r, s) == expected
        found.append(expected)
    assert 200 < found.count(None) < 1300
    assert compiled().recover_signer(bytes(32), 0, "1", None) is None


def test_bloom_filters_of_entries_that_repeat_or_share_their_place() -> None:
    chance = random.Random(7)
    stems = [b"", *(chance.randbytes(20) for _ in range(2 * objects.BLOOM_ENTRIES))]
    for _ in range(5 * objects.BLOOM_ENTRIES):
        stem = chance.choice(stems[:3] if chance.random() < 0.2 else stems)
        logs = (Log(stem, (stem.ljust(32, b"\0"), stem.ljust(33, b"\0")), b""),)  # they differ only in their sizes
        assert compiled().logs_bloom(logs) == bloom_in_python(logs)


def sender_in_python(raw: bytes) -> bytes | None:
    try:
        return dataclasses.replace(transactions.decode(raw)).sender  # the copy has no encoding for compiled code
    except InvalidTransaction:
        return None


def test_senders_of_encoded_transactions_are_those_that_python_recovers() -> None:
    chance = random.Random(8)
    edges = (0, 1, 127, 128, secp256k1.ORDER - 1, secp256k1.ORDER, 2**248 - 1, 2**256 - 1)
    found = []
    for _ in range(600):
        r, s = (chance.choice(edges) if chance.random() < 0.25 else chance.getrandbits(256) for _ in "rs")
        data = chance.randbytes(chance.choice((0, 1, 20, 22, 24, 68, 220, 60_000)))
        accesses = ((chance.randbytes(20), (1, 2)),) * chance.randrange(2)
        kind, parity = chance.randrange(1, 5), chance.choice((0, 1, 0, 1, 2, 256))
        raw = Transaction(kind, 1, 2, bytes(20), 3, data, 5, 5, 1, accesses, y_parity=parity, r=r, s=s).encode()
        found.append(sender_in_python(raw))
        assert compiled().recover_sender(raw) == found[-1]
    assert 100 < found.count(None) < 500


@pytest.mark.parametrize("signature", [(2, 2, 1), (3, 2, 1), (0, 2**256 + 2, 1), (0, 2, 2**256 + 1), (2**256, 2, 1)])
def test_no_sender_for_values_that_only_fit_in_part(signature: tuple[int, int, int]) -> None:
    assert compiled().recover_sender(b"\2" + rlp.encode((0, 2, 1))) is not None
    assert compiled().recover_sender(b"\2" + rlp.encode(signature)) is None


def test_a_sender_is_left_to_python_if_the_encoding_is_too_long_or_none() -> None:
    key = bytes(31) + b"\1"
    short, long = (Transaction(2, 1, 2, None, 3, bytes(size), 5, 5, 1).signed_by(key).encode() for size in (9, 70_000))
    broken = [short[:end] for end in range(len(short))] + [
        short + b"\0",
        b"\2\xc2\1\1",
        b"\2\xc3\1\xc0\1",
        b"\2\x83abc",
    ]
    for raw in (long, *broken, b"\2" + rlp.encode((0, 2**256, 1)), None, bytearray(short)):
        assert compiled().recover_sender(raw) is None
    assert compiled().recover_sender(short) == transactions.decode(long).sender == secp256k1.address_of_private_key(key)


def test_a_large_number_at_the_end_of_the_room_leaves_nothing_behind() -> None:
    encode = compiled().encode
    item = [2**500, bytes(object_functions.ROOM_BYTES - 50)]
    assert encode(item) == rlp.encode_plainly(item)
    before = sys.getallocatedblocks()
    for _ in range(2000):
        encode(item)
    assert sys.getallocatedblocks() - before < 1000


def test_lists_of_strings_that_exceed_the_room_are_encoded_without_python() -> None:
    chance = random.Random(9)
    encode = compiled().encode
    for count in (1, 2, 300, 3000):
        strings = [chance.randbytes(chance.choice((2, 55, 56, 255, 256, 700))) for _ in range(count)]
        strings.insert(chance.randrange(count), bytes(chance.choice((2**16 - 1, 2**16, 2**24))))
        assert python_calls(encode, strings) == 0
        assert encode(strings) == rlp.encode_plainly(strings)
        for other in (b"", b"\1", b"\x80", 7, [b"ab"], bytearray(b"ab"), "text", -1):
            mixed = [*strings[:count], other, *strings[count:]]
            assert outcome(encode, mixed) == outcome(rlp.encode_plainly, mixed)
    assert encode((bytes(2**16),) * 2) == rlp.encode_plainly([bytes(2**16)] * 2)


def python_calls(function: Callable[[Any], object], given: object) -> int:
    events = []
    sys.setprofile(lambda frame, event, argument: events.append(event))
    try:
        function(given)
    finally:
        sys.setprofile(None)
    return events.count("call")


def test_hashes_are_those_of_the_library() -> None:
    chance = random.Random(9)
    for size in (*range(300), 100_000):
        data = chance.randbytes(size)
        assert compiled().hash_bytes(data) == keccak_by_library(data), size


@pytest.mark.parametrize("given", [bytearray(b"abc"), memoryview(b"abc"), type("Bytes", (bytes,), {})(b"abc"), "a", 3])
def test_hashes_of_other_objects_are_left_to_the_library(given: object) -> None:
    assert outcome(compiled().hash_bytes, given) == outcome(keccak_by_library, given)
