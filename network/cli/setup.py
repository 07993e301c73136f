"""``doctor``, ``provision``, ``completion`` and ``version``: commands that need no network."""

from __future__ import annotations

import importlib
import os
import platform
import re
import shutil
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

import click

from evmesh.network.cli.group import evmesh, json_option
from evmesh.network.cli.output import Output
from evmesh.network.cli.setting_options import setting_options
from evmesh.network.cluster import network_names, port_holders, ports, run_directory
from evmesh.network.failures import BadInput, Failure, system_error_in_words
from evmesh.network.manifest import GENESIS_FILE, Manifest
from evmesh.node.evm.native import choice, elf, object_file
from evmesh.node.runtime.platform import chosen, limits
from evmesh.node.runtime.platform.file_systems import nearest_existing, remote_file_system
from evmesh.node.types.engines import ENGINES, POS
from evmesh.node.version import VERSION

_PACKAGES = (
    "aiohttp",
    "btclib_secp256k1",
    "certifi",
    "cryptography",
    "Crypto",
    "gmpy2",
    "lmdb",
    "msgpack",
    "orjson",
    "prometheus_client",
    "py_arkworks_bls12381",
    "rich",
    "tiny_keccak",
)
_DISK_BYTES_MIN = 500 * 1024 * 1024
_FILES_MIN = 256


@click.command(epilog="\b\nExamples:\n  evmesh doctor\n")
@json_option
def doctor(as_json: bool) -> None:
    """Check that this machine can run a network. Exit code 1 if something is missing."""
    out = Output(as_json)
    checks: list[tuple[str, Callable[[], tuple[bool, str]]]] = [
        ("python", _python),
        ("platform", lambda: (True, chosen.in_words())),
        ("packages", _packages),
        ("evm", lambda: _evm(out)),
        ("node program", _node_program),
        ("ports", _default_ports),
        ("state folder", _state_folder),
        ("disk", _disk),
        ("open files", _open_files),
    ]
    rows, documents, failed = [], [], []
    for name, check in checks:
        try:
            good, text = check()
        except OSError as error:
            good, text = False, system_error_in_words(error)
        rows.append(["✔" if good else "✘", name, text])
        documents.append({"check": name, "ok": good, "detail": text})
        if not good:
            failed.append(name)
    out.table(["", "check", "detail"], rows, wrap_text=True)
    out.document({"ok": not failed, "checks": documents})
    if failed:
        raise click.exceptions.Exit(1)


def _python() -> tuple[bool, str]:
    fits = (3, 11) <= sys.version_info < (3, 15)
    return fits, f"{platform.python_implementation()} {platform.python_version()} (3.11 to 3.14)"


def _packages() -> tuple[bool, str]:
    missing = []
    for name in _PACKAGES:
        try:
            importlib.import_module(name)
        except ImportError as error:
            missing.append(f"{name} ({error})")
    return not missing, f"missing: {', '.join(missing)}; pip install evmesh again" if missing else "all there"


def _evm(out: Output) -> tuple[bool, str]:
    """The virtual machine that nodes get. The plain one is several times slower than the native one, but correct."""
    said: list[str] = []

    def say(line: str) -> None:
        (out.progress if line == object_file.COMPILING else said.append)(line)

    try:
        kind = choice.kind_of(choice.machine(choice.from_environment(), say))
    except choice.NoSuchMachine as error:
        return False, str(error)
    loader = "evmesh" if elf.fits() else "LLVM"
    return True, f"native, loaded by {loader}" if kind is choice.Evm.NATIVE else said[0] if said else "plain"


def _node_program() -> tuple[bool, str]:
    try:
        importlib.import_module("evmesh.node.__main__")
    except ImportError as error:
        return False, str(error)
    return True, "loads"


