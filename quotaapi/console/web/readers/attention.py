"""Reads the issues that need the attention of an administrator or a team member.

By default, the most urgent items of all topics are shown. The query parameter `attention` selects all items
of one topic instead.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import cast

from apis.garden.v1beta1.appliedquota import with_currency
from apis.garden.v1beta1.wire.meter import RawMeter
from apis.garden.v1beta1.wire.quota import RawAnyQuota, RawAppliedQuota, RawQuota
from quotaapi.console import object_reader, reader
from quotaapi.console.calls import if_allowed
from quotaapi.console.limits import is_shared
from quotaapi.console.object_reader import ChargedObjects
from quotaapi.console.web.models import attention
from quotaapi.console.web.models.attention import MAX_LISTED, WEEK, Item, Topic
from quotaapi.console.web.visit import Visit


@dataclass(frozen=True, slots=True)
class Attention:
    """The issues to display, and the total number of issues in each topic.

    `topic` is the selected topic, if any. `cut_off` is a warning if there were too many expiring objects to
    read them all.
    """

    items: Sequence[Item]
    counts: Mapping[Topic, int]
    topic: str
    cut_off: str

    @property
    def total(self) -> int:
        return sum(self.counts.values())

    @property
    def unlisted(self) -> int:
        """The number of items in the selected topic that aren't displayed because there are too many."""
        return self.counts[Topic(self.topic)] - len(self.items) if self.topic else 0


async def for_administrator(
    visit: Visit, quotas: Sequence[RawQuota], *, everything: bool
) -> Attention:
    """Returns the issues with the given Quotas that an administrator should look at.

    Set `everything` if `quotas` contains every Quota in the cluster. The expiring objects are then not
    filtered by quota.
    """
    now = visit.clock()
    in_namespaces = await reader.namespaces_of(
        visit, [quota for quota in quotas if not is_shared(quota)]
    )
    ledgers: list[RawAnyQuota] = [
        with_currency(quota, visit.currency) for quota in quotas if is_shared(quota)
    ]
    ledgers += (applied for of_quota in in_namespaces.values() for applied in of_quota)
    requests = await reader.requests_for(visit, quotas) or []
    expiring = await _expiring(visit, None if everything else quotas)
    may_bind = await visit.may("create", "secretbindings")
    items = (
        *attention.shortages(ledgers, now),
        *attention.request_items(requests, now, visit.currency),
        *attention.expiring_items(expiring.objects, now),
        *attention.missing_totals(await reader.bindings(visit), quotas, may_bind=may_bind),
        *attention.unenforced_items(quotas),
        *attention.meter_items(
            cast("list[RawMeter] | None", await if_allowed(visit.items("meters"))) or ()
        ),
    )
    return _chosen(visit, items, expiring.cut_off)


async def for_user(visit: Visit, applied: Sequence[RawAppliedQuota]) -> Attention:
    """Returns the issues that need attention in the user's own namespace, given its AppliedQuotas."""
    now = visit.clock()
    expiring = await _expiring(visit, namespace=visit.home)
    items = (
        *attention.shortages(applied, now, of_one=True),
        *attention.request_items(await reader.requests(visit, visit.home), now, visit.currency),
        *attention.expiring_items(expiring.objects, now),
        *attention.unenforced_items(applied),
    )
    return _chosen(visit, items, expiring.cut_off)


async def _expiring(
    visit: Visit, quotas: Sequence[RawQuota] | None = None, namespace: str = ""
) -> ChargedObjects:
    """Returns the objects that expire within a week.

    The result may also contain objects that expire later, so the caller must filter it. Metered objects such
    as pods aren't read, because they never expire.
    """
    end = (visit.clock() + WEEK).date()
    selections = (object_reader.CLUSTERS, object_reader.PLAIN_CLAIMS)
    return await object_reader.charged(
        visit, selections, namespace=namespace, quotas=quotas, until=end, amounts=False
    )


def _chosen(visit: Visit, found: Iterable[Item], cut_off: str) -> Attention:
    items = attention.ranked(found)
    counts = Counter(item.topic for item in items)
    topic = visit.query.get("attention", "")
    if of_topic := [item for item in items if item.topic == topic]:
        return Attention(of_topic[:MAX_LISTED], counts, topic, cut_off)
    return Attention(attention.shortlist(items), counts, "", cut_off)
