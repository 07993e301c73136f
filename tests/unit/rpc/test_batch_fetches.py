"""The reads of a batch wait together for the state of a pinned block."""

from __future__ import annotations

import asyncio

import orjson
import pytest

from evmesh.node.chain.pinned_facts import CannotFetch
from evmesh.node.rpc.backend import RpcLimits
from evmesh.node.rpc.dispatch import FETCHES_MAX, Dispatcher
from evmesh.node.rpc.methods import MethodTable
from evmesh.node.state.pinned import NotHere

METHODS = MethodTable()


class OtherChain:
    """Each key's value is its own text. ``rounds``: the keys that were fetched at the same time."""

    def __init__(self, devnet, takes_ms=0, **limits):
        self.here, self.rounds, self._running = {}, [], 0
        self._clock, self._takes_ms = devnet.clock, takes_ms
        self.dispatcher = Dispatcher(
            self, METHODS, clock=devnet.clock, log=devnet.backend.log, limits=RpcLimits(**limits), fetch=self.fetch
        )

    async def fetch(self, missing):
        key = missing.facts[0].decode()
        if not self._running:
            self.rounds.append([])
            self._clock.offset_ms += self._takes_ms
        self.rounds[-1].append(key)
        self._running += 1
        await asyncio.sleep(0)
        self._running -= 1
        if key == "lost":
            raise CannotFetch("no such key")
        self.here.setdefault(key, key)

    async def ask(self, *calls):
        batch = [{"jsonrpc": "2.0", "id": i, "method": name, "params": rest} for i, (name, *rest) in enumerate(calls)]
        answers = orjson.loads(await self.dispatcher.call(orjson.dumps(batch)))
        assert [answer["id"] for answer in answers] == list(range(len(calls)))
        return [answer["result"] if "result" in answer else answer["error"]["message"] for answer in answers]


@METHODS.method("eth_getCode")
def read(chain: OtherChain, keys: str) -> str:
    for key in keys.split():
        if key not in chain.here:
            raise NotHere(key.encode())
    return " ".join(chain.here[key] for key in keys.split())


@METHODS.method("eth_call")
async def read_in_a_worker(chain: OtherChain, keys: str) -> str:
    await asyncio.sleep(0)
    return read(chain, keys)


@METHODS.method("anvil_setCode")
def write(chain: OtherChain, key: str) -> str:
    chain.here[key] = read(chain, key).upper()
    return "set"


@pytest.mark.parametrize("name", ["eth_getCode", "eth_call"])
async def test_reads_wait_together_and_keep_their_places(devnet, name):
    chain = OtherChain(devnet)
    keys = ["a b c", "d", "", "e f"]
    assert await chain.ask(*((name, key) for key in keys)) == keys
    assert chain.rounds == [["a", "d", "e"], ["b", "f"], ["c"]]


async def test_no_read_passes_a_change(devnet):
    chain = OtherChain(devnet)
    calls = [("eth_call", "a b"), ("anvil_setCode", "b"), ("anvil_setCode", "c"), ("eth_call", "b c d")]
    assert await chain.ask(*calls) == ["a b", "set", "set", "B C d"]


async def test_a_failed_fetch_is_the_error_of_its_read_alone(devnet):
    chain = OtherChain(devnet)
    assert await chain.ask(("eth_call", "a b"), ("eth_call", "lost"), ("eth_call", "c")) == ["a b", "no such key", "c"]
    assert chain.rounds == [["a", "lost", "c"], ["b"]]


async def test_fetches_at_one_time_are_limited(devnet):
    chain = OtherChain(devnet)
    keys = [str(number) for number in range(2 * FETCHES_MAX + 1)]
    assert await chain.ask(*(("eth_call", key) for key in keys)) == keys
    assert [len(keys) for keys in chain.rounds] == [FETCHES_MAX, FETCHES_MAX, 1]


async def test_the_limits_of_a_batch_hold_for_reads_that_waited(devnet):
    slow = OtherChain(devnet, takes_ms=40_000, request_time_ms=100_000)
    assert await slow.ask(("eth_call", "a b"), ("eth_call", "c d e f g")) == ["a b", "request timed out"]
    assert len(slow.rounds) == 3
    small = OtherChain(devnet, batch_response_bytes_max=100)
    assert await small.ask(("eth_call", "a" * 100), ("eth_call", "b")) == ["a" * 100, "response too large"]
