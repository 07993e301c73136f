"""Homes on the network are told apart from local disks, in the words of Linux and of macOS."""

from pathlib import Path

import pytest

from evmesh.node.runtime.platform.file_systems import ignores_case, remote_file_system

LINUX = """\
/dev/sda1 on / type ext4 (rw,relatime)
server:/export/home on /home type nfs4 (rw,vers=4.2,addr=10.0.0.1)
tmpfs on /home/me/scratch type tmpfs (rw)
C:\\134 on /mnt/c type 9p (rw,aname=drvfs)
//nas/with space on /mnt/with space type cifs (rw)
"""
MACOS = """\
/dev/disk3s1s1 on / (apfs, sealed, local, read-only, journaled)
/dev/disk3s5 on /System/Volumes/Data (apfs, local, journaled, nobrowse)
//me@nas/homes on /Volumes/homes (smbfs, nodev, nosuid, mounted by me)
"""


@pytest.mark.parametrize(
    ("mounts", "folder", "kind"),
    [
        (LINUX, "/var/lib", ""),
        (LINUX, "/home/me/.local/state/evmesh", "nfs4"),
        (LINUX, "/home/me/scratch/evmesh", ""),
        (LINUX, "/homework", ""),
        (LINUX, "/mnt/c/Users/me", "9p"),
        (LINUX, "/mnt/with space/evmesh", "cifs"),
        (MACOS, "/private/x", ""),
        (MACOS, "/Volumes/homes/me", "smbfs"),
        ("", "/home", ""),
    ],
)
def test_what_a_folder_lies_on(mounts, folder, kind):
    assert remote_file_system(Path(folder), mounts) == kind


def test_this_machine_tells(tmp_path):
    assert isinstance(remote_file_system(tmp_path), str)


def test_a_disk_whose_name_is_not_utf_8_does_not_hide_the_others(tmp_path, monkeypatch):
    (tmp_path / "mounts").write_bytes(LINUX.encode() + "/dev/sdb1 on /media/clé type vfat (rw)\n".encode("latin-1"))
    (tmp_path / "mount").write_text(f"#!/bin/sh\ncat '{tmp_path}/mounts'\n")
    (tmp_path / "mount").chmod(0o700)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    assert remote_file_system(Path("/mnt/c/Users/me")) == "9p"


def test_whether_a_disk_ignores_case_is_found_without_leaving_anything(tmp_path):
    (tmp_path / "a").touch()
    assert ignores_case(tmp_path / "not" / "yet") == (tmp_path / "A").exists()
    assert list(tmp_path.iterdir()) == [tmp_path / "a"]
