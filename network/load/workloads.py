"""The kinds of transactions in a load, with the accounts and contracts that they need.

transfers    ether from one sender to another
token        OpenZeppelin's ERC-20: changes two slots
contention   all senders write the same slot of a Counter
compute      calls that use 10 M gas each for hashes, arithmetic and storage
deploys      creates a contract
blobs        a transaction with one blob (EIP-4844), which the pool must check
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from typing import Final

from evmesh.network.abi import encode, selector
from evmesh.network.accounts import Account, derive_accounts
from evmesh.network.client import NodeClient, RpcError, ask_all
from evmesh.network.cluster.observer import WAIT_SECONDS
from evmesh.network.failures import Failure
from evmesh.network.load.constant_blobs import constant_sidecar, hashes_of
from evmesh.network.load.contracts import bundled
from evmesh.network.wallet import SLOT_GAS, TOKEN_GAS, TRANSFER_GAS_LIMIT, Fees, build, check_deployable, wait_included
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import ETHER, GWEI, Address
from evmesh.node.types.blobs import encode_wrapped
from evmesh.node.types.transactions import BLOB

SENDER_PATH: Final = "m/44'/60'/1'/0"
"""Other accounts than the funded ones, so that a load does not use the nonces of users."""
FEES: Final = Fees(1000 * GWEI, GWEI)
"""Enough for the base fee after a minute of full blocks."""
SETUP_FEE: Final = 100 * GWEI
"""The setup can pay this base fee, or twice the network's gas price if that is more."""
BLOB_FEE: Final = 1000 * GWEI
FUNDING: Final = 1000 * ETHER
"""The maximum for each sender."""
TOKENS: Final = 10**24
PROPAGATION_SECONDS: Final = 10.0
"""The time that the other nodes have to get the blocks with the setup."""
COMPUTE_GAS: Final = 10_000_000
"""The call uses nearly all of it, so 20 calls fill a block of 200 M gas."""
COUNTER_GAS: Final = 1_500_000
"""Enough to deploy one under every fork."""
BLOB_VALUES: Final = 32
"""The number of different blobs. Each takes the same time to check."""


@frozen
class Order:
    """A transaction to make. ``blob``: the value of a constant blob, or None."""

    to: Address | None
    gas: int
    value: int = 0
    data: bytes = b""
    blob: int | None = None
    sidecar_version: int = 1


Draw = Callable[[random.Random, Sequence[Account]], Order]
"""Returns the next transaction, from a random generator and all senders."""


def transfers() -> Draw:
    """Send a little ether to one of the senders."""
    return lambda chance, senders: Order(chance.choice(senders).address, 21_000, 1 + chance.randrange(10**9))


def token(address: Address) -> Draw:
    """Send some tokens to one of the senders."""
    transfer = selector("transfer(address,uint256)")

    def draw(chance: random.Random, senders: Sequence[Account]) -> Order:
        receiver = chance.choice(senders).address
        amount = 1 + chance.randrange(10**9)
        return Order(address, SLOT_GAS, 0, transfer + encode(["address", "uint256"], [receiver, amount]))

    return draw


def contention(address: Address) -> Draw:
    """Increment the counter."""
    increment = selector("increment()")
    return lambda chance, senders: Order(address, SLOT_GAS, 0, increment)


def compute(address: Address) -> Draw:
    """Use much gas."""
    function = selector("work(uint256)")
    return lambda chance, senders: Order(
        address, COMPUTE_GAS, 0, function + encode(["uint256"], [chance.getrandbits(256)])
    )


def deploys() -> Draw:
    """Deploy another counter."""
    code = bundled("Counter").creation_data()
    return lambda chance, senders: Order(None, COUNTER_GAS, 0, code)


def blobs(sidecar_version: int = 1) -> Draw:
    """Send a blob."""
    return lambda chance, senders: Order(
        chance.choice(senders).address, 21_000, 0, b"", 1 + chance.randrange(BLOB_VALUES), sidecar_version
    )


KINDS: Final = ("transfers", "token", "contention", "compute", "deploys", "blobs")


def signed(order: Order, sender: Account, nonce: int, chain_id: int, fees: Fees) -> tuple[bytes, bytes]:
    """(hash, encoded transaction)."""
    made = build(sender, chain_id, nonce, fees, order.gas, order.to, order.value, order.data)
    if order.blob is None:
        return made.hash, made.encode()
    sidecar = constant_sidecar(order.blob, version=order.sidecar_version)
    with_blob = replace(
        made, type=BLOB, max_fee_per_blob_gas=BLOB_FEE, blob_versioned_hashes=hashes_of(sidecar)
    ).signed_by(sender.private_key)
    return with_blob.hash, encode_wrapped(with_blob.encode(), sidecar)


