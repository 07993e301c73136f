"""A load: moments that wait for nobody, nonces without gaps, a chain that is watched, receipts."""

import asyncio
import random
from collections import Counter
from contextlib import asynccontextmanager

import pytest
from aiohttp import web

from evmesh.network.accounts import derive_accounts
from evmesh.network.failures import Failure
from evmesh.network.load import run
from evmesh.network.load.chain_watch import ChainWatch
from evmesh.network.load.contracts import bundled
from evmesh.network.load.generator import CONNECTIONS, Generator, LoadClient, Pace, Shot, Target, open_session
from evmesh.network.load.workloads import KINDS, SENDER_PATH, blobs, compute, deploys, signed, transfers
from evmesh.network.wallet import Fees
from evmesh.node.forks import amsterdam, osaka
from evmesh.node.state.genesis_state import GenesisAccount
from evmesh.node.types.blobs import decode_wrapped
from evmesh.node.types.transactions import decode
from tests.unit.execution.world import World, contract, transaction
from tests.unit.network.test_load_report import seen

SENDERS = derive_accounts(b"\x05" * 64, 3, SENDER_PATH)


class StandIn:
    """Answers JSON-RPC as the test says; a real server on a real socket."""

    def __init__(self, answer, nonce="0x0"):
        self.answer = answer
        self.nonce = nonce
        self.taken = []
        self.requests = 0

    @asynccontextmanager
    async def serve(self):
        app = web.Application()
        app.router.add_post("/", self._handle)
        runner = web.AppRunner(app)
        await runner.setup()
        site = web.TCPSite(runner, "127.0.0.1", 0)
        await site.start()
        port = site._server.sockets[0].getsockname()[1]
        async with open_session() as session:
            yield LoadClient(session, Target("n0", f"http://127.0.0.1:{port}/"))
        await runner.cleanup()

    async def _handle(self, request):
        self.requests += 1
        body = await request.json()
        if isinstance(body, list):
            return web.json_response([await self._response(item) for item in body])
        return web.json_response(await self._response(body))

    async def _response(self, call):
        is_nonce = call["method"] == "eth_getTransactionCount"
        result = self.nonce if is_nonce else await self.answer(call["method"], call["params"])
        if isinstance(result, Exception):
            return {"id": call["id"], "jsonrpc": "2.0", "error": {"code": -32000, "message": str(result)}}
        return {"id": call["id"], "jsonrpc": "2.0", "result": result}


async def accept(method, params):
    return "0x00"


def test_no_answer_holds_up_the_next_transaction():
    async def story():
        everything_is_here = asyncio.Event()
        arrived = []

        async def answer(method, params):
            arrived.append(params[0])
            if len(arrived) == 12:
                everything_is_here.set()
            await everything_is_here.wait()  # a closed loop would never get so far
            return "0x00"

        async with StandIn(answer).serve() as client:
            generator = Generator([client], SENDERS, [("transfers", transfers())], 1337, Pace(600, 0.02))
            await generator.run()
        return generator

    generator = asyncio.run(story())
    assert len(generator.shots) == 12
    assert [round((shot.due - generator.began) * 600) for shot in generator.shots] == list(range(12))
    assert all(shot.acknowledged >= shot.started >= shot.due for shot in generator.shots)


async def test_a_late_generator_sends_while_it_signs():
    signed_at_arrival = []

    async def answer(method, params):
        signed_at_arrival.append(len(generator.shots))
        return "0x00"

    async with StandIn(answer).serve() as client:
        pace = Pace(1_000_000, 0.002)  # no machine keeps this rate
        generator = Generator([client], SENDERS, [("transfers", transfers())], 1337, pace)
        await generator.run()
    assert len(signed_at_arrival) == pace.count
    assert max(made - arrived for arrived, made in enumerate(signed_at_arrival)) < pace.count // 4


async def test_waiting_for_a_connection_is_latency_and_no_reason_to_send_again(monkeypatch):
    monkeypatch.setattr("evmesh.network.load.generator.CONNECTIONS", 2)
    monkeypatch.setattr("evmesh.network.load.generator.REQUEST_SECONDS", 3.0)
    arrived = []

    async def answer(method, params):
        arrived.append(params[0])
        await asyncio.sleep(0.1)  # four seconds for all
        return "0x00"

    async with StandIn(answer).serve() as client:
        generator = Generator([client], SENDERS, [("transfers", transfers())], 1337, Pace(8000, 0.01))
        await generator.run()
    assert (len(arrived), sum(shot.resent for shot in generator.shots)) == (80, 0)


