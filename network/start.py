"""The Python API: a network in a ``with`` block.

    from evmesh import Network

    with Network(nodes=4) as net:
        counter = net.deploy("Counter")
        net.split([0, 1], [2, 3])
        counter.send("increment", node=2)
        net.heal()
        net.wait_finalized()
        assert net.same_state() and counter.read("number", node=0) == 1

    async with Network(nodes=4) as net:      # the same methods as coroutines
        sent = await net.send(0, 1, value=10**18)
        await net.wait_finalized(sent)

``net`` is an ``evmesh.network.lab.net.Net``, whose docstrings are the reference. ``on="simulator"`` runs the same nodes
in this process in virtual time, determined by ``seed``.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, TypeVar

from evmesh.network.cluster.warm_server import WarmServer
from evmesh.network.failures import BadInput, Failure
from evmesh.network.lab.members import Node
from evmesh.network.lab.net import CLOSED, CLOSED_HINT, Contract, Net

PLACES: Final = ("processes", "simulator", "compose")
"""Where a network can run."""

Result = TypeVar("Result")


def start(
    on: str = "processes",
    seed: int | None = None,
    *,
    server: WarmServer | None = None,
    keep: bool = False,
    home: Path | None = None,
    **settings: Any,
) -> Net:
    """Start a network. ``close()`` stops it. The settings are those of a manifest. Raises Failure."""
    if not isinstance(seed, int | None):
        raise BadInput(f"seed: {seed!r:.80} is not a whole number")
    if on == "processes":
        # not at the top, so that users of one kind of network need not load the other
        from evmesh.network.lab.processes import start_processes

        return start_processes(settings, server, seed, keep, home)
    if on == "simulator":
        from evmesh.network.lab.simulated import start_simulated

        return start_simulated(settings, 1 if seed is None else seed)
    if on == "compose":
        from evmesh.network.lab.compose import start_compose

        return start_compose(settings, seed, keep, home)
    raise BadInput(f"a network cannot run on {on!r}", f"choose one of {', '.join(PLACES)}")


class Network:
    """A network that runs during a ``with`` or ``async with`` block."""

    def __init__(
        self, nodes: int = 4, *, on: str = "processes", seed: int | None = None, keep: bool = False, **settings: Any
    ) -> None:
        """``settings``: consensus, block_time, slots_per_epoch, … as in a manifest (network/manifest.py).

        Without settings there are four blocks per second, which are final at once (bft). ``keep`` keeps the run
        directory afterwards.
        """
        self._start: Callable[[], Net] = lambda: start(on, seed, keep=keep, nodes=nodes, **settings)
        self._threads = 1 if on == "simulator" else 8
        self._net: Net | None = None
        self._pool: ThreadPoolExecutor | None = None

    if not TYPE_CHECKING:  # a type checker that saw this method would accept every attribute

        def __getattr__(self, name: str) -> Any:
            raise AttributeError(f"Network has no {name!r}: start it by `with Network() as net:`, then use net.{name}")

    def __enter__(self) -> Net:
        self._net = self._start()
        return self._net

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: object) -> None:
        if self._net is not None:
            self._net.close(check=error is None)

    async def __aenter__(self) -> AsyncNet:
        # the simulator can only use one thread; several threads can use real nodes
        self._pool = ThreadPoolExecutor(self._threads, thread_name_prefix="evmesh")
        try:
            self._net = await _in_thread(self._pool, self._start)
        except BaseException:
            self._pool.shutdown(wait=False)
            raise
        return AsyncNet(self._net, self._pool)

    async def __aexit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: object) -> None:
        net, pool = self._net, self._pool
        if net is None or pool is None:
            return
        try:
            await _in_thread(pool, lambda: net.close(check=error is None))
        finally:
            pool.shutdown(wait=False)


async def _in_thread(pool: ThreadPoolExecutor, function: Callable[[], Result]) -> Result:
    import asyncio  # not at the top: only programs with an event loop need it, and they have loaded it

    loop = asyncio.get_running_loop()
    try:
        result = loop.run_in_executor(pool, function)
    except RuntimeError as error:  # the end of the with block has shut the pool down
        raise Failure(CLOSED, CLOSED_HINT) from error
    return await result


class _Awaited:
    """An object whose methods return awaitables. Each call runs in a thread."""

    def __init__(self, inner: Any, pool: ThreadPoolExecutor) -> None:
        self._inner = inner
        self._pool = pool

    def __getattr__(self, name: str) -> Any:
        found = getattr(self._inner, name)
        if name.startswith("_") or not callable(found):
            return found

        async def run(*arguments: Any, **named: Any) -> Any:
            plain = [argument._inner if isinstance(argument, _Awaited) else argument for argument in arguments]

            def call() -> Any:
                return found(*plain, **named)

            result = await _in_thread(self._pool, call)
            return _Awaited(result, self._pool) if isinstance(result, Contract) else result

        return run


class AsyncNet(_Awaited):
    """The methods of a network as coroutines: ``await net.split([0, 1], [2, 3])``. Nodes have normal methods."""

    def __len__(self) -> int:
        return len(self._inner)

    def __iter__(self) -> Iterator[Node]:
        return (self[index] for index in range(len(self)))

    def __getitem__(self, which: Node | int | str) -> Node:
        node: Node = self._inner[which]
        return node

    async def rpc(self, which: Node | int | str, method: str, *parameters: Any) -> Any:
        """Make a JSON-RPC call to a node and return its result. Raises RpcError, NodeUnreachable."""
        node = self[which]
        return await _in_thread(self._pool, lambda: node.rpc(method, *parameters))


__all__ = ["PLACES", "AsyncNet", "Contract", "Failure", "Net", "Network", "Node", "start"]
