"""Generates the tables of the page of metrics, from the declarations in the code."""

from collections.abc import Iterable
from importlib import import_module
from pkgutil import walk_packages

from apis.meta.metrics import DECLARED, Declaration

METER_PREFIX = "quotaapi_meter_"


def declarations() -> list[Declaration]:
    """Imports all modules of the server and the meter, and returns the metrics that they declare."""
    packages = ("apiserver", "https", "controllers", "meter")
    for name in ("admission", "storage", *(f"quotaapi.{package}" for package in packages)):
        for module in walk_packages(import_module(name).__path__, f"{name}."):
            import_module(module.name)
    return [DECLARED[name] for name in sorted(DECLARED)]


def metric_tables() -> str:
    """Returns a section of Markdown for each group of metrics."""
    declared = declarations()
    shared = [metric for metric in declared if not metric.name.startswith("quotaapi_")]
    meter = [metric for metric in declared if metric.name.startswith(METER_PREFIX)]
    own = [metric for metric in declared if metric not in shared + meter]
    groups = {"As in kube-apiserver": shared, "quotaapi's own metrics": own, "The meter's metrics": meter}
    return "".join(f"\n## {title}\n{_table(metrics)}" for title, metrics in groups.items())


def _table(metrics: Iterable[Declaration]) -> str:
    header = "\n| Metric | Description | Type | Labels |\n| --- | --- | --- | --- |\n"
    return header + "".join(map(_row, metrics))


def _row(metric: Declaration) -> str:
    labels = ", ".join(f"`{label}`" for label in metric.labels)
    return f"| `{metric.name}` | {metric.text} | {metric.type}, {metric.stability} | {labels} |\n"
