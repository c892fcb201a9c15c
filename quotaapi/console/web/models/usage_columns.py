"""Defines the columns of the Usage view.

The first columns show the resources of running objects. Pending objects have separate columns after them.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from operator import attrgetter
from typing import TypeVar

from apis.garden.v1beta1.amounts import PlainUnit
from apis.meta.types.quantity import NANOS
from quotaapi.console.bill_values import InUse
from quotaapi.console.object_groups import ObjectGroup
from quotaapi.console.web.models.columns import amount_columns, pending_columns
from quotaapi.console.web.models.tables import TableColumn, share_column, summed_column

Row = TypeVar("Row", bound=InUse | ObjectGroup)


def ledger_columns(
    rows: Sequence[InUse], total: InUse | None, measure: str, currency: str
) -> list[TableColumn[InUse]]:
    """Returns the columns that show the current usage of namespaces, quotas, or label values such as teams.

    The Share column shows each row's percentage of the total for the metric `measure`.
    """
    running = [
        _count("shoots", "Clusters", rows, total, lambda row: row.running.get("shoots", 0)),
        _count("pods", "Pods", rows, total, lambda row: row.running.get("pods", 0)),
    ]
    running = [column for column in running if any(column.cell(row).text for row in rows)]
    pending = _count(
        "pending:pods", "Pending pods", rows, total, lambda row: row.pending.get("pods", 0)
    )
    return _columns(rows, total, measure, currency, running, pending)


def group_columns(
    rows: Sequence[ObjectGroup], total: ObjectGroup, measure: str, currency: str
) -> list[TableColumn[ObjectGroup]]:
    """Returns the amount columns for a table of workloads, creators or label values."""
    running = _count("count", "Objects", rows, total, lambda row: row.running_count * NANOS)
    pending = _count(
        "pending:count", "Pending objects", rows, total, lambda row: row.pending_count * NANOS
    )
    return _columns(rows, total, measure, currency, [running], pending)


def _columns(
    rows: Sequence[Row],
    total: Row | None,
    measure: str,
    currency: str,
    running_counts: Sequence[TableColumn[Row]],
    pending_count: TableColumn[Row],
) -> list[TableColumn[Row]]:
    running = amount_columns(
        rows, attrgetter("running"), currency, total.running if total else None
    )
    pending = pending_columns(rows, attrgetter("pending"), total.pending if total else None)
    shares = [
        share for column in running if column.key == measure for share in share_column(column, rows)
    ]
    return [*shares, *running, *running_counts, *pending, replace(pending_count, style="pending")]


def _count(
    key: str, title: str, rows: Sequence[Row], total: Row | None, count: Callable[[Row], int]
) -> TableColumn[Row]:
    return summed_column(
        key, title, PlainUnit.of("pods"), rows, count, count(total) if total else None
    )
