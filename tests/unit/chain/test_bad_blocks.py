"""A node keeps few of the blocks that it has refused."""

from evmesh.node.chain.bad_blocks import BYTES_MAX, BadBlock, BadBlocks


def kept_after(*blocks):
    bad = BadBlocks()
    for number, size in blocks:
        bad.add(BadBlock(bytes([number]), bytes(size - 1), b"\xc0", "INVALID_STATE_ROOT"))
    return [block.hash[0] for block in bad.latest]


def test_the_ten_newest_stay_and_none_twice():
    assert kept_after(*((number, 600) for number in (*range(12), 5))) == [5, 11, 10, 9, 8, 7, 6, 4, 3, 2]


def test_old_blocks_make_room_for_large_ones():
    assert kept_after((1, 1), (2, BYTES_MAX // 2), (3, BYTES_MAX // 2), (4, BYTES_MAX + 1)) == [3, 2]
