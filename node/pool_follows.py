"""Updates the pool for each new head and each final block of the chain, and at the time of a fork."""

from __future__ import annotations

from evmesh.node.chain.chain import Chain
from evmesh.node.chain.feed import Finalized, NewHead, News
from evmesh.node.txpool.forks import TimedForks
from evmesh.node.txpool.pool import NextBlock, TxPool


def follow(pool: TxPool, chain: Chain, news: News) -> None:
    """Handle one event of the chain."""
    if isinstance(news, NewHead):
        follow_head(pool, chain, news)
    elif isinstance(news, Finalized):
        pool.on_finalized(news.header.number)


def follow_head(pool: TxPool, chain: Chain, news: NewHead) -> None:
    """Remove transactions of new blocks, add those of removed blocks again, and use the fees of the next block."""
    header = news.header
    base_fee, blob_base_fee = chain.prices_after(header, header.timestamp + 1)
    pool.on_new_head(
        chain.view_at(header),
        chain.next_spec(header, header.timestamp + 1),
        NextBlock(
            base_fee=base_fee,
            gas_limit=chain.next_gas_limit(header),
            blob_base_fee=blob_base_fee,
        ),
        included=chain.transactions_of(news.added),
        reverted=() if news.returned else chain.transactions_of(reversed(news.removed)),
        changed=news.changed,
        number=header.number,
    )


def follow_clock(pool: TxPool, chain: Chain) -> None:
    """Let the pool use a fork's rules from the fork's time on, even if no block has been made since.

    A node behind the Engine API must not call this, because its consensus client chooses the times of blocks.
    """
    specs = chain.schedule.specs_from(chain.genesis.number, chain.genesis.timestamp)
    if len(specs) > 1:
        pool.forks = TimedForks(specs, chain.pending_spec)
