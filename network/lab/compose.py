"""A network in containers: one for each node, in a compose file.

Each node has one container network to its host, for JSON-RPC, and one that it shares with the nodes that it can reach.
A split moves nodes to container networks of their own. Some faults are impossible in containers (clocks, delays and
losses, lies) and raise an error. Real processes and the simulator support them.
"""

from __future__ import annotations

import json
import os
import secrets
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from evmesh.network.client import NodeClient
from evmesh.network.cluster import ports
from evmesh.network.cluster.readiness import wait_until
from evmesh.network.cluster.run_directory import REMOTE_FOLDER, RunDirectory
from evmesh.network.containers import HTTP_PORT, IMAGE, REMOTE_HOST, REMOTE_PORT, provision_compose
from evmesh.network.failures import Failure
from evmesh.network.faults.vocabulary import FaultAction
from evmesh.network.lab.defaults import manifest_of, secret_of
from evmesh.network.lab.members import Node
from evmesh.network.lab.net import Net, Which
from evmesh.network.manifest import Manifest
from evmesh.network.patience import patient
from evmesh.network.provision import funded_accounts

IMAGE_VARIABLE: Final = "EVMESH_IMAGE"
READY_SECONDS: Final = 60.0
COMMAND_SECONDS: Final = 120.0
COMPOSE_FILE: Final = "compose.json"
LOOPBACK: Final = "127.0.0.1"
_DO: Final[Mapping[str, str]] = {"crash": "kill", "pause": "pause"}
_UNDO: Final[Mapping[str, str]] = {"crash": "start", "pause": "unpause"}


class Engine:
    """The command line of the container engine."""

    def __init__(self) -> None:
        if not shutil.which("docker"):
            raise Failure("there is no docker command here", "install a container engine, or use processes")
        self("version")
        try:
            self("compose", "version")
            self._compose: tuple[str, ...] = ("docker", "compose")
        except Failure:
            if not shutil.which("docker-compose"):
                raise Failure("docker has no compose here", "install its compose plugin, or use processes") from None
            self._compose = ("docker-compose",)

    def __call__(self, *words: str) -> str:
        """The standard output of a command. Raises Failure with the engine's error message."""
        return _run(("docker", *words))

    def compose(self, file: Path, *words: str) -> str:
        """The same for a compose command and the project of ``file``."""
        return _run((*self._compose, "-p", file.parent.name, "-f", str(file), *words))


def _run(command: Sequence[str]) -> str:
    try:
        done = subprocess.run(
            command, capture_output=True, encoding="utf-8", errors="replace", timeout=patient(COMMAND_SECONDS)
        )
    except subprocess.TimeoutExpired:
        raise Failure(f"{' '.join(command[:3])} did not end within {patient(COMMAND_SECONDS):g} s") from None
    if done.returncode:
        said = (done.stderr.strip() or done.stdout.strip()).splitlines()
        raise Failure(f"{' '.join(command[:3])}: {said[-1] if said else f'exit code {done.returncode}'}")
    return done.stdout.strip()


class ComposeNet(Net):
    """A network of containers that belongs to this program."""

    def __init__(self, folder: Path, engine: Engine, manifest: Manifest, keep: bool) -> None:
        self.folder = folder
        self._engine = engine
        self._keep = keep
        self._groups: dict[str, list[str]] = {}
        """The container networks that a split has made, with their nodes. The engine lists only those that run."""
        names = manifest.node_names()
        self._containers = {
            name: engine.compose(folder / COMPOSE_FILE, "ps", "-q", name).splitlines()[0] for name in names
        }
        self._down: dict[str, str] = {}
        """The killed and paused nodes, with the kind of their fault."""
        accounts = funded_accounts(manifest)
        urls = {
            name: f"http://{engine('port', container, f'{HTTP_PORT}/tcp').splitlines()[0]}"
            for name, container in self._containers.items()
        }
        nodes = [Node(at, name, urls[name], NodeClient(urls[name], name), accounts) for at, name in enumerate(names)]
        network = RunDirectory(folder).network()
        super().__init__(nodes, accounts, network.chain_id, network.block_time_ms)

    @property
    def running(self) -> tuple[Node, ...]:
        """The nodes that can answer, without killed and paused ones."""
        return tuple(node for node in self.nodes if node.name not in self._down)

    def _wait(self, condition: Callable[[], bool], seconds: float, what: str) -> None:
        wait_until(condition, seconds, what)

    def _faults(self) -> Sequence[FaultAction]:
        return [FaultAction(0, "partition", tuple(names)) for names in self._groups.values()]

    def sleep(self, seconds: float) -> None:
        """Let time pass."""
        time.sleep(seconds)

    def begin(self, fault: FaultAction) -> None:
        """Start a fault. Raises Failure for a fault that is impossible in containers."""
        command = _DO.get(fault.kind)
        if command is None:
            raise Failure(
                f"{fault.kind} is not supported in containers",
                f"containers support {', '.join(_DO)} and split; use processes or the simulator for the others",
            )
        for name in fault.targets:
            if self._down.get(name) == "crash":
                raise Failure(f"{name} is not running", "restart() starts it")
            if self._down.get(name) != fault.kind:
                self._engine(command, self._containers[name])
                self._down[name] = fault.kind

    def end(self, fault: FaultAction) -> None:
        """End a fault. Raises Failure."""
        for name in fault.targets:
            if self._down.get(name) == fault.kind:
                self._engine(_UNDO[fault.kind], self._containers[name])
                self._wait_until_running(self[name])

    def _wait_until_running(self, node: Node) -> None:
        node.client.close()
        self._wait(lambda: node.block_number() >= 0, READY_SECONDS, f"an answer from {node.name}")
        self._down.pop(node.name, None)

    def _cut(self, faults: Sequence[FaultAction]) -> None:
        sides = sides_of([node.name for node in self.nodes], faults)
        self.heal()
        for number, side in enumerate(sides[1:], 1):
            group = f"{self.folder.name}_side{number}"
            self._engine("network", "create", "--internal", group)
            self._groups[group] = []
            for name in side:
                self._move(name, f"{self.folder.name}_peers", group)
                self._groups[group].append(name)

    def heal(self) -> None:
        """End all splits. For killed nodes use ``restart``."""
        for group, names in self._groups.items():
            for name in names:
                self._move(name, group, f"{self.folder.name}_peers")
            self._engine("network", "rm", group)
        self._groups.clear()

    def _move(self, name: str, source: str, target: str) -> None:
        self._engine("network", "disconnect", "-f", source, self._containers[name])
        self._engine("network", "connect", "--alias", name, target, self._containers[name])

    def _restart(self, node: Node) -> None:
        self._engine("restart", "-t", "0", self._containers[node.name])
        self._wait_until_running(node)

    def honest(self, which: Which) -> None:
        """Do nothing: a node in a container cannot lie."""

    def newest(self, lines: int = 15) -> str:
        """The last lines of all logs, for error messages."""
        return self._engine.compose(self.folder / COMPOSE_FILE, "logs", "--no-color", "--tail", str(lines))

    def _close(self, check: bool) -> None:
        """With ``check`` compare the final state of the running nodes."""
        try:
            if check and len(self.running) > 1 and not self._groups:
                found = self.compare(tag="finalized")
                if not found.agree:
                    raise Failure(found.complaint())
        finally:
            for node in self.nodes:
                node.client.close()
            discard(self._engine, self.folder, list(self._groups), self._keep)


