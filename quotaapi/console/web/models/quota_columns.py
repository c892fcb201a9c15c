"""Defines the columns for the list of quotas.

The number in a cell is the running amount, and the pending amount is shown below it. The bar includes both,
because both count against the limit.
"""

from collections.abc import Mapping, Sequence
from decimal import Decimal
from functools import partial

from apis.garden.v1beta1.amounts import PlainUnit, metric_noun, metric_title
from apis.garden.v1beta1.bill_outlook import MEASURES
from apis.garden.v1beta1.metric_names import counts_as
from apis.garden.v1beta1.quota import MAX_DEPTH, parent_of
from apis.garden.v1beta1.wire.quota import RawQuota
from quotaapi.console.bill_values import InUse
from quotaapi.console.fullness import Fullness
from quotaapi.console.limits import AppliedLimit, is_shared
from quotaapi.console.names import namespace_and_name
from quotaapi.console.reader import QuotaKey
from quotaapi.console.web.models.form_fields import selector_text
from quotaapi.console.web.models.object_columns import enforcement
from quotaapi.console.web.models.tables import Cell, Gauge, TableColumn, budget_cell, budget_column

UsageByQuota = Mapping[tuple[str, str], InUse]
"""The running and pending amounts, keyed by a quota's `namespace/name` and by a namespace.

The namespace is "" for the total of all the quota's namespaces.
"""


def _name(row: Fullness) -> Cell:
    return Cell(row.name, link=f"/quotas/{row.name}", note=_applies_to(row))


def _applies_to(row: Fullness) -> str:
    labels = selector_text(row.source["spec"])
    text = {"": "its bound namespaces", "*": "all namespaces"}.get(labels, labels)
    if parent := parent_of(row.source):
        text = f"{text} within {'/'.join(parent)}"
    return text if is_shared(row.source) else f"{text}, each separately"


def _fullest_limit(measure: str, row: Fullness) -> AppliedLimit | None:
    limits = (limit for limit in row.limits if counts_as(limit.metric, measure))
    return max(limits, key=lambda limit: limit.percent, default=None)


def _measure_cell(measure: str, usage: UsageByQuota, row: Fullness) -> Cell:
    if (limit := _fullest_limit(measure, row)) is None:
        return Cell()
    unit = PlainUnit.of(measure)
    hard = unit.text(limit.limit.nanos)
    if not row.measured:
        return Cell(f"up to {hard}", Decimal(0))
    in_use = _in_use(usage, row, limit)
    running, pending = limit.running_and_pending(in_use)
    note = _pending_note(limit, in_use, unit.text(pending))
    return Cell(
        unit.text(running), unit.number(running), note=note, gauge=_gauge(limit, in_use, hard)
    )


def _pending_cell(measure: str, usage: UsageByQuota, row: Fullness) -> Cell:
    """Returns the pending amount for the CSV export. The cell is empty if that amount is unknown."""
    if (limit := _fullest_limit(measure, row)) is None or not row.measured:
        return Cell()
    in_use = _in_use(usage, row, limit)
    if in_use is None and limit.used_nanos:
        return Cell()
    _, pending = limit.running_and_pending(in_use)
    return Cell(number=PlainUnit.of(measure).number(pending))


def _limit_cell(measure: str, row: Fullness) -> Cell:
    limit = _fullest_limit(measure, row)
    return Cell() if limit is None else Cell(number=PlainUnit.of(measure).number(limit.limit.nanos))


def _in_use(usage: UsageByQuota, row: Fullness, limit: AppliedLimit) -> InUse | None:
    """Looks up the running and pending amounts that make up a limit's usage.

    Returns None if they are unknown, or if nothing is in use.
    """
    if not limit.used_nanos:
        return None
    total = usage.get((row.name, ""))
    if total and not total.pending:
        return total
    return usage.get((row.name, limit.namespace))


