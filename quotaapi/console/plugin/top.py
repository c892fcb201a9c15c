"""Reads the usage of objects, of groups of objects, and of namespaces, for `kubectl quota top`."""

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Final

from apis.garden.v1beta1.amounts import PlainUnit
from apis.garden.v1beta1.appliedquota import currency_of
from apis.garden.v1beta1.bill import GROUPS
from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.metric_names import COST, canonical_metric, format_of
from apis.garden.v1beta1.quota import parent_of
from apis.garden.v1beta1.usagereport import LABEL_PREFIX
from apis.meta.types.quantity import text_of
from apis.meta.unstructured import own_namespace
from apis.meta.values import Object
from quotaapi.console import reader
from quotaapi.console.allowances import bindings_of
from quotaapi.console.bill_values import Amounts, Bill
from quotaapi.console.bills import BillQuery
from quotaapi.console.calls import ConsoleError, if_allowed
from quotaapi.console.charged import CLAIM, CLUSTER, ChargedObject, of_report_item
from quotaapi.console.limits import applied_limits
from quotaapi.console.names import key_of, metric_named, metric_word, quota_name_of
from quotaapi.console.periods import DayRange
from quotaapi.console.plugin.overview import elsewhere, place, warn_of_unenforced
from quotaapi.console.plugin.ranking import NAME, Consumer, Ranking, leading
from quotaapi.console.plugin.scope import (
    Choice,
    charged_here,
    chosen_bills,
    chosen_quotas,
    warn_of_unread,
)
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.view import note
from quotaapi.console.usage_reports import applied_in, usage_path

OBJECT: Final = "object"
"""The value of `--by` that groups nothing."""

_PROJECTS: Final = {"include": "projects"}


@dataclass(frozen=True, slots=True)
class Largest:
    """Asks the server for the first `limit` objects or groups, sorted by the word `sort_by` if that is set."""

    by: str
    sort_by: str
    limit: int

    async def read(self, session: Session, path: str) -> list[Ranking]:
        """Returns the tables of the UsageReport at `path`. Raises KubeError."""
        sums = await session.read(path, _PROJECTS)
        word = self.sort_by or leading(it for each in sums["projects"] for it in each["charged"])
        asked = {"limit": str(self.limit), "sortBy": canonical_metric(metric_named(word)) or ""}
        asked |= {"include": "objects"} if self.by == OBJECT else {"groupBy": self.by}
        report = await session.read(path, asked)
        name = quota_name_of(report)
        applied = applied_in(sums)
        if "continue" in report:
            note(f"These are the first {self.limit} of {name}. --limit shows more.")
        if self.by == OBJECT:
            tables = of_objects([*map(of_report_item, report["objects"])], session.namespace)
            return [replace(it, applied=applied) for it in tables]
        groups = [
            Consumer(
                it["name"] or "<none>",
                it["charged"],
                {"quota": name, **it},
                {"Count": str(it["count"])},
            )
            for it in report[GROUPS]
        ]
        return [Ranking(self.by.removeprefix(LABEL_PREFIX), groups, applied=applied)]


async def read_largest(session: Session, only: Choice, largest: Largest) -> list[Ranking]:
    """Reads `only` the chosen quotas, or those that are in the session's namespace or apply to it.

    Each quota has tables of its own, since several may count the same objects. A child is part of its parent's.
    """
    quotas = await chosen_quotas(session, only) or ()
    applied = [] if only else await _applied(session)
    warn_of_unenforced([*applied, *quotas])
    paths = _covering(applied) or _paths(applied)
    keys = set(map(key_of, quotas))
    paths |= {key_of(it): usage_path(*key_of(it)) for it in quotas if parent_of(it) not in keys}
    if not paths:
        raise ConsoleError(
            f"--by needs a quota, and you see none in {place(session)}. {elsewhere(session)}"
        )
    return [
        replace(ranking, title="/".join(quota))
        for quota, path in paths.items()
        for ranking in await largest.read(session, path)
        if ranking.consumers
    ]


async def _applied(session: Session) -> list[Object]:
    return (await if_allowed(session.list("appliedquotas")) or []) if session.namespace else []


def _paths(applied: Iterable[Object]) -> dict[reader.QuotaKey, str]:
    return {quota_of(it): usage_path(*quota_of(it), member_of=own_namespace(it)) for it in applied}


def _covering(applied: Iterable[Object]) -> dict[reader.QuotaKey, str]:
    """Returns the path of one report that has all of the namespace's objects: that of any quota that selects it."""
    return _paths([it for it in applied if not bindings_of(it)][:1])


