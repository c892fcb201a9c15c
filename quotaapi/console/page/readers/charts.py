"""Reads the history for the charts and sparklines of the pages that show usage.

The query chooses the chart: `metric`; the days, as a `range` that ends today or as for a report; and, for a project,
`under`, which names one of its quotas. With `export=history`, the answer is the chart's days as CSV.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, timedelta
from typing import Final

from admission.quota.history import KEPT_DAYS
from apis.garden.v1beta1.amounts import PlainUnit
from apis.garden.v1beta1.appliedquota import currency_of
from apis.garden.v1beta1.budget import Period, budget_metrics
from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.metric_names import CLAIM_COUNT, COST, canonical_metric
from apis.garden.v1beta1.quota import Scope
from apis.garden.v1beta1.usagereport import HISTORY
from apis.meta.types.quantity import nanos_of
from apis.meta.unstructured import dict_at, text_at
from apis.meta.values import Object
from quotaapi.console.calls import ConsoleError
from quotaapi.console.limits import as_whole
from quotaapi.console.names import canonical, key_of, quota_name_of
from quotaapi.console.page.models.history import (
    MAX_SERIES,
    RANGES,
    Chart,
    ChartLine,
    History,
    chart,
)
from quotaapi.console.page.visit import Visit, download
from quotaapi.console.periods import HOURS_PER_MONTH, DayRange, period_of, presets
from quotaapi.console.reads import ReportsRead
from quotaapi.console.usage_reports import daily_spending, size_metrics, usage_path

MAX_PROJECT_DAYS: Final = 40_000
"""The most projects times days that a chart reads, which takes the server about two seconds."""
MAX_LISTED_PROJECTS: Final = 40
"""In a list of quotas, one with more projects has no sparklines."""
MAX_PROJECTS_OF_A_LIST: Final = 200
"""Once a list has read the history of so many projects, its further quotas have no sparklines."""

_RECENT: Final = {"days": str(RANGES["month"]), "include": HISTORY}

Trend = Callable[[str], str]
"""Returns the sparkline of a metric, or "" if there is none."""


@dataclass(frozen=True, slots=True)
class HistoryPanel:
    """A chart and its choices. `recent` has the last 30 days of each quota, by `namespace/name`.

    `left_out` counts the projects that the chart lacks. `costs` has a project's cost by month.
    """

    chart: Chart
    days: DayRange
    metrics: Sequence[str]
    quota: str
    recent: Mapping[str, History]
    left_out: int = 0
    costs: Mapping[date, int] = field(default_factory=dict)

    @property
    def presets(self) -> dict[str, DayRange]:
        return presets(self.recent[self.quota].today)

    def trend(self, quota: str, project: str = "", *, shared: bool = True) -> Trend:
        return _trend(self.recent.get(quota), project, shared=shared)


async def of_quota(visit: Visit, quota: Object) -> HistoryPanel | None:
    """Returns the history of all projects of a quota, or None if the visitor may not read it."""
    key, spec = key_of(quota), quota["spec"]
    if (report := await _report(visit, usage_path(*key), _RECENT)) is None:
        return None
    recent, shared = History(report), spec["scope"] != Scope.PROJECT
    metrics, metric = _metrics(visit, [spec], [recent])
    history, left_out = await _in_range(visit, usage_path(*key), metric, recent)
    whose = "" if shared else " per project, without grants"
    status = as_whole(quota)["status"]
    budgets = {name: each["hard"] for name, each in budget_metrics(status).items()}
    levels = _levels(metric, spec, status["hard"], budgets or budget_metrics(spec), whose)
    shown = chart(history, metric, levels, shared=shared)
    name = "/".join(key)
    return HistoryPanel(
        shown, _chosen_days(visit, recent.today), metrics, name, {name: recent}, left_out
    )


async def of_project(
    visit: Visit, project: str, applied: Sequence[Object], *, as_member: bool
) -> HistoryPanel | None:
    """Returns a project's history under one of its AppliedQuotas, or None if the visitor may read none.

    Quotas may count the same, so they are not added up. The default is the one that counts most.
    A sponsor without rights in the project reads the quotas' own reports instead of those for members.
    """
    quotas = {quota_name_of(each): each for each in applied}
    member_of = project if as_member else ""
    paths = {name: usage_path(*quota_of(it), member_of=member_of) for name, it in quotas.items()}
    recent = {
        name: History(report)
        for name, path in paths.items()
        if (report := await _report(visit, path, _RECENT | {"project": project}))
    }
    if not recent:
        return None
    metrics, metric = _metrics(visit, [quotas[name]["spec"] for name in recent], recent.values())

    def levels(name: str) -> list[ChartLine]:
        spec, status = quotas[name]["spec"], quotas[name]["status"]
        budgets = {metric: each["hard"] for metric, each in budget_metrics(status).items()}
        whose = "" if spec["scope"] == Scope.PROJECT else " of all projects"
        return _levels(metric, spec, dict_at(status, "hard"), budgets, whose)

    def merit(name: str) -> tuple[float, float]:
        # Two reports are read at different times, so their sums differ a little even if they count the same.
        past = sum(recent[name].spent(metric, project)[:-1])
        return past, -min((each.nanos for each in levels(name)), default=float("inf"))

    name = asked if (asked := visit.query.get("under", "")) in recent else max(recent, key=merit)
    history, _ = await _in_range(visit, paths[name], metric, recent[name], project)
    shown = chart(history, metric, levels(name), shared=True)
    costs = await _costs(visit, paths[name], project, history.today)
    return HistoryPanel(
        shown, _chosen_days(visit, history.today), metrics, name, recent, costs=costs
    )


async def trends(visit: Visit, quotas: Iterable[Object]) -> dict[str, Trend]:
    """Returns the sparklines of listed quotas, by `namespace/name`. It reads at most one short page for each."""
    found, projects = {}, 0
    for quota in quotas:
        key, spec = key_of(quota), quota["spec"]
        wanted = {"metrics": ",".join(_restricted([spec])), "limit": str(MAX_LISTED_PROJECTS)}
        report = None
        if wanted["metrics"] and projects < MAX_PROJECTS_OF_A_LIST:
            report = await _report(visit, usage_path(*key), _RECENT | wanted)
            projects += len(report["projects"]) if report else 0
        history = History(report) if report and "continue" not in report else None
        found["/".join(key)] = _trend(history, "", shared=spec["scope"] != Scope.PROJECT)
    return found


def _trend(history: History | None, project: str, *, shared: bool) -> Trend:
    return lambda name: (
        history.sparkline(canonical(name), project, shared=shared) if history else ""
    )


async def _report(visit: Visit, path: str, parameters: Mapping[str, str]) -> Object | None:
    """Returns a report, or None if it is forbidden or its quota has just been deleted."""
    read = ReportsRead(visit.visitor, (path,), (*parameters.items(),), past=True)
    return next(iter((await visit.fetch(read)).items), None)


def _chosen_days(visit: Visit, today: date) -> DayRange:
    """Returns the days of the chart, as far as they are kept and have begun. Raises ConsoleError."""
    if any(map(visit.query.get, ("month", "quarter", "from", "to"))):
        asked, oldest = period_of(visit.query, today), today - timedelta(KEPT_DAYS)
        first, last = (max(oldest, min(day, today)) for day in (asked.first, asked.last))
        return DayRange(first, last)
    count = RANGES.get(visit.query.get("range", ""), RANGES["month"])
    return DayRange(today - timedelta(count - 1), today)


def _restricted(specs: Sequence[Object]) -> list[str]:
    """Returns the metrics with a budget, and then those with a limit."""
    budgeted = sorted(canonical(name) for spec in specs for name in budget_metrics(spec))
    limited = sorted(canonical(name) for spec in specs for name in dict_at(spec, "metrics"))
    return list(dict.fromkeys((*budgeted, *limited)))


def _metrics(
    visit: Visit, specs: Sequence[Object], recent: Iterable[History]
) -> tuple[list[str], str]:
    """Returns the metrics to choose from, and the chosen one. By default, that is the first that was used."""
    used = {metric for history in recent for metric in history.metrics()}
    used = {it for it in used if it != CLAIM_COUNT and not it.startswith("count/")} or used
    asked = canonical_metric(visit.query.get("metric", ""))
    others = sorted(used | {asked} if asked else used, key=lambda it: (it != COST, it))
    metrics = list(dict.fromkeys((*_restricted(specs), *others))) or [COST]
    return metrics, asked or next((each for each in metrics if each in used), metrics[0])


def _levels(
    metric: str, spec: Object, limits: Mapping[str, str], budgets: Mapping[str, str], whose: str
) -> list[ChartLine]:
    """Returns the present limit, and the usage at which a monthly budget lasts for an average month."""
    lines = [(f"Limit{whose}", limits, 1)]
    if text_at(spec, "budget", "period") == Period.MONTH:
        lines.append((f"Monthly budget{whose}, spread evenly", budgets, HOURS_PER_MONTH))
    return [
        ChartLine(label, nanos_of(amount) // hours)
        for label, amounts, hours in lines
        for name, amount in amounts.items()
        if canonical(name) == metric
    ]


async def _in_range(
    visit: Visit, path: str, metric: str, recent: History, project: str = ""
) -> tuple[History, int]:
    """Returns the history of the chosen range, and the number of projects that were too many to read."""
    chosen, count = _chosen_days(visit, recent.today), len(recent.projects)
    days = (chosen.last - chosen.first).days + 1

    async def read(only: str) -> Object:
        parameters = chosen.parameters | {"include": HISTORY, "metrics": metric, "project": only}
        if (report := await _report(visit, path, parameters)) is None:
            raise ConsoleError("The quota has just been deleted.", 404)
        return report

    if visit.exports("history"):
        raise await download("history.csv", _days(await read(project), metric))
    if chosen == DayRange(recent.first, recent.today):
        return recent, 0
    if days <= RANGES["month"] or count * days <= MAX_PROJECT_DAYS:
        return History(await read(project)), 0
    largest = list(dict.fromkeys((*recent.totals(metric), *recent.projects)))[:MAX_SERIES]
    reports = [await read(name) for name in largest]
    projects = [each for report in reports for each in report["projects"]]
    return History(reports[0] | {"projects": projects}), count - len(largest)


def _days(report: Object, metric: str) -> Iterator[Sequence[str]]:
    """Yields a header, and the exact amount of each project and day."""
    in_bytes = metric in size_metrics(report["projects"])
    unit = PlainUnit.of(metric, in_bytes=in_bytes, currency=currency_of(report))
    yield "date", "project", f"{metric} {unit.name_over_time}".strip()
    for project in report["projects"]:
        for day, nanos in daily_spending(report | {"projects": [project]}, metric).items():
            yield day.isoformat(), project["name"], f"{unit.number(nanos):f}"


async def _costs(visit: Visit, path: str, project: str, today: date) -> dict[date, int]:
    """Returns a project's cost in the last month and in this one, or nothing if it had none."""
    costs = {}
    for month in (DayRange.month(today).neighbours()[0].first, today.replace(day=1)):
        parameters = {"month": f"{month:%Y-%m}", "include": "projects", "metrics": COST}
        report = await _report(visit, path, parameters | {"project": project})
        projects = report["projects"] if report else ()
        costs[month] = sum(nanos_of(each["spent"].get(COST, "0")) for each in projects)
    return costs if any(costs.values()) else {}
