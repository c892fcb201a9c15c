"""Reads who uses and spends how much under many quotas: projects, and their objects by workload, label or creator.

The server adds up the objects of one quota, and quotas overlap. So each project's objects are taken only from the quotas
that `project_totals` found to cover it. A quota that covers all of its projects takes one read, and any other takes one
for each project that it covers.
"""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime
from typing import Final

from apis.garden.v1beta1.metric_names import COST, measured
from apis.garden.v1beta1.usagereport import GROUPS, WORKLOAD
from apis.meta.types.times import next_month, parse_rfc3339
from quotaapi.console.charged import nanos_by_metric
from quotaapi.console.names import reported_quota
from quotaapi.console.page.models.columns import main_measure
from quotaapi.console.page.visit import Visit
from quotaapi.console.periods import HOURS_PER_MONTH
from quotaapi.console.project_totals import ProjectTotal, project_totals
from quotaapi.console.reader import QuotaKey
from quotaapi.console.reads import MAX_REPORTS, ReportsRead

MAX_GROUPS: Final = 1000
"""The most groups that are taken from one report."""
_RANKED: Final = 5
_HEADLINE: Final = ("gpu", "cpu", "memory", "requests.storage", "pods")


@dataclass(frozen=True, slots=True)
class Consumers:
    """The projects of some quotas, with their spending of the month until `now`.

    `sources` has the reads that count each object once: a report's path, and one project or "" for all.
    Unless this is `complete`, some quotas could not be read.
    """

    projects: Sequence[ProjectTotal]
    sources: Sequence[tuple[str, str]]
    now: datetime
    complete: bool

    @property
    def measure(self) -> str:
        return main_measure(each.charged for each in self.projects)


@dataclass(slots=True)
class Group:
    """The objects that share a workload, a creator or a label's value. `name` is empty for those without one."""

    name: str
    count: int = 0
    charged: Counter[str] = field(default_factory=Counter)


@dataclass(frozen=True, slots=True)
class Summary:
    """The sums of a start page, in nanos. Money is this month's, and `forecast` assumes the present `rate`.

    `projects` are ranked by their spending if there is any, and otherwise, like `workloads`, by `measure`.
    """

    spent: int
    rate: int
    forecast: int
    charged: Mapping[str, int]
    measure: str
    projects: Mapping[str, int]
    workloads: Mapping[str, int]
    exact: bool
    observing: bool

    @property
    def monthly(self) -> int:
        return self.rate * HOURS_PER_MONTH


async def server_day(visit: Visit, paths: tuple[str, ...]) -> date:
    """Returns the day on the server's clock, which decides when a month ends. `paths` are those of any reports."""
    least = ("include", "requests"), ("limit", "1")
    found = (await visit.fetch(ReportsRead(visit.visitor, paths[:1], least, past=True))).items
    return date.fromisoformat(found[0]["to"]) if found else visit.clock().date()


async def read(visit: Visit, paths: Mapping[QuotaKey, str], project: str = "") -> Consumers:
    """Reads the projects of the reports at `paths`, or only one. Raises KubeError."""
    every = tuple(paths.values())
    month = f"{await server_day(visit, every):%Y-%m}"
    asked = ("include", "projects"), ("project", project), ("month", month)
    found = await visit.fetch(ReportsRead(visit.visitor, every, asked))
    totals, covered = project_totals(found.items), defaultdict(list)
    for total in totals:
        for quota in total.covering:
            covered[quota].append(total.name)
    path_of, sources = {"/".join(key): path for key, path in paths.items()}, []
    for report in found.items:
        quota = reported_quota(report)
        is_whole = len(covered[quota]) == sum(bool(it["charged"]) for it in report["projects"]) > 0
        sources += [(path_of[quota], it) for it in ([project] if is_whole else covered[quota])]
    now = max((parse_rfc3339(it["asOf"]) for it in found.items), default=visit.clock())
    complete = len(found.items) == len(paths)
    return Consumers(totals, sources, now, complete)


async def groups(
    visit: Visit, consumers: Consumers, by: str, metric: str, limit: int = MAX_GROUPS
) -> tuple[list[Group], bool]:
    """Returns the groups for a `groupBy`, and whether none was cut off. Each report gives its `limit` largest by `metric`."""
    found: dict[str, Group] = {}
    complete = consumers.complete and len(consumers.sources) <= MAX_REPORTS
    for path, project in consumers.sources[:MAX_REPORTS]:
        asked = {"groupBy": by, "sortBy": metric, "limit": str(limit), "project": project}
        listing = await visit.fetch(ReportsRead(visit.visitor, (path,), (*asked.items(),)))
        complete &= listing.complete
        for item in (item for report in listing.items for item in report[GROUPS]):
            group = found.setdefault(item["name"], Group(item["name"]))
            group.count += item["count"]
            group.charged.update(nanos_by_metric(item["charged"]))
    return list(found.values()), complete


async def summary(visit: Visit, consumers: Consumers, *, observing: bool = False) -> Summary:
    """Adds up the projects, and reads their largest workloads. `observing` says that nothing is limited. Raises KubeError."""
    projects, measure, now = consumers.projects, consumers.measure, consumers.now
    spending = {each.name: each.spent.get(COST, 0) for each in projects}
    spent, rate = sum(spending.values()), sum(each.rate.get(COST, 0) for each in projects)
    if observing and spent < rate * 24:
        spent = 0  # The counting has just begun, so only the rate tells anything.
    sizes = {each.name: measured(each.charged, measure) for each in projects}
    charged = {it: sum(measured(each.charged, it) for each in projects) for it in _HEADLINE}
    workloads, _ = await groups(visit, consumers, WORKLOAD, measure, _RANKED + 1)
    return Summary(
        spent,
        rate,
        spent + rate * int((next_month(now) - now).total_seconds()) // 3600,
        {metric: nanos for metric, nanos in charged.items() if nanos},
        measure,
        _largest(spending if spent else sizes),
        _largest({it.name: measured(it.charged, measure) for it in workloads if it.name}),
        consumers.complete and all(each.exact and each.spent_is_exact for each in projects),
        observing,
    )


def _largest(amounts: Mapping[str, int]) -> dict[str, int]:
    return dict((+Counter(amounts)).most_common(_RANKED))
