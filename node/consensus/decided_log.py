"""The log lines for what consensus has decided. They show the blocks that clients see.

On a development chain the engine's "block" is a decision (chain/ledger.py), whose height, hash and gas no client sees.
"""

from __future__ import annotations

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.ledger import Ledger
from evmesh.node.telemetry.logs import Log
from evmesh.node.types.blocks import Block, Header


def log_block(log: Log, block: Block, round_number: int) -> None:
    """Log a decided block."""
    _log_header(log, block.header, len(block.transactions), round_number)


def log_decision(log: Log, ledger: Ledger, chain: Chain, decision: Block, round_number: int) -> None:
    """Log the ledger's latest decision: the blocks that it has made, or else the head and the state after it."""
    made = ledger.blocks_made
    for header, transactions in made:
        if transactions or header is made[-1][0]:  # users mine thousands of empty blocks at once
            _log_header(log, header, transactions, round_number, decision.number)
    if not made:
        log.info(
            "decision without a block",
            decision=decision.number,
            round=round_number,
            head=chain.head.number,
            state_root=decision.header.state_root,
        )


def _log_header(log: Log, header: Header, transactions: int, round_number: int, decision: int | None = None) -> None:
    log.info(
        "block decided",
        height=header.number,
        hash=header.hash,
        round=round_number,
        transactions=transactions,
        gas_used=header.gas_used,
        state_root=header.state_root,
        decision=decision,
    )
