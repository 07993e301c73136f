"""Chain files: a sequence of RLP-encoded blocks, as geth imports and exports them; also compressed (``.gz``).

scan      decode all blocks and check that each follows the previous one; for an invalid file nothing is written
import    execute each block and compare the results with its header; the last one becomes head, safe and finalized
export    write canonical blocks
"""

from __future__ import annotations

import gzip
import zlib
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Final

from evmesh.network.failures import BadInput
from evmesh.node.chain.chain import Chain
from evmesh.node.chain.ground import Ground
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Hash32
from evmesh.node.types.blocks import Block, decode_block
from evmesh.node.types.invalid import InvalidBlock, InvalidTransaction
from evmesh.node.types.operations import Operation

_GZIP: Final = b"\x1f\x8b"
BLOCK_BYTES_MAX: Final = 64 * 2**20
"""The maximum size of a block. The protocol allows 8 MiB (EIP-7934); older blocks can be a little larger."""
BATCH_BLOCKS: Final = 32
"""The number of blocks in a durable write. The chain can keep more executed blocks in memory."""
BATCH_BYTES: Final = 2**20
"""Small, because an executed block takes twenty times its size in memory until it is written."""

Progress = Callable[[int], None]
"""Called with the number of each processed block."""


@frozen
class Imported:
    """The result of an import."""

    blocks: int
    skipped: int
    """The number of blocks that were there already."""


def read_blocks(path: Path) -> Iterator[Block]:
    """Yield the blocks of a file. Raises BadInput with the file, the position and the problem."""
    with _opened(path) as file:
        for index, (offset, item) in enumerate(_items(file, path)):
            try:
                yield decode_block(item)
            except (InvalidBlock, InvalidTransaction) as refusal:
                raise BadInput(f"{path}: item {index} at byte {offset} is no block: {refusal}") from None


@contextmanager
def _opened(path: Path) -> Iterator[IO[bytes]]:
    try:
        with path.open("rb") as file:
            packed = file.peek(2)[:2] == _GZIP  # whatever the file's name is
            yield gzip.GzipFile(fileobj=file) if packed else file  # type: ignore[misc]
    except (gzip.BadGzipFile, EOFError, zlib.error) as error:
        raise BadInput(f"{path}: not a whole gzip file: {error}") from None
    except OSError as error:
        raise BadInput(f"{path}: cannot be read: {error.strerror or error}") from None


def _items(file: IO[bytes], path: Path) -> Iterator[tuple[int, bytes]]:
    """Yield (offset, RLP list) for each item."""
    offset = 0
    while True:
        head = file.read(1)
        if not head:
            return
        kind = head[0]
        if kind < 0xC0:
            raise BadInput(f"{path}: byte {offset}: 0x{kind:02x} does not start an RLP list; this is no chain file")
        if kind <= 0xF7:
            size = kind - 0xC0
        else:
            length = file.read(kind - 0xF7)
            if len(length) < kind - 0xF7:
                raise BadInput(f"{path}: truncated: the item at byte {offset} ends inside its length")
            head += length
            size = int.from_bytes(length, "big")
        if size > BLOCK_BYTES_MAX:
            raise BadInput(f"{path}: the item at byte {offset} has {size} bytes; at most {BLOCK_BYTES_MAX} are read")
        payload = file.read(size)
        if len(payload) < size:
            raise BadInput(f"{path}: truncated: the item at byte {offset} has {len(payload)} of its {size} bytes")
        yield offset, head + payload
        offset += len(head) + size


