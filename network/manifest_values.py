"""Read the value of each setting in a manifest, whether it comes from TOML, the environment or an option."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

from evmesh.network.accounts import parse_address, path_of, words_of
from evmesh.network.amounts import parse_ether
from evmesh.network.cluster.network_names import check_name
from evmesh.network.failures import BadInput, nearest
from evmesh.network.fork_source import read_header, read_url
from evmesh.node.config import POOL_ORDERS, SYNC_MODES, client_url_problem
from evmesh.node.evm.native.choice import OF_FORMAT_1
from evmesh.node.primitives.scalars import Address
from evmesh.node.rpc.host_check import HOST_NAME_HINT, is_host_pattern
from evmesh.node.telemetry.logs import LEVELS
from evmesh.node.types.engines import ENGINES
from evmesh.node.types.operations import CODE_BYTES_MAX

LOG_FORMATS: Final = ("text", "json")
EVMS: Final = ("auto", "native", "plain", OF_FORMAT_1)
MIXED: Final = "mixed"
NODES_MAX: Final = 64
FIRST_NUMBER_MAX: Final = 2**53
"""The highest number of a genesis block. Far above it, heights do not fit into consensus messages."""
KEYS_MAX: Final = 64
"""The maximum number of validators for one node."""
ACCOUNTS_MAX: Final = 1000
_HEADER_CHARACTERS_MAX: Final = 8192
"""What web servers usually accept. A signed token can have several thousand characters."""


def read_value(read: Callable[[object], Any], value: object, where: str) -> Any:
    """The value of the setting ``where``. Raises BadInput."""
    try:
        return read(value)
    except BadInput as error:
        raise BadInput(f"{where}: {error.message}", error.hint) from None


# --- a reader for each kind of value ------------------------------------------------------------


def _number(low: int, high: int) -> Callable[[object], int]:
    def read(value: object) -> int:
        if isinstance(value, bool) or not isinstance(value, int) or not low <= value <= high:
            raise BadInput(f"{value!r} is not a whole number from {low} to {high}")
        return value

    return read


def _choice(options: tuple[str, ...]) -> Callable[[object], str]:
    def read(value: object) -> str:
        if value not in options:
            raise BadInput(f"{value!r} is not one of {', '.join(options)}", nearest(str(value), options))
        return str(value)

    return read


def _text(value: object, characters_max: int = 1000) -> str:
    """Check a text. Errors do not show lists, tables or long texts, because they can hold a mnemonic or a token."""
    if isinstance(value, int | float) or not value:
        raise BadInput(f"{value!r} is not a text")
    if not isinstance(value, str):
        raise BadInput(f"a value of type {type(value).__name__} is not a text")
    if len(value) > characters_max:
        raise BadInput(f"the text has more than {characters_max} characters")
    return value


def _path(value: object) -> Path:
    return Path(value if isinstance(value, Path) else _text(value))


def _flag(value: object) -> bool:
    if not isinstance(value, bool):
        raise BadInput(f"{value!r} is not true or false")
    return value


def _block_time(value: object) -> int:
    """Convert seconds to milliseconds."""
    if isinstance(value, bool) or not isinstance(value, int | float) or not 0.05 <= value <= 3600:
        raise BadInput(f"{value!r} is not a number of seconds from 0.05 to 3600")
    return round(value * 1000)


def _balance(value: object) -> int:
    """Parse an amount. A number without a unit is in ether, as in other development networks."""
    return parse_ether(str(value) if isinstance(value, int | float) and not isinstance(value, bool) else _text(value))


def _name(value: object) -> str:
    return check_name(_text(value))


def _mnemonic(value: object) -> str:
    text = _text(value)
    words_of(text)
    return text


def _fund(value: object) -> tuple[tuple[Address, int], ...]:
    if not isinstance(value, list | tuple):
        raise BadInput(f"{value!r} is not a list", 'write ["0x…:50"]')
    funded = []
    for entry in value:
        address, separator, amount = _text(entry).partition(":")
        if not separator or not amount:
            raise BadInput(f"{entry!r} is not of the form ADDRESS:ETHER", "for example 0x…:50 or 0x…:20gwei")
        funded.append((parse_address(address), _balance(amount)))
    return tuple(funded)


def _clients(value: object) -> tuple[tuple[str, str], ...]:
    found: dict[str, str] = {}
    example = "for example n3=http://127.0.0.1:8551"
    for entry in _several(value):
        name, separator, url = _text(entry).partition("=")
        if not separator or not name:
            raise BadInput("an entry is not of the form NODE=URL", example)
        if problem := client_url_problem(url):
            raise BadInput(f"the URL {problem}", example)
        if name in found:
            raise BadInput(f"{name} has two clients")
        found[name] = url
    return tuple(found.items())


def _list_of(read: Callable[[str], str]) -> Callable[[object], tuple[str, ...]]:
    def parse(value: object) -> tuple[str, ...]:
        words = [word.strip() for entry in _several(value) for word in _text(entry).split(",")]
        return tuple(dict.fromkeys(read(word) for word in words if word))

    return parse


def _several(value: object) -> list[object]:
    return list(value) if isinstance(value, list | tuple) else [value]


def _origin(text: str) -> str:
    """Check a website's origin, without a path as browsers send it."""
    _, separator, host = text.rstrip("/").partition("://")
    if text != "*" and (not separator or not host or "/" in host):
        raise BadInput(f"{text!r} is no origin of a page", "write https://app.example, or * for all pages")
    return text.rstrip("/")


