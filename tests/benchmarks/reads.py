"""Read requests that development nodes answer in a second of processor time.

Each gets the same three chains, one on top of the other: a quiet one, a long one and one with busy blocks.
``scripts/bench --only reads`` asks anvil and evmesh in turn.
"""

from __future__ import annotations

import http.client
import json
import statistics
import time
from collections.abc import Callable, Iterator, Sequence
from itertools import cycle, repeat
from typing import Any, Final
from urllib.parse import urlsplit

from evmesh.network import abi
from evmesh.network.load.contracts import bundled
from evmesh.node.crypto.hashes import keccak256

BLOCKS: Final = 10_000
SPREAD: Final = 200
TOGETHER: Final = 300
BUSY_BLOCKS: Final = 200
RECEIVERS: Final = 100
ROUNDS: Final = 5
ROUND_SECONDS: Final = 0.5
GAS: Final = hex(3_000_000)
READER: Final = "0x" + "ab" * 20
READER_CODE: Final = "0x" + "".join(f"60{slot:02x}5450" for slot in range(200))
"""Reads 200 slots with 420,000 gas, as a multicall for 200 balances does."""

Question = bytes | Iterator[bytes]
"""A request that is repeated, or an endless series of different ones."""
Questions = dict[str, Question]


class Server:
    """One node, asked over one connection."""

    def __init__(self, url: str, pid: int) -> None:
        self._connection = http.client.HTTPConnection(urlsplit(url).netloc, timeout=300)
        self._cpu_clock = ~pid << 3 | 2  # as clock_getcpuclockid on Linux; /proc only counts steps of 10 ms
        self.first_rates: dict[Question, float] = {}
        """For each search, the requests a CPU second when the node got it for the first time."""
        self.sender = self.ask("eth_accounts")[0]

    def ask(self, method: str, *parameters: Any) -> Any:
        """The result. Raises RuntimeError for an error."""
        answer = json.loads(self.post(_request(method, parameters)))
        if "error" in answer:
            raise RuntimeError(f"{method}: {answer['error']}")
        return answer["result"]

    def post(self, body: bytes) -> bytes:
        """The response to a request."""
        try:
            self._connection.request("POST", "/", body, {"Content-Type": "application/json"})
            return self._connection.getresponse().read()
        except ConnectionError:  # it was idle while the other server worked; the next request opens it again
            self._connection.close()
            self._connection.request("POST", "/", body, {"Content-Type": "application/json"})
            return self._connection.getresponse().read()

    def cpu_seconds(self) -> float:
        """Processor time of the node so far."""
        return time.clock_gettime(self._cpu_clock)

    def rate(self, question: Question) -> float:
        """Requests a CPU second."""
        requests = repeat(question) if isinstance(question, bytes) else question
        count, before, until = 0, self.cpu_seconds(), time.monotonic() + ROUND_SECONDS
        while time.monotonic() < until:
            self.post(next(requests))
            count += 1
        return count / (self.cpu_seconds() - before)

    def new_token(self) -> tuple[str, str]:
        """Deploy a token. Returns its address and the number of its block."""
        code = bundled("DemoToken").bytecode + abi.encode(["uint256"], [10**24])
        sent = self.ask("eth_sendTransaction", {"from": self.sender, "data": "0x" + code.hex(), "gas": GAS})
        receipt = self._receipt(sent)
        return receipt["contractAddress"], receipt["blockNumber"]

    def transfer(self, token: str, receiver: int) -> dict[str, str]:
        """A transfer, as the parameter of a call."""
        data = abi.selector("transfer(address,uint256)") + _word(receiver) + abi.encode(["uint256"], [1])
        return {"from": self.sender, "to": token, "data": "0x" + data.hex(), "gas": hex(100_000)}

    def mine(self, token: str, receivers: Sequence[int]) -> str:
        """Make a block with a transfer to each receiver. Returns its number."""
        if len(receivers) > 1:
            self.ask("evm_setAutomine", False)
        sent = [self.ask("eth_sendTransaction", self.transfer(token, receiver)) for receiver in receivers]
        if len(receivers) > 1:
            self.ask("evm_mine")
            self.ask("evm_setAutomine", True)
        number: str = self._receipt(sent[-1])["blockNumber"]
        return number

    def search(self, token: str, first: str, count: int, receiver: int | None = None) -> bytes:
        """A request for a token's logs, or for its transfers to one receiver. It must find ``count`` logs."""
        topics = [] if receiver is None else [None, None, "0x" + _word(receiver).hex()]
        criteria = {"address": token, "fromBlock": first, "toBlock": "latest", "topics": topics}
        question, before = _request("eth_getLogs", [criteria]), self.cpu_seconds()
        response = self.post(question)
        self.first_rates[question] = 1 / (self.cpu_seconds() - before)
        assert len(json.loads(response)["result"]) == count
        return question

    def checked(self, method: str, *parameters: Any) -> bytes:
        """A request that must succeed."""
        self.ask(method, *parameters)
        return _request(method, parameters)

    def series(self, method: str, parameters: Sequence[Sequence[Any]]) -> Iterator[bytes]:
        """Requests with these parameters, in turn. The first one must succeed."""
        self.ask(method, *parameters[0])
        return cycle([_request(method, each) for each in parameters])

    def _receipt(self, transaction_hash: str) -> Any:
        while (receipt := self.ask("eth_getTransactionReceipt", transaction_hash)) is None:
            pass
        return receipt