def _default_ports() -> tuple[bool, str]:
    manifest = Manifest()
    busy = []
    for base in (manifest.port, manifest.p2p_port):
        for port in range(base, base + manifest.nodes):
            if not ports.is_free(manifest.host, port):
                owner = port_holders.network_at(port)
                holder = f"network {owner}" if owner else ports.holder_of(port)
                busy.append(f"{port}" + (f" ({holder})" if holder else ""))
    running = [run.name for run in run_directory.all_runs() if run.running()]
    if busy and running:
        return True, f"in use by {', '.join(running)}; another network uses other ports"
    return not busy, f"in use: {', '.join(busy)}; use --port and --p2p-port" if busy else "free"


def _state_folder() -> tuple[bool, str]:
    home = network_names.state_home()
    existing = nearest_existing(home)
    if kind := remote_file_system(existing):
        return False, f"{home} is on {kind}, which can damage databases; set XDG_STATE_HOME to a folder on a local disk"
    if not os.access(existing, os.W_OK):
        return False, f"you may not write to {existing}; set XDG_STATE_HOME to a folder you can write"
    return True, str(home)


def _disk() -> tuple[bool, str]:
    free = shutil.disk_usage(nearest_existing(network_names.state_home())).free
    return free >= _DISK_BYTES_MIN, f"{free // 2**20} MiB free"


def _open_files() -> tuple[bool, str]:
    most = limits.open_files()
    return most is None or most >= _FILES_MIN, f"limit {'none' if most is None else most} (ulimit -n)"


