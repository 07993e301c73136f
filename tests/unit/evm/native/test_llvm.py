"""Object files that LLVM loads, as on a Mac: they must run although their parts and the C library are far apart.

On Linux LLVM can load the Mach-O files for both kinds of Mac. The file for this processor also runs there.
"""

from __future__ import annotations

import ctypes
import mmap
import platform
import sys

import pytest

from evmesh.node.evm.native import llvm, object_file, trial
from evmesh.node.runtime.platform import memory, system
from tests.unit.evm.native.compiling import in_another_process, needs_llvm

pytestmark = [needs_llvm, pytest.mark.skipif(sys.platform != "linux", reason="depends on where Linux puts new pages")]
GAP = 2**33
HOLE = 2**15
PROCESSORS = {"arm64": "aarch64", "x86_64": "x86_64"}
"""Apple's names, and those of Linux."""


@pytest.mark.parametrize("processor", PROCESSORS)
def test_the_machine_for_a_mac_loads(processor: str) -> None:
    in_another_process(load_as_on_a_mac, processor)


def test_the_machine_for_a_plain_platform_loads() -> None:
    in_another_process(load_as_on_a_plain_platform)


def load_as_on_a_mac(processor: str) -> None:
    runs_here = PROCESSORS[processor] == platform.machine()
    binding, c_library = llvm.binding(), ctypes.CDLL(None)
    binding.initialize_all_targets()
    binding.initialize_all_asmprinters()
    for name in ("_memcpy", "_memmove", "_bzero", "___bzero"):
        binding.add_symbol(name, ctypes.cast(c_library[name.lstrip("_")], ctypes.c_void_p).value)
    llvm.target_triple = lambda: f"{processor}-apple-darwin23.0.0"
    platform.machine = lambda: processor  # llvmlite chooses its memory manager by it
    system.LOADS_ELF = system.HAS_PROC = False
    load_far_away(runs_here)


def load_as_on_a_plain_platform() -> None:
    system.LOADS_ELF = False
    load_far_away(runs_here=True)


def load_far_away(runs_here: bool) -> None:
    content = trial.compile_here()
    pages = [memory.private_pages(size) for size in (HOLE, GAP)]
    while len(pages) == 2 or is_near_the_c_library(address_of(pages[-1])):
        pages.append(memory.private_pages(mmap.PAGESIZE))  # fills the holes between the libraries
    pages[0].close()  # for the data, but too small for the code
    assert not runs_here or trial.run(content)
    loaded = object_file.load_here(content)
    assert not is_near_the_c_library(loaded.addresses["run_message"])


def address_of(pages: mmap.mmap) -> int:
    return ctypes.addressof(ctypes.c_char.from_buffer(pages))


def is_near_the_c_library(address: int) -> bool:
    return abs(address - ctypes.cast(ctypes.CDLL(None).memcpy, ctypes.c_void_p).value) < GAP // 2
