"""Makes, signs and sends transactions, and waits until they are final."""

from __future__ import annotations

import re
import time
from collections.abc import Sequence
from itertools import cycle
from typing import Any, Final

from evmesh.network.accounts import Account
from evmesh.network.client import NodeClient, NodeUnreachable, RpcError, call_request
from evmesh.network.failures import Failure, TimedOut
from evmesh.network.patience import patient
from evmesh.network.reverts import explain_revert
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import GWEI, Address
from evmesh.node.types.transactions import FEE_MARKET, Transaction

POLL_SECONDS: Final = 0.02
DEFAULT_TIP: Final = GWEI
_LATER_OPCODE: Final = re.compile(r"invalid opcode: (?!INVALID)([A-Z][A-Z0-9]*)")
"""Matches only the instructions of other forks: the error shows an undefined byte as a number."""
TRANSFER_GAS_LIMIT: Final = 210_000
"""Enough for ether to any account without code, also to one that is new, under the rules of every fork (EIP-8037)."""
SLOT_GAS: Final = 250_000
"""Enough for a call that writes two slots. Since EIP-8037 a new slot costs 97,920 gas for state."""
TOKEN_GAS: Final = 6_000_000
"""Enough to deploy DemoToken. Since EIP-8037 a byte of code costs 1,530 gas."""


@frozen
class Fees:
    """Fees in wei per gas."""

    max_fee_per_gas: int
    max_priority_fee_per_gas: int


def suggest_fees(client: NodeClient) -> Fees:
    """The node's suggested priority fee, and a maximum fee that is enough if the base fee doubles."""
    base_fee = int(client.block("latest").get("baseFeePerGas") or "0x0", 16)
    try:
        tip = int(client.call("eth_maxPriorityFeePerGas"), 16)
    except RpcError:
        tip = DEFAULT_TIP
    return Fees(2 * base_fee + tip, tip)


def build(
    sender: Account,
    chain_id: int,
    nonce: int,
    fees: Fees,
    gas_limit: int,
    to: Address | None,
    value: int = 0,
    data: bytes = b"",
) -> Transaction:
    """Make a signed fee market transaction (EIP-1559)."""
    unsigned = Transaction(
        type=FEE_MARKET,
        nonce=nonce,
        gas_limit=gas_limit,
        to=to,
        value=value,
        data=data,
        max_fee_per_gas=fees.max_fee_per_gas,
        max_priority_fee_per_gas=fees.max_priority_fee_per_gas,
        chain_id=chain_id,
    )
    return unsigned.signed_by(sender.private_key)


def estimate_gas(
    client: NodeClient, sender: Account, to: Address | None, value: int, data: bytes, abi: Sequence[dict[str, Any]] = ()
) -> int:
    """The gas limit for a transaction: the node's estimate plus a tenth. Raises Failure with the reason of a revert."""
    try:
        used = int(client.call("eth_estimateGas", call_request(to, data, value, sender.address)), 16)
    except RpcError as error:
        raise reverted(error, abi) from None
    return used if not data and used == 21_000 else used + used // 10


def reverted(error: RpcError, abi: Sequence[dict[str, Any]]) -> Failure:
    """A revert as a Failure with its reason. Other errors stay, and get a hint if the fork causes them."""
    data = error.revert_data
    if data is None:
        error.hint = _fork_hint(error) or error.hint
        return error
    reason = explain_revert(data, abi)
    return Failure(f"execution reverted: {reason}", "", reason=reason, data=to_data(data))


def check_deployable(client: NodeClient, creation_data: bytes) -> None:
    """Raise Failure if a contract's constructor needs an instruction that the network's fork does not have."""
    try:
        client.simulate(call_request(None, creation_data), "pending")
    except RpcError as error:
        if hint := _fork_hint(error):
            raise Failure(f"a contract cannot be deployed: {error.message}", hint) from None


def _fork_hint(error: RpcError) -> str:
    found = _LATER_OPCODE.fullmatch(error.message)
    return f"this network's fork has no {found[1]}; start a network with a later --hardfork" if found else ""


@frozen
class Inclusion:
    """The block that includes a transaction, and its receipt."""

    receipt: dict[str, Any]
    seconds: float

    @property
    def block_number(self) -> int:
        """The number of the block."""
        return int(self.receipt["blockNumber"], 16)

    @property
    def gas_used(self) -> int:
        """The gas that the transaction used."""
        return int(self.receipt["gasUsed"], 16)

    @property
    def succeeded(self) -> bool:
        """Whether the status in the receipt is 1."""
        return int(self.receipt["status"], 16) == 1


def wait_included(client: NodeClient, transaction_hash: str, seconds: float, final: bool = False) -> Inclusion:
    """Wait until a transaction is in a block of this node, or in a ``final`` one. Raises TimedOut.

    Until its block is final, it can be replaced, and another one can have the transaction.
    """
    seconds = patient(seconds)
    began = time.monotonic()
    while True:
        finalized = client.block_number("finalized") if final else None
        receipt = client.receipt(transaction_hash)
        if receipt is not None and (finalized is None or int(receipt["blockNumber"], 16) <= finalized):
            return Inclusion(receipt, time.monotonic() - began)
        if time.monotonic() - began > seconds:
            problem = "not final" if final else "in no block"
            hint = "evmesh why not-finalized" if final else f"evmesh why pending {transaction_hash}"
            raise TimedOut(f"{transaction_hash} is {problem} after {seconds:g} s", hint, hash=transaction_hash)
        time.sleep(POLL_SECONDS)


def nodes_that_know(clients: Sequence[NodeClient], transaction_hash: str, seconds: float) -> dict[str, float]:
    """The nodes that have the transaction, in the pool or in a block, with the seconds until each had it."""
    began = time.monotonic()
    known: dict[str, float] = {}
    while len(known) < len(clients) and time.monotonic() - began < seconds:
        for client in clients:
            if client.name in known:
                continue
            try:
                if client.call("eth_getTransactionByHash", transaction_hash) is not None:
                    known[client.name] = time.monotonic() - began
            except NodeUnreachable:
                continue
        if len(known) < len(clients):
            time.sleep(0.005)
    return {client.name: known[client.name] for client in clients if client.name in known}


def send_in_turn(clients: Sequence[NodeClient], transactions: Sequence[Transaction]) -> list[str]:
    """Send each transaction to the next node in turn. Returns the hashes. Raises RpcError."""
    return [
        client.send_raw(transaction.encode()) for client, transaction in zip(cycle(clients), transactions, strict=False)
    ]
