"""The pytest plugin as its users meet it: pytest runs in a process of its own, with tests that were written down."""

import json
import re

import pytest

import evmesh.network.lab.simulated  # noqa: F401 - what a run inside this process loads is forgotten after it, libraries break

pytest_plugins = ["pytester"]
PLUGIN = "pytest_evmesh"
ALL_PLUGINS = ("all",)

DOUBLE_SPEND = """
    def test_double_spend(evmesh):
        left, right = evmesh.split([0, 1], [2, 3])
        nonce = evmesh[0].nonce(0)
        one = evmesh.send(0, 1, 5, node=left[0], nonce=nonce)
        other = evmesh.send(0, 2, 5, node=right[0], nonce=nonce)
        evmesh.heal()
        evmesh.wait_finalized()
        evmesh.wait_blocks(2)
        evmesh.wait_finalized()
        assert evmesh.same_state()
        assert sum(evmesh[0].rpc("eth_getTransactionReceipt", one_of) is not None for one_of in (one, other)) == 1
"""


@pytest.fixture
def run(pytester, monkeypatch):
    """Write a test file and run it, in this process where nothing speaks against it: its result."""
    monkeypatch.delenv("PYTEST_ADDOPTS", raising=False)

    def go(text, *flags, apart=()):
        pytester.makepyfile(text)
        words = ("-p", "no:cacheprovider", *flags)
        if not apart:
            return pytester.runpytest_inprocess("-p", "no:asyncio", *words)
        if apart != ALL_PLUGINS:  # the others take seconds to load
            monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
            words = (*(word for name in apart for word in ("-p", name)), *words)
        return pytester.runpytest_subprocess(*words)

    return go


@pytest.mark.campaign
def test_the_fixture_under_xdist_and_without_other_plugins(run):
    more = DOUBLE_SPEND.replace("test_double_spend", "test_again")
    result = run(DOUBLE_SPEND + more, "--evmesh-on=simulator", "-n", "2", apart=(PLUGIN, "xdist"))
    result.assert_outcomes(passed=2)


def test_a_seed_is_one_run(run):
    text = """
        def test_hash(evmesh):
            evmesh.send(0, 1, 5)
            evmesh.wait_finalized()
            print("trace", evmesh.trace_hash)
    """
    hashes = []
    for seed in (1, 1, 2):
        output = run(text, "--evmesh-on=simulator", f"--evmesh-seed={seed}", "-s").stdout.str()
        hashes.append(re.search(r"trace (\w+)", output)[1])
    assert hashes[0] == hashes[1] != hashes[2]


def test_a_marker_sets_the_network(run):
    text = """
        import pytest

        @pytest.mark.evmesh(nodes=2, consensus="pos")
        def test_two(evmesh):
            assert len(evmesh) == 2
            assert evmesh[0].block("earliest")["number"] == "0x0"
            assert evmesh.running

        @pytest.mark.evmesh(7)
        def test_wrong(evmesh): ...
    """
    result = run(text, "--evmesh-on=simulator", "--strict-markers")
    result.assert_outcomes(passed=1, errors=1)
    result.stdout.fnmatch_lines(["*takes settings by name*"])


def test_a_failure_says_how_to_run_it_again(run):
    text = """
        def test_wrong(evmesh):
            evmesh.wait_blocks(1)
            assert False
    """
    result = run(text, "--evmesh-on=simulator", "--evmesh-seed=9")
    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(["*evmesh*", "again: pytest *test_wrong* --evmesh-on=simulator --evmesh-seed=9"])


