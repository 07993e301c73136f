"""Makes the page about the Python API from its classes: ``python -m evmesh.network.python_reference``.

Signatures and texts come from the code, and so does the information whether a method waits: it does if it calls,
directly or not, a function that lets time pass.
"""

from __future__ import annotations

import ast
import inspect
import textwrap
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from evmesh.network.lab.defaults import DEFAULTS
from evmesh.network.lab.members import Node
from evmesh.network.lab.net import Contract, Net
from evmesh.network.lab.processes import ProcessNet
from evmesh.network.start import PLACES, Network

_LETS_TIME_PASS: Final = frozenset({"wait_until", "_wait", "_wait_or_say", "_sending_through", "sleep"})
_GROUPS: Final[Mapping[str, tuple[str, ...]]] = {
    "Transactions and contracts": ("send", "deploy", "account"),
    "Waiting": ("wait_included", "wait_finalized", "wait_blocks", "wait_height", "wait_until", "sleep"),
    "Agreement": ("same_state", "compare"),
    "Faults": ("split", "heal", "kill", "restart", "pause", "resume", "byz", "honest", "fault", "begin", "end"),
    "The network itself": ("running", "newest", "close"),
}

_HEAD: Final = """# Python and pytest

`python -m evmesh.network.python_reference` makes this page from the code.

```python
from evmesh import Network

with Network(nodes=4) as net:
    counter = net.deploy("Counter")  # a bundled contract, or the JSON file of Foundry, Hardhat, solc
    net.split([0, 1], [2, 3])
    sent = counter.send("increment", node="n2")
    assert net["n0"].rpc("eth_getTransactionByHash", sent) is None
    net.heal()
    net.wait_finalized(sent)
    assert net.same_state() and counter.read("number", node=0) == 1
```

`net.nodes`, `net.accounts` and `net.chain_id` describe the network. Methods that wait raise `TimedOut` after {wait:g}
s, or later if the blocks that they wait for need longer. Their parameter `seconds` sets a fixed limit, and so does
`net.wait_seconds`. Errors are instances of `evmesh.network.failures.Failure` (invalid arguments: `BadInput`); their
`hint` says what to do. The end of the block stops all nodes, and raises `Disagreement` if they have broken [a rule of
the network](FAULTS.md#the-judge).

| for | give |
|---|---|
| a node | its number, its name or the object: `2`, `"n2"`, `net[2]` |
| several nodes | a list of them, or just one |
| an account | its number, its address, or the object |
| a contract | its address, or the object. Objects of web3.py work, too |
| an address, a hash, data | bytes, or hex with `0x` |
| an amount | wei, or text with a unit: `10**18`, `1e18`, `"1eth"` |
| an argument of a contract | by its type: `int`, `bool`, `bytes`, `str`, a list, an account or a contract |

If an account sends to one node and then to another, `send` [waits for gossip](FAULTS.md), unless you pass `nonce=`.

## Starting a network

`{network}`

| `on` | where the nodes run |
|---|---|
| `"processes"` | in processes on this machine. While they run, `evmesh status` and all other commands work with them |
| `"simulator"` | in this process, in virtual time. `seed` determines all random values |
| `"compose"` | in containers of the image `evmesh:latest` or `EVMESH_IMAGE`. They can be split, killed and paused |

All settings of a [manifest](SETTINGS.md) are parameters: `Network(consensus="pos", slots_per_epoch=4)`. The simulator
supports `nodes`, `consensus`, `block_time`, `slots_per_epoch`, `hardfork`, `dev`, `mining`, and with a
`fork_block_number` all settings for [another chain's state](SETTINGS.md#another-chains-state). The defaults are
{defaults}. With `pos` a block takes a
second; with `dev=True` each transaction also gets one at once. `keep=True` keeps the run directory.

`with Network()` also works inside a running event loop, as in a notebook. Each method blocks that loop.

`async with Network() as net` has the same methods as coroutines, and `await net.rpc("n0", "eth_chainId")`:

```python
import asyncio

from evmesh import Network


async def main() -> None:
    async with Network() as net:
        sent = await net.send(0, 1, value=10**18)
        await net.wait_finalized(sent)


asyncio.run(main())
```

## In tests

evmesh adds the fixture `evmesh` to pytest: a network for one test, which also works with xdist. The marker has the
settings.

```python
# test_app.py
import pytest


def test_a_double_spend(evmesh):
    left, right = evmesh.split([0, 1], [2, 3])
    one = evmesh.send(0, 1, value=5, node=left[0], nonce=0)
    other = evmesh.send(0, 2, value=5, node=right[0], nonce=0)
    evmesh.heal()
    evmesh.wait_finalized(evmesh.wait_blocks(2))
    receipts = [evmesh["n3"].rpc("eth_getTransactionReceipt", sent) for sent in (one, other)]
    assert receipts.count(None) == 1


@pytest.mark.evmesh(nodes=7, consensus="pos")
def test_a_crash(evmesh):
    evmesh.kill("n6")
    evmesh.wait_blocks(2)
    evmesh.restart("n6")
    assert evmesh.same_state()
```

| option of pytest | |
|---|---|
{options}

In the simulator the same seed repeats a failing run, if [the EVM](EVM.md#two-machines) is also the same: with the plain
one, a gas estimate can take more virtual time. The seed of each test depends on this option and on the test's name. The
report of a failed test has the command that repeats it, and the last log lines of its nodes. The session fixture
`evmesh_start` starts further networks: `evmesh_start(nodes=7, seed=3)`.
"""


