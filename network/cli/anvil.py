"""``anvil``: starts a development network with the options, banner and methods of anvil."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from typing import Any, Final

import click

from evmesh.network.cli.group import Seconds, json_option
from evmesh.network.cli.output import LogOutput, Output
from evmesh.network.cli.setting_options import artifacts_option
from evmesh.network.cluster.warm_server import WarmServer
from evmesh.network.failures import BadInput
from evmesh.network.interrupts import Loading
from evmesh.node.version import VERSION

_REFUSED: Final = {
    "--ipc --ipcpath": "use HTTP or WebSocket",
    "--disable-pool-balance-checks": "give the account ether with anvil_setBalance, or use anvil_impersonateAccount",
    "--mnemonic-seed-unsafe": "anvil makes the words in its own way; give them with --mnemonic",
    "--fork-transaction-hash": "use --fork-block-number, and send the block's earlier transactions again",
    "--celo --optimism --tempo": "the rules are those of Ethereum",
}
"""Options of anvil without a meaning here, and what to do instead."""
_FLAGS_IGNORED: Final = (
    "--steps-tracing --tracing --print-traces --enable-trace-printing --no-cors "
    "--no-request-size-limit --disable-min-priority-fee --no-priority-fee "
    "--no-rate-limit --no-rpc-rate-limit --md --markdown"
)
_VALUES_IGNORED: Final = (
    "-j --threads --jobs --slots-in-an-epoch --transaction-block-keeper --max-persisted-states --gas-price "
    "--color --timeout --fork-retry-backoff --fork-chain-id --compute-units-per-second --cups --memory-limit "
    "--cache-path --prune-history"
)


def _refuse(context: click.Context, option: click.Parameter, value: str | None) -> None:
    if value is not None:
        why = next(why for names, why in _REFUSED.items() if option.opts[0] in names.split())
        raise BadInput(f"evmesh anvil does not have {option.opts[0]}", why)


def _network(context: click.Context, option: click.Parameter, value: str | None) -> None:
    if value not in (None, "ethereum"):
        raise BadInput(f"--network {value}: the rules are those of Ethereum", "leave it out")


def _ignored(function: Any) -> Any:
    """Add options that other tools pass, but that have no effect here."""
    for name in _FLAGS_IGNORED.split():
        function = click.option(name, is_flag=True, hidden=True, expose_value=False)(function)
    for name in _VALUES_IGNORED.split():
        function = click.option(name, is_flag=False, flag_value="", hidden=True, expose_value=False)(function)
    for name in " ".join(_REFUSED).split():
        function = click.option(
            name, is_flag=False, flag_value="", default=None, callback=_refuse, hidden=True, expose_value=False
        )(function)
    function = click.option("-n", "--network", callback=_network, hidden=True, expose_value=False)(function)
    return click.option("-v", "--verbosity", count=True, hidden=True, expose_value=False)(function)


@click.command(
    epilog="""\b
Examples:
  evmesh anvil                      four nodes; the first answers on 8545
  evmesh anvil --nodes 1 -p 8555    one node, fastest
  evmesh anvil --state chain.json   load this state, and save it at the end
