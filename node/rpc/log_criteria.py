"""Parses the filter object of eth_getLogs, eth_newFilter and eth_subscribe."""

from __future__ import annotations

from typing import Annotated, Final, TypeAlias

from evmesh.node.chain.logs import LogFilter
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.rpc.parameters import BlockNumber, ParameterError, address, block_number, fields, hash32, items
from evmesh.node.types.blocks import Header

ADDRESSES_MAX: Final = 1_000
TOPIC_POSITIONS_MAX: Final = 4
TOPIC_ALTERNATIVES_MAX: Final = 1_000


@frozen
class LogCriteria:
    """Addresses and topics, with one block (``block_hash``) or a range. A missing end of the range is None."""

    wanted: LogFilter
    block_hash: Hash32 | None = None
    first: BlockNumber | None = None
    last: BlockNumber | None = None

    def may_match(self, header: Header) -> bool:
        """Whether a new block may have logs for a filter or subscription. Only numbers limit its range, tags do not."""
        if isinstance(self.first, int) and header.number < self.first:
            return False
        if isinstance(self.last, int) and header.number > self.last:
            return False
        return self.wanted.may_be_in(header)


def log_criteria(value: object) -> LogCriteria:
    """Parse the object; unknown keys are ignored, as in geth. Raises ParameterError."""
    given = fields(value, "filter")
    first, last, block_hash = given.get("fromBlock"), given.get("toBlock"), given.get("blockHash")
    if block_hash is not None and (first is not None or last is not None):
        raise ParameterError("cannot specify both BlockHash and FromBlock/ToBlock, choose one or the other")
    return LogCriteria(
        wanted=LogFilter(_addresses(given.get("address")), _topics(given.get("topics"))),
        block_hash=None if block_hash is None else hash32(block_hash),
        first=None if first is None else block_number(first),
        last=None if last is None else block_number(last),
    )


LogCriteriaArgument: TypeAlias = Annotated[LogCriteria, log_criteria]


def _addresses(value: object) -> tuple[Address, ...]:
    """Parse an address, a list of alternatives, or null."""
    if value is None:
        return ()
    if isinstance(value, str):
        return (address(value),)
    if isinstance(value, list) and len(value) > ADDRESSES_MAX:
        raise ParameterError("exceed max addresses")
    return tuple(address(item) for item in items(value, "address"))


def _topics(value: object) -> tuple[tuple[bytes, ...], ...]:
    """Parse the topics by position: a topic, a list of alternatives, or null (also within a list) for any topic."""
    if value is None:
        return ()
    positions = items(value, "topics")
    if len(positions) > TOPIC_POSITIONS_MAX:
        raise ParameterError("exceed max topics")
    return tuple(_alternatives(position) for position in positions)


def _alternatives(position: object) -> tuple[bytes, ...]:
    if position is None:
        return ()
    if isinstance(position, str):
        return (hash32(position),)
    if isinstance(position, list) and len(position) > TOPIC_ALTERNATIVES_MAX:
        raise ParameterError("exceed max topics")
    alternatives = items(position, "topic")
    return () if None in alternatives else tuple(hash32(item) for item in alternatives)