def scan(path: Path, genesis: Block) -> int:
    """The number of blocks in the file. Raises BadInput if it is not a chain of complete blocks."""
    count = 0
    last: Block | None = None
    for block in read_blocks(path):
        if last is not None and block.header.parent_hash != last.hash:
            raise BadInput(f"{path}: block {block.number} 0x{block.hash.hex()} does not follow the block before it")
        if block.number == genesis.number and block.hash != genesis.hash:
            raise BadInput(
                f"{path}: its genesis block is 0x{block.hash.hex()}, the genesis file gives 0x{genesis.hash.hex()}"
            )
        if block.number == genesis.number + 1 and block.header.parent_hash != genesis.hash:
            raise BadInput(
                f"{path}: the parent of block {block.number} is 0x{block.header.parent_hash.hex()}, "
                f"the genesis file gives 0x{genesis.hash.hex()}"
            )
        last = block
        count += 1
    if count == 0:
        raise BadInput(f"{path}: empty: no block in it")
    return count


async def import_blocks(
    chain: Chain,
    path: Path,
    progress: Progress = lambda number: None,
    operations: Mapping[int, tuple[Operation, ...]] | None = None,
) -> Imported:
    """Execute all new blocks of the file. The last one becomes head, safe and finalized.

    ``operations``: the state changes that consensus prescribed, by block number; chain files do not contain them.
    Raises BadInput for an invalid block, and keeps the blocks before it.
    """
    done = skipped = waiting = waiting_bytes = 0
    head: Hash32 = chain.head.hash
    try:
        for block in read_blocks(path):
            if chain.header_by_hash(block.hash) is not None:
                skipped += 1
                continue
            if block.header.parent_hash != head:
                raise BadInput(
                    f"{path}: the parent of block {block.number} is 0x{block.header.parent_hash.hex()}, "
                    f"but the head here is 0x{head.hex()}",
                    hint="import into a new --datadir, or a file that continues from the head",
                )
            status = await chain.new_payload(block, (operations or {}).get(block.number, ()))
            if not status.valid:
                facts = ", ".join(f"{name}={_shown(value)}" for name, value in status.facts.items())
                problem = f"{status.reason} ({facts})" if facts else status.reason
                raise BadInput(f"{path}: block {block.number} 0x{block.hash.hex()} is invalid: {problem}")
            head = block.hash
            done += 1
            waiting += 1
            waiting_bytes += len(block.encode())
            if waiting >= BATCH_BLOCKS or waiting_bytes >= BATCH_BYTES:
                await chain.forkchoice_updated(head, head, head, {})
                waiting = waiting_bytes = 0
            progress(block.number)
    finally:
        if waiting:
            await chain.forkchoice_updated(head, head, head, {})
    return Imported(done, skipped)


def _shown(value: object) -> str:
    """The value for a message. Blooms are cut."""
    if not isinstance(value, bytes):
        return str(value)
    return "0x" + value.hex() if len(value) <= 32 else f"0x{value[:16].hex()}… ({len(value)} bytes)"


def export_blocks(
    chain: Chain, file: IO[bytes], first: int, last: int, progress: Progress = lambda number: None
) -> int:
    """Write the canonical blocks from ``first`` to ``last``. Returns their number.

    Raises BadInput for a block that a chain file cannot contain.
    """
    for number in range(first, last + 1):
        block = chain.block_to_send(number)
        if block is None:
            lowest = chain.blocks_from
            assert 0 < number < lowest, "canonical blocks up to the head are stored"
            raise BadInput(
                f"block {number} is not stored, because this node has started with fast sync after it",
                f"begin at block {lowest}",
            )
        if chain.operations_of(block.hash):
            raise BadInput(
                f"block {number} has state writes that consensus ordered (a conviction); a chain file has no place for "
                "them, and nobody could import it",
                f"export the blocks before it: {first} {number - 1}" if number > first else "",
            )
        file.write(block.encode())
        progress(number)
    return last - first + 1


def first_unimportable(chain: Chain, first: int, last: int) -> int | None:
    """The first of these blocks that depends on a state, base fee or gas limit that users have set. Else None."""
    if chain.genesis.consensus.on_demand:
        for number in range(first, last + 1):
            parent = chain.header_by_number(number - 1) if number > chain.first_number else None
            if parent is not None and chain.ground(parent) != Ground(parent.state_root):
                return number
    return None
