"""Free ports: networks that start at the same time never choose the same one."""

import socket

import pytest

from evmesh.network.cluster import ports
from evmesh.network.failures import Busy
from evmesh.network.manifest_values import NODES_MAX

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
