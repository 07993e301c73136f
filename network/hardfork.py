"""The forks of a new network: ``NAME``, ``NAME@TIME`` or ``NAME+SECONDS``.

The forks before the one that is named rule from block 0 on; the one that is named does so, too, or from its time on.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime
from typing import Any, Final

from evmesh.network.amounts import parse_seconds
from evmesh.network.failures import BadInput
from evmesh.node.forks.names import KNOWN, fork_named
from evmesh.node.forks.schedule import TIMED_FORKS
from evmesh.node.primitives.frozen import frozen
from evmesh.node.types.engines import ENGINES

_FORM: Final = re.compile(r"([^@+]*)(?:([@+])(.*))?", re.DOTALL)
_EXAMPLE: Final = "write it like amsterdam, amsterdam+60s or amsterdam@2027-01-26"
_YEAR_2001: Final = 10**9
_YEAR_5138: Final = 10**11


@frozen
class Hardfork:
    """A fork from the user's settings."""

    key: str
    """The part before ``Time`` in the genesis file's ``config``."""
    time: int = 0
    """In Unix seconds, or with ``after_genesis`` in seconds after the genesis block."""
    after_genesis: bool = False

    def begins(self, genesis_timestamp: int) -> int:
        """The time of the fork in Unix seconds."""
        return self.time + genesis_timestamp if self.after_genesis else self.time

    def config(self, genesis_timestamp: int) -> dict[str, Any]:
        """The times and blob parameters of the forks, as a genesis file has them."""
        order = list(KNOWN)
        keys = [key for key in order[: order.index(self.key) + 1] if key in TIMED_FORKS]
        times = {f"{key}Time": 0 for key in keys}
        if keys:
            times[f"{self.key}Time"] = self.begins(genesis_timestamp)
        blobs = {
            key: {
                "target": schedule.target,
                "max": schedule.max,
                "baseFeeUpdateFraction": schedule.base_fee_update_fraction,
            }
            for key in keys
            if (schedule := KNOWN[key].blobs) is not None
        }
        return times | ({"blobSchedule": blobs} if blobs else {})


def parse_hardfork(text: str, engine: str) -> Hardfork:
    """Parse a user's setting. Raises BadInput, also if the engine needs a later fork."""
    match = _FORM.fullmatch(text.strip())
    assert match is not None, "the form takes every text"
    name, sign, rest = match[1].strip(), match[2], (match[3] or "").strip()
    key = fork_named(name)
    oldest = "cancun" if ENGINES[engine].votes_in_header else "paris"
    known = list(KNOWN)[list(KNOWN).index(oldest) :]
    if key is None:
        raise BadInput(f"no fork is called {name[:40]!r}", f"known are {', '.join(known)}")
    if key not in known:
        raise BadInput(f"a network with consensus {engine} begins with {oldest} or a later fork, not with {key}")
    if sign is None:
        return Hardfork(key)
    if key == oldest:
        raise BadInput(f"{key} must be active from block 0 on with consensus {engine}", f"write {key}")
    return Hardfork(key, _after(rest), after_genesis=True) if sign == "+" else Hardfork(key, _time(rest))


def _after(text: str) -> int:
    try:
        return round(parse_seconds(text) / 1000)
    except BadInput:
        raise BadInput(f"{text[:40]!r} is not a time after the start", _EXAMPLE) from None


def _time(text: str) -> int:
    """Seconds since 1970, or a date with or without a time of day; UTC where no zone is named."""
    if re.fullmatch(r"\d+", text):
        seconds = int(text[:20])
        if seconds and not _YEAR_2001 <= seconds < _YEAR_5138:
            raise BadInput(f"{text[:20]} is not a current time in seconds since 1970", _EXAMPLE)
        return seconds
    try:
        found = datetime.fromisoformat(text.upper())
    except ValueError:
        raise BadInput(f"{text[:40]!r} is not a time", _EXAMPLE) from None
    return max(0, int((found if found.tzinfo else found.replace(tzinfo=UTC)).timestamp()))
