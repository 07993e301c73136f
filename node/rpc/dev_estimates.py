"""On a development network, eth_estimateGas without ``from`` can pay any value and fee.

Its sender is the zero address. Programs rely on its ether: it has much on mainnet, and in anvil it gets the tips.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from evmesh.node.execution.calls import CallRequest
from evmesh.node.primitives.scalars import ZERO_ADDRESS
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.call_parameters import NO_OVERRIDES, StateOverrides
from evmesh.node.rpc.methods import Method
from evmesh.node.rpc.parameters import BlockId
from evmesh.node.state.overrides import AccountOverride

BALANCE: Final = 2**128


def over(methods: Mapping[str, Method]) -> dict[str, Method]:
    """The same methods, with this rule in eth_estimateGas."""
    plain = methods["eth_estimateGas"]

    def estimate(api: Api, request: CallRequest, block: BlockId, state: StateOverrides | None, *rest: Any) -> Any:
        if request.sender == ZERO_ADDRESS and (request.value or request.fee_cap):
            state = _funded(state or NO_OVERRIDES)
        return plain.function(api, request, block, state, *rest)

    return {**methods, plain.name: replace(plain, function=estimate)}


def _funded(state: StateOverrides) -> StateOverrides:
    account = state.accounts.get(ZERO_ADDRESS, AccountOverride())
    if account.balance is not None:
        return state
    return replace(state, accounts={**state.accounts, ZERO_ADDRESS: replace(account, balance=BALANCE)})
