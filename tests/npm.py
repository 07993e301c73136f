"""Where tests look for the packages of npm."""

import os
from pathlib import Path

_IN_PROJECT = Path(__file__).parents[1] / "node_modules"
MODULES = Path(os.environ.get("EVMESH_NODE_MODULES") or os.environ.get("NODE_MODULES") or _IN_PROJECT).resolve()
