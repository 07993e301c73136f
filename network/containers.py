"""Makes the files for nodes in containers: a folder for each node for compose, or a kustomize folder for Kubernetes.

``node.toml``, keys and genesis are the same as for a network on one machine, except for the host names of the nodes.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Callable, Mapping
from dataclasses import replace
from importlib import resources
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from evmesh.network.cluster import node_file
from evmesh.network.cluster.process import write_json
from evmesh.network.cluster.run_directory import REMOTE_FOLDER, NetworkFile, RunDirectory
from evmesh.network.failures import BadInput
from evmesh.network.fork_source import SOURCE_FILE, Source
from evmesh.network.manifest import Manifest
from evmesh.network.provision import Place, provision
from evmesh.node.chain.pinned_facts import DOOR_FILE
from evmesh.node.config import LOOPBACK, ConfigError, load_config
from evmesh.node.runtime.addresses import place_of

HTTP_PORT: Final = 8545
P2P_PORT: Final = 30303
IMAGE: Final = "evmesh:latest"
SERVICE: Final = "evmesh"
"""The name of the headless service and of the stateful set: pod ``evmesh-2`` has the host name ``evmesh-2.evmesh``."""
RPC_SERVICE: Final = "evmesh-rpc"
REMOTE_HOST: Final = "remote"
"""The compose service that fetches another chain's state."""
REMOTE_SERVICE: Final = "evmesh-remote"
"""The same for Kubernetes."""
REMOTE_MANIFEST: Final = "remote.yaml"
REMOTE_PORT: Final = 8547
MANIFESTS: Final = ("services.yaml", "statefulset.yaml", "disruption.yaml")
OBJECT_BYTES_MAX: Final = 1_000_000
"""The limit for a ConfigMap or Secret. Kubernetes rejects objects of more than 1 MiB."""


def provision_compose(
    manifest: Manifest, folder: Path, seed: bytes | None = None, report: Callable[[str], None] = lambda text: None
) -> NetworkFile:
    """Make the files for one container per node. The nodes find each other by service name and use the default ports.

    Writes ``folder/n0`` … with ``node.toml``, keys, and a copy of ``genesis.json``, so a container needs only its
    node's folder. Existing folders are not changed. ``seed`` determines the validators' keys.
    """
    if (folder / "network.json").exists():
        return _provisioned(RunDirectory(folder), manifest, report)
    run, network = _provision(manifest, folder, lambda name: (name, (name, "localhost")), seed, report, REMOTE_HOST)
    for name in manifest.node_names():
        (run.node_dir(name) / "genesis.json").write_bytes(run.genesis_file.read_bytes())
    return network


def provision_kubernetes(
    manifest: Manifest,
    folder: Path,
    image: str = IMAGE,
    namespace: str | None = None,
    report: Callable[[str], None] = lambda text: None,
) -> NetworkFile:
    """Make a folder for ``kubectl apply -k``: manifests, ``kustomization.yaml``, and the files of all nodes.

    An existing folder keeps its keys and genesis. Its manifests are updated to this version and to ``image`` and
    ``namespace``. Raises BadInput if the genesis file is too large for a ConfigMap.
    """
    reference = _parts(image)
    ending = ("", f".{namespace}", f".{namespace}.svc", f".{namespace}.svc.cluster.local") if namespace else ("",)
    allowed = tuple(f"{service}{end}" for service in (RPC_SERVICE, SERVICE) for end in ending)
    if (folder / "network.json").exists():
        run = RunDirectory(folder)
        network = _provisioned(run, manifest, report)
        for node in network.nodes:
            _allow_hosts(run.config_file(node.name), allowed)
    else:
        run, network = _provision(
            manifest, folder, lambda name: (f"{SERVICE}-{name[1:]}.{SERVICE}", allowed), None, report, REMOTE_SERVICE
        )
    size = run.genesis_file.stat().st_size
    if size > OBJECT_BYTES_MAX:
        raise BadInput(
            f"genesis.json has {size} bytes, and Kubernetes stores at most {OBJECT_BYTES_MAX} in one object",
            "start from a smaller genesis, or use your own volume",
        )
    for file in _manifests(run):
        (folder / file).write_bytes(resources.files("evmesh.network.kubernetes").joinpath(file).read_bytes())
    names = [node.name for node in network.nodes]
    (folder / "kustomization.yaml").write_text(_kustomization(run, names, reference, namespace), "utf-8")
    return network


def _provision(
    manifest: Manifest,
    folder: Path,
    naming: Callable[[str], tuple[str, tuple[str, ...]]],
    seed: bytes | None,
    report: Callable[[str], None],
    remote_host: str,
) -> tuple[RunDirectory, NetworkFile]:
    """``naming`` returns the host name that peers dial, and the names that are allowed in JSON-RPC requests.

    ``remote_host``: the host name of the process that fetches another chain's state.
    """
    _check_remote(manifest)
    run = RunDirectory(folder)
    folder.mkdir(parents=True, exist_ok=True)
    manifest = replace(manifest, host="0.0.0.0", fork_cache=False)
    places: Mapping[str, Place] = {
        name: Place("0.0.0.0", HTTP_PORT, "0.0.0.0", P2P_PORT, *naming(name)) for name in manifest.node_names()
    }
    network = provision(manifest, run, places, seed, report=report)
    for name in places:
        config = run.config_file(name)
        text = config.read_text("utf-8").replace('"../genesis.json"', '"genesis.json"')
        config.write_text(text.replace(f'"../{REMOTE_FOLDER}"', '"."'), "utf-8")
    if manifest.is_forked:
        _write_doors(run, remote_host)
    return run, network


