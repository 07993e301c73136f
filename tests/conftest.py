"""What holds for every test: waits that fit the machine, an environment of its own, campaigns last.

Rooms whose tests run much code many times do so without counting covered lines: others cover the same lines.
"""

import os
import shutil
import sys
import tempfile
from pathlib import Path

import pytest
import pytest_timeout
from hypothesis import HealthCheck, settings

from evmesh.network.patience import patient
from tests import campaign_budget, patience

# a machine that does other things, too, makes an example slow, not wrong
settings.register_profile("explore", deadline=None, suppress_health_check=[HealthCheck.too_slow], derandomize=False)
# with the same examples in each run, a failure comes from the change that is tested
settings.register_profile("evmesh", settings.get_profile("explore"), derandomize=True)
settings.load_profile("evmesh")

UNCOUNTED = ("differential", "property", "simulation", "vectors")
"""Counting would double or treble their time."""

KEPT = frozenset(
    f"EVMESH_{name}"
    for name in (
        *("CACHE_DIR", "HOT", "NATIVE_GUARDS", "PATIENCE", "PLAIN_PLATFORM"),  # how our code runs
        *("CHROMIUM", "IMAGE", "NODE_MODULES", "PIN", "SPEC_EVM", "VECTORS", "VECTOR_JOBS"),  # what tests ask for
    )
)
"""All other variables of ours are settings of a developer's own networks, and taken away."""

HERE = Path(__file__).parent
OWN_STATE = pytest.StashKey[str]()


def pytest_configure(config):
    """Before the workers of pytest-xdist start: they take over this process's environment."""
    if hasattr(config, "workerinput"):
        return
    for name in [name for name in os.environ if name.startswith("EVMESH_") and name not in KEPT]:
        del os.environ[name]
    config.stash[OWN_STATE] = os.environ["XDG_STATE_HOME"] = tempfile.mkdtemp(prefix="evmesh-tests-")
    patience.measure()
    campaign_budget.choose_order()


def pytest_unconfigure(config):
    if OWN_STATE in config.stash:
        shutil.rmtree(config.stash[OWN_STATE], ignore_errors=True)


@pytest.hookimpl(trylast=True)  # folders further down mark their campaigns first
def pytest_collection_modifyitems(items):
    campaign_budget.put_last(items)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    campaign_budget.leave_out_when_late(item)


def pytest_terminal_summary(terminalreporter):
    campaign_budget.name_left_out(terminalreporter)


@pytest.hookimpl(tryfirst=True)
def pytest_timeout_set_timer(item, settings):
    """The limit of pytest-timeout, for this machine."""
    return pytest_timeout.pytest_timeout_set_timer(item, settings._replace(timeout=patient(settings.timeout)))


def pytest_report_header():
    return (
        f"waits last up to {os.environ['EVMESH_PATIENCE']} times their usual limit (EVMESH_PATIENCE)\n"
        f"order of the campaigns: {os.environ['CAMPAIGN_ORDER']} (CAMPAIGN_ORDER)"
    )


@pytest.fixture(autouse=True)
def uncounted(request):
    """Campaigns, too: coverage must not depend on which of them ran."""
    campaign = request.node.get_closest_marker("campaign")
    if not campaign and request.path.relative_to(HERE).parts[0] not in UNCOUNTED:
        yield
        return
    # pytest-cov's no_cover does not reach the processes of pytest-xdist
    counting = sys.gettrace()
    sys.settrace(None)
    yield
    sys.settrace(counting)
