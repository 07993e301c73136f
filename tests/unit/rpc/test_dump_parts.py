"""evmesh_dumpStatePart: the parts of a dump belong together, whatever happens between two requests."""

import gzip
import json

import pytest

from evmesh.node.rpc import dump_parts
from tests.unit.rpc.test_dev_ledger import EMITS, OTHER, SOMEBODY, pay
from tests.unit.rpc.test_dev_ledger import dev as dev

METHOD = "evmesh_dumpStatePart"


@pytest.fixture(autouse=True)
def small_parts(monkeypatch):
    monkeypatch.setattr(dump_parts, "PART_BYTES", 100)


async def with_the_rest(dev, part):
    texts = [part["text"]]
    while part["next"] is not None:
        part = await dev.ask(METHOD, part["next"])
        texts.append(part["text"])
    assert {len(text) for text in texts[:-1]} == {100}
    return "".join(texts)


@pytest.mark.parametrize(
    "changes",
    [
        [],
        [("anvil_setStorageAt", OTHER, "0x1", "0x" + "09" * 32), ("anvil_setBalance", SOMEBODY, "0x5")],
        [("anvil_rollback", 2), ("anvil_mine", 3)],
        [("anvil_reset",), ("evm_mine",)],
    ],
    ids=["none", "cheats", "rollback", "reset"],
)
async def test_the_parts_are_the_dump_at_the_time_of_the_first_request(dev, rpc, changes):
    await dev.ask("anvil_setCode", OTHER, EMITS)
    storage = {f"0x{slot:064x}": f"0x{slot + 7:064x}" for slot in range(3)}
    for slot, value in storage.items():
        await dev.ask("anvil_setStorageAt", OTHER, slot, value)
    sent = [await pay(dev, rpc) for _ in range(3)]
    whole = gzip.decompress(bytes.fromhex((await dev.ask("anvil_dumpState"))[2:])).decode()
    first = await dev.ask(METHOD)
    for change in changes:
        await dev.ask(*change)
    assert await with_the_rest(dev, first) == whole
    document = json.loads(whole)
    assert document["accounts"][OTHER] == {"nonce": 0, "balance": "0x0", "code": EMITS, "storage": storage}
    assert [entry["info"]["transaction_hash"] for entry in document["transactions"]] == sent


@pytest.mark.parametrize(
    "changes", [[("anvil_rollback", 2)], [("anvil_rollback", 2), ("anvil_mine", 3)], [("anvil_reset",)]]
)
async def test_a_dump_that_has_waited_for_its_worker_has_the_blocks_of_its_head(dev, rpc, changes):
    for _ in range(3):
        await pay(dev, rpc)
    whole = gzip.decompress(bytes.fromhex((await dev.ask("anvil_dumpState"))[2:]))
    parts = dump_parts.dump_parts(dev.chain, dev.chain.head)
    for change in changes:
        await dev.ask(*change)
    assert json.loads(b"".join(part.text for part in parts)) == json.loads(whole)


async def test_a_cursor_works_once(dev):
    cursor = (await dev.ask(METHOD))["next"]
    await dev.ask(METHOD, cursor)
    assert "start the dump again" in (await dev.error(METHOD, cursor))["message"]


async def test_a_node_forgets_the_oldest_of_too_many_dumps(dev):
    oldest, *others = [await dev.ask(METHOD) for _ in range(dump_parts.OPEN_DUMPS_MAX + 1)]
    assert "too old" in (await dev.error(METHOD, oldest["next"]))["message"]
    assert len({await with_the_rest(dev, first) for first in others}) == 1
