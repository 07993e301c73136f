"""Creates the driver of each engine, with its codec, log and signer. The roof calls these functions."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from evmesh.node.consensus.bft.codec import BftCodec
from evmesh.node.consensus.bft.core import BftEngine
from evmesh.node.consensus.bft.messages import ChainDomain, decode
from evmesh.node.consensus.bft.settings import BftSettings, Timeouts
from evmesh.node.consensus.doors import ChainDoor
from evmesh.node.consensus.driver import ConsensusDriver
from evmesh.node.consensus.evidence_store import EvidenceStore
from evmesh.node.consensus.instant import InstantEngine, SoloCodec
from evmesh.node.consensus.journal import Journal
from evmesh.node.consensus.pos.codec import PosCodec
from evmesh.node.consensus.pos.core import PosEngine
from evmesh.node.consensus.pos.messages import decode as decode_pos
from evmesh.node.consensus.pos.protection import SlashingProtection
from evmesh.node.consensus.pos.rules import PosRules
from evmesh.node.consensus.proposer_settings import ProposerSettings
from evmesh.node.consensus.signer import ProtectedSigner, Secp256k1Key, Signer
from evmesh.node.consensus.validator_contract import ValidatorReader
from evmesh.node.consensus.validators import ValidatorSet
from evmesh.node.p2p.switch import Switch
from evmesh.node.primitives.scalars import ZERO_ADDRESS
from evmesh.node.runtime.runtime import Runtime
from evmesh.node.storage.database import Database
from evmesh.node.telemetry.logs import Log
from evmesh.node.txpool.pool import TxPool


def bft_codec(domain: ChainDomain, validators: ValidatorSet, chain: ChainDoor) -> BftCodec:
    """The codec of a bft chain. ``validators``: the genesis file's, used if the state has no validator contract."""
    reader = ValidatorReader(chain.view_at)
    return BftCodec(domain, lambda: reader.after(chain.head) or validators, reader.after(chain.head) is not None)


def bft_driver(
    domain: ChainDomain,
    validators: ValidatorSet,
    codec: BftCodec,
    chain: ChainDoor,
    pool: TxPool,
    switch: Switch,
    database: Database,
    runtime: Runtime,
    log: Log,
    private_key: bytes | None,
    block_time_ms: int,
    proposer: ProposerSettings | None = None,
    on_demand: bool = False,
    first_height: int = 1,
) -> ConsensusDriver:
    """The driver of a validator, or without a key of a follower. The default fee recipient is the key's address.

    ``on_demand``: nothing is decided while nothing waits. ``first_height``: the height after the genesis block.
    """
    settings = BftSettings(
        block_time_ms, on_demand, Timeouts.paced(block_time_ms, on_demand), first_height=first_height
    )
    jitter_seed = int.from_bytes(runtime.entropy(8), "big")
    proposer = proposer or ProposerSettings()
    key = Secp256k1Key(private_key) if private_key is not None else None
    reader, evidence = ValidatorReader(chain.view_at), EvidenceStore(database)
    journal = signer = None
    if key is not None:
        if key.address not in (reader.after(chain.head) or validators):
            problem = "the validator key is not in this chain's validator set; the node does not vote"
            log.warning(problem, address=key.address)
        journal = Journal(database, domain.genesis_hash, key.address, _decided(chain, domain.genesis_hash))
        signer = Signer(key, domain, journal, decode, chain.head.number)
        if proposer.fee_recipient == ZERO_ADDRESS:
            proposer = replace(proposer, fee_recipient=key.address)
    engine = BftEngine(validators, None if key is None else key.address, settings, jitter_seed)
    return ConsensusDriver(
        engine, codec, chain, pool, switch, runtime, log, signer, journal, proposer, reader, evidence
    )


def pos_driver(
    rules: PosRules,
    chain: ChainDoor,
    pool: TxPool,
    switch: Switch,
    database: Database,
    runtime: Runtime,
    log: Log,
    private_keys: Sequence[bytes] = (),
    proposer: ProposerSettings | None = None,
) -> ConsensusDriver:
    """The driver of a node with any number of keys; without one it follows. Default fee recipient: the first key."""
    proposer = proposer or ProposerSettings()
    keys = []
    for private_key in private_keys:
        key = Secp256k1Key(private_key)
        if key.address in rules.validators:
            keys.append(key)
        else:
            log.warning("a validator key is not in this chain's validator set; it is not used", address=key.address)
    journal = signer = None
    if keys:
        addresses = [key.address for key in keys]
        journal = Journal(database, rules.genesis_hash, addresses, _decided(chain, rules.genesis_hash))
        signer = ProtectedSigner(keys, rules, journal, SlashingProtection(), decode_pos)
        if proposer.fee_recipient == ZERO_ADDRESS:
            proposer = replace(proposer, fee_recipient=addresses[0])
    engine = PosEngine(rules, [key.address for key in keys])
    codec, evidence = PosCodec(rules), EvidenceStore(database)
    driver = ConsensusDriver(
        engine, codec, chain, pool, switch, runtime, log, signer, journal, proposer, evidence=evidence
    )
    driver.syncing = engine.progress
    return driver


def _decided(chain: ChainDoor, genesis_hash: bytes) -> int:
    """The head's height; 0 at the genesis block, whatever its number is."""
    return 0 if chain.head.hash == genesis_hash else chain.head.number


def instant_driver(
    chain: ChainDoor,
    pool: TxPool,
    runtime: Runtime,
    log: Log,
    block_time_ms: int = 0,
    proposer: ProposerSettings | None = None,
) -> ConsensusDriver:
    """The driver of a single node without votes. ``block_time_ms`` 0: blocks only when there are transactions."""
    engine = InstantEngine(block_time_ms)
    return ConsensusDriver(engine, SoloCodec(), chain, pool, None, runtime, log, proposer=proposer)
