"""Finds and ranks the issues that need a user's attention.

Issues concern budgets, limits, enforcement, quota requests or objects that expire soon. Each function yields
the items from one of these sources, and `shortlist` picks the few that are shown on a start page.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import IntEnum, StrEnum, auto
from typing import Final
from urllib.parse import urlencode

from apis.garden.v1beta1.amounts import metric_title
from apis.garden.v1beta1.common import CANNOT_EVICT, QUOTA_ONLY_WARNS, enforced_condition
from apis.garden.v1beta1.meter_status import clusters_of, ready_condition
from apis.garden.v1beta1.quota import Scope
from apis.garden.v1beta1.quotarequest import is_granted
from apis.garden.v1beta1.quotarequest_conditions import PENDING
from apis.garden.v1beta1.secretbindings import quotas_of, secret_of
from apis.garden.v1beta1.wire.meter import RawMeter
from apis.garden.v1beta1.wire.quota import RawAnyQuota, RawQuota
from apis.garden.v1beta1.wire.quotarequest import RawQuotaRequest
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from apis.meta.unstructured import own_namespace
from apis.meta.values import Object
from quotaapi.console.charged import ChargedObject
from quotaapi.console.display import why_not_enforced
from quotaapi.console.grant_effects import more_text
from quotaapi.console.limits import (
    AppliedBudget,
    AppliedLimit,
    applied_budgets,
    applied_limits,
    hard_limits,
)
from quotaapi.console.names import full_name, quota_name_of

WEEK: Final = timedelta(weeks=1)
SHORTLIST_SIZE: Final = 6
MAX_LISTED: Final = 100

_MAX_WITH_ONE_CAUSE: Final = 2
"""If more than this many quotas aren't enforced for the same reason, they are merged into one item."""


class Topic(StrEnum):
    """The category of an item that needs attention. The values are used as the titles of the filters."""

    BUDGETS = "Budgets"
    LIMITS = "Limits"
    REQUESTS = "Requests"
    ENFORCEMENT = "Enforcement"
    EXPIRING = "Expiring"


class Rank(IntEnum):
    """The urgency of an item that needs attention, from most to least urgent."""

    BUDGET_SPENT = auto()
    OVER_LIMIT = auto()
    NOT_ENFORCED = auto()
    BUDGET_RUNS_OUT = auto()
    REQUEST = auto()
    LIMIT_REACHED = auto()
    EXPIRES = auto()
    IN_DOUBT = auto()
    NEAR_LIMIT = auto()
    ONLY_WARNS = auto()

    @property
    def level(self) -> str:
        """The CSS class of the item's badge."""
        if self in (Rank.REQUEST, Rank.ONLY_WARNS):
            return "info"
        return "over" if self <= Rank.NOT_ENFORCED or self is Rank.LIMIT_REACHED else "near"


@dataclass(frozen=True, slots=True)
class Item:
    """An issue that needs the user's attention.

    * `subject` names the object that has the issue, such as a quota or a namespace.
    * `link` is the address of that object's detail page. Only administrators can open the detail page of a
      quota or a Meter.
    * `time` is an optional RFC 3339 timestamp, which is shown after `text`.
    * `remedy` is an optional link to a page where the problem can be solved, as (text, address).
    """

    topic: Topic
    rank: Rank
    badge: str
    subject: str
    link: str
    text: str
    time: str = ""
    percent: int = 0
    remedy: tuple[str, str] | None = None


def ranked(items: Iterable[Item]) -> list[Item]:
    """Sorts items by urgency. Items of the same rank are sorted by earliest time, and then by highest usage."""
    return sorted(items, key=lambda item: (item.rank, item.time, -item.percent, item.subject))


def shortlist(items: Sequence[Item]) -> list[Item]:
    """Picks the few items to show on a start page. `items` must be sorted by urgency.

    First, it picks the most urgent item of each topic, so that one topic can't crowd out the others. Minor
    issues, such as a limit that is nearly reached, don't qualify for this. It then fills the list with the
    most urgent of the remaining items.
    """
    firsts: dict[Topic, int] = {}
    for index, item in enumerate(items):
        if item.rank <= Rank.EXPIRES:
            firsts.setdefault(item.topic, index)
    candidates = dict.fromkeys((*firsts.values(), *range(len(items))))
    return [items[index] for index in sorted(list(candidates)[:SHORTLIST_SIZE])]