async def test_the_watch_does_not_wait_behind_the_transactions():
    busy, looked = asyncio.Event(), asyncio.Event()
    held = []

    async def answer(method, params):
        if method == "eth_sendRawTransaction":
            held.append(params[0])
            if len(held) == CONNECTIONS:
                busy.set()
            await looked.wait()
        return "0x7"

    async with StandIn(answer).serve() as client:
        generator = Generator([client], SENDERS, [("transfers", transfers())], 1337, Pace(2000 * CONNECTIONS, 0.001))
        sending = asyncio.create_task(generator.run())
        await busy.wait()
        try:
            assert await client.call("eth_blockNumber") == "0x7"
            assert len(held) == CONNECTIONS
        finally:
            looked.set()
            await sending


async def test_transactions_that_wait_for_a_node_go_to_the_next_one_when_it_is_silent(monkeypatch):
    monkeypatch.setattr("evmesh.network.load.generator.CONNECTIONS", 2)
    monkeypatch.setattr("evmesh.network.load.generator.REQUEST_SECONDS", 3.0)
    ended = asyncio.Event()
    unanswered = []

    async def hold(method, params):
        unanswered.append(params[0])
        await ended.wait()

    async with StandIn(hold).serve() as silent, StandIn(accept).serve() as other:
        generator = Generator([silent, other], SENDERS[:1], [("transfers", transfers())], 1337, Pace(1000, 0.01))
        await generator.run()
        ended.set()
    assert len(unanswered) == 2, "each further request would take the whole time limit"
    assert all(shot.acknowledged for shot in generator.shots)


@pytest.mark.parametrize("first_answer", ["0x2", ValueError("the node is syncing")])
async def test_nonces_come_from_the_node_that_is_furthest_ahead(first_answer):
    senders = derive_accounts(b"\x05" * 64, 70, SENDER_PATH)  # more than one batch
    async with StandIn(accept, first_answer).serve() as behind, StandIn(accept, "0x7").serve() as ahead:
        generator = Generator([behind, ahead], senders, [("transfers", transfers())], 1337, Pace(7000, 0.01))
        await generator.run()
    assert [shot.nonce for shot in generator.shots] == [7] * 70


async def test_a_load_that_gets_no_nonces_says_why():
    async with StandIn(accept, ValueError("the node is syncing")).serve() as client:
        with pytest.raises(Failure, match="n0: the node is syncing"):
            await Generator([client], SENDERS, [("transfers", transfers())], 1337, Pace(1, 1)).run()


def test_a_refused_nonce_is_used_again():
    async def story():
        seen = []

        async def answer(method, params):
            nonce = decode(bytes.fromhex(params[0][2:])).nonce
            seen.append(nonce)
            return ValueError("txpool is full") if len(seen) == 2 else "0x00"

        async with StandIn(answer).serve() as client:
            generator = Generator([client], SENDERS[:1], [("transfers", transfers())], 1337, Pace(4, 1.25))
            await generator.run()
        return seen, generator

    seen, generator = asyncio.run(story())
    assert sorted(seen) == [0, 1, 1, 2, 3]
    assert [shot.refusal for shot in generator.shots if shot.refusal] == ["txpool is full"]


def test_what_a_dead_node_had_taken_goes_to_another():
    async def story():
        one, other = StandIn(accept), StandIn(accept)
        handed = []

        async def note(method, params):
            handed.append(params[0])
            return "0x00"

        other.answer = note
        async with one.serve() as first, other.serve() as second:
            generator = Generator([first, second], SENDERS[:1], [("transfers", transfers())], 1337, Pace(100, 0.03))
            await generator.run()
            await generator.repeat_lost(lambda identity: False)
            assert not handed  # nobody was away
            first.away_at = generator.shots[-1].acknowledged + 1
            await generator.repeat_lost(lambda identity: identity == generator.shots[0].hash)
        return handed, generator

    handed, generator = asyncio.run(story())
    assert [decode(bytes.fromhex(raw[2:])).nonce for raw in handed] == [1, 2]
    assert [shot.resent for shot in generator.shots] == [0, 1, 1]


