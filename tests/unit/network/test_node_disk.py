"""Faults of a stopped node's disk."""

from evmesh.network.cluster import node_disk


def test_a_node_loses_a_linked_database_too(make_run, tmp_path):
    run = make_run()
    run.database_dir("n0").rename(tmp_path / "disk")
    (tmp_path / "disk" / "data.mdb").write_bytes(b"blocks")
    run.database_dir("n0").symlink_to(tmp_path / "disk")
    node_disk.lose_disk(run, "n0")
    assert not run.database_dir("n0").exists()
    assert (tmp_path / "disk" / "data.mdb").read_bytes() == b"blocks", "nothing outside the network is deleted"
