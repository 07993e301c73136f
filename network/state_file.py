"""anvil's state files: reads one, loads it into a development network, and saves a network's state as one.

Many files are too large for one request or one response. So they are loaded and saved in parts.
"""

from __future__ import annotations

import gzip
import io
import json
import zlib
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import islice
from pathlib import Path
from typing import Any, Final

from evmesh.network.client import NodeClient
from evmesh.network.failures import BadInput, Failure
from evmesh.network.user_files import json_of, number_of, read_bytes, text_of, writing
from evmesh.node.primitives.hexadecimal import from_data, to_data
from evmesh.node.primitives.scalars import Address
from evmesh.node.rpc.dumped_chain import chain_of
from evmesh.node.rpc.parameters import ParameterError
from evmesh.node.state.pinned import PIN
from evmesh.node.state.view import account_key, slot_key

GZIP: Final = b"\x1f\x8b"
FILE_BYTES_MAX: Final = 2**30
"""The size of a state with some 450,000 token transfers."""
PART_BYTES: Final = 2 * 2**20
"""The JSON text of one part. A larger block gets a part of its own, which is compressed like all others."""
SLOTS_AT_ONCE: Final = 4096
"""The storage of a larger contract is spread over several parts."""
FORKED_DIVISOR: Final = 16
"""A forked network gets smaller parts, because its node must fetch each slot's old value before the request ends."""
UNUSED: Final = frozenset(("traces", "out", "blobs", "commitments", "proofs", "cellProofs"))
"""Fields of anvil's transactions that nodes do not read. They can be larger than a request."""
NAMES_SHOWN: Final = 5
_SLOT_0, _WORD_1 = (f"0x{number:064x}" for number in (0, 1))

Json = dict[str, Any]


def file_at(place: Path) -> Path:
    """The file that a user means: a folder stands for the state.json in it."""
    return place / "state.json" if place.is_dir() else place


def read(place: Path) -> Json:
    """Read a file with JSON, maybe compressed, or with the text that anvil_dumpState returned. Raises BadInput."""
    path = file_at(place)
    document = _document(read_bytes(path, FILE_BYTES_MAX), path)
    if isinstance(document, str):
        try:
            document = _document(from_data(document), path)
        except ValueError as error:
            raise BadInput(f"{path} has no state: {error}") from None
    if not isinstance(document, dict) or not isinstance(document.get("accounts"), dict):
        raise BadInput(f'{path} has no state: it lacks the object "accounts"', "use a file from --dump-state")
    return document


def _document(content: bytes, path: Path) -> object:
    if content.startswith(GZIP):
        try:
            with gzip.GzipFile(fileobj=io.BytesIO(content)) as file:
                content = file.read(FILE_BYTES_MAX + 1)
        except (OSError, EOFError, zlib.error) as error:
            raise BadInput(f"{path}: not a whole gzip file: {error}") from None
        if len(content) > FILE_BYTES_MAX:
            raise BadInput(f"{path} has more than {FILE_BYTES_MAX} bytes of JSON")
    text = text_of(content, path).strip()
    return text if text.startswith("0x") else json_of(text, path)


