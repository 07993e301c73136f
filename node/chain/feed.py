"""Events of the chain, for the transaction pool, JSON-RPC and others that subscribe.

Callbacks are plain functions. They run on the event loop, in the order of subscription, after the change is durable.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeAlias, TypeVar

from evmesh.node.primitives.frozen import frozen
from evmesh.node.primitives.scalars import Address
from evmesh.node.types.blocks import Block, Header


@frozen
class NewHead:
    """The head moved. ``removed`` runs from the old head down, ``added`` from the fork point up; both may be empty.

    The blocks of a reorganisation may be packed. ``Chain.transactions_of`` decodes them one at a time.
    """

    header: Header
    added: tuple[Block, ...]
    removed: tuple[Block, ...]
    changed: tuple[Address, ...] | None = None
    """Accounts whose nonce, balance, code or storage may differ from the old head's; None if they are not known."""
    returned: bool = False
    """Whether users returned to an earlier block. Then the removed transactions do not go back to the pool."""


@frozen
class Finalized:
    """``header`` is the new finalized block."""

    header: Header


@frozen
class Executed:
    """This node executed a block, or ``built`` it, in ``elapsed_ms``. The block may never become head."""

    header: Header
    transactions: int
    elapsed_ms: int
    built: bool


News: TypeAlias = NewHead | Finalized | Executed
Kind = TypeVar("Kind", bound=News)


class Feed:
    """Passes events to subscribers."""

    def __init__(self) -> None:
        self._subscribers: dict[type[Any], dict[int, Callable[[Any], None]]] = {
            NewHead: {},
            Finalized: {},
            Executed: {},
        }
        self._next = 0

    def subscribe(self, callback: Callable[[Kind], None], kind: type[Kind] | None = None) -> Callable[[], None]:
        """Call ``callback`` with each event of this kind, or of any. Returns a function that ends this."""
        key = self._next
        self._next += 1
        wanted = [self._subscribers[kind]] if kind is not None else list(self._subscribers.values())
        for subscribers in wanted:
            subscribers[key] = callback

        def unsubscribe() -> None:
            for subscribers in wanted:
                subscribers.pop(key, None)

        return unsubscribe

    def publish(self, news: News) -> None:
        """Call the subscribers to this kind of event, in order of subscription."""
        for callback in list(self._subscribers[type(news)].values()):
            callback(news)
