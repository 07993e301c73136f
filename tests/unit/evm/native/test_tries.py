"""The compiled functions for tries against the Python that they replace: the same values, roots and new nodes."""

from __future__ import annotations

import functools
import gc
import random
import sys
from collections.abc import Callable, Iterator

import pytest

from evmesh.node.crypto.hashes import EMPTY_TRIE_ROOT, keccak256
from evmesh.node.evm.native import object_file, object_functions
from evmesh.node.evm.native.machine import load_machine
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.state import genesis_state
from evmesh.node.state.genesis_state import GenesisAccount
from evmesh.node.trie import batch_update, compiled
from evmesh.node.trie.batch_update import update
from evmesh.node.trie.node_cache import NodeCache
from evmesh.node.trie.nodes import MissingNode
from evmesh.node.trie.trie import Trie
from tests.platforms import needs_fast_code
from tests.unit.evm.native.compiling import needs_llvm

pytestmark = [needs_llvm, pytest.mark.skipif(not object_functions.layout_is_known(), reason="another kind of Python")]

Answer = tuple[Hash32, dict[Hash32, bytes]]


@pytest.fixture(autouse=True)
def restored() -> Iterator[None]:
    before = compiled.functions[:]
    yield
    compiled.functions[:] = before


@functools.cache
def ours() -> object_functions.ObjectFunctions:
    return object_functions.functions(object_file.load())


def choose(native: bool) -> None:
    compiled.functions.clear()
    if native:
        compiled.use(ours().find_value, ours().update_trie)


def hashed(chance: random.Random) -> bytes:
    return keccak256(chance.randrange(10_000).to_bytes(2, "big"))


def crowded(chance: random.Random) -> bytes:
    """Keys with long common beginnings: extensions, deep branches, nodes inside others."""
    shared = chance.choice((0, 5, 30, 31))
    return bytes(shared) + bytes(chance.choice((0, 1, 16, 17)) for _ in range(32 - shared))


@pytest.mark.parametrize("deleting", [0, 0.1, 0.8, 1])
@pytest.mark.parametrize("key", [hashed, crowded])
@pytest.mark.parametrize("seed", range(20))
def test_the_compiled_functions_do_what_python_does(
    seed: int, key: Callable[[random.Random], bytes], deleting: float
) -> None:
    chance = random.Random(seed)

    def value() -> bytes:
        return chance.randbytes(chance.choice((1, 1, 2, 32, 33, 55, 56, 70, 300))).lstrip(b"\0") or b"\1"

    content = {key(chance): value() for _ in range(chance.choice((1, 2, 5, 30, 600)))}
    root, stored = EMPTY_TRIE_ROOT, dict[bytes, bytes]()
    changes = content
    for _ in range(4):
        answers: list[Answer] = []
        for native in (True, False):
            choose(native)
            answers.append(update(root, stored.get, changes.items()))
        assert answers[0] == answers[1]
        root, nodes = answers[0]
        stored.update(nodes)
        content = {name: kept for name, kept in (content | changes).items() if kept}
        asked = [*chance.sample(sorted(content), min(9, len(content))), key(chance), key(chance), bytes(32)]
        for native in (True, False):
            choose(native)
            assert [Trie(root, stored.get).get(name) for name in asked] == [content.get(name) for name in asked]
        known = sorted(content) or [key(chance)]
        picked = [chance.choice(known) if chance.random() < 0.5 else key(chance) for _ in range(chance.choice((1, 60)))]
        changes = {name: b"" if chance.random() < deleting else value() for name in picked}
        changes[known[0]] = content.get(known[0], b"")


def changes_in_python(monkeypatch, content, changes):
    """How many of the changes the compiled function leaves to Python. Both must give the same result."""
    choose(native=False)
    root, stored = update(EMPTY_TRIE_ROOT, {}.get, content.items())
    expected = update(root, stored.get, changes.items())
    choose(native=True)
    left, batch = set(), batch_update._Batch
    monkeypatch.setattr(batch_update, "_Batch", lambda *given: left.update(given[1]) or batch(*given))
    assert update(root, stored.get, changes.items()) == expected
    return len(left)


