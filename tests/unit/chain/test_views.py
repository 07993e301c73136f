"""Hashes of ancestors for BLOCKHASH."""

import sys

import pytest

from tests.builders import advance, build, make_chain, transfer


@pytest.mark.parametrize("line", range(8))
async def test_two_threads_can_share_the_hashes_of_a_side_branch(line):
    """Before this line of one lookup, another one goes down to the canonical chain."""
    chain = make_chain()
    base = await advance(chain)
    side = [await build(chain, base.header, transfer(0, 0))]
    for _ in range(2):
        side.append(await build(chain, side[-1].header))
    block_hash, lines = chain.block_hashes(side[-1].header), []

    def interrupt(frame, event, _):
        if event == "line" and frame.f_code is block_hash.__code__:
            if len(lines) == line:
                block_hash(0)
            lines.append(frame.f_lineno)
        return interrupt

    before = sys.gettrace()
    sys.settrace(interrupt)
    try:
        assert block_hash(2) == side[0].hash
    finally:
        sys.settrace(before)
    assert len(lines) > line
