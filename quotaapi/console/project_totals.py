"""Adds up what a project is charged and has spent under several quotas, and counts nothing twice.

A quota's sum covers the project's bindings that name the quota, or everything if the quota has a selector. So the sums
of quotas without a common binding can be added. Each such choice of quotas is a lower bound, and it is exact if it
covers all bindings. A quota with a selector is a choice by itself, so a child is never added to its parent.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from apis.garden.v1beta1.amounts import metric_noun
from apis.garden.v1beta1.quota import SCOPES, Scope
from apis.meta.unstructured import list_at
from apis.meta.values import Object
from quotaapi.console.charged import nanos_by_metric
from quotaapi.console.limits import applied_budgets, applied_limits
from quotaapi.console.names import reported_quota
from quotaapi.console.usage_reports import applied_in


@dataclass(frozen=True, slots=True)
class ProjectTotal:
    """The sums of a project, in nanos. Unless they are `exact`, they are lower bounds.

    `spent_is_exact` also considers that quotas may have counted different days: one is new, or no longer applies.
    `charged` leaves out what pods request inside the project's clusters, since their machines are charged already.
    `fullest` has the per cent and the name of the limit or budget that is nearest to its end. The name says if it is shared.
    `rate` is what it spends now. Together, the quotas in `covering` count as many of its objects as possible, and none twice.
    """

    name: str
    quotas: Sequence[str]
    charged: Mapping[str, int]
    spent: Mapping[str, int]
    exact: bool = True
    fullest: tuple[int, str] = (0, "")
    spent_is_exact: bool = True
    rate: Mapping[str, int] = field(default_factory=dict)
    covering: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class _Share:
    """A project's entry in the report of one quota."""

    report: Object
    entry: Object

    @property
    def selects(self) -> bool:
        return bool(self.report["selectsNamespaces"])

    @property
    def bindings(self) -> set[str]:
        return set(list_at(self.entry, "applied", "bindings"))

    def percents(self) -> Iterator[tuple[int, str]]:
        applied = applied_in(self.report | {"projects": [self.entry]})
        shared = "" if self.report["scope"] == Scope.PROJECT else ", shared"
        for limit in applied_limits(applied):
            yield limit.percent, metric_noun(limit.name).rpartition("/")[2] + shared
        for budget in applied_budgets(applied):
            yield budget.percent, metric_noun(budget.name, before="budget") + shared

    def overlaps(self, other: "_Share") -> bool:
        if self.bindings and other.bindings:
            return not self.bindings.isdisjoint(other.bindings)
        # One of the quotas applied only in the past. A binding names one quota of each scope.
        return bool(self.report["scope"] != other.report["scope"])


def project_totals(reports: Iterable[Object]) -> list[ProjectTotal]:
    """Returns the totals of all projects in the UsageReports, by name. A quota may be reported more than once."""
    shares: defaultdict[str, dict[str, _Share]] = defaultdict(dict)
    for report in reports:
        quota = reported_quota(report)
        for entry in report["projects"]:
            shares[entry["name"]][quota] = _Share(report, entry)
    return [_total(name, shares[name]) for name in sorted(shares)]


def _total(name: str, by_quota: Mapping[str, _Share]) -> ProjectTotal:
    shares = list(by_quota.values())
    bound = list(_disjoint_choices([each for each in shares if not each.selects]))
    whole = [[each] for each in shares if each.selects]
    charged = _largest([*bound, *whole], "charged")
    if charged["shoots"]:
        inside = _largest(bound, "charged")
        charged -= Counter({it: inside[it] for it in inside if it.startswith("requests.")})
    exact = bool(whole) or any(_bindings(choice) == _bindings(shares) for choice in bound)
    spent = _largest([*bound, *whole], "spent")
    all_apply = all("applied" in each.entry for each in shares if each.entry["spent"])
    sums = [_largest([choice], "spent") for choice in (*bound, *whole)]
    all_agree = all(each == spent for each in sums if each)
    return ProjectTotal(
        name,
        sorted(quota for quota, share in by_quota.items() if "applied" in share.entry),
        charged,
        spent,
        exact,
        max((it for each in shares for it in each.percents()), default=(0, "")),
        exact and (all_agree or (all_apply and any(_has_all(each, spent) for each in sums))),
        _largest([*bound, *whole], "rate"),
        [
            reported_quota(it.report)
            for it in max((*bound, *whole), key=_reach)
            if it.entry["charged"]
        ],
    )


def _reach(choice: Sequence[_Share]) -> tuple[bool, int, int]:
    """Ranks a choice by how much of the project it counts. Among equals, quotas of many projects take fewer reads."""
    applying = [each for each in choice if "applied" in each.entry]
    projects = max((len(each.report["projects"]) for each in applying), default=0)
    return any(each.selects for each in applying), len(_bindings(applying)), projects


def _has_all(part: Counter[str], spent: Counter[str]) -> bool:
    """Reports whether `part` has all that was spent, within a thousandth: reports are read one after the other."""
    return all(part[metric] * 1000 >= nanos * 999 for metric, nanos in spent.items())


def _disjoint_choices(shares: Sequence[_Share]) -> Iterator[list[_Share]]:
    """Yields, for each scope, its quotas and then the others that overlap with none."""
    for scope in SCOPES:
        chosen = [each for each in shares if each.report["scope"] == scope]
        for each in shares:
            if each.report["scope"] != scope and not any(map(each.overlaps, chosen)):
                chosen.append(each)
        yield chosen


def _largest(choices: Iterable[Sequence[_Share]], key: str) -> Counter[str]:
    """Returns the largest sum of any choice, for each metric."""
    largest = Counter[str]()
    for choice in choices:
        largest |= sum(
            (Counter(nanos_by_metric(it.entry.get(key, {}))) for it in choice), Counter[str]()
        )
    return largest


def _bindings(shares: Iterable[_Share]) -> set[str]:
    return {name for each in shares for name in each.bindings}
