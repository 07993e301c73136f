"""Methods of hardhat and anvil that describe the node."""

from __future__ import annotations

from evmesh.node.chain.chain import Chain
from evmesh.node.crypto.hashes import keccak256
from evmesh.node.primitives.hexadecimal import to_data, to_quantity
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.methods import Json, method
from evmesh.node.rpc.net import web3_client_version


@method("hardhat_metadata", "anvil_metadata")
def metadata(api: Api) -> Json:
    """Client version, chain id, network instance and head. Heights are JSON numbers."""
    chain = api.backend.chain
    return _forked_network(chain) | {
        "clientVersion": web3_client_version(api),
        "chainId": chain.chain_id,
        # tools compare this id to notice that another network now runs at the same address
        "instanceId": to_data(keccak256(b"evmesh/instance" + chain.genesis_hash)),
        "latestBlockNumber": chain.head.number,
        "latestBlockHash": to_data(chain.head.hash),
        "snapshots": {},
    }


def _forked_network(chain: Chain) -> Json:
    """The other chain's block that this chain starts from. Tools look up their contracts by its chain id."""
    pin = chain.pin
    first = None if pin is None else chain.header_by_number(chain.first_number)
    if pin is None or first is None:
        return {}
    facts, number = pin
    named = {"chainId": facts.chain_id(), "forkBlockNumber": number, "forkBlockHash": to_data(first.parent_hash)}
    return {"forkedNetwork": named}


@method("anvil_nodeInfo")
async def node_info(api: Api) -> Json:
    """The head block, its fork, and the fees and gas limit of the next block."""
    chain, gas_price = api.backend.chain, await api.fees.gas_price()
    head = chain.head
    return {
        "currentBlockNumber": to_quantity(head.number),
        "currentBlockTimestamp": head.timestamp,
        "currentBlockHash": to_data(head.hash),
        "hardFork": chain.spec_for(head).name,
        "transactionOrder": "fifo" if api.backend.pool.by_arrival else "fees",
        "environment": {
            "baseFee": to_quantity(api.fees.next_base_fee(head)),
            "chainId": chain.chain_id,
            "gasLimit": to_quantity(chain.next_gas_limit(head)),
            "gasPrice": to_quantity(gas_price),
        },
        # the URL can have a key
        "forkConfig": {
            "forkUrl": None,
            "forkBlockNumber": None if chain.pin is None else chain.pin[1],
            "forkRetryBackoff": None,
        },
    }
