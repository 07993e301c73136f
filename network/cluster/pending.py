"""Finds out why a transaction is in no block yet."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from evmesh.network.client import Ask, NodeClient, ask_all
from evmesh.network.cluster.causes import Cause
from evmesh.network.cluster.diagnosis import Answer, why_not_final, why_stalled
from evmesh.network.cluster.held_back import why_missing
from evmesh.network.cluster.observer import clients_of
from evmesh.network.cluster.reports import Reports, listed, take_reports
from evmesh.network.cluster.run_directory import RunDirectory
from evmesh.network.failures import Failure

Json = dict[str, Any]
_RAISE_FEE: Final = "send it again with a higher fee."


def why_pending(run: RunDirectory, transaction_hash: str) -> Answer:
    """Where a transaction is, and what it waits for. Raises Failure if no node answers."""
    reports = take_reports(run, times=True)
    clients = [client for client in clients_of(run.network(), 3.0) if reports.node(client.name).answers]
    try:
        return why_waits(reports, clients, transaction_hash)
    finally:
        for client in clients:
            client.close()


def why_waits(reports: Reports, clients: Sequence[NodeClient], transaction_hash: str, ask: Ask = ask_all) -> Answer:
    """The same from reports, with clients of the nodes that answer. Raises Failure if none does."""
    answers = ask(clients, lambda client: _ask(client, transaction_hash))
    found = {client.name: answer for client, answer in zip(clients, answers, strict=True) if isinstance(answer, dict)}
    if not found:
        raise Failure("no node answers", "evmesh status shows which nodes run")
    # compare with the node's own finalized block: others can have another branch
    included = [
        (int(answer["receipt"]["blockNumber"], 16), reports.node(name).number("finalized"), name)
        for name, answer in found.items()
        if answer["receipt"]
    ]
    for number, final, _ in included:
        if number <= final:
            return Answer(True, f"It is not pending: block #{number} holds it, and is final.")
    if included:
        number, final, name = included[0]
        rest = why_not_final(reports)
        headline = f"Block #{number} holds it, which is not final yet on {name} (#{final} is). {rest.headline}"
        return Answer(rest.well, headline, rest.votes, rest.causes, rest.needed)
    knowing = [name for name, answer in found.items() if answer["transaction"]]
    if not knowing:
        return Answer(
            False,
            "No node knows this transaction: it was never sent here, was refused, was dropped, or was replaced by "
            "another one of the same sender and nonce.",
        )
    client = next(client for client in clients if client.name == knowing[0])
    unaware = [name for name in found if name not in knowing]
    return _why_in_pool(reports, client, found[client.name]["transaction"], knowing, unaware)


def _ask(client: NodeClient, transaction_hash: str) -> Json:
    transaction, receipt = client.batch(
        [("eth_getTransactionByHash", [transaction_hash]), ("eth_getTransactionReceipt", [transaction_hash])]
    )
    return {"transaction": transaction, "receipt": receipt}


def _why_in_pool(
    reports: Reports, client: NodeClient, transaction: Json, knowing: Sequence[str], unaware: Sequence[str]
) -> Answer:
    """Why it stays in the pool of ``client``. ``knowing`` and ``unaware``: the nodes that have it, and the others."""
    where = f"{listed(knowing)} {'have' if len(knowing) > 1 else 'has'} it in the pool"
    block = _next_block(client)
    left_out = transaction["hash"] not in block["transactions"]
    if left_out and (reason := _reason_of_sender(reports, client, transaction, block)):
        return Answer(False, f"{where}. {reason}")
    stalled = why_stalled(reports)
    if stalled.has_stopped:
        headline = f"{where}, and no blocks come. {stalled.headline}"
        return Answer(False, headline, stalled.votes, stalled.causes, stalled.needed)
    causes = [
        Cause((name,), f"has not received it: {fault}", fault.kind, fault.clock, "evmesh heal")
        for name in unaware
        if (fault := reports.cuts(client.name, name) or reports.spoils(client.name, name))
    ]
    if causes:
        return Answer(False, f"{where} only.", causes=tuple(causes))
    if left_out and _number(block, "gasUsed") + _number(transaction, "gas") > _number(block, "gasLimit"):
        others = f"{len(block['transactions'])} other transaction{'s' * (len(block['transactions']) != 1)}"
        return Answer(True, f"{where}. The next block is full with {others}, so it waits for a later one.")
    if reports.mining == "off":
        return Answer(True, f"{where}. It waits for evm_mine, because mining is off.")
    return Answer(True, f"{where}; nothing prevents it. One of the next blocks should include it.")


def _next_block(client: NodeClient) -> Json:
    """The pending block. If the node is too busy to build it, the head is the best guess."""
    try:
        return client.block("pending")
    except Failure:
        return client.block("latest")


def _reason_of_sender(reports: Reports, client: NodeClient, transaction: Json, block: Json) -> str | None:
    """A reason in the transaction or in an earlier one of its sender, or None. ``block``: the pending block."""
    sender, nonce = bytes.fromhex(transaction["from"][2:]), _number(transaction, "nonce")
    if (missing := client.nonce(sender, "pending")) < nonce:
        return f"It has nonce {nonce}, and {transaction['from']} has not used nonce {missing} yet."
    taken, balance = set(block["transactions"]), client.balance(sender)
    executable = client.call("txpool_contentFrom", transaction["from"])["pending"].values()
    waiting = {_number(one, "nonce"): one for one in executable if one["hash"] not in taken}

    def reason_of(one: Json) -> str | None:
        return _unfit(client, one, block, balance) or _held_back(reports, one["hash"])

    for earlier_nonce, earlier in sorted(waiting.items()):
        if earlier_nonce < nonce and (reason := reason_of(earlier)):
            return f"It waits for {earlier['hash']}, which has its sender's nonce {earlier_nonce}. That one {reason}"
    reason = reason_of(transaction)
    return reason and f"It {reason}"


def _unfit(client: NodeClient, transaction: Json, block: Json, balance: int) -> str | None:
    """Why the pending block cannot take a transaction, as a sentence without its subject; or None."""
    offered = _number(transaction, "maxFeePerGas") or _number(transaction, "gasPrice")
    if offered < (base_fee := _number(block, "baseFeePerGas")):
        return f"pays at most {offered} wei a gas, and the base fee is {base_fee}: {_RAISE_FEE}"
    if "maxFeePerBlobGas" in transaction:
        for_blobs = _number(transaction, "maxFeePerBlobGas")
        blob_fee = int(client.call("eth_feeHistory", "0x1", "latest", [])["baseFeePerBlobGas"][-1], 16)
        if for_blobs < blob_fee:
            return f"pays at most {for_blobs} wei a blob gas, and the blob base fee is {blob_fee}: {_RAISE_FEE}"
    gas, limit = _number(transaction, "gas"), _number(block, "gasLimit")
    if gas > limit:
        return f"asks for {gas} gas, and a block has {limit}."
    cost = gas * offered + _number(transaction, "value")
    if balance < cost:
        return f"may cost {cost} wei, and its sender has {balance}."
    return None


def _held_back(reports: Reports, transaction_hash: str) -> str | None:
    """Why nodes hold a transaction back, as a sentence without its subject; or None."""

    def by_node(key: str) -> dict[str, Json]:
        return {
            report.name: entry
            for report in reports.answering
            for entry in report.status.get(key, ())
            if entry["transaction"] == transaction_hash
        }

    if found := by_node("leftOut"):
        problem = next(iter(found.values()))["problem"]
        advice = "send another transaction with the same nonce and a higher fee."
        return f"is left out of blocks by {listed(found)}, because it {problem}: {advice}"
    if found := by_node("missingState"):
        return f"waits for the other chain: {why_missing(found.values())}."
    return None


def _number(members: Json, key: str) -> int:
    return int(members.get(key) or "0x0", 16)
