"""The memory for a running message: frames, stacks and tables. The system only provides pages that are used.

If an area is full, the message is given up and the plain machine runs it.
"""

from __future__ import annotations

import ctypes
import mmap
import os
import struct
from typing import Final, NamedTuple

from evmesh.node.evm.native.compiler.types import Struct, layout, size_of
from evmesh.node.evm.native.runtime.records import (
    DIGEST_BYTES,
    DIGESTS,
    HASH_BYTES,
    JOURNAL_RECORD,
    ROW_BYTES,
    STACK_BYTES,
    Account,
    Frame,
    Rules,
    Run,
    Slot,
    Surroundings,
)
from evmesh.node.runtime.platform import memory

FRAMES: Final = 1026
"""For the depths 0 to 1024, and a spare one."""
ACCOUNTS_BITS: Final = 15
SLOTS_BITS: Final = 20
JOURNAL_RECORDS: Final = 2**20
MEMORY_BYTES: Final = 2**30 if memory.HAS_ROOM else 2**26
LOG_BYTES: Final = 2**25
CHANGES_BYTES: Final = 2**25
RETURN_BYTES: Final = 2**26
INIT_CODE_BYTES: Final = 2**26
DEPLOYED_BYTES: Final = 2**24
KEPT_BYTES: Final = 2**20
"""Each area keeps this many bytes between messages, because returning pages and getting them again takes time."""


GUARDS_VARIABLE: Final = "EVMESH_NATIVE_GUARDS"
"""Set this variable to find bugs: then an access outside an area ends the process (SIGSEGV)."""