def _request(method: str, parameters: Any) -> bytes:
    return json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": list(parameters)}).encode()


def _word(receiver: int) -> bytes:
    """The address of the receiver with this number, in 32 bytes."""
    return bytes(12) + keccak256(bytes([receiver]))[12:]


def _numbers(first: str, count: int) -> list[str]:
    """The numbers of the blocks after ``first``."""
    return [hex(int(first, 16) + 1 + offset) for offset in range(count)]


def _quiet_chain(server: Server) -> Questions:
    """10,000 blocks of which 200 have a transfer, and a block of 300 transfers."""
    token, first = server.new_token()
    for _ in range(SPREAD):
        server.mine(token, [0])
        server.ask("anvil_mine", hex(BLOCKS // SPREAD - 1))
    empty = server.ask("eth_blockNumber")
    full = server.mine(token, [0] * TOGETHER)
    assert len(server.ask("eth_getBlockByNumber", full, True)["transactions"]) == TOGETHER
    server.ask("anvil_setCode", READER, READER_CODE)
    balance = {"to": token, "data": "0x" + (abi.selector("balanceOf(address)") + _word(0)).hex()}
    priced = server.transfer(token, 0) | {"gasPrice": hex(10**10)}
    return {
        "eth_call": server.checked("eth_call", balance, "latest"),
        "eth_call with a gas price": server.checked("eth_call", priced, "latest"),
        "eth_call with overrides": server.checked("eth_call", balance, "latest", {READER: {"balance": "0x1"}}),
        "eth_call of 200 slots": server.checked("eth_call", {"to": READER}, "latest"),
        "eth_estimateGas": server.checked("eth_estimateGas", server.transfer(token, 0)),
        "eth_estimateGas of 200 slots": server.checked("eth_estimateGas", {"to": READER}),
        "eth_getLogs": server.search(token, first, 1 + SPREAD + TOGETHER),
        "eth_getBlockByNumber": server.checked("eth_getBlockByNumber", full, True),
        "eth_getBlockByNumber, empty": server.checked("eth_getBlockByNumber", empty, True),
        "eth_getBlockByNumber, block by block, empty": server.series(
            "eth_getBlockByNumber", [(number, True) for number in _numbers(first, BLOCKS)]
        ),
        "eth_getLogs, an empty block": server.checked("eth_getLogs", {"fromBlock": empty, "toBlock": empty}),
    }


def _long_chain(server: Server) -> Questions:
    """10,000 blocks with a transfer each."""
    token, first = server.new_token()
    for number in range(BLOCKS):
        server.mine(token, [number % RECEIVERS])
    numbers = _numbers(first, BLOCKS)
    return {
        "eth_getLogs, a log in each block, one receiver": server.search(token, first, BLOCKS // RECEIVERS, 0),
        "eth_getLogs, a log in each block": server.search(token, first, 1 + BLOCKS),
        "eth_getLogs, block by block": server.series(
            "eth_getLogs", [[{"fromBlock": number, "toBlock": number}] for number in numbers]
        ),
        "eth_getBlockByNumber, block by block": server.series(
            "eth_getBlockByNumber", [(number, True) for number in numbers]
        ),
    }


def _busy_chain(server: Server) -> Questions:
    """200 blocks with 100 transfers each."""
    token, first = server.new_token()
    for _ in range(BUSY_BLOCKS):
        server.mine(token, range(RECEIVERS))
    return {
        "eth_getLogs, busy blocks, one receiver": server.search(token, first, BUSY_BLOCKS, 0),
        "eth_getLogs, busy blocks": server.search(token, first, 1 + BUSY_BLOCKS * RECEIVERS),
    }


def measure(servers: dict[str, Server], say: Callable[[str], None]) -> dict[str, dict[str, float]]:
    """For each question the requests a CPU second of each server; medians of several rounds in turn.

    Caches favour repeated requests, so the first time of each search is listed, too. That is a single measurement.
    """
    rates: dict[str, dict[str, float]] = {}
    for make_chain in (_quiet_chain, _long_chain, _busy_chain):
        say(f"reads: {make_chain.__doc__}")
        questions = {name: make_chain(server) for name, server in servers.items()}
        for title in next(iter(questions.values())):
            rounds = [{name: servers[name].rate(questions[name][title]) for name in servers} for _ in range(ROUNDS)]
            rates[title] = {name: round(statistics.median(found[name] for found in rounds), 1) for name in servers}
            for name, server in servers.items():
                if first := server.first_rates.get(questions[name][title]):
                    rates.setdefault(f"{title}, first time", {})[name] = round(first, 1)
    return rates
