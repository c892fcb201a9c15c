"""Reads the issues that need the attention of an administrator or a team member.

By default, the most urgent items of all topics are shown. The query parameter `attention` selects all items
of one topic instead.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.metering.cluster_reports import uncontrolled_devices
from apis.garden.v1beta1.quotas.appliedquota import with_currency
from apis.garden.v1beta1.quotas.quota import parent_of
from apis.garden.v1beta1.reports.groupings import BY_OBJECT
from apis.garden.v1beta1.wire.quota import RawAnyQuota, RawAppliedQuota, RawQuota
from quotaapi.console.client.calls import if_readable
from quotaapi.console.model.charged import of_usage_row, once_each
from quotaapi.console.model.limits import applied_budgets, is_shared
from quotaapi.console.readers import object_reader, quota_reader
from quotaapi.console.readers.evictions import read_evictions
from quotaapi.console.readers.object_reader import ChargedObjects
from quotaapi.console.readers.recent_refusals import read_latest, summarize
from quotaapi.console.readers.usage_reports import UsageQuery, read_usage
from quotaapi.console.text.names import full_name, quota_name_of
from quotaapi.console.web.models import attention
from quotaapi.console.web.models.attention import MAX_LISTED, Item, Topic
from quotaapi.console.web.readers.enforcement import MAX_REFUSALS, metered_clusters
from quotaapi.console.web.readers.overview import Overview
from quotaapi.console.web.visit import Visit


@dataclass(frozen=True, slots=True)
class Attention:
    """The issues to display, and the total number of issues in each topic.

    `topic` is the selected topic, if any. `cut_off` is a warning if there were too many expiring objects to
    read them all, and `missing_refusals` is one if not all recent refusals could be read.
    """

    items: Sequence[Item]
    counts: Mapping[Topic, int]
    topic: str
    cut_off: str
    missing_refusals: str

    @property
    def total(self) -> int:
        return sum(self.counts.values())

    @property
    def unlisted(self) -> int:
        """The number of items in the selected topic that aren't displayed because there are too many."""
        return self.counts[Topic(self.topic)] - len(self.items) if self.topic else 0


async def for_administrator(visit: Visit, overview: Overview, *, only_own: bool) -> Attention:
    """Returns the issues with the quotas in the overview that an administrator should look at.

    `only_own` is the same as for `read_overview`.
    """
    now = overview.now
    quotas = [*overview.own, *overview.departments]
    in_namespaces = await quota_reader.namespaces_of(visit, [quota for quota in quotas if not is_shared(quota)])
    ledgers: list[RawAnyQuota] = [with_currency(quota, visit.currency) for quota in quotas if is_shared(quota)]
    ledgers += (applied for of_quota in in_namespaces.values() for applied in of_quota)
    budgets = applied_budgets(ledgers, now)
    short = {budget.quota_name for budget in budgets if budget.falls_short}
    evictions = await read_evictions(visit, [quota for quota in quotas if full_name(quota) in short])
    requests = await quota_reader.requests_for(visit, overview.own) or []
    scopes = [UsageQuery(quota=QuotaRef.to(quota)) for quota in quotas]
    expiring = await _expiring(visit, scopes if only_own else [UsageQuery()])
    may_bind = await visit.may("create", "secretbindings")
    clusters = await metered_clusters(visit)
    meters = await quota_reader.listed_meters(visit) or ()
    pending = {row.name: row.pending for row in overview.rows}
    only = map(QuotaRef.to, quotas) if only_own else None
    latest, missing_refusals = await read_latest(visit, now, limit=MAX_REFUSALS, only=only)
    above = await _quotas_above(visit, quotas)
    refusals = summarize(latest, [*ledgers, *filter(None, above.values())], now)
    items = (
        *attention.eviction_items(evictions),
        *attention.budget_items(budgets),
        *attention.refusal_items(refusals, pending, above=above),
        *attention.limit_items(ledgers, pending),
        *attention.warning_items(overview.warnings),
        *attention.request_items(requests, now, visit.currency),
        *attention.expiring_items(expiring.objects),
        *attention.missing_totals(await quota_reader.bindings(visit), quotas, may_bind=may_bind),
        *attention.unenforced_items(quotas),
        *attention.meter_items(meters, clusters),
        *attention.device_items(uncontrolled_devices(meters, clusters)),
    )
    return _chosen(visit, items, expiring, missing_refusals)


