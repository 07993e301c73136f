"""Compiles LLVM IR to an object file, and loads object files. Only this module imports llvmlite.

The import takes a tenth of a second and 47 MB, so it happens when the native machine is first needed.
"""

from __future__ import annotations

import functools
import importlib
import importlib.util
from collections.abc import Iterable
from typing import Any, Final

from evmesh.node.evm.native import elf
from evmesh.node.runtime.platform import system

OPTIMISATION_LEVEL: Final = 2


def is_installed() -> bool:
    """Whether llvmlite is installed."""
    return importlib.util.find_spec("llvmlite") is not None


def binding() -> Any:
    """``llvmlite.binding``, initialised for this processor."""
    loaded = importlib.import_module("llvmlite.binding")
    loaded.initialize_native_target()
    loaded.initialize_native_asmprinter()
    return loaded


@functools.cache
def compiler_version() -> str:
    """The version of llvmlite, which determines that of LLVM. Does not load LLVM."""
    return f"llvmlite {importlib.import_module('llvmlite').__version__}"


def target() -> str:
    """The system, processor, features and addressing for which the object file is made. Does not load LLVM."""
    return f"{system.NAME} {system.PROCESSOR} {target_features()} {_addressing()}"


def _addressing() -> dict[str, str]:
    """How code refers to functions and data: relative addresses for evmesh's loader, absolute ones for LLVM's.

    With LLVM's loader, a relative address may not reach its target: the loader puts sections far apart, and on macOS
    it adds no stubs for calls of the C library, which is gigabytes away.
    """
    return {"reloc": "pic", "codemodel": "small"} if elf.fits() else {"reloc": "static", "codemodel": "large"}


def target_triple() -> str:
    """The system and processor, in LLVM's notation."""
    return str(binding().get_process_triple())


@functools.cache
def target_features() -> str:
    """The useful features of this processor. Empty if there are none: then the object file runs on all processors."""
    return ",".join(f"+{name}" for name in system.processor_features())


def compile_object(ir: str, level: int = OPTIMISATION_LEVEL) -> bytes:
    """Compile LLVM IR to an object file for processors with ``target_features``.

    Raises ``RuntimeError`` if LLVM rejects the text, which is a bug of the compiler.
    """
    llvm = binding()
    module = llvm.parse_assembly(ir)
    module.verify()
    machine = llvm.Target.from_triple(target_triple()).create_target_machine(
        features=target_features(), opt=level, jit=True, **_addressing()
    )
    options = llvm.create_pipeline_tuning_options(speed_level=level)
    passes = llvm.create_pass_builder(machine, options)
    passes.getModulePassManager().run(module, passes)
    return bytes(machine.emit_object(module))


class LoadedObject:
    """An object file in executable memory. It must exist as long as its addresses are used."""

    def __init__(self, content: bytes, names: Iterable[str]) -> None:
        llvm = binding()
        empty = llvm.parse_assembly(f'target triple = "{target_triple()}"')
        machine = llvm.Target.from_triple(target_triple()).create_target_machine(jit=True)
        self._engine = llvm.create_mcjit_compiler(empty, machine)
        self._engine.add_object_file(llvm.ObjectFileRef.from_data(content))
        self._engine.finalize_object()
        self.addresses = {name: int(self._engine.get_function_address(name)) for name in names}
        missing = [name for name, address in self.addresses.items() if not address]
        if missing:
            raise RuntimeError(f"the object file has no {', '.join(missing)}")
