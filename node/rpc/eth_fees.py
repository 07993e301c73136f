"""eth: gas prices, base fees and the fee history."""

from __future__ import annotations

from typing import Annotated, Final

from evmesh.node.primitives.hexadecimal import to_quantity
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.block_lookup import are_small
from evmesh.node.rpc.errors import refused
from evmesh.node.rpc.methods import Json, method
from evmesh.node.rpc.parameters import BlockNumber, Count, ParameterError, Tag, items
from evmesh.node.types.blocks import Header

HISTORY_BLOCKS_MAX: Final = 1_024
PERCENTILES_MAX: Final = 100


def percentiles(value: object) -> tuple[float, ...]:
    """Numbers from 0 to 100 in ascending order. Raises ParameterError."""
    parsed: list[float] = []
    for index, item in enumerate(items(value, "rewardPercentiles", PERCENTILES_MAX)):
        if isinstance(item, bool) or not isinstance(item, int | float):
            raise ParameterError(f"rewardPercentiles: entry {index} is no number")
        if not 0 <= item <= 100:
            raise ParameterError(f"invalid reward percentile: {item:g}")
        if parsed and item < parsed[-1]:
            raise ParameterError(f"invalid reward percentile: #{index - 1}:{parsed[-1]:g} >= #{index}:{item:g}")
        parsed.append(item)
    return tuple(parsed)


@method("eth_gasPrice")
async def gas_price(api: Api) -> str:
    """A gas price for legacy transactions: the next base fee plus the suggested tip."""
    return to_quantity(await api.fees.gas_price())


@method("eth_maxPriorityFeePerGas")
async def max_priority_fee_per_gas(api: Api) -> str:
    """The suggested tip (priority fee) in wei per gas, from the transactions of recent blocks."""
    return to_quantity(await api.fees.tip())


@method("eth_baseFee")
def next_base_fee(api: Api) -> str:
    """The base fee of the next block in wei per gas."""
    return to_quantity(api.fees.next_base_fee(api.backend.chain.head))


@method("eth_blobBaseFee")
def blob_base_fee(api: Api) -> str:
    """The blob base fee of the head block in wei."""
    return to_quantity(api.fees.blob_base_fee(api.backend.chain.head))


@method("eth_feeHistory")
async def fee_history(
    api: Api,
    block_count: Count,
    newest: BlockNumber,
    reward_percentiles: Annotated[tuple[float, ...], percentiles] = (),
) -> Json:
    """Base fees, share of gas used and percentiles of the tips of up to 1024 blocks, and the next block's base fee."""
    head = api.backend.chain.head
    last = head.number if newest is Tag.PENDING else api.blocks.number(newest)
    if last > head.number:
        raise refused(f"request beyond head block: requested {last}, head {head.number}")
    lowest = api.backend.chain.blocks_from or api.backend.chain.first_number
    blocks = min(block_count, HISTORY_BLOCKS_MAX, max(1, last - lowest + 1))
    if blocks == 0:
        return {"oldestBlock": "0x0", "gasUsedRatio": []}
    first = last - blocks + 1
    headers: list[Header] = []
    for number in range(first, last + 1):
        header = api.backend.chain.header_by_number(number)
        if header is None:
            raise refused("header not found")
        headers.append(header)
    if are_small(*headers):
        return _history(api, headers, reward_percentiles)
    return await api.lane.run(_history, api, headers, reward_percentiles)


def _history(api: Api, headers: list[Header], reward_percentiles: tuple[float, ...]) -> Json:
    fees, newest = api.fees, headers[-1]
    answer: Json = {
        "oldestBlock": to_quantity(headers[0].number),
        "baseFeePerGas": [
            *(to_quantity(header.base_fee_per_gas or 0) for header in headers),
            to_quantity(fees.next_base_fee(newest)),
        ],
        "gasUsedRatio": [header.gas_used / header.gas_limit if header.gas_limit else 0 for header in headers],
        "baseFeePerBlobGas": [
            *(to_quantity(fees.blob_base_fee(header)) for header in headers),
            to_quantity(fees.next_blob_base_fee(newest)),
        ],
        "blobGasUsedRatio": [fees.blob_ratio(header) for header in headers],
    }
    if reward_percentiles:
        answer["reward"] = [
            [to_quantity(tip) for tip in fees.paid_in(header).percentiles(reward_percentiles)] for header in headers
        ]
    return answer