def _host(text: str) -> str:
    """Check a host name, without scheme and port."""
    if not is_host_pattern(text):
        raise BadInput(f"{text!r} is no host name", HOST_NAME_HINT)
    return text


READERS: Final[Mapping[str, Callable[[object], Any]]] = {
    "name": _name,
    "nodes": _number(1, NODES_MAX),
    "block_time": _block_time,
    "slots_per_epoch": _number(2, 64),
    "consensus": _choice(tuple(ENGINES)),
    "chain_id": _number(1, 2**53 - 1),
    "hardfork": _text,
    "state_history": _number(0, 2**31),
    "sync": _choice(SYNC_MODES),
    "dev": _flag,
    "mining": lambda value: value if value == MIXED else _flag(value),
    "order": _choice(POOL_ORDERS),
    "max_transactions": _number(0, 2**31),
    "number": _number(0, FIRST_NUMBER_MAX),
    "gas_limit": _number(5_000, 2**63 - 1),
    "code_size_limit": _number(0, CODE_BYTES_MAX),
    "tx_gas_cap": _flag,
    "base_fee": _number(0, 2**63 - 1),
    "timestamp": _number(0, 2**40),
    "host": _text,
    "port": _number(0, 65535),
    "p2p_port": _number(0, 65535),
    "page": _flag,
    "page_port": _number(0, 65535),
    "accounts": _number(0, ACCOUNTS_MAX),
    "balance": _balance,
    "mnemonic": _mnemonic,
    "derivation_path": lambda value: path_of(_text(value)),
    "fund": _fund,
    "cors": _list_of(_origin),
    "vhosts": _list_of(_host),
    "pending_hash": _flag,
    "auto_impersonate": _flag,
    "genesis": _path,
    "fork_url": lambda value: tuple(read_url(_text(url)) for url in _several(value)),
    "fork_block_number": _number(-(2**63), 2**63 - 2),
    "fork_header": lambda value: tuple(
        read_header(_text(header, _HEADER_CHARACTERS_MAX)) for header in _several(value)
    ),
    "fork_retries": _number(0, 100),
    "fork_rate": _number(0, 100_000),
    "fork_cache": lambda value: value if isinstance(value, bool) else _path(value),
    "system_contracts": _flag,
    "client": _clients,
    "jwt_secret": _path,
    "log_level": _choice(LEVELS),
    "log_format": _choice(LOG_FORMATS),
    "evm": _choice(EVMS),
    "hot": _flag,
}

NODE_READERS: Final[Mapping[str, Callable[[object], Any]]] = {
    "validator": _flag,
    "weight": _number(1, 2**32),
    "keys": _number(1, KEYS_MAX),
    "port": _number(1, 65535),
    "p2p_port": _number(1, 65535),
    "log_level": _choice(LEVELS),
}
