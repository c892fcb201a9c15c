"""Builds the table of teams in the overview. The server defines the teams and computes all amounts."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Final
from urllib.parse import urlencode

from apis.garden.v1beta1.amounts import PlainUnit, metric_noun, metric_title
from apis.garden.v1beta1.bill_outlook import MEASURES
from apis.garden.v1beta1.common import BELOW_THRESHOLD, EXHAUSTED, NEAR_LIMIT
from apis.garden.v1beta1.metric_names import COST, measured
from apis.meta.types.quantity import NANOS
from apis.meta.types.times import format_rfc3339
from quotaapi.console.bill_values import Bill, InUse
from quotaapi.console.display import day_text
from quotaapi.console.outlook_values import Team, TeamBudget
from quotaapi.console.refusals import RefusalCount
from quotaapi.console.web.models.tables import (
    Cell,
    Gauge,
    TableColumn,
    budget_cell,
    budget_column,
    summed_column,
)

_LEVELS: Final = {BELOW_THRESHOLD: "ok", NEAR_LIMIT: "near", EXHAUSTED: "full"}
_IDLE: Final = InUse("", {}, {}, {})
_COUNT: Final = PlainUnit.of("pods")
_SOON: Final = timedelta(days=31)
"""How far ahead to warn about a budget that never renews.

Such a budget always runs out eventually, so without this cutoff it would always have a warning.
"""


@dataclass(frozen=True, slots=True)
class TeamRow:
    """One row in the table of teams. `team` is None for a namespace that only has past spending or refusals.

    `shortfall` is the time at which the team's budget runs out. It is None unless the budget is already spent
    or will be soon.
    """

    name: str
    team: Team | None
    in_use: InUse
    spent: int
    forecast: int
    refusals: RefusalCount
    shortfall: datetime | None

    @property
    def budget(self) -> TeamBudget | None:
        return self.team.budget if self.team else None

    @property
    def is_quota(self) -> bool:
        return "/" in self.name


def team_rows(bill: Bill, refusals: Mapping[str, RefusalCount]) -> list[TeamRow]:
    """Builds the table rows from a bill that is grouped by team. `refusals` is keyed by team.

    Teams whose budget is running out come first, ordered by when it runs out. The other teams follow,
    starting with the highest forecast cost.
    """
    in_use = {row.name: row for row in bill.in_use}
    spent = bill.outlook.spent if bill.outlook else {}
    forecasts = bill.outlook.forecasts if bill.outlook else {}
    rows = []
    names = {*in_use, *filter(spent.get, spent), *filter(forecasts.get, forecasts), *refusals}
    for name in sorted(names):
        team = bill.teams.get(name)
        refused = refusals.get(name, RefusalCount())
        shortfall = _shortfall(team.budget, bill.as_of) if team and team.budget else None
        amounts = (in_use.get(name, _IDLE), spent.get(name, 0), forecasts.get(name, 0))
        rows.append(TeamRow(name, team, *amounts, refused, shortfall))
    return sorted(rows, key=_urgency)


def team_columns(
    bill: Bill, rows: Sequence[TeamRow], link: Callable[[TeamRow], str]
) -> list[TableColumn[TeamRow]]:
    """Returns the columns for the table of teams. `link` returns the URL of a row's details."""

    def namespaces(row: TeamRow) -> Cell:
        return Cell(" ".join(row.team.namespaces if row.team else ()))

    total = bill.in_use_total or _IDLE
    return [
        TableColumn("name", "Team", lambda row: Cell(row.name, link=link(row), note=_about(row))),
        TableColumn("namespaces", "Namespaces", namespaces, shown=False),
        *(_usage_column(measure, rows, total) for measure in MEASURES),
        _pending_column(rows, total),
        *_money_columns(bill, rows),
        budget_column(_budget_cell, bill.currency),
        TableColumn("runs-out", "Runs out", lambda row: _end_cell(row, bill.as_of), "expiry"),
        _refusals_column(bill, rows),
    ]


def _shortfall(budget: TeamBudget, now: datetime) -> datetime | None:
    if budget.use.is_exhausted:
        return now
    end = budget.use.runs_out
    return end if end and (budget.period.renewal(now) or end < now + _SOON) else None


def _urgency(row: TeamRow) -> tuple[float, int, list[int]]:
    end = row.shortfall.timestamp() if row.shortfall else float("inf")
    return end, -row.forecast, [-measured(row.in_use.running, measure) for measure in MEASURES]


