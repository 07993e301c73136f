"""The names of networks. A name is also that of the network's folder in ``state_home``."""

from __future__ import annotations

import os
import random
from pathlib import Path
from typing import Final

from evmesh.network.failures import BadInput
from evmesh.node.runtime.platform import file_systems
from evmesh.node.runtime.platform.cache_folder import base_folder

LATEST: Final = "latest"
"""The name of the link to the newest network."""
_ADJECTIVES: Final = (
    "able amber bold brave bright brisk calm clever cosy daring eager fair fleet fond frank gentle glad golden "
    "happy hardy honest humble jolly keen kind lively loyal lucky mellow merry mild neat nimble noble patient "
    "plucky polite proud quick quiet rapid ready rosy shiny silent smart snug spry steady sunny swift tidy "
    "tender true trusty vivid warm wise witty zesty"
)
_ANIMALS: Final = (
    "badger beaver bison crane deer dolphin duck eagle falcon ferret finch fox gecko hare hawk heron horse ibis "
    "jay koala lark lemur llama lynx marten mole moose newt orca otter owl panda perch puffin quail rabbit raven "
    "robin salmon seal shrew sloth sparrow squid stork swan tapir tern tiger toad trout turtle viper vole walrus "
    "whale wolf wren yak zebra"
)


def state_home() -> Path:
    """The folder of all run directories (XDG Base Directory Specification)."""
    return base_folder("XDG_STATE_HOME", ".local/state") / "evmesh"


def check_name(name: str) -> str:
    """Check that a name can be a folder name. Raises BadInput."""
    plain = name.replace("-", "").replace("_", "").replace(".", "")
    if not (plain.isascii() and plain.isalnum()) or name[0] in ".-" or len(name) > 64:
        raise BadInput(f"{name!r} is not a valid network name", "use letters, digits, - and _, for example brave-otter")
    if name == LATEST or (name.lower() == LATEST and file_systems.ignores_case(state_home())):
        raise BadInput(
            f"{name!r} is not a valid network name: evmesh needs it for the link to the newest network",
            "choose another name; commands without a name use the newest network",
        )
    return name


def new_name(home: Path | None = None) -> str:
    """A random name that is free, in ``home`` if given."""
    chance = random.SystemRandom()  # not the global generator, whose seed may be the same in several processes
    name = f"{chance.choice(_ADJECTIVES.split())}-{chance.choice(_ANIMALS.split())}"
    while os.path.lexists((home or state_home()) / name):
        name = "-".join((*name.split("-")[:2], str(chance.randrange(10_000))))
    return name
