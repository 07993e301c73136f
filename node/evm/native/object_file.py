"""The object file of the native machine: compiled when first needed, then cached where only its owner can write.

The file name is a hash of everything that it is made from: the sources of this package, the compiler's version and the
target. The file starts with a hash of its content. It is compiled again if that is wrong, or if other users could have
written the file, because this process will execute it.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import tempfile
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Final, Protocol

from evmesh.node.evm.native import elf, llvm
from evmesh.node.evm.native.compiler.types import HANDLER_AT
from evmesh.node.runtime.own_program import run_apart
from evmesh.node.runtime.platform.cache_folder import cache_folder, is_ours_alone, locked

EXPORTS: Final = {
    "run_message": "interpreter.calls",
    "run_order": "interpreter.orders",
    "logs_bloom": "runtime.log_objects",
    "search_logs": "runtime.log_search",
    "recover_signer": "runtime.signers",
    "recover_sender": "runtime.signers",
    "find_jumps": "runtime.world",
    "keccak256": "runtime.keccak",
    "hash_bytes": "runtime.digests",
    "blake2f": "runtime.blake2f",
    "find_value": "runtime.trie_nodes",
    "update_trie": "runtime.trie_updates",
    "encode_rlp": "runtime.rlp_objects",
    "decode_rlp": "runtime.rlp_objects",
    "split_rlp": "runtime.rlp_objects",
    "read_record": "runtime.rlp_objects",
    "list_root": "runtime.list_roots",
    "bn254_multiply": "runtime.bn254_multiples",
    "bn254_pairing": "runtime.bn254_pairing",
}
"""The functions that Python calls, with their modules. Only the process that compiles needs to import all of these."""
MAGIC: Final = b"evmesh native 1\n"
DIGEST_BYTES: Final = 32
LOCK_FILE: Final = "building"
WRONG_ANSWER: Final = 3
"""The exit code of the trial program for a wrong result."""
TRIAL_SECONDS: Final = 300.0
"""Longer than compiling takes on a slow machine."""
COMPILING: Final = "compiling the native EVM (once, some seconds)"


class NativeUnavailable(Exception):
    """There is no native machine here. The message says why."""


class Crashed(NativeUnavailable):
    """Native code has crashed the process that tried it, or has returned a wrong result. So it must not be used."""


def build() -> bytes:
    """Compile the machine.

    That takes about two seconds of processor time, in another process, so that this one needs no memory.

    Raises ``NativeUnavailable``, OSError.
    """
    return _apart("compile", "the compiler")


def _apart(what: str, who: str, given: bytes = b"") -> bytes:
    """Run the trial program and return its output."""
    ended = run_apart("evmesh.node.evm.native.trial", what, given=given, seconds=TRIAL_SECONDS)
    if ended.crash:
        raise Crashed(f"{who} crashed when it was tried ({ended.crash})")
    if ended.code == WRONG_ANSWER:
        raise Crashed(f"{who} gave a wrong answer when it was tried")
    if ended.code:
        raise NativeUnavailable(ended.last_line or f"{who} ended with {ended.code} when it was tried")
    return ended.output


def key() -> str:
    """A hash of everything that the object file is made from, as 64 hex digits."""
    digest = hashlib.sha256()
    package = os.path.dirname(__file__)
    for folder, _, names in sorted(os.walk(package)):
        for name in sorted(name for name in names if name.endswith(".py")):
            source = Path(folder, name).read_bytes()
            digest.update(f"{folder.removeprefix(package)}/{name} {len(source)}\n".encode() + source)
    digest.update(f"{llvm.compiler_version()}, {llvm.target()}, level {llvm.OPTIMISATION_LEVEL}".encode())
    return digest.hexdigest()


def cache_directory() -> Path:
    """The folder of the cached object files."""
    return cache_folder("native")


def read(path: Path) -> bytes | None:
    """The object from a cached file, or None if there is none or it is invalid."""
    try:
        if not (is_ours_alone(path.parent) and is_ours_alone(path)):
            return None
        text = path.read_bytes()
    except OSError:
        return None
    head = len(MAGIC) + DIGEST_BYTES
    content = text[head:]
    if text[: len(MAGIC)] != MAGIC or text[len(MAGIC) : head] != hashlib.sha256(content).digest():
        return None
    return content


def write(path: Path, content: bytes) -> None:
    """Write an object file atomically. Raises OSError."""
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    if not is_ours_alone(path.parent):
        raise OSError(f"{path.parent} can be written by others")
    handle, name = tempfile.mkstemp(dir=path.parent, prefix=".building-")  # mode 0600
    try:
        with os.fdopen(handle, "wb") as file:
            file.write(MAGIC + hashlib.sha256(content).digest() + content)
            file.flush()
            os.fsync(file.fileno())
        os.chmod(name, 0o700)
        os.replace(name, path)
    except BaseException:
        with contextlib.suppress(OSError):
            os.unlink(name)
        raise


def _path(directory: Path | None) -> Path:
    return (cache_directory() if directory is None else directory) / f"{key()}.o"


def obtain(say: Callable[[str], None], directory: Path | None = None) -> bytes:
    """The object, from the cache or else compiled. If the cache cannot be written, it is compiled each time.

    If several processes need it at once, one compiles it and the others wait.
    """
    return _obtain(say, _path(directory))


def _obtain(say: Callable[[str], None], path: Path) -> bytes:
    found = read(path)
    if found is not None:
        return found
    with locked(path.parent / LOCK_FILE):
        found = read(path)
        if found is not None:
            return found
        say(COMPILING)
        content = build()
        with contextlib.suppress(OSError):
            write(path, content)
    return content


class LoadedObject(Protocol):
    """An object file in executable memory. It must exist as long as its addresses are used."""

    addresses: dict[str, int]


def load(say: Callable[[str], None] = lambda line: None, directory: Path | None = None) -> LoadedObject:
    """Load the machine into executable memory, after it has run in another process. Raises ``NativeUnavailable``."""
    try:
        return load_here(prepare(say, directory))
    except (OSError, RuntimeError, ImportError, MemoryError) as error:
        raise NativeUnavailable(f"{type(error).__name__}: {error}") from error


def prepare(say: Callable[[str], None], directory: Path | None = None) -> bytes:
    """The object, compiled and tried in another process if nobody has done that yet.

    The result is stored next to the object.

    Raises ``NativeUnavailable``, OSError.
    """
    if not llvm.is_installed():
        raise NativeUnavailable("llvmlite is not installed")
    path = _path(directory)
    kept = path.with_suffix(".tried")
    verdict = read(kept)
    if verdict:
        raise NativeUnavailable(f"{verdict.decode()}; to try again remove {kept}")
    try:
        content = _obtain(say, path)
        if verdict is None:
            _apart("run", "it", content)
    except Crashed as crash:
        with contextlib.suppress(OSError):
            write(kept, str(crash).encode())
        raise
    if verdict is None:
        with contextlib.suppress(OSError):
            write(kept, b"")
    return content


def load_here(content: bytes) -> LoadedObject:
    """Load the machine's object in this process. Raises OSError, RuntimeError."""
    return load_object(content, (*EXPORTS, HANDLER_AT))


def load_object(content: bytes, names: Iterable[str]) -> LoadedObject:
    """Load an object file. Raises OSError, RuntimeError."""
    if elf.fits():
        return elf.ElfImage(content, names)
    return llvm.LoadedObject(content, names)
