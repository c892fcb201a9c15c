"""Prints what the largest namespaces of an observed cluster request, and what that costs."""

from typing import Final

from apis.garden.v1beta1.amounts import PlainUnit
from apis.garden.v1beta1.metric_names import COST, measured
from quotaapi.cli.temporary import CURRENCY
from quotaapi.console.bill_values import Bill, InUse
from quotaapi.console.periods import HOURS_PER_MONTH
from quotaapi.console.plugin.view import Row, View

_SHOWN: Final = 10


def print_summary(bill: Bill) -> None:
    """Prints the present usage of a bill's namespaces, the most expensive first, and the total of all of them."""
    used = [usage for usage in bill.in_use if usage.charged]
    ranked = sorted(used, key=lambda usage: (-usage.running.get(COST, 0), usage.name))
    rows = [_row(usage.name, usage) for usage in ranked[:_SHOWN]]
    rows.append(_row("(all)", bill.in_use_total or InUse("", {}, {}, {})))
    View().columns(rows)


def _row(name: str, usage: InUse) -> Row:
    def text(metric: str) -> str:
        unit = PlainUnit.of(metric)
        return f"{unit.text(usage.charged.get(metric, 0))} {unit.name}".strip()

    # A pending pod has its requests, but costs nothing yet.
    monthly_cost = usage.running.get(COST, 0) * HOURS_PER_MONTH
    return {
        "namespace": name,
        "pods": text("pods"),
        "cpus": text("requests.cpu"),
        "memory": text("requests.memory"),
        "gpus": PlainUnit.of("gpu").text(measured(usage.charged, "gpu")),
        "volumes": text("requests.storage"),
        f"{CURRENCY}/month": PlainUnit.of(COST).text(monthly_cost),
    }
