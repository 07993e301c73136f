"""Methods of anvil that export and import state and blocks: gzipped JSON as hex, in anvil's format."""

from __future__ import annotations

import gzip
import io
import zlib
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Final

import orjson

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.kept_blocks import has_a_place
from evmesh.node.crypto.hashes import EMPTY_KECCAK
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import to_data, to_quantity
from evmesh.node.primitives.scalars import Address
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.dump_parts import Part, dump_parts
from evmesh.node.rpc.dumped_blocks import read_blocks
from evmesh.node.rpc.errors import refused
from evmesh.node.rpc.methods import Json, dev_method
from evmesh.node.rpc.parameters import ParameterError, address, amount, data, fields
from evmesh.node.rpc.work_lane import Deadline
from evmesh.node.state.account import EMPTY_ACCOUNT
from evmesh.node.state.pinned import PIN, NotHere, PinnedView
from evmesh.node.state.view import StateView
from evmesh.node.types.decisions import Adopt, Keep, KeptBlock
from evmesh.node.types.invalid import InvalidTransaction
from evmesh.node.types.operations import (
    OPERATIONS_MAX,
    Operation,
    SetBalance,
    SetCode,
    SetNonce,
    SetStorage,
)
from evmesh.node.types.receipts import encode_receipts

ORDER_BYTES: Final = 512 * 1024
"""Of blocks in one order, if there is more than one."""
DUMP_BYTES_MAX: Final = 256 * 1024 * 1024


# --- out ----------------------------------------------------------------------------------------


@dev_method("anvil_dumpState", "hardhat_dumpState")
async def dump_state(api: Api, with_history: bool = False) -> str:
    """The current state as hex, for anvil_loadState and ``anvil --load-state``."""
    return await api.trace_lane.run(_compressed, await _new_dump(api))


@dev_method("evmesh_dumpStatePart")
async def dump_state_part(api: Api, cursor: int | None = None) -> Json:
    """With `--dev`: a dump that may be too large for anvil_dumpState, in parts. Returns {text, next}.

    A call without `cursor` starts a dump of the current state. Pass `next` to get the next part, until it is null. Then
    join the texts: they are the JSON of a state file, not compressed. Later changes of the chain are not in it. Each
    cursor works once, and a node remembers the latest four.
    """
    parts = await _new_dump(api) if cursor is None else api.open_dumps.take(cursor)
    part = await api.trace_lane.run(lambda: next(parts))
    return {"text": part.text.decode(), "next": None if part.is_last else to_quantity(api.open_dumps.keep(parts))}


async def _new_dump(api: Api) -> Iterator[Part]:
    api.dev.check()
    if api.backend.ledger is None:
        await api.dev.change()  # raises: the keys of such a state are not kept
    chain = api.backend.chain
    return dump_parts(chain, chain.head)


def _compressed(parts: Iterable[Part]) -> str:
    compressed = io.BytesIO()
    with gzip.GzipFile(fileobj=compressed, mode="wb", mtime=0) as file:
        file.writelines(part.text for part in parts)
    return to_data(compressed.getvalue())


# --- in -----------------------------------------------------------------------------------------


@dev_method("anvil_loadState", "hardhat_loadState")
async def load_state(api: Api, dump: bytes) -> bool | str:
    """Write all accounts of a dump to the state, and continue after its last block. The dump can come from anvil.

    Its blocks, transactions and receipts replace those of this chain. States before its last block are not available.
    The last block is the one with ``best_block_number``, or else the highest; only it and its ancestors are loaded.
    A large dump can come in parts, the oldest blocks first. Each part but the first then has ``"continues": true``, so
    that the last block of the previous part loses its state. A part with ``"more_parts": true`` does not move the head.
    On another chain's state, the blocks are only loaded if they follow the same block of that chain.
    If blocks are left out, the node logs why. For a dump with ``"explain": true`` it returns that text instead of true.
    """
    api.dev.check()
    chain = api.backend.chain
    writes, blocks, problem, flags = await api.trace_lane.run(_read, dump, _before(chain))
    if blocks and not has_a_place(chain, blocks[0].block.header):
        blocks, problem = [], "they follow another block of the other chain"
    if problem:
        api.backend.log.warning("blocks of the dump are left out", why=problem)
    operations, deadline = iter(writes), Deadline(api.backend.runtime.clock, api.backend.limits.request_time_ms)
    while portion := tuple(islice(operations, OPERATIONS_MAX)):
        await _write(api, portion, deadline)
    if blocks and api.backend.ledger is not None:
        for some in _portions(blocks):
            await api.dev.order(Keep(some))
        if "more_parts" not in flags:
            parent = chain.header_by_hash(blocks[0].block.header.parent_hash) if "continues" in flags else None
            # the dump's accounts were written on top of the old head; nodes must not keep them as that block's state
            previous_end = parent or chain.head
            await api.dev.order(Adopt(blocks[-1].block.hash, previous_end.hash))
    return problem if problem and "explain" in flags else True


