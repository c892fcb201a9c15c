"""Finds what needs attention: limits and budgets near their end, missing totals, and what is not ready."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import chain
from typing import Final

from apis.garden.v1beta1.budget_use import uses_at
from apis.garden.v1beta1.meter_status import clusters_of, ready_condition
from apis.garden.v1beta1.quota import Scope
from apis.garden.v1beta1.secretbindings import quotas_of, secret_of
from apis.meta.types.times import format_rfc3339
from apis.meta.unstructured import dict_at, own_namespace
from apis.meta.values import Object
from quotaapi.console.display import used_limits, why_not_ready
from quotaapi.console.names import full_name, metric_word, quota_name_of
from quotaapi.console.page.models.budgets import SpentBudget

WEEK: Final = timedelta(weeks=1)

_LIMIT_BADGES: Final = {"full": "Used up", "over": "Over limit"}


@dataclass(frozen=True, slots=True)
class Shortage:
    """A limit or budget near its end. `project` is empty if all projects share it.

    `runs_out` is the time at which a budget will be spent, in RFC 3339, or "".
    """

    quota: str
    project: str
    text: str
    level: str
    badge: str
    percent: int
    runs_out: str = ""


@dataclass(frozen=True, slots=True)
class MissingTotal:
    """A binding that lacks the total which the other bindings of its account name. Both are `namespace/name`."""

    project: str
    binding: str
    account: str
    total: str


def of_quotas(quotas: Iterable[Object], usages: Iterable[Object], now: datetime) -> list[Shortage]:
    """Returns the shortages of shared quotas and of the projects' shares, the most urgent first."""
    by_name, found = {full_name(quota): quota for quota in quotas}, list[Shortage]()
    for name, quota in by_name.items():
        if quota["spec"]["scope"] != Scope.PROJECT:
            status = {**dict_at(quota, "status"), "hard": dict_at(quota, "spec", "metrics")}
            found += _shortages(name, "", quota, status, now)
    for usage in usages:
        name = quota_name_of(usage)
        if name in by_name and by_name[name]["spec"]["scope"] == Scope.PROJECT:
            found += _shortages(name, own_namespace(usage), by_name[name], usage["status"], now)
    return sorted(found, key=_urgency)


def of_applied(applied: Iterable[Object], now: datetime) -> list[Shortage]:
    """Returns the shortages of AppliedQuotas, the most urgent first."""
    found = (_shortages(quota_name_of(it), "", it, it["status"], now) for it in applied)
    return sorted(chain.from_iterable(found), key=_urgency)


def missing_totals(bindings: Iterable[Object], quotas: Iterable[Object]) -> list[MissingTotal]:
    """Returns the bindings through which a project can use an account beyond its total, if that is one of `quotas`."""
    quotas = list(quotas)
    known = set(map(full_name, quotas))
    totals = {full_name(it) for it in quotas if it["spec"]["scope"] == Scope.SECRET}
    usual: defaultdict[str, Counter[str]] = defaultdict(Counter)
    lacking = []
    for binding in bindings:
        account, named = "/".join(secret_of(binding)), set(map("/".join, quotas_of(binding)))
        usual[account].update(named & totals)
        # A quota that the visitor cannot see may be a total.
        if named <= known - totals and "deletionTimestamp" not in binding["metadata"]:
            lacking.append((own_namespace(binding), binding["metadata"]["name"], account))
    return [
        MissingTotal(project, name, account, usual[account].most_common(1)[0][0])
        for project, name, account in sorted(lacking)
        if usual[account]
    ]


def not_ready(quotas: Iterable[Object], meters: Iterable[Object]) -> Iterator[tuple[str, str, str]]:
    """Yields the kind, the name and the reason for each quota or Meter that is not in force."""
    for quota in quotas:
        if reason := why_not_ready(quota):
            yield "Quota", full_name(quota), reason
    for meter in meters:
        name = meter["metadata"]["name"]
        if not clusters_of(meter):
            yield "Meter", name, "no meter runs yet, so nothing is counted"
        for cluster in clusters_of(meter):
            if (condition := ready_condition(cluster)).get("status") != "True":
                yield (
                    "Meter",
                    f"{name} in {cluster['name']}",
                    condition.get("message") or "no report yet",
                )


def _shortages(
    name: str, project: str, quota: Object, status: Object, now: datetime
) -> Iterator[Shortage]:
    """Yields the fullest limit of one ledger if it is near its end, and each such budget."""
    if limits := [it for it in used_limits(status, quota["spec"]) if it.level != "ok"]:
        limit = max(limits, key=lambda it: (it.level == "over", it.percent))
        badge = _LIMIT_BADGES.get(limit.level, f"{limit.percent}%")
        text = f"{metric_word(limit.metric)}: {limit.used} of {limit.hard}"
        yield Shortage(name, project, text, limit.level, badge, limit.percent)
    for use in uses_at(dict_at(status, "budget"), now):
        budget = SpentBudget(quota, use, now)
        text = f"{metric_word(use.name)} budget: {budget.spent} of {budget.hard}{budget.unit}"
        if use.is_exhausted:
            yield Shortage(name, project, text, "over", "Budget spent", use.percent)
        elif budget.level != "ok" or (use.runs_out is not None and use.runs_out < now + WEEK):
            runs_out = format_rfc3339(use.runs_out) if use.runs_out else ""
            yield Shortage(name, project, text, "near", "Budget low", use.percent, runs_out)


def _urgency(it: Shortage) -> tuple[int, str, int, str, str]:
    """Returns the sort key. A budget that will run out comes before a limit that may never be reached."""
    level = ("over", "full", "near").index(it.level)
    return level, it.runs_out or "never", -it.percent, it.quota, it.project
