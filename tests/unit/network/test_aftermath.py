"""What is said after healing: where the chains parted, which blocks went, and what became of their transactions."""

import pytest

from evmesh.network.cluster.aftermath import outcome, settled
from evmesh.network.cluster.branch_watch import MARKS_MAX, fork_of, watch
from evmesh.network.failures import Failure, TimedOut

SENDER = "0x" + "11" * 20


class Told:
    """A node that answers from a chain that the test sets. ``done``: what a transaction did in a block."""

    def __init__(self, name, hashes, finalized=0, done=None):
        self.name = name
        self.hashes = list(hashes)
        self.finalized = finalized
        self.done = done or {}
        self.used = 0
        self.pooled = set()
        self.down = False
        self.asked = 0

    def block_number(self, tag="latest"):
        if self.down:
            raise Failure("no answer")
        return self.finalized if tag == "finalized" else len(self.hashes) - 1

    def block(self, tag):
        return self._block(len(self.hashes) - 1)

    def _block(self, number):
        return {"number": hex(number), "hash": self.hashes[number], "parentHash": self.hashes[number - 1]}

    def receipt_in(self, block):
        name, gas = self.done[block]
        return {"blockNumber": "0x5", "status": hex(gas != 7), "gasUsed": hex(gas), "logs": [], "transactionHash": name}

    def call(self, method, *parameters):
        self.asked += 1
        if method == "evmesh_stateRoots":
            first, last = (int(one, 16) for one in parameters)
            assert last - first < MARKS_MAX
            return [self._block(number) for number in range(first, last + 1) if self.hashes[number]]
        if method == "eth_getTransactionCount":
            return hex(self.used)
        if method == "eth_getBlockTransactionCountByHash":
            assert parameters[0] in self.hashes, "a node forgets what it has left"
            return hex(parameters[0] in self.done)
        if method == "eth_getBlockByHash":
            assert parameters[0] in self.hashes, "a node forgets what it has left"
            names = [self.done[parameters[0]][0]] if parameters[0] in self.done else []
            return {"transactions": [{"hash": one, "from": SENDER, "nonce": "0x0"} for one in names]}
        if method == "eth_getBlockReceipts":
            return [self.receipt_in(parameters[0])]
        if method == "eth_getTransactionReceipt":
            found = [block for block in self.hashes if self.done.get(block, ("",))[0] == parameters[0]]
            return self.receipt_in(found[0]) if found else None
        assert method == "eth_getTransactionByHash"
        return {} if parameters[0] in self.pooled else None

    def batch(self, calls):
        return [self.call(method, *parameters) for method, parameters in calls]

    batch_outcomes = batch


def chain(*branches):
    return [f"{salt}{number}" for salt, count in branches for number in range(count)]


def test_the_fork_is_found_however_deep_it_is():
    left = Told("n0", chain(("g", 30), ("a", 3000)))
    right = Told("n1", chain(("g", 30), ("b", 5000)))
    assert fork_of([left, right]) == 29
    assert left.asked < 30
    branches = watch([left, right])
    left.hashes = chain(("g", 30), ("b", 5001))
    branches.look()
    assert len(branches.left("n0")) == 3000
    assert min(branches.left("n0")) == 30
    assert branches.left("n1") == {}


def test_blocks_that_a_node_lacks_after_fast_sync_are_no_difference():
    full, fast = Told("n0", chain(("g", 900), ("a", 9))), Told("n1", chain(("g", 900), ("b", 5)))
    fast.hashes[1:600] = [None] * 599
    assert fork_of([full, fast]) == 899


def test_a_node_that_is_merely_behind_is_no_split():
    behind, ahead = Told("n0", chain(("g", 5))), Told("n1", chain(("g", 9)))
    assert fork_of([behind, ahead]) is None
    ahead.down = True
    assert fork_of([behind, ahead]) is None
    assert fork_of([]) is None
    assert fork_of([Told("n0", ["g0", "a"]), Told("n1", ["g0", "b"])]) == 0


def test_a_split_ends_with_what_each_side_lost():
    done = {"b0": ("tx-twice", 100), "b1": ("tx-gone", 100), "b2": ("tx-same", 100), "c0": ("tx-other", 100)}
    left = Told("n0", chain(("g", 2), ("b", 2)), done=done)
    right = Told("n1", chain(("g", 2), ("c", 3)), done=done)
    down = Told("nx", ["g0"])
    down.down = True
    branches = watch([left, down, right])
    left.hashes.append("b2")  # built while the links were healed
    branches.look()
    left.done = right.done = {**done, "d0": ("tx-twice", 7), "d1": ("tx-same", 100)}
    left.hashes = right.hashes = chain(("g", 2), ("c", 3), ("d", 2))
    left.finalized = right.finalized = 4
    left.used = 1
    after = settled(branches, 60)
    ((loss),) = after.losses
    assert (loss.nodes, loss.depth, loss.fork_number, loss.dropped) == (("n0",), 3, 1, ("b0", "b1", "b2"))
    assert after.gone == (("tx-gone", "nonce reused"),)
    ((changed),) = after.changed
    assert (changed.hash, str(changed)) == ("tx-twice", "#5 to #5: succeeded, now fails, gas 100, now 7")
    left.pooled = {"tx-gone"}  # a block has just included it, so its own nonce is used
    assert outcome(branches, 4, 1.5).gone == (("tx-gone", "pending again"),)
    left.used = 0
    assert outcome(branches, 4, 1.5).gone == (("tx-gone", "pending again"),)
    left.pooled = set()
    document = outcome(branches, 4, 1.5).to_json()
    assert document["gone"] == [{"hash": "tx-gone", "why": "in no pool"}]
    assert document["losses"][0]["depth"] == 3
    assert document["changed"][0]["after"]["succeeded"] is False