async def test_a_transaction_may_be_refused_while_others_are_sent_again():
    second_came, sent_again = asyncio.Event(), asyncio.Event()

    async def answer(method, params):
        if decode(bytes.fromhex(params[0][2:])).nonce == 1:
            second_came.set()
            await sent_again.wait()
            return ValueError("already known")
        if client.away_at:
            sent_again.set()
            await sending
        return "0x00"

    async with StandIn(answer).serve() as client:
        generator = Generator([client], SENDERS[:1], [("transfers", transfers())], 1337, Pace(4, 0.5))
        sending = asyncio.create_task(generator.run())
        await second_came.wait()
        first, second = generator.shots
        while first.acknowledged is None:  # noqa: ASYNC110 (a shot has no event)
            await asyncio.sleep(0.01)
        client.away_at = first.acknowledged + 1
        await generator.repeat_lost(lambda identity: identity == second.hash)
    assert (first.resent, second.refusal) == (1, "already known")


async def test_a_cancelled_load_leaves_no_request_behind():
    came, ended = asyncio.Event(), asyncio.Event()

    async def answer(method, params):
        came.set()
        await ended.wait()
        return "0x00"

    async with StandIn(answer).serve() as client:
        generator = Generator([client], SENDERS[:1], [("transfers", transfers())], 1337, Pace(1, 1000))
        sending = asyncio.create_task(generator.run())
        await came.wait()
        sending.cancel()
        await asyncio.wait([sending])
        left = [task for task in asyncio.all_tasks() if task.get_coro().__qualname__ == "Generator._send"]
        ended.set()
    assert left == []


def test_a_watch_sees_blocks_replaced_and_final():
    def block(number, name, parent, *transactions):
        return {
            "number": hex(number),
            "hash": name,
            "parentHash": parent,
            "gasUsed": "0x5208",
            "transactions": list(transactions),
        }

    chain = {5: block(5, "a5", "a4"), "finalized": block(4, "a4", "a3")}

    async def answer(method, params):
        if method == "eth_blockNumber":
            return hex(max(key for key in chain if key != "finalized"))
        key = params[0] if params[0] == "finalized" else int(params[0], 16)
        return chain.get(key)

    async def story():
        async with StandIn(answer).serve() as client:
            watch = ChainWatch(client)
            await watch._look()
            chain[6] = block(6, "a6", "a5", "0xt1", "0xt2")
            await watch._look()
            assert set(watch.included) == {"0xt1", "0xt2"}
            chain[6] = block(6, "b6", "a5", "0xt1")  # undone, and another one in its place
            chain[7] = block(7, "b7", "b6")
            await watch._look()
            assert (watch.undone, set(watch.included), set(watch.final)) == (1, {"0xt1"}, set())
            chain[8] = block(8, "b8", "b7", "0xt2")
            chain["finalized"] = chain[7]
            await watch._look()
            assert watch.finalized == 7
            # another branch, on which what stood at 10 stands at 9 already; and one that is only shorter
            chain[9], chain[10] = block(9, "b9", "b8"), block(10, "b10", "b9", "0xt3")
            await watch._look()
            chain[9], chain[10] = block(9, "c9", "b8", "0xt3"), block(10, "c10", "c9")
            await watch._look()
            assert "0xt3" in watch.included
            del chain[10]
            await watch._look()
            assert (max(watch.blocks), "0xt3" in watch.included) == (9, True)
            chain["finalized"] = chain[9]
            chain[10] = block(10, "d10", "c9")
            await watch._look()
        return watch

    watch = asyncio.run(story())
    assert set(watch.final) == {"0xt1", "0xt2", "0xt3"}
    assert set(watch.included) == {"0xt1", "0xt2", "0xt3"}
    assert watch.finalized == 9


@pytest.mark.parametrize("blocks_in_a_response", [1000, 10])
async def test_a_watch_reads_many_blocks_with_few_requests(blocks_in_a_response):
    head, given = 0, Counter()

    async def answer(method, params):
        if method == "eth_blockNumber":
            return hex(head)
        given[node.requests] += 1
        if given[node.requests] > blocks_in_a_response:
            return Exception("response too large")
        number = head if params[0] == "finalized" else int(params[0], 16)
        return {"number": hex(number), "hash": number, "parentHash": number - 1, "gasUsed": "0x0", "transactions": []}

    node = StandIn(answer)
    async with node.serve() as client:
        watch = ChainWatch(client)
        await watch._look()
        head = 200
        await watch._look()
    assert list(watch.blocks) == list(range(201))
    assert node.requests < 30


