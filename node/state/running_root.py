"""The state root after each transaction of a block, at a cost that does not grow with the transactions before it."""

from __future__ import annotations

from typing import Final

from evmesh.node.primitives.scalars import Hash32
from evmesh.node.state.commit import commit
from evmesh.node.state.diff import StateDiff
from evmesh.node.state.journal import JournaledState
from evmesh.node.state.overrides import OverlayView
from evmesh.node.state.pinned import ChangedNodes
from evmesh.node.state.view import StateView
from evmesh.node.trie.node_cache import NodeCache
from evmesh.node.trie.nodes import NodeSource

SPARE_NODES: Final = 8_192
"""How many replaced trie nodes may pile up, in addition to a number that grows with the changes."""


class RunningRoot:
    """Follows the changes in ``journal``, which starts from ``view``. Nothing is stored.

    On a pinned block's state each root needs all changes so far, so the cost does grow there: a value that is changed
    and changed back leaves a leaf if a commit comes between, and the block's own root has none.
    """

    def __init__(self, view: StateView, nodes: NodeSource) -> None:
        self._start = self._root = view.root
        self._changes = StateDiff()
        self.journal = JournaledState(OverlayView(view, self._changes))
        new_nodes: dict[Hash32, bytes] = {}
        self._new_nodes = new_nodes
        self._new_nodes_max = SPARE_NODES
        # a cache of its own, so that the nodes of these roots do not displace those of the head
        self._nodes = NodeCache(lambda node_hash: new_nodes.get(Hash32(node_hash)) or nodes(node_hash), SPARE_NODES)
        self._on_pinned = nodes if isinstance(nodes, ChangedNodes) else None

    def root(self) -> Hash32:
        """The root of the journal's state. Call it between transactions. Raises as ``commit``."""
        if self._on_pinned is not None:
            return commit(self._start, self.journal.diff(), self._on_pinned).root
        latest = self.journal.take_diff()
        self._changes.add(latest)
        if len(self._new_nodes) <= self._new_nodes_max:
            committed = commit(self._root, latest, self._nodes)
        else:
            # most new nodes are replaced by now; a commit of all changes makes only those that are still in use
            self._new_nodes.clear()
            committed = commit(self._start, self._changes, self._nodes)
            self._new_nodes_max = 2 * len(committed.nodes) + SPARE_NODES
        self._new_nodes.update(committed.nodes)
        self._root = committed.root
        return self._root
