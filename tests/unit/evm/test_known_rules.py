"""A machine that does not know a rule of a fork refuses the fork: it never runs as if nothing were new."""

from dataclasses import fields, replace

import pytest

from evmesh.node.evm.gas_schedule import GasSchedule
from evmesh.node.evm.native.interpreter.catalogue import UnknownInstruction
from evmesh.node.evm.native.rules import rule_values
from evmesh.node.evm.outcome import Success
from evmesh.node.evm.spec import EvmRules, UnknownRule
from evmesh.node.forks import osaka
from evmesh.node.primitives.frozen import guarded
from tests.unit.evm.program import RETURN_TOP, program, push

CODE = program(push(7), RETURN_TOP)


@guarded
class MoreRules(EvmRules):
    """With a rule that no machine knows."""

    moon_phase: int = 0


@guarded
class MorePrices(GasSchedule):
    """With a price that no machine asks."""

    sun_spots: int = 0


def values(of):
    return {one.name: getattr(of, one.name) for one in fields(of)}


@pytest.mark.parametrize(
    ("rules", "name"),
    [
        (MoreRules(**values(osaka.SPEC.evm), moon_phase=1), "moon_phase"),
        (EvmRules(**values(osaka.SPEC.evm) | {"gas": MorePrices(**values(osaka.SPEC.gas), sun_spots=1)}), "sun_spots"),
    ],
)
def test_a_rule_more_is_refused(world, rules, name):
    assert isinstance(world.run(CODE), Success)
    world.spec = replace(osaka.SPEC, evm=rules)
    with pytest.raises(UnknownRule, match=f"plain EVM has no code for {name}"):
        world.run(CODE)


def test_the_native_machine_leaves_it_to_the_plain_one():
    with pytest.raises(UnknownInstruction, match="native EVM has no code for moon_phase"):
        rule_values(replace(osaka.SPEC, evm=MoreRules(**values(osaka.SPEC.evm), moon_phase=1)))


def test_a_rule_more_that_changes_nothing_is_followed(world):
    world.spec = replace(osaka.SPEC, evm=MoreRules(**values(osaka.SPEC.evm)))
    assert isinstance(world.run(CODE), Success)
    assert rule_values(world.spec) == rule_values(osaka.SPEC)
