"""``send``: sends a transaction, and shows when it is in the pool, in a block and final."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import click

from evmesh.network.accounts import Account
from evmesh.network.amounts import is_bare, parse_amount
from evmesh.network.call_stack import with_stack
from evmesh.network.cli.group import follow_options, gas_option, json_option, network_option, signer_options
from evmesh.network.cli.output import Output, seconds
from evmesh.network.cli.resolve import account_of, client_of, target_of
from evmesh.network.client import RpcError, call_request
from evmesh.network.cluster import run_directory
from evmesh.network.cluster.nonces import sending_through
from evmesh.network.cluster.observer import block_seconds, finality_seconds, running_clients
from evmesh.network.failures import BadInput, Failure, Interrupted
from evmesh.network.wallet import (
    Inclusion,
    build,
    estimate_gas,
    nodes_that_know,
    reverted,
    suggest_fees,
    wait_included,
)
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import HexError, from_data, to_data
from evmesh.node.primitives.scalars import Address

_PENDING_SECONDS = 0.5


@frozen
class Order:
    """A transaction to send."""

    to: Address | None
    value: int = 0
    data: bytes = b""
    gas: int | None = None
    nonce: int | None = None
    abi: Sequence[dict[str, Any]] = ()

    def request(self, sender: Account) -> dict[str, str]:
        """The same for a simulation."""
        return call_request(self.to, self.data, self.value, sender.address, self.gas)


@frozen
class Sent:
    """What has happened to it."""

    hash: str
    known: dict[str, float]
    inclusion: Inclusion | None
    included_by: str | None
    finalized_seconds: float | None

    def document(self) -> dict[str, Any]:
        """The same as JSON values."""
        return {
            "hash": self.hash,
            "pending_on": {name: round(value, 4) for name, value in self.known.items()},
            "included_seconds": round(self.inclusion.seconds, 4) if self.inclusion else None,
            "included_by": self.included_by,
            "finalized_seconds": round(self.finalized_seconds, 4) if self.finalized_seconds is not None else None,
            "receipt": self.inclusion.receipt if self.inclusion else None,
        }


class Desk:
    """What a command sends transactions with: an account, and a node of a network."""

    def __init__(
        self,
        network_name: str | None,
        node_name: str | None,
        sender: str,
        key_file: Path | None,
        wait: str,
        timeout: float | None,
    ) -> None:
        """The parameters are the options of the command. Raises Failure."""
        self.run = run_directory.find(network_name)
        self.network = self.run.network()
        self.account = account_of(self.network, sender, key_file)
        self.client = client_of(self.run, self.network, node_name)
        self._wait = wait
        self._timeout = block_seconds(self.network.block_time_ms) if timeout is None else timeout
        self._timeout_is_given = timeout is not None

    def carry_out(self, order: Order, add: Callable[[str], None]) -> Sent:
        """Sign and send a transaction, and follow it. Calls ``add`` with its hash, and then for each stage.

        Raises Failure if it is rejected, reverts or is not included in time. Ctrl-C raises Interrupted, with the hash.
        """
        client = self.client
        stands = transaction_hash = ""
        try:
            with sending_through(self.run, client, self.account.address, order.nonce is None, self._timeout):
                fees = suggest_fees(client)
                gas = order.gas or self._estimated_gas(order)
                nonce = client.nonce(self.account.address) if order.nonce is None else order.nonce
                signed = build(self.account, self.network.chain_id, nonce, fees, gas, order.to, order.value, order.data)
                transaction_hash, stands = to_data(signed.hash), "perhaps sent"
                began = time.monotonic()
                client.send_raw(signed.encode())
                stands = "sent, still pending"
            add(transaction_hash)
            running = running_clients(self.run, 5.0)
            known = nodes_that_know(running, transaction_hash, _PENDING_SECONDS)
            for other in running:
                other.close()
            if known:
                add(f"pending on {','.join(known)} ({seconds(max(known.values()))})")
            if self._wait == "none":
                return Sent(transaction_hash, known, None, None, None)
            found = wait_included(client, transaction_hash, self._timeout)
            inclusion = Inclusion(found.receipt, time.monotonic() - began)
            stands = f"sent, in block #{inclusion.block_number}"
            by = self._proposer(inclusion)
            add(f"included #{inclusion.block_number}{f' by {by}' if by else ''} ({seconds(inclusion.seconds)})")
            finalized = None
            if self._wait == "finalized":
                limit = self._timeout if self._timeout_is_given else finality_seconds(client, self._timeout)
                receipt = wait_included(client, transaction_hash, limit, final=True).receipt
                finalized = time.monotonic() - began
                moved = receipt["blockHash"] != inclusion.receipt["blockHash"]
                if moved:  # its first block was replaced
                    inclusion = Inclusion(receipt, inclusion.seconds)
                    by = self._proposer(inclusion)
                add(f"finalized{f' in #{inclusion.block_number}' if moved else ''} ({seconds(finalized)})")
        except KeyboardInterrupt:
            if not transaction_hash:  # nothing was sent
                raise
            raise Interrupted(f"{stands}: {transaction_hash}", hash=transaction_hash) from None
        sent = Sent(transaction_hash, known, inclusion, by, finalized)
        if not inclusion.succeeded:
            why = self._reason(order, inclusion)
            failure = Failure(
                f"{transaction_hash} is in block #{inclusion.block_number} and failed{why}", "", **sent.document()
            )
            raise with_stack(failure, self.run, client.call, "debug_traceTransaction", transaction_hash)
        return sent

    def _proposer(self, inclusion: Inclusion) -> str | None:
        """The node that proposed the block of a transaction, if it is known."""
        miner = str(self.client.block(inclusion.block_number).get("miner", "")).lower()
        return next(
            (node.name for node in self.network.nodes if node.validator and node.validator.lower() == miner), None
        )

    def _estimated_gas(self, order: Order) -> int:
        try:
            return estimate_gas(self.client, self.account, order.to, order.value, order.data, order.abi)
        except Failure as failure:
            if "reason" not in failure.facts:  # not a revert
                raise
            request = order.request(self.account)
            raise with_stack(failure, self.run, self.client.call, "debug_traceCall", request, "pending") from None

    def _reason(self, order: Order, inclusion: Inclusion) -> str:
        """The reason of a revert, by calling the same again on the state before its block.

        Earlier transactions in the block are missing there.
        """
        if order.to is None:
            return ""
        try:
            self.client.simulate(order.request(self.account), inclusion.block_number - 1)
        except RpcError as error:
            return f": {reverted(error, order.abi).message}" if error.revert_data is not None else ""
        return ""


def value_text(text: str, wei: int) -> str:
    """A note about the unit of --value if it had none, else empty."""
    return f"value {wei} wei" if wei and is_bare(text) else ""


def parse_data(text: str) -> bytes:
    """Parse hexadecimal data with 0x. Raises BadInput."""
    try:
        return from_data(text)
    except HexError as error:
        raise BadInput(f"--data: {error}", "write it as 0x and pairs of hex digits") from None


@click.command(
    epilog="""\b
