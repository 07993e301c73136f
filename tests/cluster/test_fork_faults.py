"""The other chain's node is slow, wrong, busy, pruned or silent: values are right or missing, and blocks go on."""

import mmap
import os
import shutil
import threading
import urllib.request
from contextlib import closing, suppress
from pathlib import Path

import pytest

from evmesh.network import snapshot
from evmesh.network.client import RpcError
from evmesh.network.cluster import companion
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import BadInput
from evmesh.network.lab.net import Contract
from evmesh.network.load.contracts import load_artifact
from tests.cluster.other_chain import KEY, Relay

CAUSES = {
    "wrong": "eth_getProof.*another (nonce or balance|value)",
    "busy": "eth_getProof: HTTP 429",
    "pruned": "eth_getProof: missing trie node",
    "silent": "eth_getProof: no connection",
}


@pytest.mark.timeout(300)
def test_values_are_right_or_missing_and_blocks_go_on(start_network, origin):
    with Relay(origin[0].url) as relay:
        net = start_network(fork_url=relay.url, fork_cache=False, fork_retries=1)
        token = Contract(net, origin.token.address, load_artifact("DemoToken"))

        relay.seconds = 3.0
        told = []
        asks = threading.Thread(target=lambda: told.append(token.read("balanceOf", net.accounts[1].address, node=1)))
        asks.start()
        net.wait_included(net.send(0, 2, value=1, node=0))
        net.wait_blocks(2)
        assert told == [], "blocks do not wait for a value"
        asks.join()
        assert told == [500]
        relay.seconds = 0.0

        for number, (fault, cause) in enumerate(CAUSES.items()):
            relay.fault = fault
            unknown = "0x" + f"{number + 1:02x}" * 20
            with pytest.raises(RpcError, match=rf"http://127\.0\.0\.1:\d+: {cause}") as refused:
                net[number].rpc("eth_getBalance", unknown, "latest")
            assert KEY not in str(refused.value)
            # it writes a slot that nobody has read, so it waits; the next one does not
            waits = net.send(1, token.address, data=transfer_to(token, number), gas=100_000, node=number)
            net.wait_included(net.send(0, 2, value=1, node=3))
            assert net[0].client.receipt(waits) is None
            relay.fault = ""
            net.wait_included(waits, 3)
            assert token.read("balanceOf", bytes((number + 9,)) * 20, node=3) == 7
        assert net.same_state()


def transfer_to(token, number):
    return token.artifact.function("transfer").call_data([bytes((number + 9,)) * 20, 7])


@pytest.mark.timeout(300)
def test_a_key_stays_in_one_file(shell, origin, tmp_path):
    with Relay(origin[0].url) as relay:
        flags = ("--fork-url", relay.url, "--fork-header", f"X-Key: {KEY}", "--fork-retries", "0", "--dev")
        # the user's cache may know block 1 from an earlier relay with the same port
        cluster = shell.up(*flags, "--no-fork-cache", "--name", "secret", "--page-port", "0")
        texts = {"up": str(cluster.started)}
        try:
            run = RunDirectory(cluster.run_dir)
            forking = {"forking": {"jsonRpcUrl": relay.url + "/other", "blockNumber": 1}}
            cluster.clients[0].call("anvil_reset", forking)
            own, other = f"/v2/{KEY}", f"/v2/{KEY}/other"
            assert {(own, KEY), (other, None)} == set(relay.headers), "headers are for the URLs of the user"
            relay.fault = "pruned"  # its message has the URL
            for client in cluster.clients:
                with pytest.raises(RpcError) as refused:
                    client.call("eth_getBalance", "0x" + "77" * 20, "latest")
                texts["error"] = str(refused.value)
            relay.fault = "busy"
            with pytest.raises(RpcError) as refused:
                cluster.clients[0].call("anvil_reset", {"forking": {"jsonRpcUrl": relay.url + "/third"}})
            texts["reset"] = str(refused.value)
            for command in (("status",), ("why",), ("env",), ("logs", "n0")):
                texts[command[0]] = str(cluster.run(*command, "--json")) + str(cluster.run(*command))
            for path in ("/", "/api/snapshot"):
                with urllib.request.urlopen(cluster.started["page"].rstrip("/") + path) as response:
                    texts[f"page {path}"] = response.read().decode()
            snapshot.save(run, tmp_path / "saved")
            loaded = snapshot.load(tmp_path / "saved", "loaded", 0, 0)
            texts |= {
                str(path): path.read_bytes().decode("latin-1")
                for folder in (run.path, loaded.path)
                for path in folder.rglob("*")
                if path.is_file()
            }
            records = (*run.running().values(), *(companion.record_of(run, name) for name in companion.COMPANIONS))
            for record in filter(None, records):
                with suppress(OSError):  # not all systems have it
                    texts[f"process {record.pid}"] = Path(f"/proc/{record.pid}/cmdline").read_text()
        finally:
            cluster.close()
            shell.run("down", "secret", "--remove", "--timeout", "3")
    holders = sorted(name for name, text in texts.items() if KEY in text)
    assert all(name.endswith("source.json") and "secret" in name for name in holders), holders
    assert len(holders) == 2


