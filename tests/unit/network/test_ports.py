"""Free ports: networks that start at the same time never choose the same one."""

import shutil
import socket
import subprocess
import sys
from dataclasses import replace

import pytest

from evmesh.network.cluster import ports
from evmesh.network.failures import Busy
from evmesh.network.manifest import Manifest
from evmesh.network.manifest_values import NODES_MAX
from evmesh.network.provision import choose_places
from evmesh.node.runtime.platform import port_holder, system

HOST = "127.0.0.1"


@pytest.mark.parametrize("host", [HOST, "0.0.0.0"])
def test_a_chosen_port_is_not_chosen_again_before_its_server_listens(monkeypatch, host):
    (port,) = ports.pick_free(host, 1)
    monkeypatch.setattr(ports, "DYNAMIC_RANGE", range(port, port + 2000))
    monkeypatch.setattr(ports._CHANCE, "randrange", lambda count: 0)
    assert ports.pick_free(HOST, 1) != [port]
    assert ports.is_free(host, port)
    with socket.create_server((host, port)):
        assert not ports.is_free(host, port)


def test_a_reserved_port_is_taken_if_there_is_no_other(monkeypatch):
    (port,) = ports.pick_free(HOST, 1)
    monkeypatch.setattr(ports, "DYNAMIC_RANGE", range(port, port + 1))
    assert ports.pick_free(HOST, 1) == [port]
    with pytest.raises(Busy, match="too few ports are free"):
        ports.pick_free(HOST, 2)


def test_there_are_ports_for_the_links_of_the_largest_network(monkeypatch):
    monkeypatch.setattr(ports, "_reserve", lambda host, port: True)  # other tests need the real ones
    links = NODES_MAX * (NODES_MAX - 1)
    taken = ports.DYNAMIC_RANGE[::2]
    chosen = set(ports.pick_free(HOST, links, taken))
    assert len(chosen) == links
    assert chosen <= set(ports.DYNAMIC_RANGE) - set(taken)


@pytest.mark.parametrize("host", [HOST, "0.0.0.0"])
def test_a_port_is_in_use_although_the_system_would_share_it(monkeypatch, host):
    """macOS lets one program listen on 127.0.0.1 and another on 0.0.0.0. Linux does that with SO_REUSEPORT."""
    plain = ports._socket

    def sharing(*arguments):
        made = plain(*arguments)
        made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        return made

    (port,) = ports.pick_free(HOST, 1)
    monkeypatch.setattr(ports, "_socket", sharing)
    monkeypatch.setattr(port_holder, "PORTS_CAN_BE_SHARED", True)
    with socket.socket() as other:
        other.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        other.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        other.bind((HOST, port))
        other.listen()
        assert not ports.is_free(host, port)
    assert ports.is_free(host, port)


def test_a_start_does_not_check_ports_that_another_has_claimed(monkeypatch):
    """On macOS a check takes the port for a moment, so the other network's node could fail to get it."""
    (claimed,) = ports.pick_free(HOST, 1)
    manifest = replace(Manifest(), nodes=1, port=0, p2p_port=claimed)  # as if this were the default
    checked, is_free = [], ports.is_free
    monkeypatch.setattr(ports, "is_free", lambda host, port: checked.append(port) or is_free(host, port))
    with socket.socket(type=socket.SOCK_DGRAM) as claim:
        claim.bind((HOST, claimed))
        places, note = choose_places(manifest)
    assert places["n0"].p2p_port != claimed
    assert "using free ports" in note
    assert claimed not in checked


@pytest.mark.skipif(not (system.HAS_PROC or shutil.which("lsof")), reason="needs /proc or lsof")
@pytest.mark.parametrize(
    "secret", [("--fork-url", "https://rpc.test/SECRET"), ("-m", "SECRET words"), ("wss://rpc.test/SECRET", "SECRET")]
)
def test_the_user_of_a_port_is_shown_without_its_options_and_urls(tmp_path, secret):
    (tmp_path / "hardhat").write_text(
        "import socket, sys\n"
        "server = socket.create_server(('127.0.0.1', 0))\n"
        "print(server.getsockname()[1], flush=True)\n"
        "sys.stdin.read()\n"
    )
    command = [sys.executable, "hardhat", "node", *secret]
    with subprocess.Popen(command, cwd=tmp_path, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:
        holder = ports.holder_of(int(server.stdout.readline()))
    assert holder.pid == server.pid
    assert "SECRET" not in str(holder)
    assert str(holder).endswith(" hardhat node)")
