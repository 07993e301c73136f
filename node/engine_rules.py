"""Reads the rules of consensus from the genesis file, and checks that a node's configuration fits them."""

from __future__ import annotations

from evmesh.node.chain.genesis import Genesis
from evmesh.node.config import ConfigError, NodeConfig
from evmesh.node.consensus.pos.rules import PosRules
from evmesh.node.consensus.validator_contract import VALIDATOR_CONTRACT, genesis_problem
from evmesh.node.consensus.validators import Validator, ValidatorSet
from evmesh.node.types.engines import INSTANT, ONLY_EVMESH


def genesis_validators(genesis: Genesis) -> ValidatorSet:
    """The validators of the genesis file. Raises ValueError if no chain can run with them."""
    return ValidatorSet(Validator(validator.address, validator.weight) for validator in genesis.consensus.validators)


def check_engine(config: NodeConfig, genesis: Genesis) -> None:
    """Check that the configuration has the engine of the genesis file. Raises ConfigError."""
    wanted, rules = config.consensus.engine, genesis.consensus
    if wanted and wanted != rules.engine:
        raise ConfigError(f"consensus.engine is {wanted!r}, but the genesis file's network runs {rules.engine!r}")
    if not genesis.schedule.starts_merged:
        raise ConfigError(
            "the genesis file's chain begins with mined blocks, which evmesh cannot make: "
            "set terminalTotalDifficulty to 0 and all block-numbered forks to 0"
        )
    if not rules.facts.alone and not rules.validators:
        raise ConfigError(
            "the genesis file names no validators: add config.evmesh.validators, "
            f"or use engine {INSTANT.name} for one node"
        )
    if rules.dev and config.node.state_history:
        raise ConfigError("node.state_history: a development chain needs all states; leave it at 0")
    if config.node.sync == "fast" and (rules.dev or rules.facts.alone):
        raise ConfigError(
            "node.sync: must be full, because a development chain needs all states, and engine instant has no peers"
        )
    if config.execution.url and not rules.facts.runs_elsewhere:
        raise ConfigError(f"execution.url: {ONLY_EVMESH}")
    if rules.facts.in_slots:
        pos_rules(genesis)
    contract = genesis.alloc.get(VALIDATOR_CONTRACT)
    if rules.facts.validators_in_state and contract is not None and contract.code:
        validators = genesis_validators(genesis)
        problem = genesis_problem(contract.storage, validators)
        if problem:
            raise ConfigError(f"the genesis file's validator contract does not fit config.evmesh.validators: {problem}")


def pos_rules(genesis: Genesis) -> PosRules:
    """The rules of a pos network from its genesis file. Raises ConfigError."""
    rules = genesis.consensus
    try:
        return PosRules(
            genesis.chain_id,
            genesis.block().hash,
            genesis_validators(genesis),
            genesis.timestamp * 1000,
            rules.slot_ms,
            rules.slots_per_epoch,
        )
    except ValueError as error:
        raise ConfigError(f"the genesis file's config.evmesh: {error}") from None
