"""The settings of a new network (network/manifest.py) as options. ``up`` has all of them, other commands have some."""

from __future__ import annotations

from pathlib import Path
from typing import Any, Final

import click

from evmesh.network.cli.group import Decorator, Seconds, together


class _Header(click.types.StringParamType):
    envvar_list_splitter = "\n"  # a header has spaces


_PATH: Final = click.Path(path_type=Path)
_OPTIONS: Final[dict[str, dict[str, Any]]] = {
    "nodes": {"type": int, "help": "How many nodes (default 4)."},
    "block-time": {"type": Seconds(), "help": "Seconds between blocks (default 1)."},
    "name": {"help": "Name of the network (default: two random words)."},
    "port": {"type": int, "help": "JSON-RPC of node i: port + i (default 8545; 0: free)."},
    "p2p-port": {"type": int, "help": "Peers of node i: port + i (default 30303; 0: free)."},
    "page-port": {"type": int, "help": "The cluster page (default 8600; 0: free)."},
    "no-page": {"is_flag": True, "help": "Do not start the cluster page."},
    "chain-id": {"type": int, "help": "Chain id (default 31337)."},
    "accounts": {"type": int, "help": "How many funded accounts (default 10)."},
    "balance": {"help": "Of each account, like 5 or 0.5eth; a bare number is ether (default 10000)."},
    "mnemonic": {"help": "The BIP-39 mnemonic of the accounts."},
    "fund": {
        "multiple": True,
        "metavar": "ADDR:ETH",
        "help": "Fund one more address; a bare number is ether. Repeat it for several.",
    },
    "genesis": {"type": _PATH, "help": "A geth genesis.json to start from."},
    "no-system-contracts": {"is_flag": True, "help": "Do not add system contracts to that file."},
    "fork-url": {
        "multiple": True,
        "metavar": "URL",
        "help": "Start with another chain's state, read from this URL; repeat for several. '$NAME' reads a variable.",
    },
    "fork-block-number": {"type": int, "help": "The other chain's block (default: latest); -5: five before it."},
    "fork-header": {
        "type": _Header(),
        "multiple": True,
        "metavar": "'NAME: VALUE'",
        "help": "A header for requests to these URLs; repeat it.",
    },
    "fork-retries": {"type": int, "help": "How often a request to them is repeated (default 5)."},
    "fork-rate": {"type": int, "help": "Calls per second to them (default: no limit)."},
    "fork-cache": {"type": _PATH, "help": "A folder for the other chain's state."},
    "no-fork-cache": {"is_flag": True, "help": "Do not keep it for other networks."},
    "client": {
        "multiple": True,
        "metavar": "NODE=URL",
        "help": "Another client that executes the blocks of this node (Engine API); repeat for several.",
    },
    "jwt-secret": {"type": _PATH, "help": "The file with the secret of these clients."},
    "consensus": {
        "help": "pos, bft, or instant (one node). Default: pos, but bft with --dev or a block time outside 1 to 60 s, "
        "and instant with --dev --nodes 1."
    },
    "slots-per-epoch": {"type": int, "help": "Under pos (default 2)."},
    "dev": {"is_flag": True, "help": "Like anvil: blocks on demand, anvil_setBalance, evm_revert, …."},
    "no-mining": {"is_flag": True, "help": "With --dev: only make blocks on evm_mine."},
    "hardfork": {
        "metavar": "NAME[@TIME|+SECONDS]",
        "help": "The fork, such as osaka, or a later one, such as amsterdam+60s (default bpo2).",
    },
    "gas-limit": {"type": int, "help": "Gas of a block (default 30000000)."},
    "code-size-limit": {"type": int, "help": "Bytes of the largest contract (default: the limit of the fork)."},
    "state-history": {"type": int, "help": "Final blocks that keep their state (default all)."},
    "sync": {"help": "How a node without blocks gets the chain: full (default) or fast."},
    "host": {"help": "Address to listen on (default 127.0.0.1)."},
    "cors": {
        "multiple": True,
        "metavar": "ORIGIN",
        "help": "Another website that may use all methods, such as https://app.example; * for all.",
    },
    "vhosts": {
        "multiple": True,
        "metavar": "NAME",
        "help": "A host name for the nodes. Programs can use private names such as host.docker.internal anyway.",
    },
    "log-level": {"help": "debug, info (default), warning or error."},
    "log-format": {"help": "text (default) or json."},
    "evm": {"help": "auto (default), native or plain; auto: native if possible."},
}


def setting_options(*names: str, from_environment: bool = True) -> Decorator:
    """Options for these settings, or for all. Each can also come from a variable, such as EVMESH_BLOCK_TIME."""
    variables = {name: f"EVMESH_{name.replace('-', '_').upper()}" if from_environment else None for name in _OPTIONS}
    return together(
        *(click.option(f"--{name}", envvar=variables[name], **_OPTIONS[name]) for name in names or _OPTIONS)
    )


def artifacts_option(purpose: str) -> Decorator:
    """``--artifacts``: the user's compiled contracts."""
    return click.option(
        "--artifacts",
        type=click.Path(path_type=Path, exists=True),
        multiple=True,
        help=f"Compiled contracts, {purpose}: a file or a folder, such as Foundry's out. Repeat it for more.",
    )