def test_many_transactions_are_counted_and_only_json_lists_them_all():
    done = {f"a{count}": (f"tx{count}", 100) for count in range(300)}
    left, right = Told("n0", chain(("g", 1), ("a", 300)), done=done), Told("n1", ["g0", "b"])
    branches = watch([left, right])
    left.done = {**done, **{f"b{count}": (f"tx{count}", 7) for count in range(25)}}
    left.hashes, left.pooled = chain(("g", 1), ("b", 25)), {f"tx{count}" for count in range(100)}
    branches.look()
    batch, batched, before = left.batch, [], left.asked
    left.batch = lambda calls: batched.append(len(calls)) or batch(calls)
    after = outcome(branches, 25, 1.0)
    assert left.asked - before == sum(batched), "no request for a single transaction"
    assert [line for line in after.transaction_lines() if " more " in line] == [
        "dropped: 65 more (pending again); --json lists all",
        "dropped: 190 more (in no pool); --json lists all",
        "another result: 15 more transactions; --json lists all",
    ]
    assert len(after.transaction_lines()) == 33
    assert (len(after.to_json()["gone"]), len(after.to_json()["changed"])) == (275, 25)


@pytest.mark.parametrize(("finalized", "asked"), [(0, []), (2, ["tx1"])])
def test_a_receipt_is_only_requested_if_its_block_was_not_read(finalized, asked):
    """For each receipt, a node may have to decode a whole block."""
    done = {"a0": ("tx0", 100), "a1": ("tx1", 100), "b1": ("tx1", 7), "b2": ("tx0", 7)}
    left, right = Told("n0", ["g0", "a0", "a1"], done=done), Told("n1", ["g0", "b0"])
    branches = watch([left, right])
    left.hashes, left.finalized = ["g0", "b0", "b1", "b2"], finalized
    branches.look()
    batch, calls = left.batch, []
    left.batch = lambda some: calls.extend(some) or batch(some)
    assert [changed.hash for changed in outcome(branches, 2, 1.0).changed] == ["tx0", "tx1"]
    assert calls == [("eth_getTransactionReceipt", [tx]) for tx in asked]


def test_final_blocks_are_not_read_and_an_answer_has_the_transactions_of_one_block():
    """Fifty full blocks are more than a node sends in one answer."""
    done = {block: (f"tx-{block}", 100) for block in chain(("a", 6), ("b", 3))}
    left = Told("n0", chain(("g", 2), ("a", 6)), finalized=5, done=done)
    right = Told("n1", chain(("g", 2), ("b", 3)), done=done)
    batches = []
    right.batch_outcomes = lambda calls: batches.append(calls) or right.batch(calls)
    assert sorted(watch([left, right]).results) == ["a4", "a5", "b0", "b1", "b2"]
    assert max(sum(method == "eth_getBlockReceipts" for method, _ in calls) for calls in batches) == 1


def test_blocks_that_are_final_on_another_node_are_not_read_from_one_that_catches_up():
    behind, ahead = Told("n0", chain(("g", 2), ("b", 2))), Told("n1", chain(("g", 2), ("a", 6)), finalized=5)
    branches = watch([behind, ahead])
    behind.hashes = chain(("g", 2), ("a", 3))
    branches.look()
    assert sorted(branches.results) == ["a4", "a5", "b0", "b1"]


def test_waiting_for_finality_ends_with_what_is_known():
    left, right = Told("n0", ["g0", "a"]), Told("n1", ["g0", "b"])
    branches = watch([left, right])
    left.hashes = ["g0", "b", "c"]
    with pytest.raises(TimedOut, match="reorg on n0: depth 1, from #1 on") as late:
        settled(branches, 0)
    assert late.value.facts["after"]["losses"][0]["dropped"] == ("a",)


def test_final_blocks_that_differ_do_not_end_the_wait():
    """On a development network, one side can go back and finalize other blocks."""
    cut_off, others = Told("n0", ["g0", "a"], finalized=1), Told("n1", ["g0", "b"], finalized=1)
    branches = watch([cut_off, others])
    with pytest.raises(TimedOut):
        settled(branches, 0)
    cut_off.hashes = ["g0", "b"]
    assert settled(branches, 0).finalized == 1


class FastSynced(Told):
    """A node without the blocks below #3."""

    def call(self, method, *parameters):
        answer = super().call(method, *parameters)
        return [mark for mark in answer if int(mark["number"], 16) >= 3] if method == "evmesh_stateRoots" else answer


def test_a_node_that_lacks_the_block_above_the_fork_does_not_prolong_the_wait():
    winning = chain(("g", 1), ("b", 4))
    cut_off, full, fast = Told("n0", ["g0", "a"]), Told("n1", winning, 4), FastSynced("n2", winning, 4)
    branches = watch([cut_off, full, fast])
    cut_off.hashes, cut_off.finalized = winning, 4
    assert settled(branches, 0).finalized == 4
