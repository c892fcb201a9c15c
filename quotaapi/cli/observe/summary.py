"""Prints what the largest namespaces of an observed cluster request, and what that costs."""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

from apis.garden.v1beta1.amounts import PlainUnit
from apis.garden.v1beta1.metric_names import COST, measured
from apis.meta.values import Object
from quotaapi.cli.temporary import CURRENCY
from quotaapi.console.charged import nanos_by_metric
from quotaapi.console.periods import HOURS_PER_MONTH
from quotaapi.console.plugin.view import Row, View

_SHOWN: Final = 10


def print_summary(projects: Sequence[Object]) -> None:
    """Prints a table of the `projects` of a UsageReport, the most expensive first, and their sum."""
    charged: dict[str, Counter[str]] = {}
    for each in (it for it in projects if it["charged"]):
        # What waits is requested, but costs nothing yet.
        amounts = each["charged"] | {COST: each["rate"].get(COST, "0")}
        charged[each["name"]] = Counter(nanos_by_metric(amounts))
    ranked = sorted(charged, key=lambda name: (-charged[name][COST], name))
    rows = [_row(name, charged[name]) for name in ranked[:_SHOWN]]
    rows.append(_row("(all)", sum(charged.values(), Counter[str]())))
    View().columns(rows)


def _row(name: str, charged: Mapping[str, int]) -> Row:
    def text(metric: str) -> str:
        unit = PlainUnit.of(metric)
        return f"{unit.text(charged[metric])} {unit.name}".strip()

    return {
        "namespace": name,
        "pods": text("pods"),
        "cpus": text("requests.cpu"),
        "memory": text("requests.memory"),
        "gpus": PlainUnit.of("gpu").text(measured(charged, "gpu")),
        "volumes": text("requests.storage"),
        f"{CURRENCY}/month": PlainUnit.of(COST).text(charged[COST] * HOURS_PER_MONTH),
    }
