"""Prints the usage and the cost of the most expensive namespaces in an observed cluster."""

from dataclasses import replace
from typing import Final

from apis.garden.v1beta1.common.amounts import PlainUnit
from apis.garden.v1beta1.common.metric_names import COST, OTHER_ACCELERATORS
from apis.garden.v1beta1.common.metric_nouns import metric_noun
from apis.meta.types.units import ZERO
from quotaapi.cli.temporary import CURRENCY
from quotaapi.console.model.periods import HOURS_PER_MONTH
from quotaapi.console.model.usage_values import UsageReport
from quotaapi.console.plugin.output.view import View
from quotaapi.console.plugin.usage.ranking import Consumer, amount_column, pending_summary
from quotaapi.console.plugin.usage.top import of_groups
from quotaapi.console.readers.usage_reports import UsageQuery

SUMMARY_QUERY: Final = UsageQuery(sort_by=COST, limit=10)
"""The query for the report that `print_summary` needs."""

_METRICS: Final = ("pods", "cpu", "memory", "gpu", "requests.storage")


def print_summary(usage: UsageReport) -> None:
    """Prints a table of the resources that each namespace is using now, and their cost per month.

    The most expensive namespaces come first, and the last row is the total.
    """
    ranking = of_groups(usage)
    parts = [_per_month(row) for row in (*ranking.consumers, ranking.remainder) if row]
    total = _per_month(ranking.total or Consumer("", {}))
    metrics = [*_METRICS, *(metric for metric in OTHER_ACCELERATORS if metric in total.amounts)]
    titles = {metric: metric_noun(metric) for metric in metrics} | {COST: f"{CURRENCY}/month"}
    columns = {"namespace": [row.name for row in (*parts, total)]}
    for metric, title in titles.items():
        columns[title] = amount_column(parts, total, metric, PlainUnit.of(metric))
    view = View()
    view.columns([dict(zip(columns, cells, strict=True)) for cells in zip(*columns.values(), strict=True)])
    if summary := pending_summary(ranking):
        view.remark(summary)


def _per_month(row: Consumer) -> Consumer:
    return replace(row, amounts={**row.amounts, COST: row.amounts.get(COST, ZERO) * HOURS_PER_MONTH})
