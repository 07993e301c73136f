"""Compiled contracts: reads them from files, makes call data, decodes results and revert data."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import field, replace
from importlib import resources
from pathlib import Path
from typing import Any, Final

from evmesh.network import abi
from evmesh.network.failures import BadInput, nearest
from evmesh.network.load.compiled import Compiled, check_links, choose, contracts_in, linked, open_code, usual_abi
from evmesh.network.reverts import canonical_type
from evmesh.network.user_files import read_json, read_text
from evmesh.node.primitives.frozen import frozen

CREATION_START: Final = 1_024
ARTIFACT_BYTES_MAX: Final = 64 * 1024 * 1024
_CODE: Final = re.compile("(0x)?[0-9a-fA-F]{256,}")
"""Bytecode that a user has given instead of a file. No file name is that long."""
_COMPILERS: Final = {
    ".sol": "solc --combined-json abi,bin {0} > {1}.json",
    ".vy": "vyper -f combined_json {0} > {1}.json",
}


@frozen
class Function:
    """A function of a contract, from its ABI."""

    name: str
    inputs: tuple[str, ...]
    outputs: tuple[str, ...] = ()
    reads_only: bool = False

    @property
    def signature(self) -> str:
        """``transfer(address,uint256)``."""
        return f"{self.name}({','.join(self.inputs)})"

    def call_data(self, values: Sequence[Any]) -> bytes:
        """The selector and the encoded arguments. Raises abi.AbiError."""
        return abi.selector(self.signature) + abi.encode(self.inputs, values)

    def call_data_from_text(self, texts: Sequence[str]) -> bytes:
        """The call data for arguments from the command line."""
        if len(texts) != len(self.inputs):
            raise BadInput(f"{self.signature} takes {len(self.inputs)} arguments, {len(texts)} were given")
        values = [abi.parse_value(kind, text) for kind, text in zip(self.inputs, texts, strict=True)]
        return self.call_data(values)

    def result(self, data: bytes) -> list[Any]:
        """Decode the returned values. Raises abi.AbiError."""
        return abi.decode(self.outputs, data)


@frozen
class Artifact:
    """A compiled contract."""

    name: str
    abi: list[dict[str, Any]] = field(repr=False)
    bytecode: bytes = field(repr=False)
    runtime_code: bytes = field(default=b"", repr=False)
    """The deployed code, if deployment fills in nothing."""
    layout: dict[str, Any] | None = field(default=None, repr=False)
    """solc's ``storageLayout``: the slots of the variables."""
    source: str = field(default="", repr=False)
    """The source file, if the artifact names it."""
    file: Path | None = field(default=None, repr=False)
    """The file of the artifact. It may also have the source lines (load/source_lines.py)."""
    creation_start: bytes = field(default=b"", repr=False)
    """The start of the code that deploys it, with zeros for libraries, to recognise a failed deployment."""

    @property
    def place(self) -> Path | None:
        """The folder of the project's artifacts (Foundry: out, Hardhat: artifacts), else the file."""
        parents = () if self.file is None else self.file.resolve().parents
        return next((folder for folder in parents if (folder / "build-info").is_dir()), self.file)

    @property
    def constructor_types(self) -> tuple[str, ...]:
        """The ABI types of the constructor's arguments."""
        for entry in self.abi:
            if entry.get("type") == "constructor":
                return tuple(canonical_type(item) for item in entry.get("inputs", []))
        return ()

    def creation_data(self, values: Sequence[Any] = ()) -> bytes:
        """The bytecode with the encoded constructor arguments."""
        if not self.bytecode:
            raise BadInput(f"{self.name} has no bytecode", "an interface or an abstract contract cannot be deployed")
        return self.bytecode + abi.encode(self.constructor_types, values)

    def creation_data_from_text(self, texts: Sequence[str]) -> bytes:
        """The creation data for arguments from the command line."""
        types = self.constructor_types
        if len(texts) != len(types):
            raise BadInput(
                f"the constructor of {self.name} takes {len(types)} arguments ({', '.join(types) or 'none'}), "
                f"{len(texts)} were given"
            )
        return self.creation_data([abi.parse_value(kind, text) for kind, text in zip(types, texts, strict=True)])

    def functions(self) -> list[Function]:
        """All functions, in the order of the ABI."""
        return functions_of(self.abi)

    def function(self, name: str, argument_count: int | None = None) -> Function:
        """The function with this name, or with ``name(types)``. Raises BadInput, which lists the possible ones."""
        return find_function(self.functions(), name, argument_count, self.name)