@click.command(
    epilog="""\b
Examples:
  evmesh provision --compose /cluster --nodes 4      the first step of docker-compose.yml
  evmesh provision --external other                  files for another client that executes a node's blocks
  evmesh provision --kubernetes mynet --image registry.example/evmesh:0.1.0 --namespace dev
  kubectl apply -k mynet
  evmesh provision --kubernetes mynet --fork-url '$MAINNET_URL'      on another chain's state
"""
)
@click.option("--compose", type=click.Path(path_type=Path), help="The folder for n0, n1, …, one for each container.")
@click.option("--kubernetes", type=click.Path(path_type=Path), help="The folder for manifests and files.")
@click.option("--external", type=click.Path(path_type=Path), help="The folder for genesis.json and jwt.hex.")
@click.option("--image", help="Kubernetes: the image of the pods (default evmesh:latest).")
@click.option("--namespace", help="Kubernetes: the namespace (default: that of the context).")
@setting_options("hardfork", "fork-url", "fork-block-number", "fork-header", "fork-retries", "fork-rate")
@setting_options(
    "nodes", "block-time", "chain-id", "gas-limit", "accounts", "balance", "mnemonic", "fund", "genesis", "log-level",
    "log-format", from_environment=False,
)  # fmt: skip
@json_option
def provision(
    compose: Path | None,
    kubernetes: Path | None,
    external: Path | None,
    image: str | None,
    namespace: str | None,
    as_json: bool,
    **flags: Any,
) -> None:
    """Write configuration, keys and genesis for nodes in containers, or for another client.

    Nodes find each other by name (n0, n1, … or evmesh-0.evmesh, …) and listen on 8545 and 30303. Existing keys and
    genesis are not changed, so this can run before each start. Only --external replaces a genesis file that has other
    settings.
    """
    # not at the top: it loads the code for keys, which the other commands do not need
    from evmesh.network.containers import IMAGE, provision_compose, provision_kubernetes

    out = Output(as_json)
    folder = compose or kubernetes or external
    if folder is None or sum(option is not None for option in (compose, kubernetes, external)) > 1:
        raise BadInput(
            "use one of --compose FOLDER, --kubernetes FOLDER and --external FOLDER", "see evmesh provision --help"
        )
    if not kubernetes and (image or namespace):
        raise BadInput("--image and --namespace need --kubernetes", "the image for compose is in docker-compose.yml")
    if namespace and not re.fullmatch(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?", namespace):
        raise BadInput(f"{namespace!r} is not a namespace", "lower case letters, digits and hyphens, at most 63")
    given = {
        key: list(value) if isinstance(value, tuple) else value
        for key, value in flags.items()
        if value not in (None, ())
    }
    manifest = Manifest().with_values(given, "command line").checked()
    try:
        if external:
            _provision_external(manifest, external, out)
            return
        if kubernetes:
            network = provision_kubernetes(manifest, folder, image or IMAGE, namespace, out.progress)
        else:
            network = provision_compose(manifest, folder, report=out.progress)
    except OSError as error:
        raise Failure(f"cannot write to {folder}: {error.strerror}", "choose another folder") from None
    out.line(f"{len(network.nodes)} nodes in {folder}")
    if kubernetes:
        out.line(f"start them with: kubectl apply -k {folder}")
    out.document({"folder": str(folder), "chain_id": network.chain_id, "nodes": [node.name for node in network.nodes]})


def _options_outside_genesis(manifest: Manifest) -> list[str]:
    """The given options that ``up`` needs again, because another client's genesis file does not have them."""
    values = {
        "nodes": manifest.nodes,
        "block_time": f"{manifest.block_time / 1000:g}",
        "log_level": manifest.log_level,
        "log_format": manifest.log_format,
    }
    return [f"--{key.replace('_', '-')} {value}" for key, value in values.items() if key in manifest.given]


def _provision_external(manifest: Manifest, folder: Path, out: Output) -> None:
    # not at the top: it loads the code for keys, which the other commands do not need
    from evmesh.network.provision import JWT_FILE, write_external

    if manifest.genesis is not None:
        raise BadInput("--external writes a genesis file, so it takes none", "leave --genesis away")
    if manifest.is_forked:
        raise BadInput("another client cannot read another chain's state", "leave --fork-url away")
    if not ENGINES[manifest.consensus].runs_elsewhere:
        raise BadInput(
            "another client needs the engine pos, which cannot have this block time",
            f"use a --block-time from {POS.block_time_ms_min // 1000} to {POS.block_time_ms_max // 1000}",
        )
    document = write_external(manifest, folder)
    genesis, secret = folder / GENESIS_FILE, folder / JWT_FILE
    port = 8551
    out.line(f"{genesis} and {secret} are written. Start the other client with them, for example:")
    out.line(
        f"  python -m evmesh.node --datadir {folder / 'data'} --genesis {genesis} --http-port 9545 "
        f"--authrpc-port {port} --jwt-secret {secret}"
    )
    out.line("then the network:")
    client = f"--client {manifest.node_names()[-1]}=http://127.0.0.1:{port} --jwt-secret {secret}"
    out.line(" ".join(("  evmesh up", *_options_outside_genesis(manifest), client)))
    out.document(
        {
            "folder": str(folder),
            "genesis": str(genesis),
            "secret": str(secret),
            "chain_id": document["config"]["chainId"],
        }
    )


_LOAD_ZSH_COMPLETION: Final = "(( $+functions[compdef] )) || { autoload -Uz compinit && compinit -i; }"
"""By default zsh does not load its completion system. With -i, compinit skips unsafe folders without asking."""


@click.command(epilog='\b\nExamples:\n  eval "$(evmesh completion bash)"\n  evmesh completion fish | source\n')
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]))
@json_option
def completion(shell: str, as_json: bool) -> None:
    """Print the completion script for a shell."""
    from click.shell_completion import get_completion_class  # not at the top: only this command needs it

    kind = get_completion_class(shell)
    if kind is None:
        raise BadInput(f"no completion for {shell}", "choose bash, zsh or fish")
    script = kind(evmesh, {}, "evmesh", "_EVMESH_COMPLETE").source()
    if shell == "zsh":
        script = script.replace("\n", f"\n{_LOAD_ZSH_COMPLETION}\n", 1)  # zsh wants #compdef in the first line
    out = Output(as_json)
    out.lines(script.split("\n"))
    out.document({"shell": shell, "script": script})


@click.command()
@json_option
def version(as_json: bool) -> None:
    """Print the version."""
    out = Output(as_json)
    out.line(f"evmesh {VERSION}")
    out.document({"version": VERSION, "python": platform.python_version()})
