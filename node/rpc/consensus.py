"""evmesh: status of this node and of consensus: peers, validators, votes, the block tree."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice
from typing import Any, Final

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.contents import Contents
from evmesh.node.consensus.proposal_fields import has_its_body
from evmesh.node.consensus.summary import summary_of
from evmesh.node.evm.native import choice
from evmesh.node.p2p.peer import PeerInfo
from evmesh.node.primitives.hexadecimal import to_data, to_quantity
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.backend import canonical
from evmesh.node.rpc.block_lookup import INLINE_TRANSACTIONS_MAX
from evmesh.node.rpc.debug import given_block
from evmesh.node.rpc.errors import invalid_params, refused
from evmesh.node.rpc.methods import Json, method
from evmesh.node.rpc.net import client_version
from evmesh.node.rpc.parameters import BlockId, BlockNumber, Tag
from evmesh.node.txpool.pool import TxPool
from evmesh.node.types.blocks import Header

STATE_ROOTS_MAX: Final = 1_024
BLOCKS_MAX: Final = 1_024
LINKS_CHECKED: Final = 64
HELD_BACK_MAX: Final = 256


def plain(value: Any) -> Any:
    """Convert a value from the consensus engine to JSON: bytes to hex, integers above 53 bits to quantities."""
    if isinstance(value, bytes | bytearray):
        return to_data(bytes(value))
    if isinstance(value, bool) or value is None or isinstance(value, str | float):
        return value
    if isinstance(value, int):
        return value if abs(value) < 2**53 else hex(value)
    if isinstance(value, dict):
        return {str(key): plain(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [plain(item) for item in value]
    return str(value)


def _marks(chain: Chain) -> Json:
    return {"head": _mark(chain.head), "safe": _mark(chain.safe), "finalized": _mark(chain.finalized)}


def _mark(header: Header) -> Json:
    return {
        "number": to_quantity(header.number),
        "hash": to_data(header.hash),
        "stateRoot": to_data(header.state_root),
        "timestamp": to_quantity(header.timestamp),
    }


@method("evmesh_status")
def status(api: Api, tree: bool = True) -> Json:
    """An overview of this node. Weights, heights and counts are JSON numbers; values of the chain are quantities.

    ``head``, ``safe`` and ``finalized`` are {number, hash, stateRoot, timestamp}; ``consensus`` is evmesh_consensus
    without its validators, ``validators`` is evmesh_validators; ``decided``, with blocks on demand, is the latest
    decision, whether work is ``waiting``, and how ``mining`` is set: demand, interval or off; ``role`` is validator,
    follower, archive, or joining during fast sync; ``health`` is "ok" or describes the problem.

    ``leftOut`` lists the pool's transactions that this node puts into no block. ``missingState`` lists what waits for
    another chain's state. Each has at most 256 {transaction, problem}, and is absent if it is empty. In
    ``missingState``, ``transaction`` is null if a block waits, and ``problem`` is empty until a request has failed.

    With ``tree`` false, ``consensus`` lacks the unfinalized blocks. Use that to poll, because their number has no limit
    while finality stalls.
    """
    backend = api.backend
    chain = backend.chain
    facts = dict(backend.consensus.inspect() if tree else summary_of(backend.consensus))
    pending, queued = backend.pool.status()
    validators = facts.pop("validators", [])
    return {
        "name": backend.name,
        "client": client_version(backend.version),
        "chainId": to_quantity(chain.chain_id),
        "genesisHash": to_data(chain.genesis_hash),
        "firstBlock": to_quantity(chain.first_number),
        "engine": facts.pop("engine", None),
        "role": facts.pop("role", None) or ("validator" if facts.get("validator") else "follower"),
        **_marks(chain),
        **_decided(api),
        **_held_back(chain, backend.pool),
        "evm": choice.kind_of(backend.vm),
        "peers": [_peer(peer) for peer in backend.peers()],
        "consensus": plain(facts),
        "validators": plain(validators),
        "pool": {"pending": pending, "queued": queued},
        "health": backend.health() or "ok",
        "uptimeMs": backend.runtime.clock.monotonic_ms() - api.started_ms,
    }


def _held_back(chain: Chain, pool: TxPool) -> Json:
    def entries(found: Iterable[tuple[Hash32 | None, str]]) -> list[Json]:
        return [{"transaction": plain(tx_hash), "problem": why} for tx_hash, why in islice(found, HELD_BACK_MAX)]

    lists = {
        "leftOut": entries(entry for entry in chain.left_out_for_good().items() if entry[0] in pool),
        "missingState": entries(() if chain.ahead is None else chain.ahead.waiting()),
    }
    return {name: found for name, found in lists.items() if found}


def _decided(api: Api) -> Json:
    """The latest decision of a chain with blocks on demand, and whether something waits for the next."""
    ledger, pool = api.backend.ledger, api.backend.pool
    if ledger is None:
        return {}
    waiting = next(pool.candidates(*ledger.prices_after(ledger.head, 0)), None) is not None
    settings = ledger.position.settings
    mining = "demand" if settings.automine else "off" if settings.interval_ms is None else "interval"
    return {"decided": {**_mark(ledger.head), "waiting": ledger.wants_block(waiting), "mining": mining}}


@method("evmesh_decisions")
def decisions(api: Api, first: int, last: int) -> list[Json]:
    """The decisions on a chain with blocks on demand: [{number, hash, parentHash, stateRoot, timestamp}].

    Returns at most 1024. Decisions stay even if the chain returns to an earlier block. ``stateRoot`` is the root of the
    latest state after the decision. Empty on other networks.
    """
    ledger = api.backend.ledger
    if ledger is None:
        return []
    found = map(ledger.header_by_number, range(first, min(last, first + STATE_ROOTS_MAX - 1) + 1))
    return [{**_mark(header), "parentHash": to_data(header.parent_hash)} for header in found if header is not None]


@method("evmesh_decision")
def decision(api: Api, number: int) -> Json | None:
    """A decision on a chain with blocks on demand, for evmesh_checkDecision: {hash, raw, stateBefore}, or null.

    ``raw``: its RLP, in the form of a block. ``stateBefore``: the state root on which its orders and blocks begin.
    """
    ledger = api.backend.ledger
    found = None if ledger is None else ledger.block_by_number(number)
    before = None if ledger is None or found is None else ledger.block_by_number(number - 1)
    if found is None or before is None:
        return None
    return {
        "hash": to_data(found.hash),
        "raw": to_data(found.encode()),
        "stateBefore": to_data(before.header.state_root),
    }


@method("evmesh_checkDecision")
async def check_decision(api: Api, encoded: bytes) -> Json:
    """Whether this node accepts a decision after its latest one: {valid, reason, facts}. Nothing is decided by this."""
    if api.backend.ledger is None:
        raise refused("this network makes blocks at its own pace, without decisions")
    block = await given_block(api, encoded)
    if not await api.trace_lane.run(has_its_body, block):
        raise refused("the decision's body does not belong to its header: send the raw field of evmesh_decision")
    status = await api.backend.ledger.new_payload(block)
    return {"valid": status.valid, "reason": status.reason, "facts": plain(status.facts)}


def _peer(peer: PeerInfo) -> Json:
    return {
        "id": peer.node_id.hex(),
        "name": peer.name,
        "address": peer.remote_address,
        "direction": "outbound" if peer.outbound else "inbound",
        "score": peer.score,
    }


@method("evmesh_peers")
def peers(api: Api) -> list[Json]:
    """The connected peers, with statistics of their connections.

    Each has the fields of evmesh_status, and ``connectedMs`` (duration of the connection), ``rttMs`` (round trip of the
    last heartbeat, null before the first), ``bytesIn``, ``bytesOut``, ``dropped`` (messages that were not sent, because
    the peer reads too slowly).
    """
    return [
        {
            **_peer(peer),
            "connectedMs": peer.connected_ms,
            "rttMs": peer.rtt_ms,
            "bytesIn": peer.bytes_in,
            "bytesOut": peer.bytes_out,
            "dropped": peer.dropped,
        }
        for peer in api.backend.peers()
    ]


@method("evmesh_validators")
def validators(api: Api) -> list[Any]:
    """The validators with their voting weights: [{address, weight}]."""
    answer: list[Any] = plain(summary_of(api.backend.consensus).get("validators", []))
    return answer


@method("evmesh_consensus")
def consensus(api: Api) -> Json:
    """The state of the consensus engine.

    All engines: ``engine``, ``height`` (of the next block), ``validators``, ``syncing`` (false or {from, to}),
    ``waitingMessages``, ``refusedMessages`` by reason. bft: ``round``, ``step``, ``proposer``, ``proposal``, the
    ``prevotes`` and ``precommits`` of the round by block, the locked and the valid block, ``evidence``,
    ``refusedDecision`` (a block that a quorum has decided and that this node finds invalid),
    ``refusedProposals`` (``proposer``, ``hash`` and ``why`` of the last 16 at this height). pos: ``slot``, ``epoch``,
    ``nextSlotInMs``, ``head``, ``justified``, ``finalized``, ``votes`` of the epoch, ``missing`` (validators that gave
    no vote in their last slot, nor since), ``slashed``, ``tree`` (as in evmesh_blockTree), ``refusedBlocks`` (``hash``,
    ``number`` and ``why`` of up to 16 invalid blocks that finality has not excluded yet), ``wallClockAheadMs`` (by how
    much this node's clock is ahead of the time that it uses for slots; not 0 while most peers have another time).
    """
    answer: Json = plain(dict(api.backend.consensus.inspect()))
    return answer


@method("evmesh_stateRoots")
def state_roots(api: Api, first: BlockNumber, last: BlockNumber = Tag.LATEST) -> list[Json]:
    """Number, hash, state root and timestamp of up to 1,024 canonical blocks, to compare nodes."""
    head = api.backend.chain.head.number
    start, stop = api.blocks.number(first), min(api.blocks.number(last), head)
    if start > stop:
        raise invalid_params("invalid block range params")
    if stop - start >= STATE_ROOTS_MAX:
        raise invalid_params(f"at most {STATE_ROOTS_MAX} blocks at a time")
    headers = (api.backend.chain.header_by_number(number) for number in range(start, stop + 1))
    return [_mark(header) for header in headers if header is not None]


@method("evmesh_blockSummary")
async def block_summary(api: Api, block: BlockId) -> Json | None:
    """What the judge compares: a block's hashes and gas, and [hash, sender, nonce] of each transaction; or null."""
    found = api.blocks.contents(block)
    if found is None:
        return None
    return (
        _summary(found) if len(found.transactions) <= INLINE_TRANSACTIONS_MAX else await api.lane.run(_summary, found)
    )


def _summary(block: Contents) -> Json:
    header = block.header
    return _mark(header) | {
        "parentHash": to_data(header.parent_hash),
        "gasUsed": to_quantity(header.gas_used),
        "transactions": [(to_data(tx.hash), to_data(tx.sender), to_quantity(tx.nonce)) for tx in block.transactions],
    }


@method("evmesh_blockTree")
def block_tree(api: Api) -> Json:
    """The finalized block and all blocks that descend from it.

    ``head``, ``safe``, ``finalized`` as in evmesh_status; ``blocks``: {hash, parent, number, canonical}, and with
    engine pos {slot, proposer, weight, justifiedEpoch}. Only the newest 1,024 blocks are returned.
    """
    chain = api.backend.chain
    answer = plain((api.backend.consensus.inspect().get("tree") or _canonical_blocks(api))[-BLOCKS_MAX:])
    for block in answer:
        block["canonical"] = to_data(chain.canonical_hash(int(block["number"])) or b"") == block["hash"]
    return {**_marks(chain), "blocks": answer}


def _canonical_blocks(api: Api) -> list[Json]:
    chain = api.backend.chain
    last = chain.head.number
    first = max(chain.finalized.number, last - BLOCKS_MAX + 1)
    headers = (chain.header_by_number(number) for number in range(first, last + 1))
    return [
        {"hash": to_data(header.hash), "parent": to_data(header.parent_hash), "number": header.number}
        for header in headers
        if header is not None
    ]


@method("evmesh_invariants")
def invariants(api: Api) -> Json:
    """Checks of this node's own data. `evmesh up` checks the invariants that involve several nodes.

    ``holds``: whether all checks pass; ``promises``: [{name, holds, why}], where ``why`` is null or the violation.
    order: finalized <= safe <= head. canonical: these three blocks are on the canonical chain. linkage: each of the
    newest 64 blocks has the block below it as parent and a later timestamp. honesty: no key of this node is slashed.
    """
    promises = [
        {"name": name, "holds": why is None, "why": why}
        for name, why in (
            ("order", _order(api)),
            ("canonical", _marks_are_canonical(api)),
            ("linkage", _linkage(api)),
            ("honesty", _honesty(api)),
        )
    ]
    return {"holds": all(promise["holds"] for promise in promises), "promises": promises}


def _order(api: Api) -> str | None:
    chain = api.backend.chain
    finalized, safe, head = chain.finalized.number, chain.safe.number, chain.head.number
    return None if finalized <= safe <= head else f"finalized {finalized}, safe {safe}, head {head}"


def _marks_are_canonical(api: Api) -> str | None:
    chain = api.backend.chain
    for name, header in (("finalized", chain.finalized), ("safe", chain.safe), ("head", chain.head)):
        if not canonical(chain, header):
            return f"{name} {to_data(header.hash)} is not the canonical block {header.number}"
    return None


def _linkage(api: Api) -> str | None:
    chain = api.backend.chain
    above = chain.head
    for number in range(above.number - 1, max(chain.first_number - 1, above.number - LINKS_CHECKED), -1):
        below = chain.header_by_number(number)
        if below is None or above.parent_hash != below.hash:
            return f"block {above.number} does not have block {number} as parent"
        if above.timestamp <= below.timestamp:
            return f"block {above.number} is not later than block {number}"
        above = below
    return None


def _honesty(api: Api) -> str | None:
    facts = plain(dict(summary_of(api.backend.consensus)))
    keys = facts.get("keys") or [facts.get("validator")]
    convicted = [*(facts.get("slashed") or ()), *(item["validator"] for item in facts.get("evidence") or ())]
    mine = [key for key in keys if key is not None and key in convicted]
    return f"convicted: {', '.join(mine)}" if mine else None
