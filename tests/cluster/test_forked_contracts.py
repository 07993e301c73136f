"""Contracts of another chain work on four nodes that continue from its state, with the same results as there."""

import pytest

from evmesh.network.lab.net import Contract
from evmesh.network.load.contracts import load_artifact
from tests.npm import MODULES

UNISWAP = MODULES / "@uniswap" / "v2-core" / "build"
RESERVE = 10**21


def compiled(name):
    """A contract of Uniswap V2, as its makers have compiled it."""
    if not UNISWAP.is_dir():
        pytest.skip(f"{UNISWAP} is not there: npm install @uniswap/v2-core")
    return load_artifact(str(UNISWAP / f"{name}.json"))


class Market:
    """Two tokens and the pair that exchanges them, on any network that has them."""

    def __init__(self, net, tokens, pair):
        self.net, self.places = net, (tokens, pair)
        self.tokens = [Contract(net, token, load_artifact("DemoToken")) for token in tokens]
        self.pair = Contract(net, pair, compiled("UniswapV2Pair"))

    def on(self, net):
        return Market(net, *self.places)

    def swap(self, who, paid, amount, node=0):
        """Pay with one token, take as much of the other as the pair gives for it. The hashes of both transactions."""
        there, here = self.reserves(node)[1 - paid], self.reserves(node)[paid]
        taken = there * amount * 997 // (here * 1000 + amount * 997)
        to = self.net.accounts[who].address
        sent = [self.tokens[paid].send("transfer", self.pair.address, amount, sender=who, node=node)]
        self.net.wait_included(sent[0], node)
        with pytest.raises(Exception, match="UniswapV2: K"):
            self.pair.send("swap", *((0, taken + 1) if paid == 0 else (taken + 1, 0)), to, b"", sender=who, node=node)
        sent.append(self.pair.send("swap", *((0, taken) if paid == 0 else (taken, 0)), to, b"", sender=who, node=node))
        self.net.wait_included(sent[1], node)
        return sent

    def reserves(self, node=0):
        return self.pair.read("getReserves", node=node)[:2]

    def holdings(self, node=0):
        who = [*(account.address for account in self.net.accounts[:4]), self.pair.address]
        return [[token.read("balanceOf", one, node=node) for one in who] for token in self.tokens]


@pytest.fixture(scope="module")
def origin(evmesh_start):
    """The other chain: a pair of Uniswap V2 with two tokens, which accounts 0 to 3 have."""
    net = evmesh_start(nodes=1, consensus="instant")
    factory = net.deploy(compiled("UniswapV2Factory"), net.accounts[0].address)
    tokens = sorted((net.deploy("DemoToken", 10**24) for _ in range(2)), key=lambda token: token.address)
    net.wait_included(factory.send("createPair", *(token.address for token in tokens)))
    pair = bytes.fromhex(factory.read("getPair", *(token.address for token in tokens))[2:])
    market = Market(net, [token.address for token in tokens], pair)
    for token, share in zip(tokens, (1, 3), strict=True):
        for who in (pair, *(account.address for account in net.accounts[1:4])):
            net.wait_included(token.send("transfer", who, share * RESERVE))
    net.wait_included(market.pair.send("mint", net.accounts[0].address))
    yield market
    net.close()


def gas_of(net, sent):
    return [int(net[0].client.receipt(one)["gasUsed"], 16) for one in sent]


@pytest.mark.timeout(300)
def test_a_swap_gives_what_it_gives_on_the_other_chain(start_network, origin):
    net = start_network(fork_url=origin.net[0].url, fork_cache=False)
    market = origin.on(net)
    assert market.reserves() == origin.reserves() == [RESERVE, 3 * RESERVE]
    here = [market.swap(1, 0, 10**18, node=1)]
    net.wait_included(here[0][-1], 2)  # the second swap computes its price from the reserves on node 2
    here.append(market.swap(2, 1, 5 * 10**18, node=2))
    there = [origin.swap(1, 0, 10**18), origin.swap(2, 1, 5 * 10**18)]
    assert net.same_state()
    for node in range(4):
        assert market.holdings(node) == origin.holdings()
        assert market.reserves(node) == origin.reserves()
    assert [gas_of(net, sent) for sent in here] == [gas_of(origin.net, sent) for sent in there]


@pytest.mark.timeout(300)
def test_swaps_on_both_sides_of_a_split_come_together(start_network, origin):
    net = start_network(fork_url=origin.net[0].url, fork_cache=False, consensus="pos", block_time=1)
    market = origin.on(net)
    before = origin.reserves()
    net.wait_blocks(1)
    net.split([0], [1, 2, 3])
    alone = market.swap(1, 0, 10**18, node=0)
    replaced = net[0].client.receipt(alone[1])["blockHash"]
    others = market.swap(2, 1, 10**18, node=1)
    assert market.reserves(0) != market.reserves(1) != before
    net.heal()
    for sent in (*others, *alone):
        net.wait_finalized(sent)
    assert net.same_state()
    assert net[0].client.receipt(alone[1])["blockHash"] != replaced
