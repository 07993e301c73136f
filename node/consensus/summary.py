"""The state of consensus without the parts that grow while finality stalls, for readers that ask often."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Protocol


class ConsensusFacts(Protocol):
    """An engine or its driver, as far as JSON-RPC reads it. If its state can grow, it also has a method ``summary``."""

    def inspect(self) -> Mapping[str, Any]:
        """Engine, role, height, round, step, validators: plain JSON values."""
        ...


def summary_of(source: ConsensusFacts) -> Mapping[str, Any]:
    """As ``source.inspect()``, without the unfinalized blocks."""
    summary: Mapping[str, Any] = getattr(source, "summary", source.inspect)()
    return summary