def _gauge(limit: AppliedLimit, in_use: InUse | None, hard: str) -> Gauge:
    level = limit.level if limit.used_nanos else "ok"
    return Gauge(limit.percent, level, hard, limit.pending_share(in_use.pending) if in_use else 0)


def _pending_note(limit: AppliedLimit, in_use: InUse | None, pending: str) -> str:
    if in_use is None:
        # The user may not read the bill, which is the only source that tells running and pending apart.
        return "running or pending" if limit.used_nanos else ""
    return f"+ {pending} pending" if in_use.pending.get(limit.metric) else ""


def _other_cell(usage: UsageByQuota, row: Fullness) -> Cell:
    """Returns the cell in the "Other limits" column, which covers the limits that have no column of their
    own.

    The cell shows whichever of those limits has the highest usage. The column is sorted by percentage,
    because the limits have different units.
    """
    others = [
        limit
        for limit in row.limits
        if not any(counts_as(limit.metric, measure) for measure in MEASURES)
    ]
    if not others:
        return Cell()
    limit = max(others, key=lambda limit: limit.percent)
    noun = metric_noun(limit.name)
    if not row.measured:
        return Cell(f"up to {limit.hard}", Decimal(0), note=noun)
    in_use = _in_use(usage, row, limit)
    hard, _, _, running, pending = limit.texts(*limit.running_and_pending(in_use))
    note = ", ".join(filter(None, (noun, _pending_note(limit, in_use, pending))))
    return Cell(running, Decimal(limit.percent), note=note, gauge=_gauge(limit, in_use, hard))


def _budget(row: Fullness) -> Cell:
    if not (row.budgets and row.measured):
        return Cell()
    budget = min(row.budgets, key=lambda budget: budget.urgency())
    level = "near" if budget.falls_short and budget.level == "ok" else budget.level
    return budget_cell(budget.use, budget.period, level)


def _measure_columns(measure: str, usage: UsageByQuota) -> list[TableColumn[Fullness]]:
    """Returns a measure's column, and two more for the CSV export, which can't show a note or a bar."""
    unit = PlainUnit.of(measure).name
    title = metric_title(measure)
    running = partial(_measure_cell, measure, usage)
    pending = partial(_pending_cell, measure, usage)
    limit = partial(_limit_cell, measure)
    return [
        TableColumn(measure, title, running, "number", unit, style="gauged"),
        TableColumn(f"{measure}-pending", f"{title} pending", pending, "number", unit, shown=False),
        TableColumn(f"{measure}-limit", f"{title} limit", limit, "number", unit, shown=False),
    ]


def quota_columns(usage: UsageByQuota, currency: str) -> list[TableColumn[Fullness]]:
    """Returns the columns of the list of quotas."""

    def contact(row: Fullness) -> Cell:
        return Cell(row.source["spec"].get("contact", ""))

    other = partial(_other_cell, usage)
    return [
        TableColumn("name", "Quota", _name),
        TableColumn("selects", "Applies to", lambda row: Cell(_applies_to(row)), shown=False),
        *(column for measure in MEASURES for column in _measure_columns(measure, usage)),
        TableColumn("other", "Other limits", other, "number", style="gauged", is_percentage=True),
        budget_column(_budget, currency),
        TableColumn("enforced", "Enforcement", lambda row: enforcement(row.source)),
        TableColumn("contact", "Contact", contact, shown=False),
    ]


def in_tree_order(quotas: Sequence[RawQuota]) -> list[RawQuota]:
    """Sorts Quotas by name, with each parent quota followed by its descendants."""
    parents = {namespace_and_name(quota): parent_of(quota) for quota in quotas}

    def path(quota: RawQuota) -> list[QuotaKey]:
        keys = [namespace_and_name(quota)]
        # Parent references aren't validated, so they can form a cycle.
        while len(keys) < MAX_DEPTH and (parent := parents.get(keys[0])):
            keys.insert(0, parent)
        return keys

    return sorted(quotas, key=path)
