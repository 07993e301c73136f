"""``anvil``: runs a temporary network, and loads and saves its state."""

from __future__ import annotations

import json
import os
import threading
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from evmesh.network import interrupts, state_file
from evmesh.network.cli.anvil_settings import settings_of
from evmesh.network.cli.output import Output
from evmesh.network.cli.progress import Progress
from evmesh.network.cli.start import stay
from evmesh.network.client import NodeClient, RpcError
from evmesh.network.cluster import chain_setup, leftovers, port_holders, ports
from evmesh.network.cluster.newest_state import save_newest_state
from evmesh.network.cluster.observer import paused_nodes
from evmesh.network.cluster.process import ProcessRecord, record_of
from evmesh.network.cluster.run_directory import NetworkFile, RunDirectory, all_runs
from evmesh.network.cluster.warm_server import WarmServer
from evmesh.network.failures import BadInput, Busy, Failure
from evmesh.network.genesis import FACTORY
from evmesh.network.manifest import Manifest, NodeManifest
from evmesh.network.manifest_values import READERS, read_value
from evmesh.network.provision import begin, funded_accounts
from evmesh.node.primitives.hexadecimal import to_data

_OTHER_PORT: Final = "choose another with --port, or let the system choose with --port 0"


def run(server: WarmServer, flags: dict[str, Any], out: Output) -> None:
    """Start the network and stay until Ctrl-C. ``flags``: the options of the command. Raises Failure."""
    manifest = Manifest(like_anvil=True).with_values(settings_of(flags, out.progress), "command line")
    # before the state is read: the network that has the port may be about to save it
    manifest = _with_first_port(manifest, flags["port"]).checked()
    state: Path | None = flags["state"]
    source = flags["load_state"] or (state if state is not None and state_file.file_at(state).exists() else None)
    target = flags["dump_state"] or state
    loaded = None if source is None else state_file.read(source)
    if target is not None and flags["preserve_historical_states"]:
        out.progress("warning: --preserve-historical-states has no effect; only the latest state is saved")
    if target is not None and not target.parent.is_dir():
        out.progress(f"warning: there is no folder {target.parent}; make it, or the state cannot be saved there")
    if flags["for_tools"]:
        _remove_killed_networks()
    directory = begin(manifest, report=out.progress)
    needs_setup = flags["no_create2"] or (source, flags["base_fee"], flags["timestamp"]) != (None, None, None)
    saver: threading.Thread | None = None
    ending = threading.Event()
    prepared = keep_files = False

    def keep(reason: str) -> None:
        nonlocal keep_files
        keep_files = True
        out.alert(f"warning: {reason}")
        if directory.path.exists():
            out.alert(f"the network's files are kept; continue with: evmesh up --resume --name {directory.name}")

    def set_up() -> None:
        nonlocal loaded
        if flags["for_tools"] and target is None:
            directory.disposable_file.touch()
        if not needs_setup:
            return
        with chain_setup.setting_up(directory) as client:
            if flags["no_create2"]:
                client.call("anvil_setCode", FACTORY, "0x")
            if source is not None and loaded is not None:
                _load(client, source, target, loaded, manifest.is_forked, out)
                if "gas_limit" in manifest.given:
                    client.call("evm_setBlockGasLimit", manifest.gas_limit)
            if flags["base_fee"] is not None:
                client.call("anvil_setNextBlockBaseFeePerGas", flags["base_fee"])
            if flags["timestamp"] is not None:
                client.call("evm_setTime", flags["timestamp"])
        loaded = None  # frees up to gigabytes of memory

    def prepare() -> None:
        nonlocal prepared, saver
        if flags["config_out"] is not None:
            _write_config(flags["config_out"], directory.network())
        prepared = True
        if target is not None and flags["state_interval"] is not None:
            again = (directory, target, flags["state_interval"], ending)
            thread = threading.Thread(target=_save_again, args=again, daemon=True)
            thread.start()
            saver = thread

    def finish() -> None:
        ending.set()
        if target is None or not prepared:  # a part of the state must not replace the file that it comes from
            return
        try:
            out.progress(f"writing the state to {target}")
            if saver is not None:
                saver.join()  # its older state must not replace the last one
            _resume_paused_nodes(directory)
            if silent := ", ".join(save_newest_state(directory, target)):
                keep(f"a state was written to {target}, but {silent} did not answer and may have a newer one")
        except (Failure, OSError, KeyboardInterrupt) as error:
            keep(f"the state could not be written to {target}: {str(error) or 'interrupted'}")

    def clean_up() -> None:
        if keep_files:
            directory.disposable_file.unlink(missing_ok=True)
        elif not directory.running():
            directory.remove()

    with interrupts.BeforeTermination(clean_up):
        try:
            record_of(os.getpid(), 0, 0).write(directory.anvil_file)
            directory.add_artifacts(*flags["artifacts"])
            if needs_setup:
                chain_setup.announce(directory)
            console = not flags["disable_console_log"]
            stay(server, directory, False, out, prepare, finish, kept=False, console=console, after_start=set_up)
        except Busy as busy:  # another program took a port after the check; the message has all that the logs say
            raise Busy(busy.sentence, _OTHER_PORT, busy.log, **busy.facts) from None
        except Failure as failure:
            keep_files |= str(directory.path) in failure.hint  # the hint points to the logs there
            raise
        finally:
            if prepared and not ending.is_set():  # nobody has told this command to stop
                keep("the nodes have ended" + (f", so the state was not written to {target}" if target else ""))
            clean_up()