async def _write(api: Api, operations: Sequence[Operation], deadline: Deadline) -> None:
    """Apply the operations, and fetch the old values that they need from the other chain.

    The dispatcher could fetch them, but it would then load the whole dump again.
    """
    while True:
        try:
            await api.dev.change_state(*operations)
            return
        except NotHere as missing:
            if deadline.passed():
                raise  # the dispatcher answers that the request has timed out
            assert api.backend.chain.pinned is not None, "only its state raises NotHere"
            await api.backend.chain.pinned.fetch(missing)


def _read(dump: bytes, before: _Before) -> tuple[list[Operation], list[KeptBlock], str, list[str]]:
    """The changes of the state, the blocks, why some or all are left out, and the flags that are set."""
    try:
        text = dump
        if dump[:2] == b"\x1f\x8b":
            with gzip.GzipFile(fileobj=io.BytesIO(dump)) as file:
                text = file.read(DUMP_BYTES_MAX + 1)
        if len(text) > DUMP_BYTES_MAX:
            raise refused(f"the dump is larger than {DUMP_BYTES_MAX} bytes")
        document = fields(orjson.loads(text), "dump")
        accounts = fields(document.get("accounts"), "accounts")
        operations = [operation for name, account in accounts.items() for operation in _writes(name, account, before)]
    except (OSError, EOFError, zlib.error, orjson.JSONDecodeError, ParameterError) as error:
        raise refused(f"this is no dump of anvil_dumpState: {error}") from None
    flags = [name for name in ("continues", "more_parts", "explain") if document.get(name) is True]
    try:
        return operations, *read_blocks(document), flags
    except (ParameterError, InvalidTransaction) as error:  # other versions of anvil have other forms
        return operations, [], str(error), flags


def _portions(blocks: Sequence[KeptBlock]) -> Iterator[tuple[KeptBlock, ...]]:
    """Parts that fit into an order."""
    some: list[KeptBlock] = []
    size = 0
    for kept in blocks:
        own = len(kept.block.encode()) + len(encode_receipts(kept.receipts))
        if some and size + own > ORDER_BYTES:
            yield tuple(some)
            some, size = [], 0
        some.append(kept)
        size += own
    yield tuple(some)


def _writes(name: str, value: object, before: _Before) -> Iterator[Operation]:
    account, target = fields(value, name), address(name)
    if target == PIN and before.is_forked:
        return  # dumps of earlier versions have it, and it would change the pinned block
    yield SetNonce(target, amount(account.get("nonce", 0)))
    yield SetBalance(target, amount(account.get("balance", 0)))
    code = data(account.get("code") or "0x")
    if code or ("code" in account and before.loses_code(target)):
        yield SetCode(target, code)
    for slot, word in fields(account.get("storage") or {}, "storage").items():
        yield SetStorage(target, amount(slot), amount(word))


@frozen
class _Before:
    """What a dump is loaded on top of."""

    state: StateView
    system_contracts: frozenset[Address]
    """Blocks call them. anvil saves them without code if it has forked a chain that lacks them."""

    @property
    def is_forked(self) -> bool:
        """Whether it is another chain's state."""
        return isinstance(self.state, PinnedView)

    def loses_code(self, target: Address) -> bool:
        """Whether an account without code in the dump needs an operation that removes its code. Most never had any."""
        if target in self.system_contracts:
            return False
        return self.is_forked or (self.state.account(target) or EMPTY_ACCOUNT).code_hash != EMPTY_KECCAK


def _before(chain: Chain) -> _Before:
    specs = [activation.spec for activation in chain.schedule.activations]
    called = [call.address for spec in specs for call in spec.system_calls]
    called += [source.address for spec in specs for source in spec.requests]
    return _Before(chain.view_at(chain.head), frozenset(called))
