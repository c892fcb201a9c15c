"""Generates docs/reference/metrics.md from the metrics declared in the code.

Run it with `.venv/bin/python -m hack.metrics_page`.
"""

from collections.abc import Iterable
from importlib import import_module
from pathlib import Path
from pkgutil import walk_packages

from apis.meta.metrics import DECLARED, Declaration

PATH = Path(__file__).parent.parent / "docs/reference/metrics.md"

_INTRODUCTION = """\
# Metrics

`/metrics` has these metrics in Prometheus' text format. [The monitoring guide](../tasks/monitoring.md) \
explains how to scrape
it, and which alerts and dashboards there are. This page is generated from the declarations in the code
(`python -m hack.metrics_page`).

The levels of stability are [those of Kubernetes](https://kubernetes.io/docs/concepts/cluster-administration/system-metrics/#metric-lifecycle):
an ALPHA metric may change at any time, a BETA or STABLE one keeps its name and labels. Counters and histograms begin at
zero when a process starts. Metrics of the audit log, admission sources and etcd's client certificate appear
only if these are in use.

[prometheus_client](https://prometheus.github.io/client_python/collector/) adds `python_info`, `python_gc_*` \
and, on systems
with `/proc`, `process_*`: processor time, memory, file descriptors and the start time.
"""

_KUBERNETES = """
## As in kube-apiserver

These have the names, labels and buckets of kube-apiserver and client-go, so their
dashboards and alerts work here, too. `group`, `version` and `component` tell the servers apart.
"""

_OWN = """
## quotaapi's own metrics
"""

_METER = """
## The meter

Each replica of `quotaapi meter` serves these at `/metrics` of its `--listen` port, without credentials.
"""

METER_PREFIX = "quotaapi_meter_"


def declarations() -> list[Declaration]:
    """Imports all modules of the server and the meter, and returns the metrics that they declare."""
    packages = ("apiserver", "https", "controllers", "meter")
    for name in ("admission", "storage", *(f"quotaapi.{package}" for package in packages)):
        for module in walk_packages(import_module(name).__path__, f"{name}."):
            import_module(module.name)
    return [DECLARED[name] for name in sorted(DECLARED)]


def page() -> str:
    declared = declarations()
    shared = [metric for metric in declared if not metric.name.startswith("quotaapi_")]
    meter = [metric for metric in declared if metric.name.startswith(METER_PREFIX)]
    own = [metric for metric in declared if metric not in shared + meter]
    return _INTRODUCTION + _KUBERNETES + _table(shared) + _OWN + _table(own) + _METER + _table(meter)


def _table(metrics: Iterable[Declaration]) -> str:
    header = "\n| Metric | Description | Type | Labels |\n| --- | --- | --- | --- |\n"
    return header + "".join(map(_row, metrics))


def _row(metric: Declaration) -> str:
    labels = ", ".join(f"`{label}`" for label in metric.labels)
    return f"| `{metric.name}` | {metric.text} | {metric.type}, {metric.stability} | {labels} |\n"


if __name__ == "__main__":
    PATH.write_text(page())
