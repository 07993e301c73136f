"""The one cache: bounded by number or by weight, and recent entries stay."""

import random

from evmesh.node.primitives.bounded_cache import BoundedCache


def test_bounded_by_number():
    cache = BoundedCache(10)
    for number in range(100):
        cache.put(number, str(number))
        assert len(cache) <= 10
        assert cache.get(0) == ("0" if number < 1_000 else None)  # asked for again and again, so it stays
    assert cache.get(99) == "99"
    assert cache.get(50) is None
    cache.drop(99)
    assert cache.get(99) is None


def test_bounded_by_weight():
    cache = BoundedCache(100, len)
    for number in range(1_000):
        cache.put(number, b" " * (number % 20))
        assert sum(len(value) for value in {**cache._old, **cache._young}.values()) <= 100
    assert cache.get(999) is not None
    cache.put("heavy", b" " * 10_000)
    assert cache.get("heavy") is not None
    for number in range(60):
        cache.put(number, b" " * 20)
    assert cache.get("heavy") is None
    assert sum(len(value) for value in {**cache._old, **cache._young}.values()) <= 100


def test_a_look_does_not_keep_an_entry():
    cache = BoundedCache(4)
    found = []
    for number in range(6):
        cache.put(number, number)
        found.append(cache.peek(0))
    assert found == [0, 0, 0, 0, None, None]


def test_room_is_made_before_a_large_value():
    cache = BoundedCache(100, len)
    for name in "ab":
        cache.put(name, b" " * 50)
    cache.make_room()
    cache.make_room()
    assert cache.unknown("ab") == ["a"]
    cache.put("c", b" " * 50)
    assert cache.unknown("abc") == ["a"]
    cache.make_room(51)
    assert len(cache) == 0


def test_large_values_together_stay_within_the_limit():
    cache, chance = BoundedCache(100, len), random.Random(1)
    for number in range(2_000):
        cache.put(number, b" " * chance.choice((1, 10, 45, 60, 90, 150)))
        assert cache.peek(number) is not None
        cache.get(number - chance.randrange(5))
        kept = {**cache.older, **cache.recent}
        assert len(kept) == 1 or sum(map(len, kept.values())) <= 100
