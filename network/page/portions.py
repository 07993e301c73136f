"""Limits the blocks that the page reads in one request: the answer for a few full ones takes much memory."""

from __future__ import annotations

from itertools import accumulate
from typing import Final

from evmesh.network.client import NodeClient
from evmesh.network.cluster.capacity import TRANSFER_GAS

GAS_PER_CALL: Final = 2_000 * TRANSFER_GAS


def portion(client: NodeClient, numbers: range) -> range:
    """The first of these blocks that together have at most GAS_PER_CALL; at least one. Raises NodeUnreachable."""
    headers = client.batch_outcomes([("eth_getHeaderByNumber", [hex(number)]) for number in numbers])
    totals = accumulate(int(header["gasUsed"], 16) if isinstance(header, dict) else 0 for header in headers)
    return numbers[: max(1, sum(total <= GAS_PER_CALL for total in totals))]