def _remove_killed_networks() -> None:
    """Some tools end anvil with SIGKILL, even after each test, so this command cannot delete its own network."""
    for killed in all_runs():
        with suppress(Failure, OSError):  # a parallel start may be deleting it, too
            owner = ProcessRecord.read(killed.anvil_file) if killed.disposable_file.exists() else None
            if owner is not None and not owner.alive and not killed.running():
                leftovers.clear(killed)
                killed.remove()


def _with_first_port(manifest: Manifest, port: int) -> Manifest:
    """Give the port to n0. Waits for it: suites start a network while their last one still stops. Raises Failure."""
    if not read_value(READERS["port"], port, "--port"):
        return manifest
    ports.check_host(manifest.host)
    leftovers.clear_ports(manifest.host, [port])
    if ports.still_busy(manifest.host, [port]):
        raise port_holders.refusal(manifest.host, [port], _OTHER_PORT)
    return replace(manifest, node={"n0": NodeManifest(port=port)})


def _load(
    client: NodeClient, source: Path, target: Path | None, state: dict[str, Any], forked: bool, out: Output
) -> None:
    show = Progress("state loaded, in percent", None, out.progress).at
    file = state_file.file_at(source)
    left_out: list[str] = []
    try:
        state_file.load(client, state, left_out.append, show, forked)
    except RpcError as error:
        raise Failure(f"{file} cannot be loaded: {error.sentence}") from None
    is_replaced = target is not None and state_file.file_at(target).resolve() == file.resolve()
    if left_out and is_replaced:
        left_out.append(f"saving the state replaces {file}; to keep what is left out, copy it now")
    warn = out.alert if is_replaced else out.progress
    for problem in left_out:
        warn(f"warning: {problem}")


def _write_config(path: Path, network: NetworkFile) -> None:
    """In anvil's format."""
    accounts = funded_accounts(network)
    with closing(NodeClient(network.nodes[0].url, network.nodes[0].name)) as client:
        gas_price = int(client.call("eth_gasPrice"), 16)
    document = {
        "available_accounts": [account.checksummed.lower() for account in accounts],
        "private_keys": [to_data(account.private_key) for account in accounts],
        "wallet": {"mnemonic": network.mnemonic, "derivation_path": f"{network.derivation_path}/"},
        "base_fee": str(network.base_fee),
        "gas_price": str(gas_price),
        "gas_limit": str(network.gas_limit),
        "genesis_timestamp": str(network.genesis_timestamp),
    }
    try:
        path.write_text(json.dumps(document), "utf-8")
    except OSError as error:
        raise BadInput(f"{path} cannot be written: {error.strerror}") from None


def _resume_paused_nodes(directory: RunDirectory) -> None:
    """A paused node may have the newest state, so it must be able to answer."""
    from evmesh.network.cluster import fault_hands  # not at the top: the start does not need it

    for name in paused_nodes(directory):
        fault_hands.resume(directory, name)


def _save_again(directory: RunDirectory, target: Path, seconds: float, ending: threading.Event) -> None:
    while not ending.wait(seconds):
        with suppress(Failure, OSError):  # the next time may succeed, and the last time reports errors
            save_newest_state(directory, target)
