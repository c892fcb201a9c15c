"""Declares Prometheus metrics with a stability level, like k8s.io/component-base/metrics.

Each metric is declared at the top of the module that updates it. Counters, gauges and histograms come from
`prometheus_client` and use its default registry, so they are global to the process. Values that a server
reads from its own state at scrape time are declared with `sampled`, and belong to that server.

Metrics that also exist in kube-apiserver use the same names, labels, buckets and stability levels, so that
existing dashboards and alerts work. All other metrics begin with `quotaapi_`. Labels never contain values
that a client can choose freely.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import compress
from typing import Final, Literal

from prometheus_client import Counter, Gauge, Histogram, Metric, disable_created_metrics, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily

Stability = Literal["ALPHA", "BETA", "STABLE"]
Labels = tuple[str, ...]

REQUEST_SECONDS: Final = (
    0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1, 1.25, 1.5, 2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 45, 60,
)  # fmt: skip
"""The histogram buckets that kube-apiserver uses for the duration of API requests and etcd requests."""

CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"

DECLARED: Final[dict[str, Declaration]] = {}
"""The metrics that all imported modules have declared, by name. The site's tables are generated from them."""

disable_created_metrics()  # type: ignore[no-untyped-call]


@dataclass(frozen=True, slots=True)
class Declaration:
    """The description of a metric. Constructing one adds it to DECLARED."""

    type: Literal["counter", "gauge", "histogram"]
    name: str
    text: str
    labels: Labels
    stability: Stability

    def __post_init__(self) -> None:
        if DECLARED.setdefault(self.name, self) is not self:
            raise ValueError(f"the metric {self.name} is declared twice")

    @property
    def help(self) -> str:
        return f"[{self.stability}] {self.text}"

    def of(self, value: float) -> Metric:
        """Returns this metric with a single unlabelled value, for a collector to yield."""
        return self.by({(): value})

    def by[L: Labels](self, values: Mapping[L, float]) -> Metric:
        """Returns this metric with one series for each tuple of label values, for a collector to yield."""
        family_type = CounterMetricFamily if self.type == "counter" else GaugeMetricFamily
        family = family_type(self.name, self.help, labels=self.labels)
        for labels, value in values.items():
            family.add_metric(labels, value)
        return family

    def sparse[L: Labels](self, values: Mapping[L, float]) -> Metric:
        """Like `by`, for a gauge. It omits the empty labels, which Prometheus ignores, because each takes time."""
        family = GaugeMetricFamily(self.name, self.help)
        for labels, value in values.items():
            family.add_sample(self.name, dict(compress(zip(self.labels, labels, strict=True), labels)), value)
        return family


def counter(name: str, text: str, labels: Labels = (), *, stability: Stability = "ALPHA") -> Counter:
    return Counter(name, Declaration("counter", name, text, labels, stability).help, labels)


def gauge(name: str, text: str, labels: Labels = (), *, stability: Stability = "ALPHA") -> Gauge:
    return Gauge(name, Declaration("gauge", name, text, labels, stability).help, labels)


def histogram(
    name: str, text: str, labels: Labels = (), *, buckets: Sequence[float], stability: Stability = "ALPHA"
) -> Histogram:
    declared = Declaration("histogram", name, text, labels, stability)
    return Histogram(name, declared.help, labels, buckets=buckets)


def sampled(name: str, text: str, labels: Labels = (), *, stability: Stability = "ALPHA") -> Declaration:
    """Declares a metric whose value a collector reads at each scrape.

    It is a counter if its name ends in `_total`, and a gauge otherwise.
    """
    return Declaration("counter" if name.endswith("_total") else "gauge", name, text, labels, stability)


@dataclass(frozen=True, slots=True)
class _Collected:
    families: Iterable[Metric]

    def collect(self) -> Iterable[Metric]:
        return self.families


def exposition(families: Iterable[Metric]) -> bytes:
    """Renders metrics in the Prometheus text format, spelled in the same way as kube-apiserver's.

    Unlike the Go client, `prometheus_client` writes the bucket bound 1 as `le="1.0"`, and appends `_total` to
    every counter. This function undoes both, because they would break queries that were written for
    kube-apiserver.
    """
    text = re.sub(rb'le="(\d+)\.0"', rb'le="\1"', generate_latest(_Collected(families)))
    for name, declared in DECLARED.items():
        if declared.type == "counter" and not name.endswith("_total"):
            text = text.replace(f"{name}_total".encode(), name.encode())
    return text.replace(b".0\n", b"\n")  # whole numbers are easier for people to read
