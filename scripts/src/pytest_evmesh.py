"""The pytest plugin: the fixture ``evmesh`` is a running network, with real processes or in the simulator.

    def test_both_sides_come_together(evmesh):
        left, right = evmesh.split([0, 1], [2, 3])
        sent = evmesh.send(0, 1, value=10**18, node=left[0])
        evmesh.heal()
        evmesh.wait_finalized(sent)
        assert evmesh.same_state()

    @pytest.mark.evmesh(nodes=7, consensus="pos")
    def test_more(evmesh): ...

If evmesh is installed, pytest loads this module in every run. So it imports nothing of evmesh until a test needs a
network.
"""

from __future__ import annotations

import gc
import importlib
import os
import sys
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import contextmanager, suppress
from hashlib import sha256
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

_SEED = 1
_LOOKED = pytest.StashKey[list[dict[str, Any]]]()
"""The transactions of the tests' networks, compared under the fork of --evmesh-whatif."""
_ARTIFACTS = pytest.StashKey[list[Any]]()
"""The contracts of --evmesh-artifacts."""


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options."""
    group = parser.getgroup("evmesh", "networks of Ethereum-like nodes")
    group.addoption(
        "--evmesh-on",
        choices=("processes", "simulator", "compose"),
        default="processes",
        help="where the networks of the evmesh fixture run (default: processes on this machine)",
    )
    group.addoption(
        "--evmesh-seed",
        type=int,
        default=_SEED,
        metavar="N",
        help="the seed of keys and, in the simulator, of all random events (default: 1)",
    )
    group.addoption(
        "--evmesh-whatif",
        metavar="FORK",
        help="execute all transactions of the tests again under this fork's rules, and report what would change",
    )
    group.addoption(
        "--evmesh-artifacts",
        action="append",
        default=[],
        metavar="PATH",
        help="compiled contracts, for names and source lines in the output: a file, or a folder such as out",
    )
    group.addoption("--evmesh-keep", action="store_true", help="do not delete the networks' run directories")


def pytest_configure(config: pytest.Config) -> None:
    """Add the marker, and check the fork of --evmesh-whatif."""
    config.addinivalue_line(
        "markers", "evmesh(nodes=4, consensus='bft', block_time=0.25, ...): settings of this test's network"
    )
    options = config.option
    if options.evmesh_whatif or options.evmesh_artifacts:
        _make_importable()
        from evmesh.network.failures import BadInput
        from evmesh.network.load.contracts import artifacts_below
        from evmesh.network.whatif import check_fork

        option = "--evmesh-whatif"
        try:
            if options.evmesh_whatif:
                check_fork(options.evmesh_whatif)
            option = "--evmesh-artifacts"
            paths = map(Path, options.evmesh_artifacts)
            config.stash[_ARTIFACTS] = [artifact for path in paths for artifact in artifacts_below(path)]
        except BadInput as error:
            raise pytest.UsageError(f"{option}: {error}; {error.hint}") from None


@pytest.fixture(scope="session")
def evmesh_start(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Callable[..., Any]]:
    """Starts networks: ``evmesh_start(nodes=7, seed=3)``. Networks that are still open stop after the last test.

    Between two networks the server for new nodes keeps running, so a network of four nodes starts in a fraction of a
    second.
    """
    # imported here, like everything of evmesh, so that runs without networks stay fast
    _make_importable()
    from evmesh.network.cluster.warm_server import WarmServer

    options = request.config.option
    started: list[Any] = []
    servers: list[WarmServer] = []

    def start_one(on: str | None = None, seed: int | None = None, **settings: Any) -> Any:
        place = on or options.evmesh_on
        home: Path | None = None
        if place == "processes" and not (servers and servers[-1].alive):
            servers.append(WarmServer())
        if place != "simulator":
            # one run directory for each network, in the temporary folder of this worker
            home = tmp_path_factory.mktemp("evmesh") / "evmesh"
            home.mkdir()
        with _without_collections():
            from evmesh.network.start import start  # only now: the server loads its modules on another core meanwhile
        net = start(
            place,
            options.evmesh_seed if seed is None else seed,
            server=servers[-1] if servers else None,
            keep=options.evmesh_keep,
            home=home,
            **settings,
        )
        started.append(net)
        net.contracts.artifacts += request.config.stash.get(_ARTIFACTS, [])
        if options.evmesh_whatif:
            _look_before_it_ends(net, options.evmesh_whatif, request.config.stash.setdefault(_LOOKED, []))
        return net

    yield start_one
    for net in started:
        net.close(check=False)
    for server in servers:
        server.close()


@contextmanager
def _without_collections() -> Iterator[None]:
    """For imports: they make many objects and hardly any garbage, and each full collection searches all of pytest."""
    enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if enabled:
            gc.enable()


def _look_before_it_ends(net: Any, fork: str, looked: list[dict[str, Any]]) -> None:
    """Compare a network's transactions when it is closed, by the test or by the plugin."""
    from evmesh.network.failures import Failure
    from evmesh.network.whatif import whole_chain

    end, fresh = net.close, [True]

    def close(check: bool = True) -> None:
        if fresh:
            fresh.clear()
            test = os.environ.get("PYTEST_CURRENT_TEST", "").rpartition(" ")[0]
            with suppress(Failure):  # a test may have killed all its nodes
                found = whole_chain(net.running[0].client.call, fork, net.contracts) if net.running else ()
                looked.extend({**one, "test": test} for one in found)
        end(check)

    net.close = close


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node: Any, error: object) -> None:
    """Add the comparisons from a worker of xdist that has ended."""
    received = getattr(node, "workeroutput", {}).get("evmesh_whatif", ())
    node.config.stash.setdefault(_LOOKED, []).extend(received)


