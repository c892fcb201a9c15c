"""Reads UsageReports, and adds up what projects have spent.

Amounts are nanos of a metric times hours, so sums are exact.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, timedelta

from admission.quota.charge_targets import usage_name
from apis.garden.v1beta1.amounts import PlainUnit
from apis.garden.v1beta1.appliedquota import currency_of
from apis.garden.v1beta1.budget import budget_metrics
from apis.garden.v1beta1.metric_names import COST, canonical_metric, format_of, format_of_limit
from apis.garden.v1beta1.usagereport import HISTORY, LISTS, SUBRESOURCE
from apis.meta.types.quantity import nanos_of
from apis.meta.types.times import month_around
from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from quotaapi.console.calls import path_of
from quotaapi.console.names import canonical, reported_quota

Get = Callable[[str, Mapping[str, str]], Awaitable[Object]]
"""Sends a GET with a path and query parameters, and returns the body. Raises KubeError."""


def usage_path(namespace: str, name: str, *, member_of: str = "") -> str:
    """Returns the path of a quota's report on all projects, or of that for the members of one."""
    if member_of:
        return f"{path_of('appliedquotas', member_of, usage_name(namespace, name))}/{SUBRESOURCE}"
    return f"{path_of('quotas', namespace, name)}/{SUBRESOURCE}"


async def read_report(get: Get, path: str, parameters: Mapping[str, str]) -> Object:
    """Reads all pages of a report, and joins their lists."""
    report = await get(path, parameters)
    # Relative days would move if midnight came between two pages.
    fixed = {name: value for name, value in parameters.items() if name not in ("month", "days")}
    fixed |= {"from": report["from"], "to": report["to"]}
    while token := report.pop("continue", ""):
        page = await get(path, fixed | {"continue": token})
        for name in report.keys() & LISTS:
            report[name] += page[name]
        report["continue"] = page.get("continue", "")
    return report


def applied_in(report: Object) -> list[Object]:
    """Returns the AppliedQuota of each of a report's projects to which the quota still applies."""
    return [
        {"metadata": {"namespace": each["name"]}, "spec": report["spec"], "status": each["applied"]}
        for each in report["projects"]
        if "applied" in each
    ]


def daily_spending(report: Object, metric: str) -> dict[date, int]:
    """Returns what the projects of a report have spent on each of its days, until the day of `asOf`."""
    first = date.fromisoformat(report["from"])
    last = date.fromisoformat(min(report["to"], report["asOf"][: len(report["to"])]))
    days = {first + timedelta(number): 0 for number in range((last - first).days + 1)}
    for span in (span for each in report["projects"] for span in each[HISTORY]):
        start, nanos = date.fromisoformat(span["date"]), nanos_of(span["spent"].get(metric, "0"))
        for day in (start + timedelta(number) for number in range(span["days"])):
            days[day] = days.get(day, 0) + nanos
    return days


@dataclass(frozen=True, slots=True)
class ProjectSpending:
    """The spending of a project on one quota, which is `namespace/name`.

    `overlaps` has the other quotas on which some or all of the same may have been spent. Amounts of a project
    under such quotas must not be added up. `restricted` has the metrics on which the project has a limit or a budget,
    and `sizes` those that are in bytes.
    """

    quota: str
    project: str
    spent: Mapping[str, int]
    overlaps: Sequence[str] = ()
    restricted: frozenset[str] = frozenset()
    sizes: frozenset[str] = frozenset()
    currency: str = ""


def spending_by_project(reports: Iterable[Object]) -> list[ProjectSpending]:
    """Returns a row for each quota and each project that has spent on it, in that order."""
    by_project: dict[str, list[tuple[Object, Object]]] = {}
    for report in reports:
        for project in report["projects"]:
            if project["spent"]:
                by_project.setdefault(project["name"], []).append((report, project))
    rows = (
        ProjectSpending(
            reported_quota(report),
            name,
            {metric: nanos_of(amount) for metric, amount in project["spent"].items()},
            sorted(reported_quota(other) for other, _ in quotas if _may_overlap(report, other)),
            _restricted(project),
            frozenset(size_metrics([project])),
            currency_of(report),
        )
        for name, quotas in by_project.items()
        for report, project in quotas
    )
    return sorted(rows, key=lambda row: (row.quota, row.project))


def total_spending(rows: Sequence[ProjectSpending]) -> Mapping[str, int]:
    """Adds up rows that do not overlap, such as those of one quota.

    Each amount is first rounded as tables show it, so that their columns add up.
    """
    return {
        metric: sum(unit.rounded(row.spent.get(metric, 0)) for row in rows)
        for metric, unit in units_of(rows).items()
    }


def units_of(rows: Sequence[ProjectSpending]) -> dict[str, PlainUnit]:
    """Returns the unit of each metric on which anything was spent, with `cost` first."""
    sizes = {metric for row in rows for metric in row.sizes}
    metrics = sorted({it for row in rows for it in row.spent}, key=lambda it: (it != COST, it))
    currency = rows[0].currency if rows else ""
    return {it: PlainUnit.of(it, in_bytes=it in sizes, currency=currency) for it in metrics}


def spending_table(month: str, rows: Sequence[ProjectSpending]) -> list[list[str]]:
    """Returns a header and the rows for a spreadsheet: a column of plain numbers for each metric."""
    units = units_of(rows).items()
    labels = (f"{metric} {unit.name_over_time}".strip() for metric, unit in units)
    return [
        ["month", "quota", "project", "also counted under", *labels],
        *(
            [
                *(month, row.quota, row.project, " ".join(row.overlaps)),
                *(f"{unit.number(row.spent.get(metric, 0)):f}" for metric, unit in units),
            ]
            for row in rows
        ),
    ]


def main_metrics(rows: Sequence[ProjectSpending]) -> dict[str, PlainUnit]:
    """Returns the columns of a table for people: the cost and the restricted metrics, or else all that were spent."""
    spent, wanted = units_of(rows), {COST}.union(*(row.restricted for row in rows))
    return {metric: unit for metric, unit in spent.items() if metric in wanted} or spent


def months_around(day: date) -> tuple[date, date]:
    """Returns the first days of the months before and after that of a day."""
    first, following = month_around(day)
    return (first - timedelta(1)).replace(day=1), following


def size_metrics(projects: Iterable[Object]) -> set[str]:
    """Returns the metrics that a report's projects have in bytes.

    A name such as `example.com/disk` does not tell, so it counts as a size if its limit or budget is written as one.
    """
    found = set()
    for project in projects:
        budgets = {name: it["hard"] for name, it in budget_metrics(project, "applied").items()}
        for name, amount in (*dict_at(project, "applied", "hard").items(), *budgets.items()):
            if format_of_limit(name, amount) == "BinarySI":
                found.add(canonical(name))
        found.update(name for name in project["spent"] if format_of(name) == "BinarySI")
    return found


def _restricted(project: Object) -> frozenset[str]:
    names = (*dict_at(project, "applied", "hard"), *budget_metrics(project, "applied"))
    return frozenset(filter(None, map(canonical_metric, names)))


def _may_overlap(one: Object, other: Object) -> bool:
    """Reports whether an object can be charged on both quotas. A binding names only one of each scope."""
    selects = one["selectsNamespaces"] or other["selectsNamespaces"]
    return one is not other and (selects or one["scope"] != other["scope"])