def as_markdown() -> str:
    """The whole page as Markdown. Raises LookupError for a method that is not in a group."""
    named = [name for names in _GROUPS.values() for name in names]
    missing = set(_public(Net)) ^ set(named)
    if missing:
        raise LookupError(f"network/python_reference.py: _GROUPS and Net differ in {', '.join(sorted(missing))}")
    head = _HEAD.format(
        wait=Net.wait_seconds,
        network=_signature("Network", Network.__init__),
        defaults=", ".join(f"`{key}={value!r}`" for key, value in DEFAULTS.items()),
        options="\n".join(_options()),
    )
    parts = [head]
    for title, names in _GROUPS.items():
        parts.append("\n".join(_table(title, "net", ProcessNet, {name: getattr(Net, name) for name in names})))
    parts.append("\n".join(_table("A contract", "contract", Contract, _public(Contract))))
    parts.append("\n".join(_table("A node", "net[0]", Node, _public(Node))))
    return "\n".join(parts)


def _public(kind: type) -> dict[str, Any]:
    return {
        name: member
        for name, member in vars(kind).items()
        if not name.startswith("_") and (inspect.isfunction(member) or isinstance(member, property))
    }


def _table(title: str, owner: str, kind: type, members: Mapping[str, Any]) -> Iterator[str]:
    yield f"## {title}"
    yield ""
    yield f"| `{owner}.` | waits | |"
    yield "|---|---|---|"
    for name, member in members.items():
        text = " ".join(inspect.cleandoc(inspect.getdoc(member) or "").split()).replace("``", "`").replace("|", "\\|")
        shown = name if isinstance(member, property) else _signature(name, member)
        yield f"| `{shown}` | {'yes' if _waits(kind, name) else 'no'} | {text} |"
    yield ""


def _signature(name: str, function: Callable[..., Any]) -> str:
    """The names and defaults of the parameters. The start of the page explains their types."""
    signature = inspect.signature(function)
    parameters = [parameter.replace(annotation=inspect.Parameter.empty) for parameter in signature.parameters.values()]
    return name + str(signature.replace(parameters=parameters[1:], return_annotation=inspect.Signature.empty))


def _waits(kind: type, name: str, seen: frozenset[object] = frozenset()) -> bool:
    """Whether a method lets time pass, directly or through other methods."""
    if name in _LETS_TIME_PASS and kind is not Node:
        return True
    function = getattr(kind, name, None)
    if function in seen or not inspect.isfunction(function):
        return False
    tree = ast.parse(textwrap.dedent(inspect.getsource(function)))
    called = [
        node.func for node in ast.walk(tree) if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute)
    ]
    return any(
        _waits(ProcessNet if ast.unparse(method.value) == "self._net" else kind, method.attr, seen | {function})
        for method in called
        if ast.unparse(method.value) in ("self", "self._net")
    )


class _Options:
    """Replaces pytest's parser and records the options of the plugin."""

    def __init__(self) -> None:
        self.rows: list[str] = []

    def getgroup(self, *_: str) -> _Options:
        return self

    def addoption(self, name: str, *, help: str, metavar: str = "", choices: tuple[str, ...] = (), **_: Any) -> None:
        assert not choices or choices == PLACES, "the head's table tells where a network may run"
        value = metavar or "\\|".join(choices)
        self.rows.append(f"| `{name}{'=' + value if value else ''}` | {help} |")


def _options() -> list[str]:
    import pytest_evmesh  # not at the top: it needs pytest, which is not always installed

    noted = _Options()
    pytest_evmesh.pytest_addoption(noted)  # type: ignore[arg-type]
    return noted.rows


if __name__ == "__main__":
    print(as_markdown(), end="")
