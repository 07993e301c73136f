"""Finds how a client of others executes a block differently, with the methods that such clients have.

    the client refuses the block  ─▶ evmesh builds blocks with its first transactions only, and the client says whether
                                     they are valid (engine_newPayload): the shortest invalid one ends with the
                                     transaction that it executes differently
    the client has the block      ─▶ its receipts, and the accounts and slots after the block
    ─▶ the steps of the transaction and its changes, if the client shows them

engine_newPayload stores valid blocks, but does not change the client's head.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import zip_longest
from typing import Any, Final

from evmesh.network.client import RpcError
from evmesh.network.failures import Failure
from evmesh.network.findings import Ask, Change, Finding, Json, Kind, Step, differences, skip_if_refused, state_changes
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.primitives import rlp
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import from_data
from evmesh.node.primitives.json_rpc import METHOD_NOT_FOUND
from evmesh.node.types.blocks import Block, decode_block

NO_OPERATIONS: Final = "0xc0"
"""No state changes by consensus, which networks with other clients do not have."""
_STEPS: Final = {"disableStorage": True}
CHANGES: Final = {"tracer": "prestateTracer", "tracerConfig": {"diffMode": True}}
"""The tracer for what a transaction changes."""
_SHOWN: Final = ("pc", "depth", "gas", "stack")
"""What all clients show of a step in the same way."""
_ACCOUNT: Final = {"balance": "eth_getBalance", "nonce": "eth_getTransactionCount", "code": "eth_getCode"}
_RESULTS: Final = ("status", "gasUsed", "logs")
_MISSING: Final = object()


def is_evmesh(ask: Ask) -> bool:
    """Whether a node has the methods of evmesh."""
    return _answer(ask, "evmesh_blockOperations", "0x0") is not _MISSING


def _answer(ask: Ask, method: str, *parameters: Any) -> Any:
    """The result, or _MISSING if the client does not have the method."""
    try:
        return ask(method, *parameters)
    except RpcError as error:
        if error.code != METHOD_NOT_FOUND:
            raise
        return _MISSING


def compare_with_client(asks: Sequence[Ask], raw: str) -> Finding | None:
    """Compare how a node of evmesh and a client of others execute a block. None if the results are equal.

    Raises Failure.
    """
    at = next((index for index, ask in enumerate(asks) if is_evmesh(ask)), None)
    if at is None:
        raise Failure("neither of the two is a node of evmesh, and one of them must be, to execute the block")
    found = _Pair(asks[at], asks[1 - at], raw, decode_block(bytes.fromhex(raw[2:]))).compared()
    return found if found is None or at == 0 else _swapped(found)


def _swapped(found: Finding) -> Finding:
    step = found.step
    return replace(
        found,
        results=_turned(found.results),
        step=None if step is None else replace(step, differs=_turned(step.differs)),
        changes=tuple(replace(change, values=(change.values[1], change.values[0])) for change in found.changes),
    )


def _turned(pairs: Mapping[str, tuple[Any, Any]]) -> dict[str, tuple[Any, Any]]:
    return {name: (second, first) for name, (first, second) in pairs.items()}


@frozen
class _Pair:
    """A node of evmesh, a client of others, and a block. Pairs of values begin with that of evmesh."""

    ours: Ask
    theirs: Ask
    raw: str
    block: Block

    def compared(self) -> Finding | None:
        """The difference, or None."""
        head = int(self.theirs("eth_blockNumber"), 16)
        if head >= self.block.number:
            there = self.theirs("eth_getBlockByNumber", hex(self.block.number), False)
            if there["hash"] == "0x" + self.block.hash.hex():
                receipts = _answer(self.theirs, "eth_getBlockReceipts", hex(self.block.number))
                if receipts is not _MISSING:
                    return self._accepted(receipts)
        return self._refused()

    # --- the client refuses the block ---

    def _refused(self) -> Finding | None:
        count = len(self.block.transactions)
        if self._problem_with(count) is None:
            return None
        invalid = bisect_left(range(count), True, key=lambda first: self._problem_with(first) is not None)
        problem = self._problem_with(invalid)
        assert problem is not None, "the client has refused this block before"
        if not invalid:
            why = "the accounts: it refuses even a block without transactions"
            return Finding(Kind.EXECUTION, refusal=problem, unseen=(why,))
        index = invalid - 1
        found = replace(self._finding(index), refusal=problem)
        unseen: list[str] = []
        with skip_if_refused("the instruction", unseen):
            steps = _answer(self.theirs, "debug_traceBlock", self.raw, _STEPS)
            if steps is _MISSING:
                why = f"the instruction, and which of its changes differ: {self._changed_here(index)}"
                return replace(found, unseen=(why,))
            found = replace(found, step=self._step(index, steps[index]["result"]))
        with skip_if_refused("the changed state", unseen):
            traces = [ask("debug_traceBlock", self.raw, CHANGES)[index] for ask in (self.ours, self.theirs)]
            found = replace(found, changes=state_changes(*(trace["result"]["post"] for trace in traces)))
        return replace(found, unseen=tuple(unseen))

    def _changed_here(self, index: int) -> str:
        """The accounts and slots that the transaction changes on the node of evmesh."""
        trace = self.ours("evmesh_traceInBlock", self.raw, hex(index), CHANGES, NO_OPERATIONS)
        parts: dict[str, list[str]] = {}
        for account, what in _left(trace):
            parts.setdefault(account, []).append(what)
        return "; ".join(f"{account} {', '.join(whats)}" for account, whats in parts.items())

    def _problem_with(self, count: int) -> str | None:
        """What the client finds wrong with a block of the first ``count`` transactions; None if it is valid."""
        method, *parameters = self.ours("evmesh_newPayloadCall", self.raw, hex(count))
        answer = _answer(self.theirs, method, *parameters)
        if answer is _MISSING:
            raise Failure(
                f"the client has no {method} at this address, and so cannot be asked about block #{self.block.number}",
                "name the node for which it executes, for example: evmesh bisect n0 n3",
            )
        status = answer.get("status")
        if status == "VALID":
            return None
        if status != "INVALID":
            raise Failure(
                f"the client does not execute block #{self.block.number}: it says {status}",
                "name its ordinary JSON-RPC address with --client-rpc; if it is catching up (evmesh why), try later",
            )
        return str(answer.get("validationError") or "it does not say why")[:500]

    # --- the client has the block ---

    def _accepted(self, receipts: Sequence[Json]) -> Finding | None:
        mine = self.ours("evmesh_replayBlock", self.raw, NO_OPERATIONS)["transactions"]
        index: int | None = None
        results: dict[str, tuple[Any, Any]] = {}
        for number, receipt in enumerate(receipts):
            results = differences(mine[number] if number < len(mine) else {}, _result(receipt), ("error", *_RESULTS))
            if results:
                index = number
                break
        unseen: list[str] = []
        changes: tuple[Change, ...] = ()
        if index is None:  # only the state can show a difference
            changes, index = self._changes_after()
        else:
            with skip_if_refused("the changed state", unseen):
                changes, _ = self._changes_after()
        if index is None:
            return None
        found = replace(self._finding(index), results=results, changes=changes)
        with skip_if_refused("the instruction", unseen):
            trace = _answer(self.theirs, "debug_traceTransaction", found.transaction_hash, _STEPS)
            if trace is _MISSING:
                unseen.append("the instruction: the client has no debug_traceTransaction here")
            else:
                found = replace(found, step=self._step(index, trace))
        return replace(found, unseen=tuple(unseen))

    def _changes_after(self) -> tuple[tuple[Change, ...], int | None]:
        """The accounts and slots that differ after the block, and the first transaction that changes one of them."""
        here: dict[tuple[str, str], str] = {}
        writers: dict[tuple[str, str], int] = {}
        for index, trace in enumerate(self.ours("debug_traceBlock", self.raw, CHANGES)):
            for part, value in _left(trace["result"]).items():
                here[part] = value
                writers.setdefault(part, index)
        found = [
            Change(account, what, (value, there))
            for (account, what), value in sorted(here.items())
            if (there := self._value_there(account, what)) != value
        ]
        first = min((writers[change.account, change.what] for change in found), default=None)
        return tuple(found), first

    def _value_there(self, account: str, what: str) -> str:
        number = hex(self.block.number)
        if what in _ACCOUNT:
            value = self.theirs(_ACCOUNT[what], account, number)
            return str(value) if what == "code" else hex(int(value, 16))
        return _word(self.theirs("eth_getStorageAt", account, what.removeprefix("slot "), number))

    # --- both ---

    def _finding(self, index: int) -> Finding:
        return Finding(
            Kind.EXECUTION, transaction=index, transaction_hash="0x" + self.block.transactions[index].hash.hex()
        )

    def _step(self, index: int, there: Json) -> Step | None:
        """The first instruction after which the two differ. ``there``: the client's trace of the transaction."""
        here = self.ours("evmesh_traceInBlock", self.raw, hex(index), _STEPS, NO_OPERATIONS)
        before: Json | None = None
        for number, (one, other) in enumerate(zip_longest(_plain(here), _plain(there))):
            if one is None or other is None:
                found = {"goes on": (one is not None, other is not None)}
            else:
                found = differences(one, other, _SHOWN)
            if found:
                at = before or one or other
                return Step(max(0, number - 1), at["pc"], at["op"], at["depth"], found)
            before = one
        return None