def _about(row: TeamRow) -> str:
    if row.team is None:
        return "past spending only" if row.spent else ""
    count = len(row.team.namespaces)
    notes = [f"{count:,} namespaces"] if count > 1 else []
    if not row.is_quota:
        notes.append(f"under {row.team.quota}" if row.team.quota else "no quota")
    if row.team.only_warns:
        notes.append("only warns")
    return " · ".join(notes)


def _usage_column(measure: str, rows: Sequence[TeamRow], total: InUse) -> TableColumn[TeamRow]:
    """Returns the column for one resource, such as CPUs.

    The numbers only count running pods. The bars also include pending pods, because those count against the
    limits too.
    """
    unit = PlainUnit.of(measure)
    column = summed_column(
        measure,
        metric_title(measure),
        unit,
        rows,
        lambda row: measured(row.in_use.running, measure),
        measured(total.running, measure),
    )

    def cell(row: TeamRow) -> Cell:
        running = column.cell(row)
        limit = row.team.limits.get(measure) if row.team else None
        charged = measured(row.in_use.charged, measure)
        if limit is None or not (limit.hard or charged):
            return running
        gauge = Gauge(
            percent=charged * 100 // limit.hard if limit.hard else 100,
            level=_LEVELS[limit.state],
            limit=unit.text(limit.hard),
            pending=measured(row.in_use.pending, measure) / (charged or 1),
        )
        return replace(running, text=running.text or "0", gauge=gauge)

    return replace(column, cell=cell, style="gauged")


def _pending_column(rows: Sequence[TeamRow], total: InUse) -> TableColumn[TeamRow]:
    column = summed_column(
        "pending",
        "Pending",
        _COUNT,
        rows,
        lambda row: row.in_use.pending.get("pods", 0),
        total.pending.get("pods", 0),
    )

    def cell(row: TeamRow) -> Cell:
        amounts = ((measure, measured(row.in_use.pending, measure)) for measure in ("gpu", "cpu"))
        notes = (
            f"{_COUNT.text(nanos)} {metric_noun(measure).removesuffix('s' if nanos == NANOS else '')}"
            for measure, nanos in amounts
            if nanos
        )
        return replace(column.cell(row), note=next(notes, ""))

    return replace(column, cell=cell, unit="pods")


def _money_columns(bill: Bill, rows: Sequence[TeamRow]) -> Iterator[TableColumn[TeamRow]]:
    if bill.outlook is None or bill.total is None:
        return
    unit = PlainUnit.of(COST, currency=bill.currency)
    spent = bill.total.rounded_cost
    forecast = bill.outlook.forecast
    columns = (
        summed_column("spent", "Spent", unit, rows, lambda row: row.spent, spent),
        summed_column("forecast", "Forecast", unit, rows, lambda row: row.forecast, forecast),
    )
    for column in columns:
        yield replace(column, unit=bill.currency)


def _budget_cell(row: TeamRow) -> Cell:
    if (budget := row.budget) is None:
        return Cell()
    runs_out = row.shortfall and not budget.use.is_exhausted
    return budget_cell(budget.use, budget.period, "near" if runs_out else _LEVELS[budget.state])


def _end_cell(row: TeamRow, now: datetime) -> Cell:
    if row.shortfall is None or row.budget is None:
        return Cell()
    text = format_rfc3339(row.shortfall)
    if row.budget.use.is_exhausted:
        return Cell(text, level="over", label="Spent")
    is_today = row.shortfall.date() == now.date()
    label = f"{row.shortfall:%H:%M} UTC" if is_today else day_text(row.shortfall, now)
    return Cell(text, level="near", label=label)


def _refusals_column(bill: Bill, rows: Sequence[TeamRow]) -> TableColumn[TeamRow]:
    def count(row: TeamRow) -> int:
        return row.refusals.total * NANOS

    column = summed_column("refusals", "Refusals", _COUNT, rows, count, sum(map(count, rows)))

    def cell(row: TeamRow) -> Cell:
        warned = row.refusals.warned
        note = f"{warned:,} warned" if row.refusals.denied else "warned"
        filters = {"team": row.name, "quota": bill.quota, "namespace": bill.namespace}
        query = urlencode({name: value for name, value in filters.items() if value}, safe="/")
        return replace(column.cell(row), link=f"/refusals?{query}", note=note if warned else "")

    return replace(column, cell=cell, unit="7 days")