async def _quotas_above(visit: Visit, quotas: Sequence[RawQuota]) -> dict[str, RawAppliedQuota | None]:
    """Returns the quotas above the user's own `quotas` by `namespace/name`, each with its usage if that is known.

    A department's report doesn't name its parent, but the parent also applies to the department admin's namespace.
    """
    above: dict[str, RawAppliedQuota | None] = {str(parent): None for parent in map(parent_of, quotas) if parent}
    if visit.home:
        applied = await quota_reader.listed_applied(visit, visit.home) or ()
        above |= {quota_name_of(quota): quota for quota in applied if is_shared(quota)}
    own = set(map(full_name, quotas))
    return {name: quota for name, quota in above.items() if name not in own}


async def for_user(visit: Visit, applied: Sequence[RawAppliedQuota]) -> Attention:
    """Returns the issues that need attention in the user's own namespace, given its AppliedQuotas."""
    now = visit.clock()
    expiring = await _expiring(visit, [UsageQuery(namespace=visit.home)])
    latest, missing_refusals = await read_latest(visit, now, limit=MAX_REFUSALS)
    requests = await quota_reader.requests(visit, visit.home)
    # A team lead also sees what was refused in the team's other namespaces.
    names = set(map(quota_name_of, applied))
    refusals = [
        summary
        for summary in summarize(latest, applied, now)
        if summary.cause.quota in names or summary.example.listed_under in names or visit.home in summary.namespaces
    ]
    items = (
        *attention.eviction_items(await read_evictions(visit, applied)),
        *attention.budget_items(applied_budgets(applied, now), of_one=True),
        *attention.refusal_items(refusals, {}, home=visit.home),
        *attention.limit_items(applied, {}, of_one=True),
        *attention.request_items(requests, now, visit.currency),
        *attention.denied_items(requests, now),
        *attention.expiring_items(expiring.objects),
        *attention.unenforced_items(applied),
    )
    return _chosen(visit, items, expiring, missing_refusals)


async def _expiring(visit: Visit, scopes: Sequence[UsageQuery]) -> ChargedObjects:
    """Returns the objects in any of the scopes that end within a week. Pods never expire.

    With one scope, it reads the earliest objects, and counts the others. With several, it reads them all, because
    scopes can overlap, so their counts can't be added up.
    """
    before = visit.clock() + attention.WEEK
    if len(scopes) == 1:
        query = replace(scopes[0], group_by=BY_OBJECT, ends_before=before, limit=MAX_LISTED)
        if report := await if_readable(read_usage(visit, query)):
            later = report.remainder.row_count if report.remainder else 0
            return ChargedObjects(once_each(map(of_usage_row, report.rows)), only_counted=later)
    queries = (object_reader.CLUSTERS, object_reader.PLAIN_CLAIMS)
    found = [await object_reader.charged(visit, replace(scope, ends_before=before), queries) for scope in scopes]
    objects = once_each(obj for part in found for obj in part.objects)
    return ChargedObjects(objects, sorted({noun for part in found for noun in part.cut}))


def _chosen(visit: Visit, found: Iterable[Item], expiring: ChargedObjects, missing_refusals: str) -> Attention:
    items = attention.ranked(found)
    counts = Counter(item.topic for item in items) + Counter({Topic.EXPIRING: expiring.only_counted})
    cut_off = expiring.cut_off
    topic = visit.query.get("attention", "")
    if of_topic := [item for item in items if item.topic == topic]:
        return Attention(of_topic[:MAX_LISTED], counts, topic, cut_off, missing_refusals)
    return Attention(attention.shortlist(items), counts, "", cut_off, missing_refusals)
