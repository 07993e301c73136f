"""The demo: runs a token on a real network, and checks that all nodes have computed the same.

deploy DemoToken (OpenZeppelin's ERC-20)  →  send tokens to nine accounts
→  sign 200 transfers of ten senders, send them to all nodes in turn  →  wait until all are final
→  read head, block hash, state root, total supply and a balance of each node at one block, and compare them
→  make a call that must revert on all nodes, and read the reason
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import Any, Final

from evmesh.network.accounts import Account
from evmesh.network.client import NodeClient, RpcError, ask_all
from evmesh.network.cluster.observer import Comparison, compare, finality_seconds
from evmesh.network.cluster.readiness import wait_height
from evmesh.network.failures import Failure
from evmesh.network.load.contracts import Artifact, bundled
from evmesh.network.reverts import explain_revert
from evmesh.network.wallet import (
    SLOT_GAS,
    TOKEN_GAS,
    Fees,
    build,
    check_deployable,
    send_in_turn,
    suggest_fees,
    wait_included,
)
from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.hexadecimal import to_data
from evmesh.node.primitives.scalars import ETHER, Address
from evmesh.node.types.transactions import Transaction

STEP_SECONDS: Final = 120.0
TRANSFERS: Final = 200
SUPPLY: Final = 1_000_000 * ETHER
SHARE: Final = 10_000 * ETHER
"""The tokens that each sender gets."""

Progress = Callable[[str], None]


@frozen
class Row:
    """The values of one node at the compared block."""

    node: str
    head: int | None
    block_hash: str | None
    state_root: str | None
    total_supply: int | None
    balance: int | None
    equal: bool
    problem: str | None = None


@frozen
class Verdict:
    """The result of the demo."""

    token: str
    block: int
    transfers: int
    sampled: str
    """The address whose balance is compared."""
    rows: tuple[Row, ...]
    expected_balance: int
    reverted_call: str
    revert_reasons: tuple[str, ...]
    """One for each node."""
    seconds: float
    differences: tuple[str, ...]

    @property
    def agree(self) -> bool:
        """Whether all nodes have the same values, and these are correct."""
        return not self.differences


class Demo:
    """Runs the demo on a running network."""

    def __init__(
        self, clients: Sequence[NodeClient], accounts: Sequence[Account], chain_id: int, progress: Progress
    ) -> None:
        if len(accounts) < 2:
            raise Failure("the demo needs at least two funded accounts", "start the network with --accounts 10")
        self._clients = list(clients)
        self._accounts = list(accounts[:10])
        self._chain_id = chain_id
        self._progress = progress
        self._token: Artifact = bundled("DemoToken")

    def run(self, timeout_seconds: float = STEP_SECONDS) -> Verdict:
        """Run all steps. Raises Failure if one fails. Differences between nodes are in the result."""
        began = time.monotonic()
        fees = suggest_fees(self._clients[0])
        # the base fee can rise through some full blocks while the transfers wait
        fees = Fees(4 * fees.max_fee_per_gas, fees.max_priority_fee_per_gas)
        nonces = {account.address: self._clients[0].nonce(account.address) for account in self._accounts}
        token = self._deploy(fees, nonces, timeout_seconds)
        self._distribute(token, fees, nonces, timeout_seconds)
        balances = {account.address: SHARE for account in self._accounts}
        balances[self._accounts[0].address] = SUPPLY - SHARE * (len(self._accounts) - 1)
        transactions = self._sign_transfers(token, fees, nonces, balances)
        last_block = self._submit(transactions, timeout_seconds)
        return self._judge(token, last_block, balances, began)

    def _deploy(self, fees: Fees, nonces: dict[Address, int], timeout: float) -> Address:
        deployer = self._accounts[0]
        data = self._token.creation_data([SUPPLY])
        check_deployable(self._clients[0], data)
        transaction = build(deployer, self._chain_id, _take(nonces, deployer), fees, TOKEN_GAS, None, data=data)
        transaction_hash = self._clients[0].send_raw(transaction.encode())
        inclusion = wait_included(self._clients[0], transaction_hash, timeout)
        if not inclusion.succeeded:
            raise Failure(f"deploying DemoToken failed in block #{inclusion.block_number}")
        address = Address(bytes.fromhex(inclusion.receipt["contractAddress"][2:]))
        self._progress(f"DemoToken at {to_data(address)} (block #{inclusion.block_number}, gas {inclusion.gas_used})")
        return address

    def _distribute(self, token: Address, fees: Fees, nonces: dict[Address, int], timeout: float) -> None:
        """Send tokens to all other accounts, so that there are ten senders."""
        owner = self._accounts[0]
        shares = [
            self._transfer(owner, _take(nonces, owner), fees, token, other.address, SHARE)
            for other in self._accounts[1:]
        ]
        self._wait_included(send_in_turn(self._clients, shares), timeout)
        self._progress(f"{len(self._accounts)} accounts hold tokens")

    def _sign_transfers(
        self, token: Address, fees: Fees, nonces: dict[Address, int], balances: dict[Address, int]
    ) -> list[Transaction]:
        """Sign the transfers of all senders in turn. Updates ``balances`` to the expected ones."""
        count = len(self._accounts)
        transactions = []
        for index in range(TRANSFERS):
            sender = self._accounts[index % count]
            receiver = self._accounts[(index + 1 + index // count % (count - 1)) % count]
            amount = (index + 1) * 10**15
            transactions.append(self._transfer(sender, _take(nonces, sender), fees, token, receiver.address, amount))
            balances[sender.address] -= amount
            balances[receiver.address] += amount
        self._progress(f"signed {len(transactions)} transfers of {count} senders")
        return transactions

    def _transfer(
        self, sender: Account, nonce: int, fees: Fees, token: Address, receiver: Address, amount: int
    ) -> Transaction:
        data = self._token.function("transfer").call_data([receiver, amount])
        return build(sender, self._chain_id, nonce, fees, SLOT_GAS, token, data=data)

    def _submit(self, transactions: Sequence[Transaction], timeout: float) -> int:
        """Send transactions to all nodes in turn, and wait until they are final on all.

        Returns the last block with one of them.
        """
        began = time.monotonic()
        hashes = send_in_turn(self._clients, transactions)
        names = ", ".join(client.name for client in self._clients)
        self._progress(f"submitted {len(hashes)} to {names} in turn ({time.monotonic() - began:.1f} s)")
        last_block = self._wait_included(hashes, timeout)
        for client in self._clients:
            wait_height(client, last_block, finality_seconds(client, timeout), "finalized")
        self._progress(
            f"all {len(hashes)} are final on {len(self._clients)} nodes, the last in block #{last_block} "
            f"({time.monotonic() - began:.1f} s after the first was sent)"
        )
        return last_block

    def _wait_included(self, hashes: Sequence[str], timeout: float) -> int:
        """Wait until all transfers are in blocks. Returns the last of these blocks. Raises TimedOut, Failure."""
        last_block = 0
        for transaction_hash in hashes:
            inclusion = wait_included(self._clients[0], transaction_hash, timeout)
            if not inclusion.succeeded:
                raise Failure(f"the transfer of tokens failed: {transaction_hash}")
            last_block = max(last_block, inclusion.block_number)
        return last_block

    def _judge(self, token: Address, last_block: int, balances: dict[Address, int], began: float) -> Verdict:
        sampled = self._accounts[1].address
        supply, balance = self._token.function("totalSupply"), self._token.function("balanceOf")
        calls = [(token, supply.call_data([])), (token, balance.call_data([sampled]))]
        comparison = compare(self._clients, calls, "finalized")
        rows = tuple(_row(reading, comparison) for reading in comparison.readings)
        label, reasons = self._reverting_call(token)
        differences = _differences(rows, comparison, reasons)
        if comparison.height < last_block:
            differences.append(f"the compared block #{comparison.height} is below #{last_block}, the transfers' last")
        for row in rows:
            if row.total_supply is not None and row.total_supply != SUPPLY:
                differences.append(f"{row.node}: total supply {row.total_supply}, expected {SUPPLY}")
            if row.balance is not None and row.balance != balances[sampled]:
                differences.append(f"{row.node}: balance {row.balance}, expected {balances[sampled]}")
        return Verdict(
            token=to_data(token),
            block=comparison.height,
            transfers=TRANSFERS,
            sampled=to_data(sampled),
            rows=rows,
            expected_balance=balances[sampled],
            reverted_call=label,
            revert_reasons=tuple(reasons),
            seconds=time.monotonic() - began,
            differences=tuple(differences),
        )

    def _reverting_call(self, token: Address) -> tuple[str, list[str]]:
        """Call a transfer of too many tokens on each node, and return the reasons."""
        sender, receiver = self._accounts[1], self._accounts[0]
        data = self._token.function("transfer").call_data([receiver.address, 2 * SUPPLY])

        def ask(client: NodeClient) -> str:
            try:
                client.eth_call(token, data, "finalized", sender.address)
            except RpcError as error:
                revert = error.revert_data
                return explain_revert(revert, self._token.abi) if revert is not None else f"error {error.message}"
            return "did not revert"

        label = f"DemoToken.transfer({receiver.checksummed}, {2 * SUPPLY})"
        answers: list[Any] = ask_all(self._clients, ask)
        return label, [answer.message if isinstance(answer, Failure) else answer for answer in answers]


def _take(nonces: dict[Address, int], account: Account) -> int:
    nonce = nonces[account.address]
    nonces[account.address] = nonce + 1
    return nonce


def _row(reading: Any, comparison: Comparison) -> Row:
    if reading.problem is not None:
        return Row(reading.name, reading.head, None, None, None, None, False, reading.problem)
    supply, balance = (int.from_bytes(value, "big") for value in reading.values)
    equal = reading.compared == comparison.majority
    return Row(reading.name, reading.head, reading.block_hash, reading.state_root, supply, balance, equal)


def _differences(rows: Sequence[Row], comparison: Comparison, reasons: Sequence[str]) -> list[str]:
    """The differences between the nodes, as text."""
    most = next((row for row in rows if row.equal), None)
    found = []
    for row in rows:
        if row.problem is not None:
            found.append(f"{row.node}: {row.problem}")
        elif not row.equal and most is not None:
            fields = [
                field
                for field in ("block_hash", "state_root", "total_supply", "balance")
                if getattr(row, field) != getattr(most, field)
            ]
            found.append(f"{row.node} differs at block #{comparison.height} in {', '.join(fields)}")
    expected = max(reasons, key=list(reasons).count)
    if not expected.startswith("ERC20InsufficientBalance"):
        found.append(f"the reverting call returned {expected!r}")
    found += [
        f"{row.node}: the reverting call returned {reason!r}"
        for row, reason in zip(rows, reasons, strict=True)
        if reason != expected
    ]
    return found