def _provisioned(run: RunDirectory, manifest: Manifest, report: Callable[[str], None]) -> NetworkFile:
    """The network that is there already. Only the URLs of another chain can change."""
    report(f"note: {run.path} has a network already, so its keys, genesis and settings stay; delete it for a new one")
    folder = run.path / REMOTE_FOLDER
    if manifest.fork_url and (folder / SOURCE_FILE).exists():
        _check_remote(manifest)
        source = Source.read(folder)
        replace(source, urls=manifest.fork_url, headers=manifest.fork_header or source.headers).write(folder)
    return run.network()


def _allow_hosts(config: Path, names: tuple[str, ...]) -> None:
    """Add names under which a node answers JSON-RPC. Those that it has stay, because users can add their own."""
    try:
        before = load_config(config).rpc.allowed_hosts
    except ConfigError as error:
        raise BadInput(str(error), "correct the file") from None
    if missing := [name for name in names if name not in before]:
        hosts = json.dumps([*before, *missing])
        config.write_text(node_file.with_setting(node_file.read(config), "rpc", "allowed_hosts", hosts), "utf-8")


def _check_remote(manifest: Manifest) -> None:
    """Whether a container can read the other chain's state. Raises BadInput."""
    if isinstance(manifest.fork_cache, Path):
        raise BadInput("containers read another chain's state only from a URL", "leave fork_cache away")
    for url in manifest.fork_url:
        if urlsplit(url).hostname in LOOPBACK:
            raise BadInput(
                f"--fork-url: in a container, {place_of(url)} is the container itself",
                "use a name or address of this machine that containers reach, such as host.docker.internal",
            )


def _write_doors(run: RunDirectory, host: str) -> None:
    """Tell the nodes where the fetching process is, and all of them the secret for requests."""
    folder = run.path / REMOTE_FOLDER
    door = {
        "address": f"{host}:{REMOTE_PORT}",
        "token": secrets.token_hex(32),
        "copied_block": Source.read(folder).block_hash.removeprefix("0x"),
    }
    for place in (folder, *(run.node_dir(node.name) for node in run.network().nodes)):
        write_json(place / DOOR_FILE, door, mode=0o600)


def _manifests(run: RunDirectory) -> tuple[str, ...]:
    return (*MANIFESTS, REMOTE_MANIFEST) if run.is_forked else MANIFESTS


def _kustomization(run: RunDirectory, names: list[str], image: tuple[str, str, str], namespace: str | None) -> str:
    """The part of the manifests that differs between networks."""
    name, tag, digest = image
    lines = [
        "# written by evmesh provision --kubernetes; kubectl apply -k on this folder starts the network.",
        "# The folders n0, n1, … hold private keys, and remote URLs with keys: keep them out of version control.",
        "apiVersion: kustomize.config.k8s.io/v1beta1",
        "kind: Kustomization",
        *([f"namespace: {namespace}"] if namespace else []),
        "resources:",
        *(f"  - {file}" for file in _manifests(run)),
        "replicas:",
        f"  - name: {SERVICE}",
        f"    count: {len(names)}",
        "images:",
        "  - name: evmesh",
        f"    newName: {json.dumps(name)}",
        *([f"    newTag: {json.dumps(tag)}"] if tag else []),
        *([f"    digest: {json.dumps(digest)}"] if digest else []),
        "configMapGenerator:",
        "  - name: evmesh-genesis",
        "    files:",
        "      - genesis.json",
        "secretGenerator:",
        "  - name: evmesh-nodes",
        "    files:",
    ]
    for node in names:
        files = sorted(
            path.name
            for path in run.node_dir(node).iterdir()
            if path.suffix in (".toml", ".key", ".keys") or path.name == DOOR_FILE
        )
        lines += [f"      - {node}.{file}={node}/{file}" for file in files]
    if REMOTE_MANIFEST in _manifests(run):
        lines += ["  - name: evmesh-remote", "    files:"]
        lines += [f"      - {REMOTE_FOLDER}/{file}" for file in (DOOR_FILE, SOURCE_FILE)]
    return "\n".join(lines) + "\n"


def _parts(image: str) -> tuple[str, str, str]:
    """Split an image reference into (name, tag, digest). A colon before the last slash belongs to a port."""
    rest, _, digest = image.partition("@")
    folder, slash, last = rest.rpartition("/")
    name, _, tag = last.partition(":")
    if not name or any(character.isspace() for character in image):
        raise BadInput(f"{image!r} is not the name of an image", "for example registry:5000/evmesh:0.1.0")
    return f"{folder}{slash}{name}", tag, digest
