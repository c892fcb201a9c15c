"""Prints the usage and the cost of the most expensive namespaces in an observed cluster."""

from dataclasses import replace
from typing import Final

from apis.garden.v1beta1.amounts import PlainUnit, metric_noun
from apis.garden.v1beta1.metric_names import COST
from quotaapi.cli.temporary import CURRENCY
from quotaapi.console.periods import HOURS_PER_MONTH
from quotaapi.console.plugin.ranking import Consumer, amount_column, pending_summary
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.top import of_groups
from quotaapi.console.plugin.view import View
from quotaapi.console.usage_reports import UsageQuery, read_usage

_SHOWN: Final = 10
_METRICS: Final = ("pods", "cpu", "memory", "gpu", "requests.storage")


async def print_summary(session: Session) -> None:
    """Prints a table of the resources that each namespace is using now, and their cost per month.

    The most expensive namespaces come first, and the last row is the total. Raises KubeError.
    """
    ranking = of_groups(await read_usage(session, UsageQuery(sort_by=COST, limit=_SHOWN)))
    parts = [_per_month(row) for row in (*ranking.consumers, ranking.remainder) if row]
    total = _per_month(ranking.total or Consumer("", {}))
    titles = {metric: metric_noun(metric) for metric in _METRICS} | {COST: f"{CURRENCY}/month"}
    columns = {"namespace": [row.name for row in (*parts, total)]}
    for metric, title in titles.items():
        columns[title] = amount_column(parts, total, metric, PlainUnit.of(metric))
    view = View()
    view.columns(
        [dict(zip(columns, cells, strict=True)) for cells in zip(*columns.values(), strict=True)]
    )
    if summary := pending_summary(ranking):
        view.remark(summary)


def _per_month(row: Consumer) -> Consumer:
    return replace(row, amounts={**row.amounts, COST: row.amounts.get(COST, 0) * HOURS_PER_MONTH})
