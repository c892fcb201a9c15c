"""Defines the columns for the tables of namespaces, refusals and evictions in the quota and namespace detail views."""

from collections.abc import Mapping, Sequence
from datetime import date, timedelta
from decimal import Decimal
from functools import partial

from apis.garden.v1beta1.common.amounts import PlainUnit
from apis.garden.v1beta1.common.fields import Action
from apis.garden.v1beta1.common.metric_nouns import amount_phrase, metric_title
from apis.meta.types.times import format_rfc3339
from quotaapi.console.model.fullness import Fullness
from quotaapi.console.model.usage_values import UsageRow
from quotaapi.console.readers.evictions import Eviction
from quotaapi.console.readers.refusals import OTHER_WORKLOADS, Refusal
from quotaapi.console.text.display import day_text
from quotaapi.console.web.models.columns import namespace_cell, pending_note
from quotaapi.console.web.models.tables import Cell, TableColumn

_STATES = {"near": "Near limit", "full": "At limit", "over": "Over limit"}
_BUDGET_STATES = {"near": "Budget low", "full": "Budget spent", "over": "Over budget"}


def state_badge(fullness: Fullness) -> Cell:
    """Returns a status badge if a quota or namespace is near or over a limit or budget, and an empty cell otherwise."""
    states = _BUDGET_STATES if fullness.is_about_budget else _STATES
    return Cell(states[fullness.level], level=fullness.level) if fullness.level in states else Cell()


def namespace_columns(quota: Fullness, in_use: Mapping[str, UsageRow], *, shared: bool) -> list[TableColumn[Fullness]]:
    """Returns the columns for the table of a quota's namespaces.

    `in_use` maps each namespace to the usage of its running and pending objects. If the quota isn't `shared`,
    each namespace has its own limits and budgets, and the cells show these next to the usage.
    """
    names = [limit.name for limit in quota.limits]
    columns = [TableColumn[Fullness]("name", "Namespace", lambda row: namespace_cell(row.name))]
    if not shared:
        columns.append(TableColumn("state", "Status", state_badge))
    for limit in quota.limits:
        cell = partial(_limit_cell, limit.metric, in_use, shared)
        title = metric_title(limit.name, names)
        columns.append(TableColumn(limit.metric, title, cell, "number", limit.unit.strip()))
    for budget in () if shared else quota.budgets:
        cell = partial(_budget_cell, budget.metric)
        title = metric_title(budget.name, before="budget")
        columns.append(TableColumn(f"budget-{budget.metric}", title, cell, "number", budget.unit.strip()))
    return columns


def _limit_cell(metric: str, in_use: Mapping[str, UsageRow], shared: bool, row: Fullness) -> Cell:
    limit = next((candidate for candidate in row.limits if candidate.metric == metric), None)
    if limit is None:
        return Cell()
    pending = limit.pending_nanos(in_use[row.name].pending) if row.name in in_use else 0
    return Cell(
        limit.used if shared else f"{limit.used} of {limit.hard}",
        PlainUnit.of(metric).number(limit.used_nanos),
        note=pending_note(pending, limit.texts(pending)[-1]),
    )


def _budget_cell(metric: str, row: Fullness) -> Cell:
    budget = next((candidate for candidate in row.budgets if candidate.metric == metric), None)
    if budget is None:
        return Cell()
    note = budget.forecast if budget.falls_short else ""
    unit = budget.use.unit
    hundredths = budget.use.spent - budget.use.spent % (unit.nanos // 100)
    return Cell(f"{budget.spent} of {budget.hard}", unit.number(hundredths), note=note)


def refusal_columns(today: date, *, namespace: bool) -> Sequence[TableColumn[Refusal]]:
    """Returns the columns for a table of refusals.

    If `namespace` is false, the namespace column is hidden, but it still appears in the CSV export.
    """
    return (
        TableColumn("workload", "Workload", lambda row: Cell(row.workload or OTHER_WORKLOADS)),
        TableColumn("namespace", "Namespace", lambda row: namespace_cell(row.namespace), shown=namespace),
        TableColumn("last", "When", partial(_time_cell, today), "time"),
        TableColumn("exceeded", "Exceeded", _exceeded_cell),
        TableColumn("requested", "Largest request", _requested_cell),
        TableColumn("quota", "Quota", lambda row: Cell(row.quota), shown=False),
        TableColumn("outcome", "Outcome", _outcome_cell),
        TableColumn("count", "Attempts", lambda row: Cell(f"{row.count:,}", Decimal(row.count)), "number"),
    )


def _time_cell(today: date, row: Refusal) -> Cell:
    recent = {today: "Today", today - timedelta(1): "Yesterday"}
    day = recent.get(row.date) or day_text(row.date, today)
    return Cell(format_rfc3339(row.last_time), note=f"{day}, {row.last_time:%H:%M} UTC")


def _exceeded_cell(row: Refusal) -> Cell:
    nouns = (cause.title for cause in row.exceeded if cause.metric)
    quotas = (cause.source for cause in row.exceeded if cause.quota or cause.metric)
    return Cell(", ".join(dict.fromkeys(nouns)) or "Various limits", note=", ".join(dict.fromkeys(quotas)))


def _requested_cell(row: Refusal) -> Cell:
    phrases = (
        amount_phrase(cause.metric, cause.max_requested)
        for cause in row.exceeded
        if cause.max_requested and not cause.is_budget
    )
    return Cell(", ".join(dict.fromkeys(phrases)))


def _outcome_cell(row: Refusal) -> Cell:
    return Cell("Warned", level="near") if row.action is Action.WARN else Cell("Refused", level="over")


def eviction_columns(*, namespace: bool) -> Sequence[TableColumn[Eviction]]:
    """Returns the columns for a table of upcoming evictions.

    The namespace column is only displayed if `namespace` is true.
    """
    return (
        TableColumn("pod", "Pod", lambda row: Cell(row.pod, note=row.workload)),
        TableColumn("namespace", "Namespace", lambda row: namespace_cell(row.namespace), shown=namespace),
        TableColumn(
            "budget",
            "Reason",
            lambda row: Cell(f"{metric_title(row.metric, before='budget')} is spent", note=row.quota),
        ),
        TableColumn("time", "Eviction", _eviction_cell, "expiry"),
    )


def _eviction_cell(row: Eviction) -> Cell:
    return Cell(format_rfc3339(row.time), note=f"{row.time:%Y-%m-%d %H:%M} UTC")
