"""Shows where a call has failed: contracts, functions and source lines, from the node's failureTracer.

call failed: token said no
  at Token.take (src/Token.sol:18): Paused(who=0x…)
  at Vault.tried (src/Vault.sol:37)
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

from evmesh.network.client import NodeUnreachable
from evmesh.network.cluster.observer import clients_of, paused_nodes
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import Failure
from evmesh.network.findings import Ask
from evmesh.network.page.decoding import Contract, Contracts, printable

CALLS_MAX: Final = 32
TRACE_TIME: Final = "3s"
"""A call that ends without gas can take much longer."""
_CREATIONS: Final = ("CREATE", "CREATE2")


class CallStacks:
    """``ask``: to find contracts by their code. Without a node only deployed contracts have names."""

    def __init__(self, contracts: Contracts, ask: Ask | None = None) -> None:
        self._contracts = contracts
        self._ask = ask
        self._found: dict[tuple[str, str], Contract | None] = {}

    def explain(self, calls: Any) -> tuple[str, list[str]]:
        """The reason of the failure, and a line for each call, the innermost first. Both empty without calls."""
        entries = calls[:CALLS_MAX] if isinstance(calls, list) else []
        try:
            named = [(call, self._contract(call)) for call in entries]
            reasons = [self._reason(call, contract) for call, contract in named]
            places = [self._place(call, contract) for call, contract in named]
        except (KeyError, TypeError, ValueError, AttributeError):
            return "", []  # a log may have anything
        lines = []
        for place, reason, outer in zip(places, reasons, [*reasons[1:], *reasons[-1:]], strict=True):
            lines.append(f"at {place}{f': {reason}' if reason != outer else ''}")
        return (reasons[-1] if reasons else ""), lines

    def _contract(self, call: Mapping[str, Any]) -> Contract | None:
        key = (str(call["to"]), str(call["codeHash"]))
        if key not in self._found:
            if call["type"] in _CREATIONS:
                start = bytes.fromhex(str(call["initCode"]).removeprefix("0x"))
                self._found[key] = self._contracts.that_was_created(start)
            else:
                self._found[key] = self._contracts.that_ran(*key, self._code)
        return self._found[key]

    def _code(self, code_hash: str) -> str:
        if self._ask is not None:
            with suppress(Failure):
                return str(self._ask("evmesh_codeByHash", code_hash) or "")
        return ""

    def _place(self, call: Mapping[str, Any], contract: Contract | None) -> str:
        name = printable(str(call["to"]) if contract is None else contract.name, 128)
        lines = None if contract is None else contract.lines
        line = None if lines is None else lines.place((int(first), int(last)) for first, last in call["ran"])
        function = "constructor"
        if call["type"] not in _CREATIONS:
            function = printable(self._contracts.function_label(contract, str(call["selector"])), 128)
        return f"{name}.{function}{f' ({printable(line, 256)})' if line else ''}"

    def _reason(self, call: Mapping[str, Any], contract: Contract | None) -> str:
        output = bytes.fromhex(str(call["output"]).removeprefix("0x"))
        return self._contracts.revert(contract, output) if output else printable(str(call["error"]), 256)


class RunStacks:
    """The stacks of a network that runs. Reads its contracts again if there are others."""

    def __init__(self, run: RunDirectory) -> None:
        self._run = run
        self._clients = clients_of(run.network())
        self._seen: object = None
        self._stacks = CallStacks(Contracts.of_the_package())

    def __call__(self, calls: Any) -> tuple[str, list[str]]:
        """As CallStacks.explain."""
        try:
            state = self._run.contracts_file.stat()
            seen: object = (state.st_mtime_ns, state.st_size, state.st_ino)
        except OSError:
            seen = ""
        if seen != self._seen:
            self._seen = seen
            self._stacks = CallStacks(Contracts.read(self._run), self._ask)
        return self._stacks.explain(calls)

    def _ask(self, method: str, *parameters: Any) -> Any:
        paused = paused_nodes(self._run)
        for client in self._clients:
            if client.name not in paused:
                with suppress(NodeUnreachable):
                    return client.call(method, *parameters)
        return None


def with_stack(failure: Failure, run: RunDirectory, ask: Ask, method: str, *parameters: Any) -> Failure:
    """The same error, and where it happened. ``method``: debug_traceTransaction or debug_traceCall."""
    try:
        calls = ask(method, *parameters, {"tracer": "failureTracer", "timeout": TRACE_TIME})
        reason, lines = CallStacks(Contracts.read(run), ask).explain(calls)
    except Failure:
        return failure  # a node that cannot trace, such as that of another client
    if not lines:
        return failure
    sentence, data = failure.sentence, str(failure.facts.get("data"))
    if sentence.endswith(data) and reason:
        sentence = sentence.removesuffix(data) + reason  # the error of another contract that is known
    if sentence.endswith(" failed"):
        sentence += f": {reason}"
    return Failure(sentence, failure.hint, lines, **{**failure.facts, "stack": lines})
