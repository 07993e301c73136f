"""``evm run|t8n|statetest|blocktest``: geth's ``evm`` for tools that call it. ``t8n`` is also a command itself."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final

import click

from evmesh.network.cli.evm_run import run
from evmesh.network.cli.evm_vectors import GethCommand, blocktest, parts_of_steps, statetest, step_options
from evmesh.network.failures import system_error_in_words
from evmesh.network.say import say_json
from evmesh.network.vectors.allocations import read_alloc
from evmesh.network.vectors.fields import FieldError, FixtureError, mapping, member, number, parse_json
from evmesh.network.vectors.files import read_file, read_stream
from evmesh.network.vectors.networks import known_forks, network_named
from evmesh.network.vectors.transition import NO_REWARD, Transition, run_transition
from evmesh.network.vectors.transition_input import (
    EXIT_CONFIG,
    EXIT_IO,
    EXIT_JSON,
    TransitionError,
    TransitionInput,
    read_environment,
    read_transactions,
)
from evmesh.node.evm.spec import Spec
from evmesh.node.evm.tracers.eip3155 import StructLines
from evmesh.node.primitives.scalars import Hash32

STDIN: Final = "stdin"
_STREAMS: Final = ("stdout", "stderr")


@click.group(
    epilog="""\b
Results are JSON, as geth's tool writes them; run has --json for a trace, statetest and blocktest for every case.

\b
Examples:
  evmesh evm run --code 6001600201 --json
  evmesh evm t8n --input.alloc alloc.json --input.env env.json --input.txs txs.json --state.fork Prague
  evmesh evm statetest add11.json
"""
)
def evm() -> None:
    """Execute code, transitions and test vectors, with the options of geth's evm tool."""


@click.command(
    cls=GethCommand,
    epilog="""\b
An input is a file name or stdin: one object with the members alloc, env, txs (or txsRlp). An output is a file name,
stdout, stderr, or empty. Transactions come as a JSON array, or as RLP in hex in a file that ends with .rlp.
There is no --json: everything is JSON.
Exit codes: 2 the block fails, 3 flags or fork do not fit, 4 a block hash is missing, 10 JSON, 11 files, 12 RLP.

\b
Examples:
  evmesh t8n --input.alloc alloc.json --input.env env.json --input.txs txs.json --state.fork Cancun
  evmesh t8n --input.alloc stdin --input.env stdin --input.txs stdin --output.result stdout --output.alloc stdout
  evmesh t8n --state.fork Osaka --trace --output.basedir out
""",
)
@click.option("--input.alloc", "alloc_name", default="alloc.json", show_default=True, help="The accounts before.")
@click.option("--input.env", "env_name", default="env.json", show_default=True, help="The block's environment.")
@click.option("--input.txs", "txs_name", default="txs.json", show_default=True, help="Transactions, JSON or .rlp.")
@click.option("--output.basedir", "base", default="", help="The folder for output files.")
@click.option("--output.alloc", "alloc_out", default="alloc.json", show_default=True, help="The accounts afterwards.")
@click.option("--output.result", "result_out", default="result.json", show_default=True, help="Roots and receipts.")
@click.option("--output.body", "body_out", default="", help="The transactions' RLP, hex.")
@click.option("--state.fork", "fork", default="Prague", show_default=True, help="The fork.")
@click.option("--state.chainid", "chain_id", type=int, default=1, show_default=True, help="Chain id.")
@click.option(
    "--state.reward", "reward", type=int, default=0, show_default=True, help="The block reward in wei; -1: none."
)
@click.option("--trace", is_flag=True, help="Write EIP-3155 lines to trace-N-HASH.jsonl.")
@step_options
@click.option("--verbosity", type=int, hidden=True, expose_value=False)
def t8n(
    alloc_name: str,
    env_name: str,
    txs_name: str,
    base: str,
    alloc_out: str,
    result_out: str,
    body_out: str,
    fork: str,
    chain_id: int,
    reward: int,
    trace: bool,
    **steps: bool,
) -> None:
    """Execute transactions as a block: a state transition."""
    folder = Path(base)
    try:
        if reward < NO_REWARD:
            raise TransitionError(EXIT_CONFIG, f"--state.reward: {reward} is below -1")
        given = _read_input(alloc_name, env_name, txs_name, fork, chain_id)
        tracing = {"trace": partial(_trace_file, folder, parts_of_steps(steps))} if trace else {}
        transition = run_transition(given, reward, **tracing)
        folder.mkdir(parents=True, exist_ok=True)
        _write(transition, folder, {"alloc": alloc_out, "result": result_out, "body": body_out})
    except FieldError as error:
        raise TransitionError(EXIT_JSON, str(error)) from None
    except FixtureError as error:
        raise TransitionError(EXIT_IO, str(error)) from None
    except OSError as error:
        raise TransitionError(EXIT_IO, system_error_in_words(error)) from None


