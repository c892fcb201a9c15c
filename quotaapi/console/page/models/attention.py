"""Finds what needs attention: limits and budgets near their end, missing totals, and what is not ready."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Final

from apis.garden.v1beta1.amounts import metric_title
from apis.garden.v1beta1.common import enforced_condition
from apis.garden.v1beta1.meter_status import clusters_of, ready_condition
from apis.garden.v1beta1.quota import Scope
from apis.garden.v1beta1.secretbindings import quotas_of, secret_of
from apis.meta.types.times import format_rfc3339
from apis.meta.unstructured import own_namespace, text_at
from apis.meta.values import Object
from quotaapi.console.display import unenforced
from quotaapi.console.limits import applied_budgets, applied_limits
from quotaapi.console.names import full_name

WEEK: Final = timedelta(weeks=1)

_LIMIT_BADGES: Final = {"full": "Used up", "over": "Over limit"}


@dataclass(frozen=True, slots=True)
class RunningOut:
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


@dataclass(frozen=True, slots=True)
class Doubt:
    """A quota or a Meter, the address of its page, and why a limit may not be in force."""

    name: str
    link: str
    why: str
    is_certain: bool = False


def running_out(applied: Iterable[Object], now: datetime) -> list[RunningOut]:
    """Returns what is near its end in the AppliedQuotas, the most urgent first."""
    return sorted((it for quota in applied for it in _near_end(quota, now)), key=_urgency)


def missing_totals(bindings: Iterable[Object], quotas: Iterable[Object]) -> list[MissingTotal]:
    """Returns the bindings through which a project can use an account beyond its total, if that is one of `quotas`."""
    quotas = list(quotas)
    known = set(map(full_name, quotas))
    totals = {full_name(it) for it in quotas if it["spec"]["scope"] == Scope.SECRET}
    usual: defaultdict[str, Counter[str]] = defaultdict(Counter)
    lacking = []
    for binding in bindings:
        account = "/".join(secret_of(binding))
        named = set(map("/".join, quotas_of(binding)))
        usual[account].update(named & totals)
        # A quota that the visitor cannot see may be a total.
        if named <= known - totals and "deletionTimestamp" not in binding["metadata"]:
            lacking.append((own_namespace(binding), binding["metadata"]["name"], account))
    return [
        MissingTotal(project, name, account, usual[account].most_common(1)[0][0])
        for project, name, account in sorted(lacking)
        if usual[account]
    ]


def not_ready(quotas: Iterable[Object], meters: Iterable[Object]) -> Iterator[Doubt]:
    """Yields each quota that is not enforced or may not be, and each Meter that is not ready."""
    quotas = list(quotas)
    failing = dict(
        unenforced(it for it in quotas if text_at(enforced_condition(it), "status") == "False")
    )
    for name, why in unenforced(quotas):
        yield Doubt(name, f"/quotas/{name}", f"It {why}.", is_certain=name in failing)
    for meter in meters:
        name = meter["metadata"]["name"]
        clusters = clusters_of(meter)
        if not clusters:
            yield Doubt(
                f"Meter {name}", f"/meters/{name}", "No meter runs yet, so nothing is counted."
            )
        for cluster in clusters:
            if (condition := ready_condition(cluster)).get("status") != "True":
                place = f" in {cluster['name']}" if len(clusters) > 1 else ""
                why = condition.get("message") or "No report yet."
                yield Doubt(f"Meter {name}{place}", f"/meters/{name}", why)


def _near_end(quota: Object, now: datetime) -> Iterator[RunningOut]:
    """Yields the fullest limit of an AppliedQuota if it is near its end, and each such budget."""
    if limits := [it for it in applied_limits([quota]) if it.level != "ok"]:
        limit = max(limits, key=lambda it: (it.level == "over", it.percent))
        badge = _LIMIT_BADGES.get(limit.level, f"{limit.percent}%")
        text = f"{metric_title(limit.name, quota['status']['hard'])}: {limit.used} of {limit.hard}{limit.unit}"
        yield RunningOut(limit.quota_name, limit.project, text, limit.level, badge, limit.percent)
    for it in applied_budgets([quota], now):
        text = f"{metric_title(it.name, before='budget')}: {it.spent} of {it.hard}{it.unit}"
        end = it.use.runs_out
        if it.use.is_exhausted:
            yield RunningOut(it.quota_name, it.project, text, "over", "Budget spent", it.percent)
        elif it.level != "ok" or (end is not None and end < now + WEEK):
            runs_out = format_rfc3339(end) if end else ""
            yield RunningOut(
                it.quota_name, it.project, text, "near", "Budget low", it.percent, runs_out
            )


def _urgency(it: RunningOut) -> tuple[int, str, int, str, str]:
    """Returns the sort key. A budget that will run out comes before a limit that may never be reached."""
    level = ("over", "full", "near").index(it.level)
    return level, it.runs_out or "never", -it.percent, it.quota, it.project