def functions_of(entries: Sequence[dict[str, Any]]) -> list[Function]:
    """All functions of an ABI."""
    return [
        Function(
            name=str(entry["name"]),
            inputs=tuple(canonical_type(item) for item in entry.get("inputs", [])),
            outputs=tuple(canonical_type(item) for item in entry.get("outputs", [])),
            reads_only=entry["stateMutability"] in ("view", "pure"),
        )
        for entry in usual_abi(entries)
        if entry["type"] == "function" and "name" in entry
    ]


def find_function(functions: Sequence[Function], name: str, argument_count: int | None, of: str) -> Function:
    """The function with this full signature, or with this name and number of arguments."""
    named = [function for function in functions if name in (function.name, function.signature)]
    fitting = [
        function for function in named if argument_count is None or len(function.inputs) == argument_count
    ] or named
    if len(fitting) == 1:
        return fitting[0]
    if not fitting:
        known = f"its functions are: {', '.join(function.signature for function in functions)}"
        raise BadInput(f"{of} has no function {name!r}", nearest(name, [each.name for each in functions], known))
    raise BadInput(
        f"{of}.{name} is overloaded",
        "name it with its types: " + " or ".join(function.signature for function in fitting),
    )


def parse_signature(text: str) -> Function:
    """Parse a function such as ``balanceOf(address)(uint256)``. Result types mean that it is read-only.

    Raises BadInput.
    """
    found = re.fullmatch(r"([A-Za-z_$][A-Za-z0-9_$]*)\((.*?)\)(?:\((.*)\))?", text.strip(), re.DOTALL)
    if found is None:
        raise BadInput(
            f"{text!r} is not a function signature",
            "write name(types) or name(types)(result types), for example balanceOf(address)(uint256)",
        )
    inputs, outputs = tuple(abi.split_list(found[2])), tuple(abi.split_list(found[3] or ""))
    inputs, outputs = tuple(map(_full_name, inputs)), tuple(map(_full_name, outputs))
    for kind in (*inputs, *outputs):
        abi.parse_type(kind)
    return Function(found[1], inputs, outputs, reads_only=found[3] is not None)


def _full_name(kind: str) -> str:
    """Replace ``uint`` and ``int`` by ``uint256`` and ``int256``."""
    return re.sub(r"\b(u?int)\b", r"\g<1>256", kind)


def json_value(value: Any) -> Any:
    """A decoded value for JSON: numbers above 2^53 as text, bytes as hexadecimal."""
    if isinstance(value, bytes):
        return "0x" + value.hex()
    if isinstance(value, bool) or not isinstance(value, int | list | tuple):
        return value
    if isinstance(value, int):
        return value if abs(value) < 2**53 else str(value)
    return [json_value(item) for item in value]


# --- files ---------------------------------------------------------------------------------------


_OF_THE_GENESIS: Final = ("predeployed.json", "Validators.json")
"""System contracts, which are part of the genesis file and are never deployed."""


def bundled_names() -> list[str]:
    """The names of the contracts that are part of evmesh."""
    folder = resources.files("evmesh.network.contracts")
    return sorted(
        entry.name.removesuffix(".json")
        for entry in folder.iterdir()
        if entry.name.endswith(".json") and entry.name not in _OF_THE_GENESIS
    )


def bundled(name: str) -> Artifact:
    """A contract that is part of evmesh."""
    text = resources.files("evmesh.network.contracts").joinpath(f"{name}.json").read_text("utf-8")
    return artifact_in(json.loads(text), name)


