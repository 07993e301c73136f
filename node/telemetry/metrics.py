"""The metrics of a node, in the format of Prometheus.

Counting only changes a dictionary. prometheus-client is imported at the first scrape, because its import takes longer
than the rest of a node's start (60 ms), and most development networks are never scraped. Each node has its own
``Metrics``, so that one process can run many nodes.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final, TypeVar

Labels = tuple[str, ...]
M = TypeVar("M", "Counter", "Gauge", "Histogram")

SECONDS_BUCKETS: Final = (0.001, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)
SERIES_MAX: Final = 1_000
"""The maximum number of label sets of a metric, because names from outside must not fill the memory."""
OVERFLOW: Final = "other"


class _Metric:
    def __init__(self, name: str, help_text: str, labels: Labels) -> None:
        self.name = name
        self.help_text = help_text
        self.labels = labels


class Counter(_Metric):
    """A number that only increases. Its name ends in ``_total``."""

    def __init__(self, name: str, help_text: str, labels: Labels = ()) -> None:
        super().__init__(name, help_text, labels)
        self.values: dict[Labels, float] = {} if labels else {(): 0}

    def add(self, amount: float = 1, *labels: str) -> None:
        """Increase the number for these label values."""
        values = self.values
        if labels not in values:
            labels = _series(values, labels)
            values.setdefault(labels, 0)
        values[labels] += amount


class Gauge(_Metric):
    """A number that can increase and decrease. ``read`` returns it at each scrape, or numbers by label values."""

    def __init__(
        self, name: str, help_text: str, labels: Labels, read: Callable[[], float | Mapping[Labels, float]]
    ) -> None:
        super().__init__(name, help_text, labels)
        self._read = read

    @property
    def values(self) -> Mapping[Labels, float]:
        """The numbers by label values."""
        read = self._read()
        return {(): read} if isinstance(read, int | float) else read


class Histogram(_Metric):
    """Counts measurements by size."""

    def __init__(
        self, name: str, help_text: str, labels: Labels = (), bounds: Sequence[float] = SECONDS_BUCKETS
    ) -> None:
        super().__init__(name, help_text, labels)
        self.bounds = tuple(bounds)
        self.values: dict[Labels, tuple[list[int], list[float]]] = {}

    def observe(self, value: float, *labels: str, count: int = 1) -> None:
        """Add a measurement, or ``count`` equal ones."""
        series = self.values.get(labels)
        if series is None:
            empty = ([0] * (len(self.bounds) + 1), [0.0])
            series = self.values.setdefault(_series(self.values, labels), empty)
        series[0][bisect_left(self.bounds, value)] += count
        series[1][0] += count * value


def _series(values: Mapping[Labels, Any], labels: Labels) -> Labels:
    """The labels under which to count a new label set. When there are too many, all new ones share one."""
    if len(values) < SERIES_MAX:
        return labels
    return (OVERFLOW,) * len(labels)


class Metrics:
    """The metrics of one node."""

    def __init__(self) -> None:
        self._metrics: dict[str, Counter | Gauge | Histogram] = {}
        self._registry: Any = None
        self.before_scrape: list[Callable[[], None]] = []
        """Functions that add what they have counted elsewhere."""

    def counter(self, name: str, help_text: str, labels: Labels = ()) -> Counter:
        """Add a counter."""
        return self._added(Counter(name, help_text, labels))

    def gauge(
        self,
        name: str,
        help_text: str,
        labels: Labels = (),
        *,
        read: Callable[[], float | Mapping[Labels, float]],
    ) -> Gauge:
        """Add a gauge."""
        return self._added(Gauge(name, help_text, labels, read))

    def histogram(
        self, name: str, help_text: str, labels: Labels = (), bounds: Sequence[float] = SECONDS_BUCKETS
    ) -> Histogram:
        """Add a histogram."""
        return self._added(Histogram(name, help_text, labels, bounds))

    def _added(self, metric: M) -> M:
        if metric.name in self._metrics:
            raise ValueError(f"metric {metric.name} exists already")
        self._metrics[metric.name] = metric
        return metric

    def render(self) -> bytes:
        """All metrics in Prometheus' text format, version 0.0.4."""
        from prometheus_client import (  # not at the top: takes 60 ms
            CollectorRegistry,
            ProcessCollector,
            generate_latest,
        )

        if self._registry is None:
            self._registry = CollectorRegistry(auto_describe=False)
            self._registry.register(self)
            ProcessCollector(registry=self._registry)  # process_cpu_seconds_total and others; nothing without /proc
        return generate_latest(self._registry)

    def collect(self) -> Iterator[Any]:
        """Yield all metrics, for prometheus-client's collector protocol."""
        from prometheus_client.core import (  # see render
            CounterMetricFamily,
            GaugeMetricFamily,
            HistogramMetricFamily,
        )

        for add_counts in self.before_scrape:
            add_counts()
        for metric in self._metrics.values():
            if isinstance(metric, Histogram):
                family: Any = HistogramMetricFamily(metric.name, metric.help_text, labels=metric.labels)
                for labels, (counts, total) in list(metric.values.items()):
                    family.add_metric(labels, _cumulative(metric.bounds, counts), total[0])
            else:
                shape = CounterMetricFamily if isinstance(metric, Counter) else GaugeMetricFamily
                family = shape(metric.name, metric.help_text, labels=metric.labels)
                for labels, value in list(metric.values.items()):
                    family.add_metric(labels, value)
            yield family


def _cumulative(bounds: tuple[float, ...], counts: list[int]) -> list[tuple[str, float]]:
    """Prometheus counts a measurement in all buckets whose limit is not below it."""
    rows: list[tuple[str, float]] = []
    running = 0
    for bound, count in zip((*map(str, bounds), "+Inf"), counts, strict=True):
        running += count
        rows.append((bound, running))
    return rows