Examples:
  evmesh send --from 0 --to 1 --value 1eth
  evmesh send --from 0 --to 0x70997970C51812dc3A010C7d01b50e0d17dc79C8 --value 20gwei --node n2 --wait finalized
  evmesh send --from 3 --to Counter --data 0xd09de08a
""",
)
@signer_options
@click.option("--to", required=True, help="Account index, address, or name of a deployed contract.")
@click.option("--value", default="0", show_default=True, help="Amount, like 1eth or 20gwei; a bare number is wei.")
@click.option("--data", default="0x", help="Call data, 0x hex.")
@gas_option
@click.option("--nonce", type=click.IntRange(min=0), help="Nonce (default: the next one).")
@click.option("--node", "node_name", metavar="NODE", help="Send it to this node (default: the first running one).")
@follow_options
@network_option
@json_option
def send(
    to: str, value: str, data: str, gas: int | None, nonce: int | None, as_json: bool, **desk_options: Any
) -> None:
    """Send ether or data, and show when the transaction is in a block and final."""
    out = Output(as_json)
    amount, payload = parse_amount(value), parse_data(data)
    desk = Desk(**desk_options)
    order = Order(target_of(desk.run, desk.network, to), amount, payload, gas, nonce)
    with out.growing_line() as add:
        sent = desk.carry_out(order, add)
        if value_text(value, amount):
            add(value_text(value, amount))
    out.document({"from": desk.account.checksummed, "to": to_data(order.to or b""), **sent.document()})
