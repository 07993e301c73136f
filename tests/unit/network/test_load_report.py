"""The report of a load, and its chart."""

import xml.etree.ElementTree as ElementTree

import pytest

from evmesh.network.load.chain_watch import ChainWatch, SeenBlock
from evmesh.network.load.generator import LoadClient, Shot, Target
from evmesh.network.load.plot import Mark, nice_step, plot
from evmesh.network.load.report import Latency, make_report, quantile
from evmesh.network.load.workloads import FEES
from evmesh.node.primitives.hexadecimal import to_data


def seen(number, when, *transactions, gas=21_000, base_fee=0):
    return SeenBlock(number, f"h{number}", f"h{number - 1}", gas, transactions, when, base_fee)


@pytest.fixture
def report():
    """Three transactions in the first second, one in the second, one of them refused, one never final."""
    shots = [
        Shot(index, "transfers", 0, index % 2, 100.0 + index * 0.4, index, to_data(bytes([index])))
        for index in range(4)
    ]
    for shot in shots:
        shot.started = shot.due
    for shot in shots[:3]:
        shot.acknowledged = shot.due + 0.01
    shots[3].refusal = "nonce too low"
    watches = [ChainWatch(LoadClient(None, Target(name, ""))) for name in ("n0", "n1")]
    for late, watch in enumerate(watches):
        watch.blocks = {1: seen(1, 101.0, shots[0].hash, shots[1].hash), 2: seen(2, 102.0, shots[2].hash)}
        watch.included = {shots[0].hash: 101.0 + late, shots[1].hash: 101.0 + late, shots[2].hash: 102.0}
        watch.final = {shots[0].hash: 103.0, shots[1].hash: 103.0}
    return make_report(shots, watches, 100.0, 2.5, failed=0)


def test_a_load_that_ends_early_does_not_count_unanswered_transactions_as_refused():
    answered, refused, waiting = (Shot(index, "transfers", 0, 0, 100.0, index, f"0x{index}") for index in range(3))
    answered.acknowledged, refused.refusal = 100.1, "txpool is full"
    watch = ChainWatch(LoadClient(None, Target("n0", "")))
    report = make_report([answered, refused, waiting], [watch], 100.0, 3, failed=None)
    assert (report.sent, report.refused, report.lost, report.complete) == (2, 1, None, False)


@pytest.mark.parametrize(("included", "count"), [(True, 1), (False, 2)])
def test_an_expensive_block_counts_only_until_the_last_transaction_is_in_a_block(included, count):
    shot = Shot(0, "transfers", 0, 0, 100.0, 0, "0x0")
    shot.acknowledged = 100.1
    most = FEES.max_fee_per_gas
    watch = ChainWatch(LoadClient(None, Target("n0", "")))
    fees = {99: most + 1, 101: most + 1, 102: most, 103: most + 1}
    watch.blocks = {second: seen(second, second, base_fee=fee) for second, fee in fees.items()}
    watch.included = {shot.hash: 102} if included else {}
    assert make_report([shot], [watch, watch], 100.0, 1, failed=0).expensive_blocks == count


def test_a_report_counts_from_the_due_moment(report):
    assert (report.sent, report.accepted, report.included, report.final, report.lost) == (4, 3, 3, 2, 0)
    assert report.included_ms == Latency(3, mean=1266.7, p50=1200.0, p90=1600.0, p95=1600.0, p99=1600.0, max=1600.0)
    assert report.final_ms.max == 3000.0
    assert report.refusals == {"nonce too low": 1}
    assert report.nodes[1].submitted == 2
    assert report.gas_per_s == 21_000
    assert [(row.due, row.included, row.final) for row in report.timeline] == [
        (3, 0, 0),
        (1, 1, 0),
        (0, 2, 0),
        (0, 0, 2),
    ]
    assert not report.clean


def test_nearest_rank():
    assert [quantile(range(1, 101), share) for share in (0.01, 0.5, 0.99, 1.0)] == [1, 50, 99, 100]
    assert quantile([3.0], 0.5) == 3.0
    assert Latency.of([]).p50 is None


def test_a_chart_is_svg_and_escapes_what_it_is_told(report):
    text = plot(report, [Mark(1.0, 'crash <n3> & "more"')])
    root = ElementTree.fromstring(text)
    namespace = "{http://www.w3.org/2000/svg}"
    assert len(root.findall(f"{namespace}path")) == 6
    assert any(one.text == 'crash <n3> & "more"' for one in root.iter(f"{namespace}text"))
    assert "http" not in text.replace("http://www.w3.org/2000/svg", "")  # nothing is loaded from elsewhere
    for line in root.findall(f"{namespace}path"):
        for point in line.get("d").replace("L", " ").replace("M", " ").split():
            assert 0 <= float(point) <= 900


@pytest.mark.parametrize(
    ("highest", "step"), [(0, 1), (7, 1), (9, 2), (100, 20), (650, 100), (12_345, 2000), (0.4, 0.05)]
)
def test_steps_are_round(highest, step):
    assert nice_step(highest) == pytest.approx(step)
