"""Finds reference cycles. A node collects them very seldom, however many bytes they keep in memory."""

import gc
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType


@contextmanager
def no_cycles() -> Iterator[None]:
    """Fails if the block leaves reference cycles that keep objects or frames of evmesh, or long bytes."""
    gc.collect()
    gc.disable()
    try:
        yield
        gc.set_debug(gc.DEBUG_SAVEALL)
        gc.collect()
        names = {_name(found) for found in gc.garbage}
        held = [found for found in gc.get_referents(*gc.garbage) if isinstance(found, bytes | bytearray)]
    finally:
        gc.set_debug(0)
        gc.garbage.clear()
        gc.enable()
    kept = sorted(name for name in names if name.startswith("evmesh."))
    assert not kept, f"reference cycles keep {', '.join(kept)}"
    assert max(map(len, held), default=0) < 1_000_000, f"reference cycles of {', '.join(sorted(names))} keep long bytes"


def _name(found: object) -> str:
    if isinstance(found, FrameType):
        return f"{found.f_globals.get('__name__')}.{found.f_code.co_name}"
    return f"{type(found).__module__}.{type(found).__name__}"