class Area:
    """A part of anonymous memory with an address. With guards, the pages before and after it are protected."""

    def __init__(self, size: int, alignment: int = 1) -> None:
        guarded = bool(os.environ.get(GUARDS_VARIABLE))
        step = max(alignment, mmap.PAGESIZE) if guarded else alignment
        whole = size + (2 * step + 2 * mmap.PAGESIZE if guarded else alignment - 1)
        self._map = memory.private_pages(whole)
        start = ctypes.addressof(ctypes.c_char.from_buffer(self._map))
        if guarded:
            end = (start + whole - mmap.PAGESIZE) & -step
            self.address = (end - size) & -max(alignment, 8)
            memory.protect(end, mmap.PAGESIZE, 0)
            memory.protect((self.address & -mmap.PAGESIZE) - mmap.PAGESIZE, mmap.PAGESIZE, 0)
        else:
            self.address = (start + alignment - 1) & -alignment
        self._skipped = self.address - start
        self.view = memoryview(self._map)[self._skipped : self._skipped + size]
        self.size = size

    def release(self) -> None:
        """Return all pages but the first ones to the system. Their content is lost."""
        memory.give_back(self._map, -(-(self._skipped + KEPT_BYTES) // mmap.PAGESIZE) * mmap.PAGESIZE)


class Counters(NamedTuple):
    """The first fields of ``Run``, in the same order."""

    given_up: int
    refund: int
    accounts_count: int
    slots_count: int
    journal_length: int
    journal_mark: int
    logs_length: int
    logs_count: int


assert tuple(layout(Run))[:8] == Counters._fields


class Arena:
    """All areas, and the record ``Run`` with their addresses for compiled code."""

    def __init__(self, callback: int, seed: int) -> None:
        self.run = Area(size_of(Run))
        self.rules = Area(size_of(Rules))
        self.rows = Area(256 * ROW_BYTES)
        self.surroundings = Area(size_of(Surroundings))
        self.hashes = Area(256 * HASH_BYTES)
        self.frames = Area(FRAMES * size_of(Frame))
        self.stacks = Area(FRAMES * STACK_BYTES, alignment=STACK_BYTES)
        self.memory = Area(MEMORY_BYTES)
        self.accounts = Area(size_of(Account) << ACCOUNTS_BITS)
        self.accounts_index = Area(4 << (ACCOUNTS_BITS + 1))
        self.slots = Area(size_of(Slot) << SLOTS_BITS)
        self.slots_index = Area(4 << (SLOTS_BITS + 1))
        self.journal = Area(JOURNAL_RECORD * JOURNAL_RECORDS)
        self.logs = Area(LOG_BYTES)
        self.changes = Area(CHANGES_BYTES)
        self.returned = Area(RETURN_BYTES)
        self.init_codes = Area(INIT_CODE_BYTES)
        self.deployed = Area(DEPLOYED_BYTES)
        self.active = Area(4 << ACCOUNTS_BITS)
        self.digests = Area(DIGESTS * DIGEST_BYTES)
        self.spec: object = None
        """The fork whose rules and table are set."""
        first: dict[str, int] = {
            "callback": callback,
            "seed": seed,
            "rules": self.rules.address,
            "rows": self.rows.address,
            "surroundings": self.surroundings.address,
            "hashes": self.hashes.address,
            "frames": self.frames.address,
            "stacks": self.stacks.address,
            "memory_end": self.memory.address + MEMORY_BYTES,
            "accounts": self.accounts.address,
            "accounts_capacity": 1 << ACCOUNTS_BITS,
            "accounts_index": self.accounts_index.address,
            "accounts_mask": (1 << (ACCOUNTS_BITS + 1)) - 1,
            "slots": self.slots.address,
            "slots_capacity": 1 << SLOTS_BITS,
            "slots_index": self.slots_index.address,
            "slots_mask": (1 << (SLOTS_BITS + 1)) - 1,
            "journal": self.journal.address,
            "journal_capacity": self.journal.size,
            "logs": self.logs.address,
            "logs_capacity": LOG_BYTES,
            "changes": self.changes.address,
            "changes_capacity": CHANGES_BYTES,
            "returned": self.returned.address,
            "returned_capacity": RETURN_BYTES,
            "init_codes": self.init_codes.address,
            "init_codes_capacity": INIT_CODE_BYTES,
            "deployed": self.deployed.address,
            "deployed_capacity": DEPLOYED_BYTES,
            "active": self.active.address,
            "digests": self.digests.address,
        }
        for name, value in first.items():
            put(self.run, Run, name, value)
        put(self.frames, Frame, "stack", self.stacks.address)
        put(self.frames, Frame, "memory", self.memory.address)

    def begin(self, target: bytes, blob_hashes: int, blob_count: int) -> None:
        """Empty all tables. ``target`` is an address in 32 bytes, little-endian."""
        _HEAD.pack_into(self.run.view, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, blob_hashes, blob_count, target)

    def forget_hashes(self) -> None:
        """Clear the known block hashes for a new block, with numbers whose low byte does not fit their position."""
        self.hashes.view[:] = _NO_HASHES

    def counters(self) -> Counters:
        """The sizes of the tables' content."""
        return Counters._make(_COUNTERS.unpack_from(self.run.view))

    def end(self, counters: Counters) -> None:
        """Return memory after a message that has used more than usual."""
        if counters.slots_count * size_of(Slot) > KEPT_BYTES:
            self.slots.release()
        if counters.journal_length > KEPT_BYTES:
            self.journal.release()
        if counters.logs_length > KEPT_BYTES:
            self.logs.release()

    def forget_changes(self) -> None:
        """Clear the list of changes after a block."""
        if get(self.run, Run, "changes_length") > KEPT_BYTES:
            self.changes.release()
        put(self.run, Run, "changes_length", 0)

    def shrink(self) -> None:
        """After a message that may have used much memory, return memory, stacks and tables to the system."""
        self.slots.release()
        self.shrink_transaction()

    def shrink_transaction(self) -> None:
        """After a transaction that may have used much memory, return what the next one does not need."""
        for area in (self.memory, self.stacks, self.journal, self.logs, self.returned, self.init_codes):
            area.release()


_I64: Final = struct.Struct("<q")
_NO_HASHES: Final = b"".join(struct.pack("<Q32x", (place + 1) % 256) for place in range(256))
_HEAD: Final = struct.Struct("<12Qq32s")
"""The fields of ``Run`` up to ``answer``."""
_COUNTERS: Final = struct.Struct("<Qq6Q")
assert tuple(layout(Run))[:14][-1] == "answer", "what _HEAD packs"


def put(area: Area, struct_type: type[Struct], name: str, value: int, at: int = 0) -> None:
    """Set a field. Words are little-endian. ``at`` is the position of the record in the area."""
    field = layout(struct_type)[name]
    place = at + field.offset
    area.view[place : place + field.type.size] = value.to_bytes(field.type.size, "little")


def get(area: Area, struct_type: type[Struct], name: str, at: int = 0) -> int:
    """Read a field as an unsigned number."""
    field = layout(struct_type)[name]
    place = at + field.offset
    return int.from_bytes(area.view[place : place + field.type.size], "little")


def get_signed(area: Area, struct_type: type[Struct], name: str) -> int:
    """Read a field of 64 bits as a signed number."""
    value: int = _I64.unpack_from(area.view, layout(struct_type)[name].offset)[0]
    return value