@pytest.mark.timeout(300)
def test_without_regular_blocks_a_transaction_waits_quietly_until_the_other_chain_is_back(start_network, origin):
    with Relay(origin[0].url) as relay:
        net = start_network(fork_url=relay.url, fork_cache=False, fork_retries=0, dev=True, mining=False)
        token = Contract(net, origin.token.address, load_artifact("DemoToken"))
        relay.fault = "busy"
        waits = net.send(1, token.address, data=transfer_to(token, 0), gas=100_000, node=2)
        net[0].rpc("evm_setAutomine", True)
        asked, before = relay.calls["eth_getProof"], decisions_of(net)
        net.wait_until(lambda: relay.calls["eth_getProof"] > asked + 16, 30)
        assert decisions_of(net) - before < 5, "no decision for each attempt"
        relay.fault = ""
        net.wait_included(waits, 3)


def decisions_of(net):
    return int(net[0].rpc("evmesh_status")["decided"]["number"], 16)


def test_a_cache_that_cannot_be_used_is_named(start_network, origin, tmp_path, monkeypatch):
    settings = {"nodes": 1, "fork_url": origin[0].url, "fork_block_number": origin[0].block_number()}
    start_network(fork_cache=str(tmp_path / "damaged"), **settings).close()
    (data,) = (tmp_path / "damaged").glob("*/data.mdb")
    shutil.copytree(tmp_path / "damaged", tmp_path / "short")
    os.truncate(tmp_path / "short" / data.parent.name / data.name, 2 * mmap.PAGESIZE)  # only the root pages are left
    data.write_text("version https://git-lfs.github.com/spec/v1\n")  # a checkout without Git LFS
    (tmp_path / "file").touch()
    (tmp_path / "loop").symlink_to("loop")
    for name in ("damaged", "short", "file", "loop"):
        with pytest.raises(BadInput, match=f"cache.*cannot be used.*{name}") as caught:
            start_network(fork_cache=str(tmp_path / name), **settings)
        assert "--fork-cache" in caught.value.hint
    monkeypatch.setenv("EVMESH_CACHE_DIR", str(tmp_path / "file"))
    with pytest.raises(BadInput, match="cannot be used") as caught:
        start_network(**settings)
    assert "EVMESH_CACHE_DIR" in caught.value.hint


def test_a_truncated_copy_of_the_state_is_named(origin, shell, tmp_path):
    with closing(shell.up("--nodes", "1", "--fork-url", origin[0].url, "--no-fork-cache")) as network:
        shell.json("down", network.name)
        os.truncate(Path(network.run_dir, "remote", "facts", "data.mdb"), 2 * mmap.PAGESIZE)
        save = ("snapshot", "save", str(tmp_path / "saved"), "--network", network.name)
        for words in (save, ("up", "-d", "--resume", "--name", network.name)):
            code, _, err = shell.run(*words)
            assert (code, "the database is damaged" in err, "Traceback" in err) == (1, True, False), err
            assert "from a backup" in err
