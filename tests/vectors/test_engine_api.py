"""Official blocks as engine_newPayload calls: valid ones become head, invalid ones are INVALID."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import orjson
import pytest

from evmesh.network.vectors.block_cases import BlockCase, cases_of
from evmesh.node.chain.chain import Chain
from evmesh.node.chain.feed import NewHead
from evmesh.node.chain.genesis import ConsensusRules, Genesis
from evmesh.node.evm.interpreter import Interpreter
from evmesh.node.execution.block import apply_block
from evmesh.node.pool_follows import follow, follow_head
from evmesh.node.primitives.frozen import frozen
from evmesh.node.rpc.api import make_api
from evmesh.node.rpc.backend import Backend
from evmesh.node.rpc.engine import attributes_version
from evmesh.node.rpc.engine_port import EnginePort
from evmesh.node.rpc.payloads import method_version, payload_json
from evmesh.node.runtime.runtime import system_runtime
from evmesh.node.runtime.workers import InlineWorkers
from evmesh.node.storage.database import MemoryDatabase
from evmesh.node.telemetry.logs import Log
from evmesh.node.txpool.pool import PoolConfig, TxPool
from evmesh.node.types.blocks import EMPTY_REQUESTS_HASH, Block, decode_block
from evmesh.node.types.invalid import InvalidBlock, InvalidTransaction
from tests.vectors.archives import one_in, read_files

pytestmark = [pytest.mark.vectors, pytest.mark.timeout(1800)]

NOT_TOLD_APART = ("bcMultiChainTest", "bcForkStressTest", "bcTotalDifficultyTest", "RPC_API_Test")
"""Their blocks are not in the order of one chain."""


@frozen
class CaseGenesis(Genesis):
    """The first block of a fixture, as it stands there."""

    first: Block

    def block(self) -> Block:
        return self.first


class Driven:
    """An execution client that begins as a fixture says."""

    def __init__(self, case: BlockCase) -> None:
        schedule: Any = SimpleNamespace(
            spec_at=lambda number, timestamp, total=None: case.network.spec_at(number, timestamp, 0),
            asks_total_difficulty=False,
            terminal_total_difficulty=0,
            starts_merged=False,
        )
        genesis = CaseGenesis(
            config={},
            schedule=schedule,
            chain_id=case.chain_id,
            consensus=ConsensusRules(),
            alloc=case.pre,
            first=case.genesis,
        )
        runtime = system_runtime()
        runtime.workers.close()
        runtime = type(runtime)(runtime.clock, runtime.network, InlineWorkers(), runtime.entropy)
        log = Log(runtime.clock, "n", write=lambda line: None)
        self.vm = Interpreter()
        self.chain = Chain(MemoryDatabase(), genesis, self.vm, runtime, log)
        pool = TxPool(PoolConfig(), case.chain_id)
        self.chain.feed.subscribe(lambda news: follow(pool, self.chain, news))
        follow_head(pool, self.chain, NewHead(self.chain.head, (), ()))
        consensus: Any = SimpleNamespace(inspect=dict)
        self.api = make_api(
            Backend(self.chain, pool, lambda: (), consensus, self.vm, runtime, log, name="n", version="0")
        )
        self.port = EnginePort(self.api, "127.0.0.1", 0, bytes(32))

    async def ask(self, method: str, *params: Any) -> Any:
        body = orjson.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
        return orjson.loads(await self.port.dispatcher.call(body))

    def beside(self, block: Block) -> tuple[list[str], bytes | None] | None:
        """Requests and access list, which a block's RLP does not hold; None where only a valid block tells them."""
        header = block.header
        if header.requests_hash in (None, EMPTY_REQUESTS_HASH) and header.block_access_list_hash is None:
            return [], None
        parent = self.chain.header_by_hash(header.parent_hash)
        if parent is None:
            return None
        try:
            spec = self.chain.next_spec(parent, header.timestamp)
            done = apply_block(block, self.chain.as_parent(parent), spec, self.vm)
        except (InvalidBlock, InvalidTransaction):
            return None
        access_list = None if done.access_list is None else done.access_list.encode()
        return ["0x" + one.hex() for one in done.requests], access_list

    async def new_payload(self, block: Block) -> Any:
        beside = self.beside(block)
        if beside is None:
            return None
        requests, access_list = beside
        version = max(method_version(self.chain.spec_for(block.header)), 2)
        params: list[Any] = [payload_json(block, access_list)]
        if version >= 3:
            hashes = [one for tx in block.transactions for one in tx.blob_versioned_hashes]
            root = block.header.parent_beacon_block_root or bytes(32)
            params += [["0x" + one.hex() for one in hashes], "0x" + root.hex()]
        if version >= 4:
            params.append(requests)
        return await self.ask(f"engine_newPayloadV{version}", *params)


async def _run(case: BlockCase) -> tuple[int, int]:
    """How many valid and invalid blocks were judged as the fixture says."""
    driven, valid, invalid = Driven(case), 0, 0
    for entry in case.blocks:
        wrong = bool(entry.get("expectException")) or "blockHeader" not in entry
        try:
            block = decode_block(bytes.fromhex(entry["rlp"][2:]))
        except (InvalidBlock, InvalidTransaction):
            assert wrong, case.id
            continue  # no payload can say this
        answer = await driven.new_payload(block)
        if wrong:
            if answer is not None:
                assert "error" in answer or answer["result"]["status"] == "INVALID", (case.id, answer)
                invalid += 1
            continue
        told = "0x" + block.hash.hex()
        assert answer["result"] == {"status": "VALID", "latestValidHash": told, "validationError": None}, case.id
        version = max(attributes_version(driven.chain.spec_for(block.header)), 2)
        state = {"headBlockHash": told, "safeBlockHash": "0x" + "00" * 32, "finalizedBlockHash": "0x" + "00" * 32}
        answer = await driven.ask(f"engine_forkchoiceUpdatedV{version}", state, None)
        assert answer["result"]["payloadStatus"]["status"] == "VALID", case.id
        valid += 1
    assert driven.chain.head.hash == bytes.fromhex(case.test["lastblockhash"][2:]), case.id
    driven.api.close()
    return valid, invalid


@pytest.mark.parametrize(("archive", "every"), [("blockchain_tests", 12), ("amsterdam/blockchain_tests", 12)])
async def test_blocks_as_payloads(archive: str, every: int) -> None:
    chosen = one_in(every)
    draft = "for_amsterdam" if archive == "blockchain_tests" else "-"
    valid = invalid = 0
    for path, tests in read_files(archive, lambda path: chosen(path) and draft not in path):
        if any(name in path for name in NOT_TOLD_APART):
            continue
        for name, test in tests.items():
            if name.startswith("_"):
                continue
            for case in cases_of(path, name, test, {}):
                judged = await _run(case)
                valid, invalid = valid + judged[0], invalid + judged[1]
    assert valid > 50, valid
    assert invalid, "the sample has invalid blocks, too"
