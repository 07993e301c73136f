"""Networks in which another program executes the blocks of one node: evmesh itself, and EthereumJS.

The folder NODE_MODULES has @ethereumjs/client (npm install @ethereumjs/client). MIXED_BLOCKS: the length of the mixed
networks with faults.
"""

import os
import shutil
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from evmesh.network.client import NodeClient
from evmesh.network.cluster import ports
from evmesh.network.cluster.readiness import wait_until
from evmesh.node.types.engines import ONLY_EVMESH
from tests.cluster.mixed_load import MixedLoad
from tests.npm import MODULES

HERE = Path(__file__).parent
MIXED_BLOCKS = int(os.environ.get("MIXED_BLOCKS", "40"))
ETHEREUMJS = MODULES / "@ethereumjs"
WITH_ETHEREUMJS = pytest.mark.skipif(
    not (ETHEREUMJS / "client").is_dir() or not shutil.which("node"),
    reason="node or EthereumJS is not there: npm install @ethereumjs/client, and name the folder by NODE_MODULES",
)


class Client:
    """A program that serves the Engine API over the genesis file of ``evmesh provision --external``."""

    def __init__(self, shell, *settings):
        self.folder = shell.state / "other"
        self.shell = shell
        shell.json("provision", "--external", str(self.folder), *settings)
        self.http_port, self.port, self.p2p_port = ports.pick_free("127.0.0.1", 3, ())
        self.url = f"http://127.0.0.1:{self.port}"
        self.process = None

    def start(self, *command):
        with (self.folder / "log").open("a") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=self.shell.environment)
        wait_until(self._listens, 60, "the client to listen")

    def _listens(self):
        if self.process.poll() is not None:  # show the log now: the fixture deletes it
            log = (self.folder / "log").read_text(errors="replace")
            pytest.fail(f"the client exited with code {self.process.returncode}:\n{log[-4000:]}", pytrace=False)
        return not ports.is_free("127.0.0.1", self.port)

    def start_evmesh(self, *program):
        files = ("--datadir", self.folder / "data", "--genesis", self.folder / "genesis.json")
        ports_ = ("--http-port", str(self.http_port), "--authrpc-port", str(self.port))
        secret = ("--jwt-secret", self.folder / "jwt.hex")
        self.start(sys.executable, *(program or ("-m", "evmesh.node")), *files, *ports_, *secret)

    def start_ethereumjs(self, changes=""):
        """``changes``: JavaScript that changes ``gas``, the prices of instructions by EIP."""
        change = self.folder / "changes.mjs"
        change.write_text(f"import {{ paramsEVM as gas }} from '{ETHEREUMJS}/evm/dist/esm/index.js'\n{changes}\n")
        program = ("node", "--import", change, ETHEREUMJS / "client/dist/esm/bin/cli.js")
        files = ("--gethGenesis", self.folder / "genesis.json", "--dataDir", self.folder / "data")
        api = ("--rpc", "--rpcPort", str(self.http_port), "--rpcEngine", "--rpcEnginePort", str(self.port))
        alone = ("--isSingleNode", "--maxPeers", "0", "--discV4=false", "--discDns=false", "--extIP", "127.0.0.1")
        secret = ("--rpcEngineAddr", "127.0.0.1", "--jwtSecret", self.folder / "jwt.hex", "--port", str(self.p2p_port))
        self.start(*program, *files, *api, *alone, *secret)

    def network(self, *settings, block_time=1):
        client = ("--client", f"n3={self.url}", "--jwt-secret", str(self.folder / "jwt.hex"))
        return self.shell.up(*client, *settings, block_time=block_time)

    def kill(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()


@pytest.fixture
def client(shell):
    made = []

    def make(*settings):
        made.append(Client(shell, *settings))
        return made[-1]

    yield make
    for one in made:
        one.kill()
        shutil.rmtree(one.folder)


def _root(ask, number):
    return ask("eth_getBlockByNumber", hex(number), False)["stateRoot"]


def _same_roots(cluster, client, height):
    other = NodeClient(f"http://127.0.0.1:{client.http_port}")
    wait_until(lambda: other.block_number() >= height, 90, f"the other client to reach #{height}")
    for number in (1, height // 2, height):
        assert len({_root(ask.call, number) for ask in (*cluster.clients, other)}) == 1, number
    other.close()


def _wait_proposed(cluster, since=1):
    """Until n3 has proposed a block that the others took."""
    address = cluster.nodes[3]["validator"].lower()
    first = cluster.clients[0]

    def proposed():
        return any(first.block(number)["miner"] == address for number in range(since, first.block_number() + 1))

    wait_until(proposed, 120, "a block of n3")


def test_evmesh_executes_for_evmesh(shell, client):
    other = client()
    other.start_evmesh()
    cluster = other.network("--name", "mixed")
    try:
        cluster.json("deploy", "examples/Counter.json", "--from", "0")
        cluster.json("call", "Counter.increment", "--from", "0", "--wait", "finalized")
        _wait_proposed(cluster)
        _same_roots(cluster, other, cluster.clients[0].block_number("finalized"))
        assert "n3 executes at " + other.url in cluster.run("status")[1]
        other.kill()
        wait_until(lambda: "does not answer" in cluster.run("status")[1], 30, "the silence to be seen")
        before = cluster.clients[0].block_number()
        wait_until(lambda: cluster.clients[0].block_number() > before + 4, 60, "the others to go on")
        assert f"its execution client at {other.url} does not answer" in cluster.run("why")[1]
        other.start_evmesh()
        _same_roots(cluster, other, cluster.clients[0].block_number())
        _wait_proposed(cluster, cluster.clients[0].block_number())
    finally:
        cluster.close()
        shell.run("down", cluster.name, "--remove", "--timeout", "3")


def test_a_client_before_osaka_includes_the_blobs_of_a_load(shell, client):
    other = client("--hardfork", "prague")
    other.start_evmesh()
    settings = ("--nodes", "1", "--client", f"n0={other.url}", "--jwt-secret", str(other.folder / "jwt.hex"))
    with closing(shell.up(*settings, block_time=1)) as network:
        report = network.json("load", "blobs", "--rate", "2", "--for", "1s", "--senders", "2")
    assert (report["sent"], report["final"]) == (2, 2)


def _live_through_faults(cluster, other, start, per_block, cells):
    """Blocks with transactions of every kind, while both sides are killed, n3 is cut off, and blocks are replaced."""
    first = cluster.clients[0]

    def wait_blocks(height):
        wait_until(lambda: first.block_number() >= height, 60 + 4 * MIXED_BLOCKS * cluster.block_seconds, f"#{height}")

    def a_while():
        wait_blocks(first.block_number() + 3)

    with MixedLoad(cluster, ("n0", "n1", "n2"), cluster.block_seconds / per_block, cells) as load:
        wait_blocks(MIXED_BLOCKS // 10)
        other.kill()
        a_while()
        start()
        wait_blocks(3 * MIXED_BLOCKS // 10)
        cluster.json("kill", "n3")
        a_while()
        cluster.json("restart", "n3")
        wait_blocks(5 * MIXED_BLOCKS // 10)
        cluster.json("partition", "n3", "/", "n0,n1,n2")
        a_while()
        cluster.json("heal")
        wait_blocks(7 * MIXED_BLOCKS // 10)
        wait_until(lambda: cluster.clients[3].block_number() >= first.block_number() - 1, 300, "n3 to catch up")
        assert cluster.json("reorg", "--depth", "2")["depth"] >= 2
        wait_blocks(MIXED_BLOCKS)
    height = first.block_number()
    wait_until(lambda: first.block_number("finalized") >= height, 120, f"#{height} to be final")
    there = NodeClient(f"http://127.0.0.1:{other.http_port}")
    for client in (*cluster.clients, there):
        wait_until(lambda client=client: client.block_number() >= height, 120, f"{client.name} to reach #{height}")
    for number in range(1, height + 1):
        assert len({_root(ask.call, number) for ask in (*cluster.clients, there)}) == 1, number
    there.close()
    receipts = {kind: [] for kind in load.sent.values()}
    for transaction, kind in load.sent.items():
        if receipt := first.receipt(transaction):
            receipts[kind].append(receipt["status"])
    print(f"{height} blocks, { ({kind: len(found) for kind, found in receipts.items()}) }, refused: {load.refused}")
    assert len(receipts) == 6
    for kind, found in receipts.items():
        assert set(found) == {"0x0" if kind == "failing" else "0x1"}, (kind, found)


def test_evmesh_beside_evmesh_survives_faults_under_load(shell, client):
    other = client()
    other.start_evmesh()
    cluster = other.network("--name", "mixed-load", "--page-port", "0")
    try:
        _live_through_faults(cluster, other, other.start_evmesh, 12, cells=True)
    finally:
        cluster.close()
        shell.run("down", cluster.name, "--remove", "--timeout", "3")


@WITH_ETHEREUMJS
def test_ethereumjs_beside_evmesh_survives_faults_under_load(shell, client):
    other = client("--hardfork", "prague")
    other.start_ethereumjs()
    cluster = other.network("--name", "mixed-load-js", "--page-port", "0", block_time=3)
    try:
        _live_through_faults(cluster, other, other.start_ethereumjs, 6, cells=False)
    finally:
        cluster.close()
        shell.run("down", cluster.name, "--remove", "--timeout", "3")


def test_bisect_finds_the_mistake_of_the_other_client(shell, client):
    other = client()
    other.start_evmesh(HERE / "client_with_bug.py", "sstore-gas-off-by-one")
    cluster = other.network("--name", "mixed-buggy")
    try:
        cluster.json("deploy", "examples/Counter.json", "--from", "0")
        done = cluster.json("call", "Counter.increment", "--from", "0", "--wait", "included")
        wait_until(lambda: cluster.clients[0].block_number() > cluster.clients[3].block_number() + 2, 60, "n3 to stop")
        assert "INVALID_GAS_USED" in cluster.run("why")[1]
        code, out, err = cluster.run("bisect", "n0", "n3")
        assert code == 3, err
        assert done["hash"] in out
        assert "gasCost: n0 20000, n3's client 20001" in out, out
    finally:
        cluster.close()
        shell.run("down", cluster.name, "--remove", "--timeout", "3")


@WITH_ETHEREUMJS
def test_ethereumjs_executes_for_evmesh(shell, client):
    other = client("--hardfork", "prague")
    other.start_ethereumjs()
    cluster = other.network("--name", "mixed-js", block_time=2)
    try:
        cluster.json("deploy", "examples/Counter.json", "--from", "0")
        cluster.json("call", "Counter.increment", "--from", "0", "--wait", "finalized")
        _wait_proposed(cluster)
        _same_roots(cluster, other, cluster.clients[0].block_number("finalized"))
    finally:
        cluster.close()
        shell.run("down", cluster.name, "--remove", "--timeout", "3")


@WITH_ETHEREUMJS
def test_bisect_finds_the_mistake_of_ethereumjs(shell, client):
    other = client("--hardfork", "prague")
    other.start_ethereumjs("gas[1679].sstoreInitEIP2200Gas = 20001  // a new slot")
    cluster = other.network("--name", "wrong-js", block_time=2)
    try:
        cluster.json("deploy", "examples/Counter.json", "--from", "0")
        done = cluster.json("call", "Counter.increment", "--from", "0", "--wait", "included")
        wait_until(lambda: cluster.clients[3].call("evmesh_consensus")["executionClient"]["refuses"], 60, "the refusal")
        # it names the latest problem: the refusal, or a wrong block that the client has built since
        wait_until(lambda: "evmesh bisect n0 n3" in cluster.run("why")[1], 60, "the client to be named as the cause")
        code, out, err = cluster.run("bisect", "n0", "n3")
        assert code == 3, err
        assert f"transaction  0 {done['hash']}" in out
        assert "refusal      Error verifying block" in out
    finally:
        cluster.close()
        shell.run("down", cluster.name, "--remove", "--timeout", "3")


@WITH_ETHEREUMJS
def test_bisect_finds_the_mistake_of_evmesh_beside_ethereumjs(shell, client):
    other = client("--hardfork", "prague")
    other.start_ethereumjs()
    cluster = other.network("--name", "right-js", block_time=2)
    try:
        cluster.json("restart", "n0", "--mutate", "sstore-gas-off-by-one")
        cluster.json("deploy", "examples/Counter.json", "--from", "0", "--node", "n1")
        done = cluster.json("call", "Counter.increment", "--from", "0", "--node", "n1", "--wait", "included")
        there = NodeClient(f"http://127.0.0.1:{other.http_port}")
        wait_until(lambda: there.receipt(done["hash"]) is not None, 60, "the other client to have it")
        there.close()
        code, out, err = cluster.run("bisect", "n0", "n3", "--client-rpc", f"http://127.0.0.1:{other.http_port}")
        assert code == 3, err
        assert f"transaction  0 {done['hash']}" in out
        assert "gasUsed: n0 0xafa8, n3's client 0xafa7" in out
        assert "instruction  SSTORE" in out
    finally:
        cluster.close()
        shell.run("down", cluster.name, "--remove", "--timeout", "3")


def test_bft_needs_nodes_of_evmesh(shell, client):
    other = client()
    code, _, err = shell.run(
        "up",
        "-d",
        "--consensus",
        "bft",
        "--client",
        "n3=http://127.0.0.1:1",
        "--jwt-secret",
        str(other.folder / "jwt.hex"),
    )
    assert code == 2
    assert ONLY_EVMESH in err
    manual = Path(__file__).parents[2] / "network" / "docs" / "CLIENTS.md"
    assert ONLY_EVMESH in " ".join(manual.read_text("utf-8").split())