KEYS = [keccak256(number.to_bytes(2)) for number in range(5_000)]


@pytest.mark.parametrize("deletions", [20, 300])
def test_most_deletions_are_compiled_code(monkeypatch, deletions):
    changes = dict.fromkeys(KEYS[:300], b"\2") | dict.fromkeys(KEYS[:deletions], b"")
    assert changes_in_python(monkeypatch, dict.fromkeys(KEYS, b"\1"), changes) <= deletions // 5


@pytest.mark.parametrize("count", [0, 1, 2, 300])
def test_a_new_trie_is_compiled_code(monkeypatch, count):
    assert changes_in_python(monkeypatch, {}, dict.fromkeys(KEYS[:count], b"\2") | {KEYS[-1]: b""}) == 0


def test_a_new_trie_with_a_node_inside_its_parent_is_mostly_compiled_code(monkeypatch):
    assert changes_in_python(monkeypatch, {}, dict.fromkeys([*KEYS, KEYS[0][:9] + bytes(23)], b"\2")) == 2


def test_a_genesis_state_is_compiled_code(monkeypatch):
    alloc = {key[:20]: GenesisAccount(1, storage=dict(enumerate(range(key[0] % 9)))) for key in KEYS[:100]}
    choose(native=False)
    expected = genesis_state.state_from_alloc(alloc)
    choose(native=True)
    monkeypatch.delattr(batch_update, "_Batch")
    monkeypatch.delattr(genesis_state, "build_sorted")
    assert genesis_state.state_from_alloc(alloc) == expected


@pytest.mark.parametrize("is_new", [True, False])
def test_a_node_inside_its_parent_leaves_only_nearby_changes_to_python(monkeypatch, is_new):
    near = KEYS[-1][:5] + bytes(27)
    content = dict.fromkeys(KEYS if is_new else [*KEYS, near], b"\1")
    assert 1 <= changes_in_python(monkeypatch, content, dict.fromkeys([*KEYS[:300], near], b"\2")) <= 10


@pytest.mark.parametrize("error", [MissingNode, OSError])
@pytest.mark.parametrize("deletions", [3, 150])
def test_each_read_of_a_deletion_can_fail(error, deletions):
    choose(native=True)
    root, stored = update(EMPTY_TRIE_ROOT, {}.get, [(key, b"value") for key in KEYS[:200]])
    changes, read = [(key, b"") for key in KEYS[:deletions]], set()
    update(root, lambda name: read.add(name) or stored[name], changes)
    references = list(map(sys.getrefcount, stored.values()))
    for lost in read:

        def source(name, lost=lost):
            if name == lost and error is OSError:
                raise OSError
            return None if name == lost else stored[name]

        with pytest.raises(error):
            update(root, source, changes)
    gc.collect()
    assert list(map(sys.getrefcount, stored.values())) == references


def test_a_missing_node_is_named_and_nothing_is_left_in_memory() -> None:
    choose(native=True)
    pairs = [(keccak256(number.to_bytes(2, "big")), b"value" * 9) for number in range(300)]
    root, stored = update(EMPTY_TRIE_ROOT, lambda name: None, pairs)
    cache = NodeCache(stored.get)
    lost = next(name for name, node in stored.items() if len(node) < 200 and name != root)
    reduced = {name: node for name, node in stored.items() if name != lost}
    gc.collect()
    before = sys.getallocatedblocks()
    for _ in range(30):
        assert update(root, cache, [(key, b"new") for key, _ in pairs])[0] != root
        assert Trie(root, cache).get(pairs[7][0]) == b"value" * 9
        with pytest.raises(MissingNode) as missing:
            update(root, reduced.get, [(key, b"new") for key, _ in pairs])
        assert missing.value.node_hash == lost
        with pytest.raises(MissingNode):
            [Trie(root, reduced.get).get(key) for key, _ in pairs]
        del missing
    gc.collect()
    assert sys.getallocatedblocks() - before < 30 * len(pairs) / 2


@needs_fast_code
def test_a_native_machine_brings_them() -> None:
    compiled.functions.clear()
    load_machine()
    assert compiled.functions