class Stage:
    """Makes the accounts and contracts that a load needs, with the network's funded accounts."""

    def __init__(
        self,
        clients: Sequence[NodeClient],
        funded: Sequence[Account],
        chain_id: int,
        seed: bytes,
        sending_from: Callable[[Address], AbstractContextManager[object]] = nullcontext,
        wait_seconds: float = WAIT_SECONDS,
    ) -> None:
        """It sends its transactions to the first of ``clients``. ``seed``: for the senders' keys.

        ``sending_from`` keeps other commands from taking the same nonce. ``wait_seconds``: for each transaction.
        Raises Failure if no account has ether.
        """
        self._client = clients[0]
        self._clients = clients
        self._chain_id = chain_id
        self._seed = seed
        self._sending_from = sending_from
        self._wait_seconds = wait_seconds
        self._last_included = ""
        """The hash of a transaction in the last block of the setup."""
        self._rich = [account for account in funded if self._client.balance(account.address) > ETHER]
        if not self._rich:
            hint = "start it with --accounts 10 and a higher --balance"
            raise Failure("none of the network's accounts has more than 1 ether", hint)
        self._block_gas = int(self._client.block("latest")["gasLimit"], 16)
        # A payer must own gas times maximum fee. With FEES that would be 6 ether for one contract.
        maximum = max(SETUP_FEE, 2 * int(self._client.call("eth_gasPrice"), 16))
        self._fees = Fees(maximum + FEES.max_priority_fee_per_gas, FEES.max_priority_fee_per_gas)

    def senders(self, count: int) -> list[Account]:
        """Make so many accounts with ether. Raises Failure, TimedOut."""
        senders = derive_accounts(self._seed, count, SENDER_PATH)
        per_payer = -(-count // len(self._rich))
        sent = []
        for index, sender in enumerate(senders):
            payer = self._rich[index % len(self._rich)]
            left = self._client.balance(payer.address, "pending")
            amount = min(FUNDING, left // (2 * per_payer))
            has = self._client.balance(sender.address)
            if has < amount:
                sent.append(self._send(payer, sender.address, TRANSFER_GAS_LIMIT, amount - has))
        self._wait(sent)
        return senders

    def draw(self, kind: str, senders: Sequence[Account]) -> Draw:
        """Deploy the contracts for one of KINDS, and return a function that draws its transactions. Raises Failure."""
        if kind == "token":
            address = self._deploy("DemoToken", [TOKENS * (len(senders) + 1)])
            transfer = selector("transfer(address,uint256)")
            data = [transfer + encode(["address", "uint256"], [sender.address, TOKENS]) for sender in senders]
            self._wait([self._send(self._rich[0], address, SLOT_GAS, 0, call_data) for call_data in data])
            return token(address)
        if kind == "contention":
            return contention(self._deploy("Counter", []))
        if kind == "compute":
            return compute(self._deploy("Work", []))
        if kind == "blobs":
            return blobs(self._sidecar_version())
        if kind == "deploys":
            check_deployable(self._client, bundled("Counter").creation_data())
            return deploys()
        assert kind == "transfers", "the caller has checked the kind"
        return transfers()

    def _sidecar_version(self) -> int:
        """The version for the current fork, because execution clients include no other."""
        fork = self._client.call("eth_config")["current"]
        # eth_config names no fork, but Osaka added both cell proofs and this precompile
        return int(fork is not None and "P256VERIFY" in fork["precompiles"])

    def wait_for_other_nodes(self) -> list[str]:
        """Wait until all nodes have the blocks with the setup. Returns the nodes that do not get them in time."""
        if not self._last_included:
            return []
        answers = ask_all(self._clients, lambda node: wait_included(node, self._last_included, PROPAGATION_SECONDS))
        return [node.name for node, answer in zip(self._clients, answers, strict=True) if isinstance(answer, Failure)]

    def _deploy(self, name: str, arguments: Sequence[object]) -> Address:
        data = bundled(name).creation_data(arguments)
        check_deployable(self._client, data)
        sent = self._send(self._rich[0], None, TOKEN_GAS, 0, data)
        self._wait([sent])
        receipt = self._client.receipt(sent)
        assert receipt is not None, "it was waited for"
        return Address(bytes.fromhex(receipt["contractAddress"][2:]))

    def _send(self, payer: Account, to: Address | None, gas: int, value: int, data: bytes = b"") -> str:
        with self._sending_from(payer.address):
            nonce = self._client.nonce(payer.address)
            made = build(payer, self._chain_id, nonce, self._fees, min(gas, self._block_gas), to, value, data)
            try:
                return self._client.send_raw(made.encode())
            except RpcError as error:
                error.hint = self._gas_hint(gas)
                raise

    def _gas_hint(self, gas: int) -> str:
        """The hint for a transaction that has failed, if blocks have less than the ``gas`` that it should get."""
        if gas <= self._block_gas:
            return ""
        return f"blocks have only {self._block_gas:,} gas; start a network with a higher --gas-limit"

    def _wait(self, hashes: Sequence[str]) -> None:
        """Wait until all are in blocks of the first node."""
        heights = {}
        for transaction_hash in hashes:
            inclusion = wait_included(self._client, transaction_hash, self._wait_seconds)
            if not inclusion.succeeded:
                raise Failure(
                    f"the load's own transaction {transaction_hash} failed in block #{inclusion.block_number}",
                    self._gas_hint(TOKEN_GAS),
                )
            heights[transaction_hash] = inclusion.block_number
        self._last_included = max(heights, key=heights.__getitem__, default=self._last_included)
