"""Merges the ends of several nodes' logs by time. The lines of one log keep their order."""

from __future__ import annotations

import heapq
import re
from collections.abc import Mapping
from operator import itemgetter
from pathlib import Path
from typing import Final

from evmesh.network.cluster.process import tail

DAY_MS: Final = 86_400_000
AHEAD_MS_MAX: Final = 3_600_000
"""If a line's time of day is further ahead of the next line's, it is from the day before. Else a clock was wrong."""
_TEXT_TIME: Final = re.compile(r"(\d\d):(\d\d):(\d\d)\.(\d{3}) ")
_JSON_TIME: Final = re.compile(r'\{"ts":(\d{1,20})\b')


def merged(logs: Mapping[str, Path], lines: int) -> list[tuple[str, str]]:
    """The last ``lines`` of each log, the oldest first, each with the name of its node."""
    timed = [[(time_ms, line, name) for time_ms, line in _timed(path, lines)] for name, path in logs.items()]
    return [(line, name) for _, line, name in heapq.merge(*timed, key=itemgetter(0))]


def _timed(path: Path, count: int) -> list[tuple[int, str]]:
    """The last lines of a log with their times. A line without one, as in a traceback, has that of the line before."""
    lines = tail(path, count)
    try:
        later_ms = path.stat().st_mtime_ns // 1_000_000
    except OSError:
        return []
    # text logs have no dates, so these are counted backwards from the file's last change
    times: dict[int, int] = {}
    for index in reversed(range(len(lines))):
        if (found_ms := _time_of(lines[index], later_ms)) is not None:
            times[index] = later_ms = found_ms
    time_ms = later_ms
    return [(time_ms := times.get(index, time_ms), line) for index, line in enumerate(lines)]


def _time_of(line: str, later_ms: int) -> int | None:
    """When a line was written, if it says so. ``later_ms``: when the next one was."""
    if found := _JSON_TIME.match(line):
        return int(found[1])
    if found := _TEXT_TIME.match(line):
        hours, minutes, seconds, ms = map(int, found.groups())
        of_day_ms = ((hours * 60 + minutes) * 60 + seconds) * 1000 + ms
        latest_ms = later_ms + AHEAD_MS_MAX
        return latest_ms - (latest_ms - of_day_ms) % DAY_MS
    return None