def shortages(
    applied: Iterable[RawAnyQuota], now: datetime, *, of_one: bool = False
) -> Iterator[Item]:
    """Yields items for limits that are nearly reached and for budgets that are running out.

    For each Quota or AppliedQuota, only the limit with the highest usage is reported. An item is normally
    named after its namespace. Set `of_one` if all quotas belong to the same namespace. The items are then
    named after their quotas instead.
    """
    for quota in applied:
        if limits := [limit for limit in applied_limits([quota]) if limit.level != "ok"]:
            fullest = max(limits, key=lambda limit: (limit.level == "over", limit.percent))
            yield _limit_item(fullest, of_one)
        for budget in applied_budgets([quota], now):
            end = budget.use.runs_out
            if budget.falls_short or budget.level != "ok" or (end and end < now + WEEK):
                yield _budget_item(budget, of_one)


def request_items(
    requests: Iterable[RawQuotaRequest], now: datetime, currency: str
) -> Iterator[Item]:
    """Yields the QuotaRequests that are waiting for a decision, and the grants that end within a week."""
    for request in requests:
        name = full_name(request)
        link = f"/requests/{name}"
        until = request["status"].get("granted", {}).get("expirationTime", "")
        if request["status"]["phase"] == PENDING:
            text = f"{more_text(request['spec'], currency)}, requested"
            created = request["metadata"]["creationTimestamp"]
            yield Item(Topic.REQUESTS, Rank.REQUEST, "Request", name, link, text, created)
        elif is_granted(request) and until and parse_rfc3339(until) < now + WEEK:
            text = f"{more_text(request['status']['granted'], currency)}, ends"
            yield Item(Topic.EXPIRING, Rank.EXPIRES, "Grant ends", name, link, text, until)


def expiring_items(objects: Iterable[ChargedObject], now: datetime) -> Iterator[Item]:
    """Yields the clusters and claims that expire within a week."""
    for found in objects:
        if found.expires_before(now + WEEK):
            link = found.link or f"/namespaces/{found.namespace}"
            owner = f" by {found.owner}" if found.owner else ""
            text = f"{found.type} in {found.namespace}{owner}, expires"
            yield Item(
                Topic.EXPIRING, Rank.EXPIRES, "Expires", found.name, link, text, found.expires
            )


def missing_totals(
    bindings: Iterable[Object], quotas: Sequence[RawQuota], *, may_bind: bool
) -> Iterator[Item]:
    """Yields an item for each binding that bypasses the overall limit of its cloud account.

    A binding gives a namespace access to a cloud account, and lists the quotas that limit its use. A quota
    with `scope: secret` limits the account as a whole. A binding is reported if it lists no such quota,
    although other bindings for the same account do.

    A binding is skipped if it lists a quota that isn't in `quotas`, because that quota might be
    the overall limit.
    """
    known = set(map(full_name, quotas))
    totals = {full_name(quota) for quota in quotas if quota["spec"]["scope"] == Scope.SECRET}
    usual: defaultdict[tuple[str, str], Counter[str]] = defaultdict(Counter)
    lacking = []
    for binding in bindings:
        named = set(map("/".join, quotas_of(binding)))
        usual[secret_of(binding)].update(named & totals)
        # A quota that the user can't see might be the account's total.
        if named <= known - totals and "deletionTimestamp" not in binding["metadata"]:
            lacking.append(binding)
    for binding in lacking:
        account = secret_of(binding)
        namespace = own_namespace(binding)
        for total, _ in usual[account].most_common(1):
            address = f"/quotas/{total}/bind?{urlencode({'bindToNamespace': namespace, 'account': account[1]})}"
            yield Item(
                Topic.ENFORCEMENT,
                Rank.IN_DOUBT,
                "No total",
                namespace,
                f"/namespaces/{namespace}",
                f"Its binding {binding['metadata']['name']} uses the account {'/'.join(account)} without counting against {total}.",
                remedy=("Add the total", address) if may_bind else None,
            )