def _read_input(alloc_name: str, env_name: str, txs_name: str, fork: str, chain_id: int) -> TransitionInput:
    """Read the input files. Raises FieldError, FixtureError, TransitionError."""
    if not 0 <= chain_id < 1 << 64:
        raise TransitionError(EXIT_CONFIG, f"--state.chainid: {chain_id} is not a number of 64 bits")
    piped: Mapping[str, Any] = {}
    if STDIN in (alloc_name, env_name, txs_name):
        piped = mapping(parse_json(read_stream(sys.stdin.buffer, STDIN)), STDIN)
    alloc = read_alloc(_input(alloc_name, "alloc", piped), "alloc")
    env = mapping(_input(env_name, "env", piped), "env")
    spec = _spec(fork, number(member(env, "currentNumber", "env"), "env.currentNumber", 64), env)
    environment = read_environment(env, spec)
    txs = piped.get("txsRlp") if txs_name == STDIN and piped.get("txsRlp") else _input(txs_name, "txs", piped)
    return TransitionInput(alloc, environment, read_transactions(txs, chain_id), spec, chain_id)


def _input(name: str, part: str, piped: Any) -> Any:
    if name == STDIN:
        return piped.get(part)
    content = read_file(Path(name))
    try:
        return parse_json(content)
    except FieldError as error:
        raise FieldError(name, error.why) from None


def _spec(fork: str, block_number: int, env: Any) -> Spec:
    network = network_named(fork)
    if network is None:
        raise TransitionError(EXIT_CONFIG, f"--state.fork: {fork} is not known; known are {', '.join(known_forks())}")
    timestamp = number(member(env, "currentTimestamp", "env"), "env.currentTimestamp", 64)
    return network.spec_at(block_number, timestamp, 0)


@contextmanager
def _trace_file(folder: Path, parts: Mapping[str, bool], index: int, tx_hash: Hash32) -> Iterator[StructLines]:
    """A tracer for one transaction that writes to its own file."""
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / f"trace-{index}-0x{tx_hash.hex()}.jsonl").open("w") as file:
        yield StructLines(file, **parts)


def _write(transition: Transition, folder: Path, where: dict[str, str]) -> None:
    """Write the result to files, or as one object to each stream."""
    parts: dict[str, Any] = {
        "alloc": transition.alloc_json(),
        "result": transition.result,
        "body": "0x" + transition.body.hex(),
    }
    streams: dict[str, dict[str, Any]] = {}
    for part, name in where.items():
        if name in _STREAMS:
            streams.setdefault(name, {})[part] = parts[part]
        elif name:
            (folder / name).write_text(json.dumps(parts[part], indent=1) + "\n")
    for name, content in streams.items():
        say_json(content, 2, sys.stdout if name == "stdout" else sys.stderr)


for _command, _name in ((run, "run"), (t8n, "t8n"), (statetest, "statetest"), (blocktest, "blocktest")):
    evm.add_command(_command, _name)