def _plain(trace: Json) -> list[Json]:
    """The steps with numbers in one form. Some clients count depths from 0."""
    steps = trace["structLogs"]
    deeper = 1 - steps[0]["depth"] if steps else 0
    return [
        {
            **step,
            "depth": step["depth"] + deeper,
            "gas": _number(step["gas"]),
            "stack": [hex(_number(word)) for word in step.get("stack") or ()],
        }
        for step in steps
    ]


def _number(value: Any) -> int:
    return int(value, 16) if isinstance(value, str) else int(value)


def _word(value: str) -> str:
    return f"0x{int(value, 16):064x}"


def _result(receipt: Json) -> Json:
    """A receipt in the form of evmesh_replayBlock."""
    logs: list[rlp.Encodable] = [
        [from_data(log["address"]), [from_data(topic) for topic in log["topics"]], from_data(log["data"])]
        for log in receipt["logs"]
    ]
    return {
        "status": hex(int(receipt["status"], 16)),
        "gasUsed": hex(int(receipt["gasUsed"], 16)),
        "logs": ["0x" + keccak256(rlp.encode(log)).hex() for log in logs],
    }


def _left(changes: Json) -> dict[tuple[str, str], str]:
    """What a transaction leaves in the accounts and slots that it changes, from its prestateTracer in diffMode."""
    pre, post = changes["pre"], changes["post"]
    found: dict[tuple[str, str], str] = {}
    for account in {**pre, **post}:
        before, after = pre.get(account, {}), post.get(account, {})
        if account not in post:  # deleted
            found |= {(account, "balance"): "0x0", (account, "nonce"): "0x0", (account, "code"): "0x"}
        for what in ("balance", "nonce", "code"):
            if what in after:
                found[account, what] = after[what] if what != "nonce" else hex(after[what])
        slots = after.get("storage", {})
        for slot in {**before.get("storage", {}), **slots}:
            found[account, f"slot {slot}"] = slots.get(slot, _word("0x0"))
    return found