def test_containers_need_an_engine(run, monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    result = run("def test_it(evmesh): ...", "--evmesh-on=compose")
    result.assert_outcomes(errors=1)
    result.stdout.fnmatch_lines(["*no docker command here*"])


def test_runs_without_networks_load_nothing_of_evmesh(run):
    text = """
        import sys

        def test_nothing():
            ours = [name for name in sys.modules if name.split(".")[0] in ("evmesh", "network", "node")]
            assert ours == [] and "pytest_evmesh" in sys.modules
    """
    run(text, apart=ALL_PLUGINS).assert_outcomes(passed=1)


def test_pytest_does_not_rewrite_the_modules_of_evmesh(run):
    text = """
        import sys, pytest

        pytest.register_assert_rewrite("evmesh")  # as pytest does by itself if evmesh is installed from a wheel

        def test_loader(evmesh_start):
            assert type(sys.modules["evmesh.network.failures"].__loader__).__name__ == "SourceFileLoader"
    """
    run(text, apart=ALL_PLUGINS).assert_outcomes(passed=1)


@pytest.mark.campaign
@pytest.mark.cluster
def test_the_same_test_on_processes(run, pytester):
    text = (
        DOUBLE_SPEND.replace("wait_blocks(2)", "wait_blocks(1)")
        + """
    def test_nodes_die_and_lie(evmesh):
        assert evmesh[1].url.startswith("http://127.0.0.1:")
        evmesh.kill("n3")
        evmesh.wait_blocks(1)
        evmesh.restart("n3")
        assert evmesh.same_state()
    """
    )
    result = run(text, "--evmesh-on=processes", apart=(PLUGIN,))
    result.assert_outcomes(passed=2)
    assert not list(pytester.path.glob("**/node.toml")), "nothing is left of the networks"


@pytest.mark.campaign
@pytest.mark.cluster
def test_later_tests_get_networks_after_the_fork_server_was_killed(run):
    text = """
        import pytest

        pytestmark = pytest.mark.evmesh(nodes=1)

        def test_killing_the_server(evmesh):
            server = evmesh._supervisor._server._process
            server.kill()
            server.wait()

        def test_later(evmesh):
            evmesh.wait_included(evmesh.send(0, 1, 5))
    """
    run(text, "--evmesh-on=processes", apart=(PLUGIN,)).assert_outcomes(passed=2)


WHAT_IF = """
    import pytest

    def test_a_new_account(evmesh):
        evmesh.wait_included(evmesh.send(0, bytes.fromhex("ab" * 20), 5, gas=21_000))

    def test_a_contract(evmesh_start):
        with evmesh_start(nodes=1) as net:
            net.deploy("Counter")
"""


def test_another_fork_for_the_transactions_of_all_tests(run):
    result = run(WHAT_IF, "--evmesh-on=simulator", "--evmesh-whatif=amsterdam")
    result.assert_outcomes(passed=2)
    result.stdout.fnmatch_lines(
        [
            "*evmesh whatif --hardfork amsterdam*",
            "call *sent*would fail*gas used*under Amsterdam",
            "deploy Counter *1 *1 *174807 *1076975",
            "ether: 1 of 1 would fail: out of gas; gas limit 21000, and 204600 would do",
            "*for example in *::test_a_new_account",
            "✘ 2 transactions in these tests: under Amsterdam 2 would fail",
        ]
    )


def test_artifacts_name_what_a_contract_has_created(run, pytester):
    runtime = "60016000550000"
    made = {"abi": [], "bytecode": "0x", "deployedBytecode": "0x" + runtime}
    pytester.makefile(".json", Ledger=json.dumps(made))
    text = f"""
        def test_it(evmesh):
            code = bytes.fromhex("66{runtime}60005260076019f3")
            evmesh.wait_included(evmesh.send(0, None, data=code))
    """
    flags = ("--evmesh-on=simulator", "--evmesh-whatif=amsterdam")
    run(text, *flags, "--evmesh-artifacts=Ledger.json").stdout.fnmatch_lines(["deploy Ledger *"])
    result = run(text, *flags, "--evmesh-artifacts=Ledgre.json")
    assert result.ret == 4
    result.stderr.fnmatch_lines(["*--evmesh-artifacts: *Ledgre.json cannot be read*"])


def test_a_fork_that_there_is_not(run):
    result = run("def test_it(evmesh): ...", "--evmesh-whatif=rotterdam")
    assert result.ret == 4
    result.stderr.fnmatch_lines(["*--evmesh-whatif: no fork is called 'rotterdam'; known: *"])


@pytest.mark.campaign
def test_another_fork_under_xdist(run):
    flags = ("--evmesh-on=simulator", "--evmesh-whatif=amsterdam", "-n", "2")
    result = run(WHAT_IF, *flags, apart=(PLUGIN, "xdist"))
    result.assert_outcomes(passed=2)
    result.stdout.fnmatch_lines(["✘ 2 transactions in these tests: under Amsterdam 2 would fail"])