""",
)
@click.option("--nodes", type=int, default=4, show_default=True, help="Number of nodes.")
@click.option("-p", "--port", type=int, default=8545, show_default=True, help="JSON-RPC of the first node.")
@click.option("--host", envvar="ANVIL_IP_ADDR", help="Address to listen on (default 127.0.0.1).")
@click.option("-a", "--accounts", type=int, help="How many funded accounts (default 10).")
@click.option("--balance", help="Of each account, in ether (default 10000).")
@click.option("-m", "--mnemonic", help="The BIP-39 mnemonic of the accounts.")
@click.option("--derivation-path", help="Path of the accounts (default m/44'/60'/0'/0/).")
@click.option("-b", "--block-time", "--blockTime", type=Seconds(), help="Seconds between blocks (default: on demand).")
@click.option("--no-mining", "--no-mine", is_flag=True, help="Only make blocks on evm_mine.")
@click.option("--chain-id", "--chain", metavar="ID", help="A number, or mainnet, sepolia, hoodi (default 31337).")
@click.option("--gas-limit", "--block-gas-limit", type=int, help="Gas of a block (default 30000000).")
@click.option("--disable-block-gas-limit", is_flag=True, help="The largest limit: 2^63 - 1.")
@click.option(
    "--enable-tx-gas-limit", "--tx-gas-limit", "tx_gas_cap", is_flag=True, help="At most 2^24 gas in a transaction."
)
@click.option("--code-size-limit", type=int, help="Bytes of the largest contract (default: the limit of the fork).")
@click.option("--disable-code-size-limit", is_flag=True, help="The largest limit: 256 KiB.")
@click.option("--block-base-fee-per-gas", "--base-fee", "base_fee", type=int, help="Of the first block, in wei.")
@click.option("--timestamp", type=int, help="Unix time of the first block (default now).")
@click.option("--hardfork", help="The fork, such as prague (default bpo2).")
@click.option("--init", "genesis", type=click.Path(path_type=Path), help="A geth genesis.json to start from.")
@click.option("--load-state", type=click.Path(path_type=Path), help="Load a state from --dump-state.")
@click.option("--dump-state", type=click.Path(path_type=Path), help="Save the state to this file at the end.")
@click.option(
    "--state", type=click.Path(path_type=Path), help="Load the state from this file if it exists, save it at the end."
)
@click.option("--auto-impersonate", "--auto-unlock", is_flag=True, help="Send transactions from any account.")
@click.option("--allow-origin", help="Another website that may use all methods; * for all.")
@click.option("--vhosts", multiple=True, metavar="NAME", help="Also answer under this public host name; * for all.")
@click.option("-q", "--quiet", "--silent", is_flag=True, help="Print nothing but errors.")
@click.option(
    "--for-tools", is_flag=True, help="Print messages on standard output, and delete networks that tools have killed."
)
@artifacts_option("to show where calls fail")
@click.option("--order", help="Of transactions in blocks: fees (default), or fifo, as they come.")
@click.option("--max-transactions", type=int, help="In a block (default: no limit).")
@click.option("--mixed-mining", is_flag=True, help="With --block-time: also a block for each transaction.")
@click.option("--number", type=int, help="Of the first block (default 0).")
@click.option(
    "--mnemonic-random", type=int, is_flag=False, flag_value=12, metavar="[WORDS]", help="New accounts (default 12)."
)
@click.option("--config-out", type=click.Path(path_type=Path), help="Write accounts and fees to this file, as JSON.")
@click.option("-s", "--state-interval", type=Seconds(min=0), help="Also save the state every so many seconds.")
@click.option("--disable-console-log", "--no-console-log", is_flag=True, help="Do not print what contracts say.")
@click.option("--disable-default-create2-deployer", "--no-create2", "no_create2", is_flag=True, help="Remove its code.")
@click.option(
    "-f", "--fork-url", "--rpc-url", multiple=True, metavar="URL[@BLOCK]", help="Start from the chain at this URL."
)
@click.option("--fork-block-number", type=int, help="The other chain's block (default: latest); -5: five before it.")
@click.option("--fork-header", multiple=True, metavar="'NAME: VALUE'", help="A header for requests to this URL.")
@click.option("--retries", "fork_retries", type=int, help="How often a request to it is repeated (default 5).")
@click.option(
    "--no-storage-caching", "--no-fork-cache", is_flag=True, help="Do not keep the other chain's state on disk."
)
@click.version_option(VERSION, "-V", "--version", prog_name="evmesh anvil")
@_ignored
@click.option("--preserve-historical-states", is_flag=True, hidden=True)
@click.option("--format-json", is_flag=True, hidden=True)
@json_option
def anvil(as_json: bool, format_json: bool, quiet: bool, **flags: Any) -> None:
    """Start a development network with the options, methods and banner of anvil.

    It runs until Ctrl-C, and then deletes its files. For tools that start anvil themselves there is the program
    evmesh-anvil: it is this command with --for-tools.
    """
    if flags["mnemonic_random"] is not None and flags["mnemonic"] is not None:
        raise BadInput("--mnemonic and --mnemonic-random exclude each other", "use only one of them")
    if flags["state_interval"] is not None and not (flags["dump_state"] or flags["state"]):
        raise BadInput("--state-interval has no file", "name one with --state or --dump-state")
    with closing(WarmServer()) as server:
        with Loading(server.close):
            # imported here: while this loads, the server loads the node's modules on another core
            from evmesh.network.cli.anvil_steps import run

        as_json |= format_json
        kind = LogOutput if flags["for_tools"] and not as_json else Output
        run(server, flags, kind(as_json, quiet=quiet))
