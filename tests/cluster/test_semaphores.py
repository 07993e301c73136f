"""On macOS LMDB locks with named semaphores. The system keeps those of a killed process, and it has only 10,000."""

import ctypes
import re

import pytest


def semaphores_in(folder):
    """LMDB writes their names into its lock files."""
    return {name for lock in folder.rglob("lock.mdb") for name in re.findall(rb"/MDB[rw][!-~]+", lock.read_bytes())}


def exists(name):
    library = ctypes.CDLL(None)
    library.sem_open.restype = ctypes.c_ssize_t
    handle = library.sem_open(name, 0)
    return handle not in (0, -1) and library.sem_close(ctypes.c_void_p(handle)) == 0


def test_a_network_leaves_none_behind(start_network):
    net = start_network()
    names = semaphores_in(net.run.path)
    if not names:
        pytest.skip("LMDB uses no named semaphores on this system")
    assert all(map(exists, names))
    net.end(net.fault("lost-disk", 3))
    names |= semaphores_in(net.run.path)
    net.close()
    assert not list(filter(exists, names))
