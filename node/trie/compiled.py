"""The compiled functions for tries whose keys have 32 bytes, if the native machine is here.

They read nodes from dictionaries or, if a node is not there, from a function, whose errors they raise.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, TypeAlias

from evmesh.node.primitives.scalars import Hash32
from evmesh.node.trie.nodes import NodeSource

KEY_BYTES: Final = 32
Known: TypeAlias = dict[bytes, bytes]
Read: TypeAlias = Callable[[bytes], bytes]
Change: TypeAlias = Callable[[bytes, int, int, int], bytes]
"""The reference to a node after some changes: from its old reference, its depth, the first change and the end."""
FindValue: TypeAlias = Callable[[Known, Read, bytes, bytes], bytes | None]
"""The value of a key in the trie with this root."""
UpdateTrie: TypeAlias = Callable[
    [Known, Known, NodeSource, bytes | None, list[tuple[bytes, bytes]], Change, dict[Hash32, bytes]], Hash32 | None
]
"""The root after sorted changes. The last arguments change what is rare, and get the new nodes. None: use Python."""

functions: Final[list[tuple[FindValue, UpdateTrie]]] = []
"""Both functions, or nothing."""


def use(find: FindValue, update: UpdateTrie) -> None:
    """Use these functions."""
    functions[:] = [(find, update)]