async def read_rankings(session: Session, only: Choice, largest: Largest) -> list[Ranking]:
    """Reads the objects in the session's namespace, and the namespaces under its quotas or under `only` the chosen ones.

    For all namespaces, it also reads those without a quota.

    Only the `largest` objects are read. If they are sorted by name, or no quota selects the namespace, all are.
    """
    quotas = await chosen_quotas(session, only)
    applied = [] if only else await _applied(session)
    rankings = None
    if not only and (session.namespace or quotas is None):
        rankings = await _objects_here(session, applied, largest)
    bills = await _present_bills(session, only) if quotas or session.everywhere else []
    if quotas is None and rankings is None and not bills:
        raise ConsoleError(f"You may not see usage in {place(session)}. {elsewhere(session)}")
    warn_of_unenforced([*applied, *(quotas or ())])
    by_quota = await reader.projects_of(session, quotas or ())
    warn_of_unread(quotas or (), by_quota)
    namespaces = of_namespaces(bills, [entry for found in by_quota.values() for entry in found])
    here = (replace(ranking, applied=applied) for ranking in rankings or ())
    return [ranking for ranking in (*here, namespaces) if ranking.consumers]


async def _present_bills(session: Session, only: Choice) -> list[Bill]:
    """Returns the bills of today, which are the shortest that include the present usage."""
    today = session.clock().date()
    bills = await chosen_bills(session, only, BillQuery(DayRange(today, today)))
    if bills and bills[0].today != today:
        today = bills[0].today
        bills = await chosen_bills(session, only, BillQuery(DayRange(today, today)))
    return bills


async def _objects_here(
    session: Session, applied: Sequence[Object], largest: Largest
) -> list[Ranking] | None:
    if largest.sort_by != NAME:
        for path in _covering(applied).values():
            return await largest.read(session, path)
    objects = await charged_here(session)
    return None if objects is None else of_objects(objects, session.namespace)


def of_objects(objects: Sequence[ChargedObject], here: str) -> list[Ranking]:
    """Returns a table for each kind, since kinds have different metrics."""
    rankings = []
    for kind in sorted({each.kind for each in objects}, key=lambda it: (it != CLUSTER, it)):
        group = [each for each in objects if each.kind == kind]
        several = len({each.in_cluster for each in group}) > 1
        consumers = [
            Consumer(
                each.name_from(here)
                if kind in (CLUSTER, CLAIM)
                else f"{kind}/{each.name_from(here)}",
                # A column that says 1 for every cluster would only take room.
                {name: text for name, text in each.item["charged"].items() if name != "shoots"},
                each.item,
                {"In cluster": each.in_cluster if several else "", "State": each.not_running},
            )
            for each in group
        ]
        rankings.append(Ranking(kind if kind in (CLUSTER, CLAIM) else "object", consumers))
    return rankings


def of_namespaces(bills: Sequence[Bill], applied: Sequence[Object]) -> Ranking:
    """Returns a table of the present usage in the bills. The AppliedQuotas tell which limits are exceeded.

    Bills that agree about a namespace share a row. Quotas with bindings may each count a different part of a
    namespace, which then has a row for each of them.
    """
    limits = applied_limits(applied)
    sizes = {limit.metric for limit in limits if limit.limit.format == "BinarySI"}
    over = defaultdict[str, set[str]](set)
    for limit in limits:
        if limit.level == "over":
            over[own_namespace(limit.quota)].add(limit.metric)
    distinct = {
        (row.name, *sorted(row.charged.items())): (bill.quota, row)
        for bill in bills
        for row in bill.in_use
        if row.charged
    }
    rows_of_namespace = Counter(row.name for _, row in distinct.values())
    consumers = []
    for quota, row in distinct.values():
        charged = _quantities(row.charged, sizes)
        value = {
            "namespace": row.name,
            "quotas": list(row.quotas) or ([quota] if quota else []),
            "charged": charged,
            "running": _quantities(row.running, sizes),
            "pending": _quantities(row.pending, sizes),
        }
        # Beyond a shared limit, only those who use the metric are part of the excess.
        exceeded = ",".join(sorted(map(metric_word, over[row.name] & charged.keys())))
        cells = {"Quota": quota if rows_of_namespace[row.name] > 1 else "", "Over": exceeded}
        consumers.append(Consumer(row.name, charged, value, cells))
    currency = bills[0].currency if bills else ""
    return Ranking("namespace", consumers, applied=applied, currency=currency)


def _quantities(amounts: Amounts, sizes: set[str]) -> dict[str, str]:
    return {
        metric: text_of(nanos, "BinarySI" if metric in sizes else format_of(metric))
        for metric, nanos in amounts.items()
    }


def note_missing_label(by: str, rankings: Sequence[Ranking]) -> None:
    """Explains tables by a label that no object has. Most likely no Meter keeps it."""
    groups = (each.value for it in rankings for each in it.consumers)
    if by.startswith(LABEL_PREFIX) and not any(each["name"] for each in groups):
        key = by.removeprefix(LABEL_PREFIX)
        note(f"No object shows the label {key}. A Meter keeps only those in its spec.labels.")


def note_currency(rankings: Sequence[Ranking]) -> None:
    """Names the unit of `cost` after the tables. Their headings stay single words, for scripts."""
    for ranking in rankings:
        currency = ranking.currency or currency_of(*ranking.applied)
        if currency and COST in ranking.metrics():
            note(f"The cost is in {PlainUnit.of(COST, currency=currency).name}.")
            return