def unenforced_items(quotas: Iterable[RawAnyQuota]) -> Iterator[Item]:
    """Yields the Quotas or AppliedQuotas that are not enforced, or may not be."""
    by_cause = defaultdict[tuple[Rank, str, str], list[str]](list)
    for quota in quotas:
        if why_not_enforced(quota) and (condition := enforced_condition(quota)):
            name = quota_name_of(quota) if "quotaRef" in quota["spec"] else full_name(quota)
            by_cause[*_doubt(condition), condition["message"]].append(name)
    for (rank, badge, message), names in by_cause.items():
        subjects = {name: f"/quotas/{name}" for name in names}
        if len(subjects) > _MAX_WITH_ONE_CAUSE:
            subjects = {f"{len(subjects):,} quotas": "/quotas?quotas-sort=-enforced"}
        for subject, link in subjects.items():
            yield Item(Topic.ENFORCEMENT, rank, badge, subject, link, message)


def meter_items(meters: Iterable[RawMeter]) -> Iterator[Item]:
    """Yields an item for each Meter that is not ready. A Meter gets one item for each affected cluster."""
    for meter in meters:
        name = meter["metadata"]["name"]
        clusters = clusters_of(meter)
        faults = {} if clusters else {"": "No meter is running yet, so nothing is counted."}
        for cluster in clusters:
            if (condition := ready_condition(cluster)).get("status") != "True":
                place = f" in {cluster['name']}" if len(clusters) > 1 else ""
                faults[place] = condition.get("message") or "The meter has not reported yet."
        for place, why in faults.items():
            subject = f"Meter {name}{place}"
            yield Item(
                Topic.ENFORCEMENT, Rank.NOT_ENFORCED, "Not ready", subject, f"/meters/{name}", why
            )


def _doubt(condition: Object) -> tuple[Rank, str]:
    if condition.get("reason") == QUOTA_ONLY_WARNS:
        return Rank.ONLY_WARNS, "Only warns"
    if condition.get("reason") == CANNOT_EVICT:
        return Rank.NOT_ENFORCED, "Cannot evict"
    if condition["status"] == "False":
        return Rank.NOT_ENFORCED, "Not enforced"
    return Rank.IN_DOUBT, "May not be enforced"


def _subject(
    restriction: AppliedLimit | AppliedBudget, text: str, of_one: bool
) -> tuple[str, str, str]:
    """Returns the `subject`, `link` and `text` fields for an Item about a limit or a budget."""
    if of_one or not restriction.namespace:
        return restriction.quota_name, f"/quotas/{restriction.quota_name}", text
    namespace = restriction.namespace
    return namespace, f"/namespaces/{namespace}", f"{restriction.quota_name} · {text}"


def _limit_item(limit: AppliedLimit, of_one: bool) -> Item:
    rank, badge = {
        "over": (Rank.OVER_LIMIT, "Over limit"),
        "full": (Rank.LIMIT_REACHED, "At limit"),
    }.get(limit.level, (Rank.NEAR_LIMIT, "Near limit"))
    title = metric_title(limit.name, hard_limits(limit.quota))
    text = f"{title}: {limit.used} of {limit.hard}{limit.unit} in use"
    return Item(Topic.LIMITS, rank, badge, *_subject(limit, text, of_one), percent=limit.percent)


def _budget_item(budget: AppliedBudget, of_one: bool) -> Item:
    text = f"{metric_title(budget.name, before='budget')}: {budget.spent} of {budget.hard}{budget.unit}"
    rank = Rank.NEAR_LIMIT
    badge = "Budget low"
    time = ""
    if budget.use.is_exhausted:
        rank = Rank.BUDGET_SPENT
        badge = "Budget spent"
    elif budget.use.runs_out:
        rank = Rank.BUDGET_RUNS_OUT
        badge = "Running out"
        text = f"{text}, runs out"
        time = format_rfc3339(budget.use.runs_out)
    return Item(Topic.BUDGETS, rank, badge, *_subject(budget, text, of_one), time, budget.percent)