def artifact_in(document: Any, name: str) -> Artifact:
    """The only contract in a compiler's JSON. ``name`` is for a contract without a name. Raises BadInput."""
    return _artifact(choose(contracts_in(document, name), "", name), {})


def load_artifact(reference: str, libraries: Mapping[str, bytes] | None = None) -> Artifact:
    """Read an artifact file, or ``FILE:Name`` if it has several contracts, or a bundled contract. Raises BadInput.

    ``libraries``: the addresses of the libraries that the code calls, by name.
    """
    if _CODE.fullmatch(reference):
        hint = "save the code as Name.bin and its ABI as Name.abi, and give Name.bin"
        raise BadInput("give the file of a compiled contract, not the code itself", hint)
    path, wanted = _place(reference)
    if path.suffix in _COMPILERS:
        command = _COMPILERS[path.suffix].format(path.name, path.stem)
        raise BadInput(f"{reference} is source code: compile it first", f"{command}; evmesh deploy {path.stem}.json")
    if not path.is_file():
        name = path.name.removesuffix(".json")
        # examples/Counter.json works in any folder, because the examples are part of the package
        if name in bundled_names() and (reference == name or path.parent.name == "examples"):
            if libraries:
                raise BadInput(f"{name} calls no library", "leave out --link")
            return bundled(name)
        inside = sorted(path.glob("*.json")) if path.is_dir() else []
        if inside:
            raise BadInput(f"{reference} is a folder", f"give a file of it, such as {inside[0]}")
        raise BadInput(
            f"{reference}: no such artifact",
            f"give the JSON file of a compiled contract, or one of: {', '.join(bundled_names())}",
        )
    found = choose(contracts_in(_content(path), path.name.split(".")[0]), wanted, str(path))
    return replace(_artifact(found, libraries or {}), file=path)


def artifacts_below(path: Path) -> list[Artifact]:
    """All contracts in a file or folder, to find the contract of deployed code. Raises BadInput.

    In a folder, other files are ignored.
    """
    if not path.is_dir():
        return _to_know_by(path)
    found: list[Artifact] = []
    for file in sorted(path.rglob("*.json")):
        if "build-info" not in file.parts:  # all artifacts once more, in one large file
            with suppress(BadInput):
                found += _to_know_by(file)
    if not found:
        raise BadInput(
            f"{path} holds no compiled contract", "give the folder that Foundry (out) or Hardhat (artifacts) writes"
        )
    return found


def _to_know_by(file: Path) -> list[Artifact]:
    found = []
    for contract in contracts_in(_content(file), file.name.split(".")[0]):
        code, start = open_code(contract), open_code(contract, creation=True)[:CREATION_START]
        if code:
            found.append(
                Artifact(contract.name, contract.abi, b"", code, contract.layout, contract.source, file, start)
            )
    return found


def _place(reference: str) -> tuple[Path, str]:
    """Split ``FILE:Name`` or ``FILE:source/file.sol:Name`` into file and name."""
    if not Path(reference).exists():
        for found in re.finditer(":", reference):
            path = Path(reference[: found.start()])
            if path.is_file():
                return path, reference[found.end() :]
    return Path(reference), ""


def _content(path: Path) -> Any:
    """Read a JSON file, or the two files of ``solc --abi --bin``."""
    if path.suffix not in (".abi", ".bin"):
        return read_json(path, ARTIFACT_BYTES_MAX)
    code = read_text(path.with_suffix(".bin"), ARTIFACT_BYTES_MAX).strip()
    return {"abi": read_json(path.with_suffix(".abi"), ARTIFACT_BYTES_MAX), "bytecode": code}


def _artifact(contract: Compiled, libraries: Mapping[str, bytes]) -> Artifact:
    check_links(contract, libraries)
    bytecode = linked(contract.code, contract, libraries)
    try:
        runtime_code = linked(contract.runtime_code, contract, libraries)
    except BadInput:
        runtime_code = b""  # only used to recognise the contract, not for deploying it
    return Artifact(contract.name, contract.abi, bytecode, runtime_code, contract.layout, contract.source)
