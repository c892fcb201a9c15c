"""Reads UsageReports, and finds usage and history in them.

Amounts are nanos of a metric times hours, so sums are exact.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping
from datetime import date, timedelta

from admission.quota.charge_targets import usage_name
from apis.garden.v1beta1.budget import budget_metrics
from apis.garden.v1beta1.metric_names import format_of, format_of_limit
from apis.garden.v1beta1.usagereport import HISTORY, LISTS, SUBRESOURCE
from apis.meta.types.quantity import nanos_of
from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from quotaapi.console.calls import path_of
from quotaapi.console.names import canonical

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
    while token := report.pop("continue", ""):
        page = await get(path, {**parameters, "continue": token})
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
