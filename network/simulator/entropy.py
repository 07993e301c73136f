"""All random choices of a run, drawn from its seed: one independent stream for each purpose.

One more draw in one place does not change the draws elsewhere, so a small change of code leaves most of a run as it
was. Built on BLAKE2b only: the same on every Python and with every hash seed.
"""

from __future__ import annotations

import random
from hashlib import blake2b

from evmesh.node.runtime.runtime import Entropy


def stream_key(seed: int, *purpose: str) -> bytes:
    """The 32-byte key of one stream. Each purpose is preceded by its length, so ("ab", "c") is not ("a", "bc")."""
    digest = blake2b(digest_size=32, person=b"evmesh-simulator")
    digest.update((seed % 2**256).to_bytes(32, "big"))
    for part in purpose:
        text = part.encode()
        digest.update(len(text).to_bytes(4, "big") + text)
    return digest.digest()


def seeded_random(seed: int, *purpose: str) -> random.Random:
    """A generator for faults and schedules. Use only ``random()``: other methods may change with Python."""
    return random.Random(int.from_bytes(stream_key(seed, *purpose), "big"))


def seeded_entropy(seed: int, *purpose: str) -> Entropy:
    """One node's source of entropy: ``entropy(n)`` gives the next n bytes of the purpose's stream."""
    key = stream_key(seed, *purpose)
    counter = 0
    left = b""

    def entropy(count: int) -> bytes:
        nonlocal counter, left
        while len(left) < count:
            left += blake2b(counter.to_bytes(8, "big"), key=key).digest()
            counter += 1
        drawn, left = left[:count], left[count:]
        return drawn

    return entropy