def discard(engine: Engine, folder: Path, groups: Sequence[str], keep: bool) -> None:
    """Delete containers and container networks, and the files unless ``keep`` is True."""
    engine.compose(folder / COMPOSE_FILE, "down", "-t", "0", "-v")
    for group in groups:
        engine("network", "rm", group)
    if not keep:
        shutil.rmtree(folder, ignore_errors=True)


def sides_of(names: Sequence[str], faults: Sequence[FaultAction]) -> list[list[str]]:
    """The groups of nodes that can reach each other with these cuts."""
    cut = {(source, target) for fault in faults for source in fault.targets for target in fault.nodes("others")}
    sides: list[list[str]] = []
    for name in names:
        for side in sides:
            if (name, side[0]) not in cut and (side[0], name) not in cut:
                side.append(name)
                break
        else:
            sides.append([name])
    return sides


def compose_document(manifest: Manifest, folder: Path, image: str, host_ports: Sequence[int]) -> dict[str, Any]:
    """The compose file of a folder. It has fixed ports, because random ones would change at a restart."""
    names = manifest.node_names()
    services = {
        name: {
            "image": image,
            # this name also works with images of older versions
            "command": ["python", "-m", "node", "--config", "/data/node.toml"],
            # the files belong to this user
            "user": f"{os.getuid()}:{os.getgid()}",
            "networks": {f"to-{name}": {"priority": 1000}, "peers": {"aliases": [name], "priority": 1}},
            "ports": [f"{LOOPBACK}:{port}:{HTTP_PORT}"],
            "volumes": [f"{folder / name}:/data"],
        }
        for name, port in zip(names, host_ports, strict=True)
    }
    networks: dict[str, Any] = {f"to-{name}": {} for name in names}
    if manifest.is_forked:
        # in each node's own container network, because splits change the common one
        services[REMOTE_HOST] = {
            "image": image,
            "command": ["python", "-m", "evmesh.network.remote.process", "/cluster", f"0.0.0.0:{REMOTE_PORT}"],
            "user": f"{os.getuid()}:{os.getgid()}",
            "networks": {name: {"aliases": [REMOTE_HOST]} for name in networks},
            "healthcheck": {"disable": True},
            "volumes": [f"{folder / name}:/cluster/{name}" for name in (REMOTE_FOLDER, "network.json", "genesis.json")],
        }
    return {"services": services, "networks": {**networks, "peers": {"internal": True}}}


def start_compose(
    settings: Mapping[str, Any], seed: int | None = None, keep: bool = False, home: Path | None = None
) -> ComposeNet:
    """Start a network in containers with the settings of the manifest. Raises Failure.

    The image is EVMESH_IMAGE, or evmesh:latest. ``home``: the folder for its files.
    """
    engine = Engine()
    image = os.environ.get(IMAGE_VARIABLE, IMAGE)
    try:
        engine("image", "inspect", image)
    except Failure:
        raise Failure(
            f"there is no image {image}", f"build it: docker build -t {image} . (or name another: {IMAGE_VARIABLE})"
        ) from None
    manifest = manifest_of(settings)
    # the folder's name is that of the project, which must be unique
    folder = home / f"evmesh{secrets.token_hex(4)}" if home else Path(tempfile.mkdtemp(prefix="evmesh"))
    provision_compose(manifest, folder, secret_of(seed))
    document = compose_document(manifest, folder, image, ports.pick_free(LOOPBACK, manifest.nodes))
    (folder / COMPOSE_FILE).write_text(json.dumps(document, indent=1), "utf-8")
    try:
        engine.compose(folder / COMPOSE_FILE, "up", "-d")
        net = ComposeNet(folder, engine, manifest, keep)
        others = len(net.nodes) - 1
        net.wait_until(
            lambda: all(node.client.peer_count() >= others for node in net.nodes), READY_SECONDS, "nodes with all peers"
        )
        return net
    except BaseException:
        discard(engine, folder, (), keep)
        raise
