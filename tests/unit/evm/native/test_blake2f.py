"""The compiled F against the plain one, and that a process with a native machine uses it."""

from __future__ import annotations

import functools

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from evmesh.node.crypto import blake2f
from evmesh.node.evm.native import object_file, precompiled
from evmesh.node.evm.native.machine import load_machine
from evmesh.node.evm.native.precompiled import compiled_blake2f
from evmesh.node.evm.precompiles.hashes import ROUNDS_IN_PYTHON
from evmesh.node.evm.precompiles.table import BLAKE2F
from tests.platforms import needs_fast_code
from tests.unit.evm.native.compiling import needs_llvm

pytestmark = needs_llvm


@settings(deadline=None)
@given(
    st.integers(0, 40),
    st.binary(min_size=64, max_size=64),
    st.binary(min_size=128, max_size=128),
    st.binary(min_size=16, max_size=16),
    st.booleans(),
)
def test_the_compiled_f_is_the_plain_one(rounds: int, state: bytes, block: bytes, offset: bytes, final: bool) -> None:
    wanted = blake2f.compress_in_python(rounds, state, block, offset, final)
    assert _compiled()(rounds, state, block, offset, final) == wanted


@functools.cache
def _compiled() -> blake2f.Compress:
    return compiled_blake2f(object_file.load())


@needs_fast_code
def test_a_native_machine_brings_it(monkeypatch: pytest.MonkeyPatch) -> None:
    arguments = 12, bytes(64), bytes(128), bytes(16), True
    monkeypatch.setattr(blake2f, "_compiled", [])
    wanted = blake2f.compress(*arguments)
    load_machine()
    monkeypatch.delattr(blake2f, "compress_in_python")
    assert blake2f.compress(*arguments) == wanted


@needs_fast_code
def test_a_plain_machine_loads_it_for_many_rounds(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(blake2f, "_compiled", [])
    precompiled.look_for_it.cache_clear()

    def ask(rounds: int) -> bytes | None:
        return BLAKE2F.run(rounds.to_bytes(4, "big") + bytes(209))

    assert ask(12)
    assert not blake2f.is_compiled()
    assert ask(ROUNDS_IN_PYTHON + 1) == _compiled()(ROUNDS_IN_PYTHON + 1, bytes(64), bytes(128), bytes(16), False)
    assert blake2f.is_compiled()
