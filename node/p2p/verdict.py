"""The result of checking a message from a peer: accept, ignore or reject."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from enum import Enum
from typing import Final

from evmesh.node.p2p.identity import NodeId
from evmesh.node.primitives.frozen import frozen


class VerdictKind(Enum):
    """The three results."""

    ACCEPT = "accept"
    IGNORE = "ignore"
    REJECT = "reject"


@frozen
class Verdict:
    """The result, with the reason if it is not ACCEPT."""

    kind: VerdictKind
    why: str = ""


ACCEPT: Final = Verdict(VerdictKind.ACCEPT)
"""The message is valid and new: forward it."""


def IGNORE(why: str) -> Verdict:
    """The message is late, early or useless. It is not forwarded, and the sender keeps its score.

    It may be checked again.
    """
    return Verdict(VerdictKind.IGNORE, why)


NOTED: Final = IGNORE("")
"""The node has used the message. It is not forwarded or logged, and the sender's score stays the same."""


def REJECT(why: str) -> Verdict:
    """The message is invalid at any time. The sender loses score."""
    return Verdict(VerdictKind.REJECT, why)


Handler = Callable[[NodeId, bytes], Awaitable[Verdict]]
"""``await handler(peer, payload)`` checks a message."""

QuickHandler = Callable[[NodeId, bytes], Verdict | None]
"""Checks a message at once. None leaves it to the other handler, because the check takes long."""
