"""The fixture of these tests."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.unit.protocols_transactions.pools import Pools


@pytest.fixture
def pools() -> Iterator[Pools]:
    made = Pools()
    yield made
    made.world.close()
