"""The state root after each transaction or simulated block, at a cost that does not grow with those before it."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from evmesh.node.primitives.scalars import Address, Hash32
from evmesh.node.state.account import Account
from evmesh.node.state.commit import commit
from evmesh.node.state.diff import StateDiff
from evmesh.node.state.journal import JournaledState
from evmesh.node.state.listing_journal import ListingJournal
from evmesh.node.state.overrides import OverlayView
from evmesh.node.state.pinned import ChangedNodes, PinnedView
from evmesh.node.state.view import StateView, account_key, slot_key
from evmesh.node.trie.batch_update import update
from evmesh.node.trie.node_cache import NodeCache
from evmesh.node.trie.nodes import NodeSource
from evmesh.node.trie.trie import Trie

SPARE_NODES: Final = 8_192
"""How many replaced trie nodes may pile up, in addition to a number that grows with the changes."""


class RunningRoot:
    """Follows the changes in ``journal``, which starts from ``view``. Nothing is stored."""

    def __init__(self, view: StateView, nodes: NodeSource) -> None:
        self._start = view
        self._root = view.root
        self._changes = StateDiff()
        self.journal = JournaledState(OverlayView(view, self._changes))
        new_nodes: dict[Hash32, bytes] = {}
        self._new_nodes = new_nodes
        self._new_nodes_max = SPARE_NODES

        def source(node_hash: bytes) -> bytes | None:
            return new_nodes.get(Hash32(node_hash)) or nodes(node_hash)

        # a cache of its own, so that the nodes of these roots do not displace those of the head
        self._nodes = (
            ChangedNodes(source, nodes.pinned, SPARE_NODES)
            if isinstance(nodes, ChangedNodes)
            else NodeCache(source, SPARE_NODES)
        )

    def root(self) -> Hash32:
        """The root of the journal's state. Call it between transactions. Raises as ``commit``."""
        latest = self.journal.take_diff()
        self._changes.add(latest)
        if len(self._new_nodes) <= self._new_nodes_max:
            committed = commit(self._root, latest, self._nodes)
        else:
            # most new nodes are replaced by now; a commit of all changes makes only those that are still in use
            self._new_nodes.clear()
            latest = self._changes
            committed = commit(self._start.root, latest, self._nodes)
            self._new_nodes_max = 2 * len(committed.nodes) + SPARE_NODES
        self._new_nodes.update(committed.nodes)
        self._root = committed.root
        if isinstance(self._nodes, ChangedNodes):
            self._restore_leaves(latest, PinnedView(self._root, self._nodes, self._nodes))
        return self._root

    def start_access_list(self) -> None:
        """Continue with a new journal, which records a block access list (EIP-7928). Raises as ``commit``."""
        self.root()
        self.journal = ListingJournal(OverlayView(self._start, self._changes))

    def _restore_leaves(self, latest: StateDiff, now: StateView) -> None:
        """Where an account or slot is back at its value from before the block, restore its leaf from then.

        On a pinned block's state an unchanged value may have no leaf, and a commit always writes one. The block's own
        root comes from one commit of all changes, which does not see a value that was changed and changed back.
        """
        leaves = []
        for address in latest.accounts:
            first, committed = self._start.account(address), now.account(address)
            account = committed
            if first is not None and committed is not None:
                account = replace(committed, storage_root=self._restored_storage(latest, address, first, committed))
            key = account_key(address)
            if account == first:
                leaves.append((key, self._leaf(self._start.root, key)))
            elif account is not None and account != committed:
                leaves.append((key, account.encode()))
        self._root = self._updated(self._root, leaves)

    def _restored_storage(self, latest: StateDiff, address: Address, first: Account, now: Account) -> Hash32:
        change, whole = latest.accounts[address], self._changes.accounts[address]
        if change is None or whole is None or whole.storage_cleared:
            return now.storage_root
        keys = [slot_key(slot) for slot, value in change.slots.items() if value == self._start.slot(address, slot)]
        return self._updated(now.storage_root, [(key, self._leaf(first.storage_root, key)) for key in keys])

    def _leaf(self, root: Hash32, key: Hash32) -> bytes:
        return Trie(root, self._nodes).get(key) or b""

    def _updated(self, root: Hash32, leaves: list[tuple[Hash32, bytes]]) -> Hash32:
        root, nodes = update(root, self._nodes, leaves)
        self._new_nodes.update(nodes)
        return root