def pytest_sessionfinish(session: pytest.Session) -> None:
    """In a worker of xdist, send the comparisons to the main process."""
    if hasattr(session.config, "workeroutput"):
        session.config.workeroutput["evmesh_whatif"] = session.config.stash.get(_LOOKED, [])


def pytest_terminal_summary(terminalreporter: Any, config: pytest.Config) -> None:
    """Print what another fork would change for the transactions of all tests."""
    fork = config.option.evmesh_whatif
    if not fork:
        return
    from evmesh.network.cli.tables import plain_table
    from evmesh.network.whatif import Summary, check_fork
    from evmesh.network.whatif_report import columns, in_words, readable, table
    from evmesh.node.forks.names import KNOWN

    name = KNOWN[check_fork(fork)].name
    summary = Summary.with_rougher()
    for one in config.stash.get(_LOOKED, []):
        summary.add(one)
    summary = readable(summary)
    terminalreporter.section(f"evmesh whatif --hardfork {fork}")
    if summary.sent:
        terminalreporter.write_line("\n".join(plain_table(columns(name), table(summary))))
    terminalreporter.write_line("\n".join(in_words(summary, name, "in these tests")))


def _make_importable() -> None:
    """Make ``evmesh.network`` importable if the user has a module ``evmesh.py``.

    ``python -m pytest`` looks for modules in the working folder first, and pytest in the folders of the tests.
    """
    here = Path(__file__).parent
    sys.path.insert(0, str(here))
    try:
        package = importlib.import_module("evmesh")
    finally:
        sys.path.remove(str(here))
    places = [*getattr(package, "__path__", ())]
    if str(here / "evmesh") not in places:
        package.__path__ = [*places, str(here / "evmesh")]
    if _NotRewritten not in sys.meta_path:
        sys.meta_path.insert(0, _NotRewritten)


class _NotRewritten:
    """Finds the modules of evmesh before pytest does.

    pytest rewrites the asserts of all packages that come with a plugin. It would compile some hundred modules, and do
    that in each run if it cannot keep the result.
    """

    @staticmethod
    def find_spec(name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        """As Python asks every finder; None leaves the module to the next."""
        return PathFinder.find_spec(name, path, target) if name.startswith("evmesh.") else None


@pytest.fixture
def evmesh(request: pytest.FixtureRequest, evmesh_start: Callable[..., Any]) -> Iterator[Any]:
    """A network for this test only (``evmesh.network.lab.net.Net``), with four nodes or the settings of the marker."""
    marker = request.node.get_closest_marker("evmesh")
    net = evmesh_start(**{"seed": seed_of(request.node, request.config.option.evmesh_seed), **_settings(marker)})
    yield net
    net.close()


def _settings(marker: pytest.Mark | None) -> dict[str, Any]:
    if marker is None:
        return {}
    if marker.args:
        raise pytest.UsageError("the marker evmesh takes settings by name: @pytest.mark.evmesh(nodes=7)")
    return dict(marker.kwargs)


def seed_of(item: pytest.Item, seed: int) -> int:
    """The seed of a test: different for each test, but the same in all runs and on all workers."""
    return int.from_bytes(sha256(f"{seed} {item.nodeid}".encode()).digest()[:6], "big")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Add to the report of a failed test how to repeat it, and the last lines of the nodes' logs."""
    report = yield
    if report.failed and "evmesh" in getattr(item, "fixturenames", ()):
        options = item.config.option
        words = f"again: pytest {item.nodeid!r} --evmesh-on={options.evmesh_on} --evmesh-seed={options.evmesh_seed}"
        net = getattr(item, "funcargs", {}).get("evmesh")
        log = net.newest() if net is not None and report.when == "call" else ""
        report.sections.append(("evmesh", "\n".join(part for part in (words, log) if part)))
    return report