@pytest.mark.parametrize(
    ("each", "blocks_in_a_response", "requests"), [(1, 1000, 2), (1, 10, 10), (500, 1000, 50), (1500, 1000, 100)]
)
async def test_the_receipts_of_small_blocks_are_read_with_few_requests(each, blocks_in_a_response, requests):
    """Each of the 100 blocks has one transaction of the load, and ``each`` in all. Those of odd blocks have failed."""
    given = Counter()

    async def answer(method, params):
        given[node.requests] += 1
        if given[node.requests] > blocks_in_a_response:
            return Exception("response too large")
        own = {"transactionHash": params[0], "status": hex(int(params[0], 16) % 2 == 0)}
        return [own, {"transactionHash": "other", "status": "0x0"}]

    node = StandIn(answer)
    async with node.serve() as client:
        watch = ChainWatch(client)
        for number in range(100):
            watch._take(seen(number, 0.0, hex(number), *["other"] * (each - 1)))
        shots = [Shot(number, "transfers", 0, 0, 0.0, number, hex(number)) for number in range(100)]
        assert await run._check_receipts([client], [watch], shots) == (50, 0)
    assert node.requests == requests


@pytest.mark.parametrize(("second_has", "counts"), [({"0x0", "0x1", "0x2"}, (3, 0)), ({"0x0", "0x1"}, (2, 1))])
async def test_receipts_that_one_node_does_not_give_are_read_from_another(second_has, counts):
    def node_with(blocks):
        async def answer(method, params):
            return [{"transactionHash": params[0], "status": "0x0"}] if params[0] in blocks else Exception("pruned")

        return StandIn(answer).serve()

    async def unavailable(method, params):
        raise web.HTTPServiceUnavailable

    async with StandIn(unavailable).serve() as dead, node_with({"0x0"}) as first, node_with(second_has) as second:
        clients = [dead, first, second]
        watches = [ChainWatch(client) for client in clients]
        for watch in watches:
            for number in range(3):
                watch._take(seen(number, 0.0, hex(number)))
        shots = [Shot(number, "transfers", 0, 0, 0.0, number, hex(number)) for number in range(4)]
        assert await run._check_receipts(clients, watches, shots) == counts


async def test_waiting_for_finality_does_not_look_again_at_final_transactions(monkeypatch):
    class Counting(dict):
        def __contains__(self, transaction):
            asked[transaction] += 1
            return super().__contains__(transaction)

    def report(what, count):
        counts.append(count)
        if len(counts) == 3:
            watch.final["late"] = 0.0

    monkeypatch.setattr(run, "LOOK_SECONDS", 0)
    asked, counts = Counter(), []
    watch = ChainWatch(LoadClient(None, Target("n0", "")))
    watch.final = Counting(early=0.0)
    shots = [Shot(0, "transfers", 0, 0, 0.0, 0, name, acknowledged=0.0) for name in ("early", "late")]
    await run._settle(shots, [watch], 60, report)
    assert (asked["early"], counts) == (1, [1, 1, 1, 2])


@pytest.mark.parametrize("draw", [transfers(), deploys(), blobs()])
def test_what_is_signed_can_be_read(draw):
    import random

    order = draw(random.Random(1), SENDERS)
    identity, raw = signed(order, SENDERS[0], 7, 31337, Fees(10**9, 1))
    transaction = decode(decode_wrapped(raw)[0] if order.blob else raw)
    assert (transaction.hash, transaction.sender, transaction.nonce) == (identity, SENDERS[0].address, 7)
    if order.blob:
        assert decode_wrapped(raw)[1].holds()


def test_every_kind_has_a_name():
    assert KINDS == ("transfers", "token", "contention", "compute", "deploys", "blobs")


@pytest.mark.parametrize("spec", [osaka.SPEC, amsterdam.SPEC], ids=lambda spec: spec.name)
def test_a_call_of_compute_uses_its_gas(spec):
    order = compute(contract(7))(random.Random(1), ())
    alloc = {source.address: GenesisAccount(nonce=1, code=b"\0") for source in amsterdam.SPEC.requests[-2:]}
    world = World({order.to: GenesisAccount(nonce=1, code=bundled("Work").runtime_code)} | alloc, spec)
    call = transaction(to=order.to, value=0, gas_limit=1_000_000, data=order.data)
    receipt = world.extend(call).result.receipts[0]
    assert receipt.status_or_root == 1
    assert receipt.cumulative_gas_used > 1_000_000 - 250_000 - 21_000
