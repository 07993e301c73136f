"""Signing with keys that the node holds, on a development chain: eth_accounts, eth_sendTransaction, eth_sign."""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated, Any

import orjson

from evmesh.node.crypto.hashes import keccak256
from evmesh.node.crypto.secp256k1 import sign as sign_digest
from evmesh.node.execution.calls import CallRequest, ExecutionHalted, ExecutionReverted, GasRequiredExceedsAllowance
from evmesh.node.execution.validity import maximum_cost
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import ZERO_ADDRESS, Address, Hash32
from evmesh.node.rpc import encoding
from evmesh.node.rpc.api import Api
from evmesh.node.rpc.dev_shown import after_sending
from evmesh.node.rpc.errors import RpcError, invalid_params, refused
from evmesh.node.rpc.eth_fill import filled_transaction, gas_on_pending
from evmesh.node.rpc.eth_transactions import check_proofs, send_checked
from evmesh.node.rpc.methods import dev_method, method
from evmesh.node.rpc.parameters import ParameterError
from evmesh.node.rpc.transaction_request import TransactionArgument
from evmesh.node.rpc.typed_data import InvalidTypedData, TypedData, read_typed_data


def typed_data(value: object) -> TypedData:
    """Parse the document, which may be an object or JSON text. Raises ParameterError."""
    try:
        return read_typed_data(orjson.loads(value) if isinstance(value, str) else value)
    except (InvalidTypedData, orjson.JSONDecodeError) as error:
        raise ParameterError(f"typed data: {error}") from None


@method("eth_accounts", "eth_requestAccounts")
def accounts(api: Api) -> list[str]:
    """The accounts that this node signs for: the funded accounts of a development network, else none."""
    return [to_data(account) for account in dict.fromkeys((*api.dev.keys, *api.dev.impersonated))]


def _key(api: Api, account: Address) -> bytes:
    key = api.dev.keys.get(account)
    if key is None:
        raise refused("unknown account")
    return key


@dev_method("eth_sendTransaction")
async def send_transaction(api: Api, request: TransactionArgument) -> str:
    """Fill in missing fields, sign the transaction and add it to the pool. Returns the hash.

    For an impersonated account the transaction stays unsigned. With blocks on demand a transaction that fails gets a
    block, too, and one without ``from`` is sent from the first account, as in anvil.
    """
    call = request.call
    if call.sender == ZERO_ADDRESS and api.dev.keys and not api.dev.may_impersonate(ZERO_ADDRESS):
        call = replace(call, sender=next(iter(api.dev.keys)))
    key = api.dev.keys.get(call.sender)
    if key is None and not api.dev.may_impersonate(call.sender):
        raise refused("unknown account")
    if key is None:
        return await send_unsigned_transaction(api, request)
    await check_proofs(api, request.sidecar)
    try:
        filled = await filled_transaction(api, call)
    except RpcError as error:
        filled = await filled_transaction(api, replace(call, gas=_gas_to_fail_with(api, error)))
    return await send_checked(api, filled.signed_by(key, call.sender), request.sidecar)


@dev_method("eth_sendUnsignedTransaction")
async def send_unsigned_transaction(api: Api, request: TransactionArgument) -> str:
    """Send a transaction of any account without a signature. Returns the hash.

    With blocks on demand the account pays for its gas, as in anvil, unless it has too little for that.
    """
    api.dev.check()
    call = request.call
    if call.blob_versioned_hashes:
        raise refused("an impersonated account cannot send blobs; sign the transaction and use eth_sendRawTransaction")
    try:
        gas = await gas_on_pending(api, _without_fees(call)) if call.gas is None else call.gas
    except RpcError as error:
        gas = _gas_to_fail_with(api, error)
    filled = await filled_transaction(api, replace(call, gas=gas))
    account = api.backend.chain.view_at(api.backend.chain.head).account(call.sender)
    pays = api.dev.pays_for_all and account is not None and account.balance >= maximum_cost(filled)
    tx = api.dev.send_unsigned(call.sender, filled, pays)
    await after_sending(api, tx)
    return to_data(tx.hash)


def _gas_to_fail_with(api: Api, error: RpcError) -> int:
    """All gas that a transaction may have, if its execution failed and it can be sent anyway. Else raises ``error``."""
    has_failed = isinstance(error.__cause__, ExecutionReverted | ExecutionHalted | GasRequiredExceedsAllowance)
    if not api.dev.pays_for_all or not has_failed:
        raise error
    chain = api.backend.chain
    # a block may have more gas than any account can pay for
    gas_limit = min(chain.next_gas_limit(chain.head), api.backend.limits.gas_cap)
    return min(gas_limit, chain.pending_spec().transaction_gas_limit_max or gas_limit)


def _without_fees(request: CallRequest) -> CallRequest:
    return replace(request, gas_price=None, max_fee_per_gas=None, max_priority_fee_per_gas=None)


@dev_method("eth_signTransaction")
async def sign_transaction(api: Api, request: TransactionArgument) -> dict[str, Any]:
    """Fill in missing fields and sign the transaction, without sending it."""
    key = _key(api, request.call.sender)
    signed = (await filled_transaction(api, request.call)).signed_by(key, request.call.sender)
    return {"raw": to_data(request.encoded(signed)), "tx": encoding.pending_transaction(signed)}


def _message_digest(message: bytes) -> Hash32:
    return keccak256(b"\x19Ethereum Signed Message:\n" + str(len(message)).encode() + message)


def _signature(key: bytes, digest: Hash32) -> str:
    y_parity, r, s = sign_digest(digest, key)
    return to_data(r.to_bytes(32, "big") + s.to_bytes(32, "big") + bytes((27 + y_parity,)))


@dev_method("eth_signTypedData_v4", "eth_signTypedData", "eth_signTypedData_v3")
async def sign_typed_data(api: Api, account: Address, document: Annotated[TypedData, typed_data]) -> str:
    """Sign typed data (EIP-712). Returns r ‖ s ‖ v."""
    key = _key(api, account)
    try:
        return _signature(key, await api.lane.run(document.digest, api.lane.deadline().check))
    except InvalidTypedData as error:
        raise invalid_params(f"invalid argument 1: typed data: {error}") from None


@dev_method("eth_sign")
def sign(api: Api, account: Address, message: bytes) -> str:
    """Sign a message with the prefix of EIP-191 (version 0x45). Returns r ‖ s ‖ v."""
    return _signature(_key(api, account), _message_digest(message))


@dev_method("personal_sign")
def personal_sign(api: Api, message: bytes, account: Address, password: str = "") -> str:
    """As eth_sign, with the arguments swapped. The password is ignored."""
    return _signature(_key(api, account), _message_digest(message))
