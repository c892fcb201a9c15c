"""Defines the columns of the Usage view.

The first columns show the resources of running objects. Pending objects have separate columns after them.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from operator import attrgetter

from apis.garden.v1beta1.common.amounts import PlainUnit
from apis.garden.v1beta1.common.metric_nouns import metric_title
from apis.meta.types.quantity import NANOS, nanos_of
from apis.meta.unstructured import text_at
from quotaapi.console.model.limits import AppliedLimit
from quotaapi.console.model.usage_values import UsageRow
from quotaapi.console.web.models.columns import amount_columns, pending_columns
from quotaapi.console.web.models.tables import Cell, Table, TableColumn, share_column, summed_column, table


def ledger_columns(
    rows: Sequence[UsageRow], total: UsageRow | None, measure: str, currency: str
) -> list[TableColumn[UsageRow]]:
    """Returns the columns that show the current usage of namespaces, quotas, or label values such as teams.

    The Share column shows each row's percentage of the total for the metric `measure`.
    """
    running = [
        _count("pods", "Pods", rows, total, lambda row: row.running.get("pods", 0)),
        _count("shoots", "Clusters", rows, total, lambda row: row.running.get("shoots", 0)),
    ]
    running = [column for column in running if any(column.cell(row).text for row in rows)]
    pending = _count("pending:pods", "Pending pods", rows, total, lambda row: row.pending.get("pods", 0))
    return _columns(rows, total, measure, currency, running, pending)


def group_columns(
    rows: Sequence[UsageRow], total: UsageRow, measure: str, currency: str
) -> list[TableColumn[UsageRow]]:
    """Returns the amount columns for a table of workloads, creators or label values."""
    running = _count("count", "Objects", rows, total, lambda row: row.running_count * NANOS)
    pending = _count("pending:count", "Pending objects", rows, total, lambda row: row.pending_count * NANOS)
    return _columns(rows, total, measure, currency, [running], pending)


def shared_table(namespace: str, limits: Sequence[AppliedLimit], query: Mapping[str, str]) -> Table[str] | None:
    """Returns a table that splits the usage of a namespace's limits between it and all other namespaces.

    `limits` must come from the namespace's AppliedQuotas. Returns None if no other namespace uses any of them.
    """
    rows = (namespace, "Other namespaces")
    among = [limit.name for limit in limits]
    columns = [TableColumn[str]("name", "Used by", Cell)]
    for limit in limits:
        here = nanos_of(text_at(limit.quota, "status", "usedHere", limit.name) or "0")
        if limit.shared and here < limit.used_nanos:
            amounts = dict(zip(rows, (here, limit.used_nanos - here), strict=True))
            unit = PlainUnit.of(limit.metric, in_bytes=limit.limit.format == "BinarySI")
            title = metric_title(limit.name, among)
            column = summed_column(limit.metric, title, unit, rows, amounts.__getitem__, limit.used_nanos)
            columns.append(replace(column, unit=f"{unit.name} in {limit.quota_name}".lstrip()))
    return table("shared", columns, rows, query) if columns[1:] else None


def _columns(
    rows: Sequence[UsageRow],
    total: UsageRow | None,
    measure: str,
    currency: str,
    running_counts: Sequence[TableColumn[UsageRow]],
    pending_count: TableColumn[UsageRow],
) -> list[TableColumn[UsageRow]]:
    running = amount_columns(rows, attrgetter("running"), currency, total.running if total else None)
    pending = pending_columns(rows, attrgetter("pending"), total.pending if total else None)
    shares = [share for column in running if column.key == measure for share in share_column(column, rows)]
    return [*shares, *running, *running_counts, *pending, replace(pending_count, style="pending")]


def _count(
    key: str, title: str, rows: Sequence[UsageRow], total: UsageRow | None, count: Callable[[UsageRow], int]
) -> TableColumn[UsageRow]:
    return summed_column(key, title, PlainUnit.of("pods"), rows, count, count(total) if total else None)
