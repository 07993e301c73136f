"""``evmesh logs`` without a node: the lines of all logs in the order in which they were written."""

import json
import os

import pytest

from evmesh.network.cluster.merged_logs import merged

DAY = 86_400
TRACEBACK = ["Traceback (most recent call last):", '  File "node.py", line 1', "    run()", "KeyError: 1"]


@pytest.fixture
def merge(tmp_path):
    def lines_of(*logs, count=50):
        """Each log is the second of its last change, and its lines."""
        paths = {f"n{index}": tmp_path / f"n{index}.log" for index in range(len(logs))}
        for path, (changed, lines) in zip(paths.values(), logs, strict=True):
            if lines is not None:
                path.write_text("".join(f"{line}\n" for line in lines))
                os.utime(path, (changed, changed))
        return [line for line, _ in merged(paths, count)]

    return lines_of


def test_a_traceback_stays_whole_and_in_its_place(merge):
    crashed = ["00:00:01.000 a", *TRACEBACK, "00:00:09.000 d"]
    other = ["00:00:01.000 b", "00:00:02.000 c"]
    assert merge((DAY + 9, crashed), (DAY + 2, other)) == [*crashed[:-1], *other, crashed[-1]]


def test_lines_without_any_time_have_that_of_the_file(merge):
    other = ["00:00:01.000 a", "00:00:09.000 b"]
    assert merge((DAY + 5, TRACEBACK), (DAY + 9, other)) == [other[0], *TRACEBACK, other[1]]


def test_the_order_holds_across_midnight(merge):
    a, b, c, d = "23:59:58.000 a", "23:59:59.000 b", "00:00:01.000 c", "00:00:02.000 d"
    assert merge((DAY + 2, [a, d]), (DAY + 1, [b, c])) == [a, b, c, d]


def test_a_node_that_stopped_days_ago_comes_first(merge):
    old, new = "15:00:00.000 old", "09:00:00.000 new"
    assert merge((5 * DAY + 9 * 3600, [new]), (DAY + 15 * 3600, [old])) == [old, new]


def test_a_network_that_was_resumed_on_the_next_day(merge):
    a, b, c, d = "17:00:00.000 a", "17:00:01.000 b", "09:00:00.000 c", "09:00:01.000 d"
    assert merge((DAY + 9 * 3600 + 1, [a, d]), (DAY + 9 * 3600, [b, c])) == [a, b, c, d]


def test_a_clock_that_was_ahead_does_not_mean_another_day(merge):
    wrong = ["12:00:10.000 ahead", "12:00:02.000 corrected"]
    other = ["12:00:00.000 a", "12:00:20.000 b"]
    noon = DAY + 12 * 3600
    assert merge((noon + 2, wrong), (noon + 20, other)) == [other[0], *wrong, other[1]]


def test_json_lines_have_their_whole_time(merge):
    a, b, c = (json.dumps({"ts": ms}, separators=(",", ":")) for ms in (999, 1000, 3000 * DAY))
    assert merge((0, [a, *TRACEBACK, c]), (0, [b])) == [a, *TRACEBACK, b, c]


def test_only_the_last_lines_of_each_log_that_exists(merge):
    a, b, c = "00:00:01.000 a", "00:00:02.000 b", "00:00:03.000 c"
    assert merge((3, [a, c]), (0, None), (2, [b]), count=1) == [b, c]