def load(
    client: NodeClient,
    state: Json,
    warn: Callable[[str], None],
    on_part: Callable[[int], None] = lambda percent: None,
    forked: bool = False,
) -> None:
    """Write the accounts of a ``read`` state to the network, and continue after its last block. Raises Failure.

    After each part, ``on_part`` gets the percentage that is loaded. ``forked``: the network has another chain's state.
    """
    accounts, divisor = state["accounts"], FORKED_DIVISOR if forked else 1
    if forked and to_data(PIN) in accounts:
        accounts = _without_false_slots(client, accounts, warn)
    if state.get("historical_states"):
        warn("the states of older blocks are left out; evmesh only loads and saves the latest one")
    blocks = _blocks(state, warn)
    if forked and blocks and (problem := _problem_on_fork(client, blocks[0]["blocks"][0]["header"])):
        warn(problem)
        blocks = []
    pieces = (*_accounts(accounts, SLOTS_AT_ONCE // divisor), *blocks)
    done = 0
    reasons = []
    for part in _parts(pieces, PART_BYTES // divisor):
        text = json.dumps(part | {"explain": True})
        result = client.call("anvil_loadState", to_data(gzip.compress(text.encode(), compresslevel=6)))
        if isinstance(result, str):
            reasons.append(result)
        done += len(part["accounts"]) + len(part["blocks"])
        on_part(100 * done // max(1, len(pieces)))
    if reasons:
        warn(f"some or all of the state's blocks are left out: {reasons[0]}")


def _without_false_slots(client: NodeClient, accounts: Json, warn: Callable[[str], None]) -> Json:
    """Repair a file of an earlier version, which has the account PIN. Call this before anything is loaded.

    That version saved 1 for slot 0 of the other chain's contracts, unless a user had changed that slot.
    """
    repaired: Json = {}
    for address, account in accounts.items():
        storage = account.get("storage") if isinstance(account, dict) else None
        has_one = isinstance(storage, dict) and storage.get(_SLOT_0) == _WORD_1
        if has_one and client.call("eth_getCode", address, "latest") != "0x":
            others = {slot: word for slot, word in account["storage"].items() if slot != _SLOT_0}
            repaired[address] = account | {"storage": others}
    if repaired:
        more = f" and {len(repaired) - NAMES_SHOWN} more" if len(repaired) > NAMES_SHOWN else ""
        warn(
            f"slot 0 of {', '.join(islice(repaired, NAMES_SHOWN))}{more} keeps the other chain's value, because an "
            "earlier evmesh saved 1 there by mistake. If you had set it to 1, set it again"
        )
    return accounts | repaired


def _problem_on_fork(client: NodeClient, first: Json) -> str:
    """A warning if the blocks from ``first`` on do not follow the network's block of the other chain; else empty."""
    pinned = client.call("anvil_metadata")["forkedNetwork"]
    if first.get("parentHash") == pinned["forkBlockHash"]:
        return ""
    number, saved_on = pinned["forkBlockNumber"], number_of(first["number"], 0) - 1
    problem = f"the state's blocks do not follow block {number} of the other chain, so only its accounts are loaded"
    if saved_on < 0 or saved_on == number:  # the file is from a different chain, so no option helps
        return problem
    return f"{problem}; to keep its blocks, add --fork-block-number {saved_on}"


def _parts(pieces: Iterable[Json], part_bytes: int) -> Iterator[Json]:
    """Join small dumps to fewer, larger ones."""
    part, size = _empty_part(), 0
    for piece in pieces:
        piece_size = len(json.dumps(piece))
        same_account = not part["accounts"].keys().isdisjoint(piece.get("accounts", ()))
        if size and (size + piece_size > part_bytes or same_account):
            yield part
            part, size = _empty_part() | {"continues": True}, 0
        part["accounts"] |= piece.get("accounts", {})
        part["blocks"] += piece.get("blocks", ())
        part["transactions"] += piece.get("transactions", ())
        size += piece_size
    yield part


def _empty_part() -> Json:
    return {"accounts": {}, "blocks": [], "transactions": []}


def _accounts(accounts: Json, slots_at_once: int) -> Iterator[Json]:
    """A piece for each account, or several if it has many slots. The node checks the values.

    Accounts and slots come in the order of their keys in the trie. Then each decision changes neighbouring leaves. In
    another order it rewrites paths all over the trie, and 600,000 slots take four times as long.
    """
    for address in sorted(accounts, key=lambda name: account_key(Address((number_of(name, 0) % 2**160).to_bytes(20)))):
        account = accounts[address]
        storage = account.get("storage") if isinstance(account, dict) else None
        if not isinstance(storage, dict) or not storage:
            yield {"accounts": {address: account}}
            continue
        slots = iter(sorted(storage, key=lambda name: slot_key(number_of(name, 0) % 2**256)))
        while some := {slot: storage[slot] for slot in islice(slots, slots_at_once)}:
            yield {"accounts": {address: {**account, "storage": some}}}


def _blocks(state: Json, warn: Callable[[str], None]) -> list[Json]:
    """A piece for each block of the chain with its receipts, the oldest first."""
    try:
        receipts: dict[str, list[Json]] = {}
        for entry in state.get("transactions") or ():
            receipts.setdefault(entry["block_hash"], []).append(entry | {"info": _without_unused(entry["info"])})
        chain, warning = chain_of(state)
        blocks = {to_data(header.hash): _without_blobs(block) for header, block in chain}
    except (LookupError, TypeError, ParameterError) as error:  # other versions of anvil have other forms
        warn(f"the state's blocks have an unknown form ({error}), so only its accounts are loaded")
        return []
    if warning:
        warn(warning)
    return [{"blocks": [block], "transactions": receipts.get(block_hash, [])} for block_hash, block in blocks.items()]


def _without_blobs(block: Mapping[str, Any]) -> Json:
    """A copy of a block. anvil up to 1.5 has a transaction's fields one level deeper, under the name of its type."""
    transactions = []
    for entry in block.get("transactions") or ():
        given = _without_unused(entry["transaction"])
        inner = {name: _without_unused(value) for name, value in given.items() if isinstance(value, dict)}
        transactions.append(entry | {"transaction": given | inner})
    return {**block, "transactions": transactions}


def _without_unused(fields: Json) -> Json:
    return {name: fields[name] for name in fields if name not in UNUSED}


def save(client: NodeClient, place: Path, on_part: Callable[[], None] = lambda: None) -> None:
    """Write the network's state to a file, unless ``read`` would refuse its size. Raises Failure, OSError."""
    part = client.call("evmesh_dumpStatePart")
    with writing(file_at(place)) as file:
        size = file.write(part["text"].encode())
        while part["next"] is not None:
            on_part()
            part = client.call("evmesh_dumpStatePart", part["next"])
            size += file.write(part["text"].encode())
            if size > FILE_BYTES_MAX:
                raise Failure(f"it has more than {FILE_BYTES_MAX} bytes of JSON, so evmesh could not load it again")
