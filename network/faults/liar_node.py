"""A node that lies: ``… liar_node NODE_TOML KIND [SHARE | EFFECTS]``. It replaces an honest node.

KIND is a lie. With ``kill-between-effects`` the node is honest, but kills itself after a number of effects.
"""

from __future__ import annotations

import os
import signal
import sys
from dataclasses import replace
from pathlib import Path

from evmesh.network.faults.liar import Liar
from evmesh.network.faults.steered_clock import CLOCK_FILE, SteeredClock
from evmesh.network.faults.wrapped_engine import MortalEngine
from evmesh.node.__main__ import load_genesis
from evmesh.node.__main__ import run as run_node
from evmesh.node.config import load_config
from evmesh.node.consensus.bft.messages import ChainDomain
from evmesh.node.consensus.engine import Engine
from evmesh.node.consensus.signer import Secp256k1Key
from evmesh.node.keys import read_key
from evmesh.node.runtime.platform import processes
from evmesh.node.runtime.runtime import system_runtime


def run(config_path: Path, kind: str, amount: float = 1.0) -> int:
    """Run the node until a signal stops it. Returns the exit code.

    ``amount``: the share of occasions, or the number of effects.
    """
    config = load_config(config_path)
    settings = config.consensus
    files = [settings.validator_key_file, *settings.validator_key_files]
    keys = [Secp256k1Key(read_key(Path(file))) for file in files if file]
    genesis = load_genesis(config)
    domain = ChainDomain(genesis.chain_id, genesis.block().hash)

    def wrap(engine: Engine) -> Engine:
        if kind == "kill-between-effects":
            return MortalEngine(engine, lambda: os.kill(os.getpid(), signal.SIGKILL), int(amount))
        return Liar(engine, keys, domain, kind, amount)

    runtime = replace(system_runtime(), clock=SteeredClock(config_path.parent / CLOCK_FILE))
    return run_node(config_path, runtime, wrap)


if __name__ == "__main__":
    processes.take_name(f"evmesh {Path(sys.argv[1]).parent.name}")
    sys.exit(run(Path(sys.argv[1]), sys.argv[2], float(sys.argv[3]) if len(sys.argv) > 3 else 1.0))
