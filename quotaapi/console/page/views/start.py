"""The start page, which shows what needs attention, and the form that asks for the visitor's namespace."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.quotarequest import is_granted
from apis.garden.v1beta1.quotarequest_conditions import PENDING
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.console.calls import if_allowed
from quotaapi.console.names import key_of
from quotaapi.console.page.home import has_rights
from quotaapi.console.page.models import attention
from quotaapi.console.page.models.charged import Charged
from quotaapi.console.page.models.fullness import Fullness, of_quota
from quotaapi.console.page.models.paging import excerpt
from quotaapi.console.page.readers import charts, pickers, reach
from quotaapi.console.page.views import usage
from quotaapi.console.page.visit import Screen, Visit

_MAX_TRIED: Final = 40
"""The most namespaces in which the visitor's rights are looked up. Each takes up to two requests."""


@dataclass(frozen=True, slots=True)
class Attention:
    """The lists of the start page, each with the most urgent first. `cut_off` is about `expiring`."""

    requests: Sequence[Object]
    shortages: Sequence[attention.Shortage]
    expiring: Sequence[Charged]
    ending: Sequence[Object]
    cut_off: str
    missing_totals: Sequence[attention.MissingTotal] = ()
    not_ready: Sequence[tuple[str, str, str]] = ()


async def start(visit: Visit) -> Screen:
    """Shows sponsors their quotas and members their project, below what needs their attention."""
    chosen = visit.query.get("namespace", "")
    if not visit.everywhere:
        if not visit.home and not chosen and len(found := await _own_namespaces(visit)) == 1:
            visit.home = found[0]
        if not visit.home or chosen not in ("", visit.home):
            return await choose(visit)
    namespace = visit.home or chosen
    quotas = await reach.own_quotas(visit, namespace)
    may_create = await visit.may("create", "quotas", namespace)
    if not visit.everywhere and not may_create:
        applied = await if_allowed(visit.items("appliedquotas", namespace))
        if applied or (applied is not None and not quotas):
            return await _for_member(visit, applied)
    usages = await reach.usages(visit, quotas)
    cards = excerpt(_cards(quotas, usages), visit.query, "quotas", lambda card: card.name)
    return Screen(
        "overview",
        namespace=namespace,
        attention=await _for_sponsor(visit, quotas, usages or (), everything=not namespace),
        quotas=cards,
        trends=await charts.trends(visit, (card.source for card in cards.rows)),
        may_create=may_create,
        may_bind=await visit.may("create", "secretbindings"),
        may_select=await visit.may("update", "quotas"),
    )


async def choose(visit: Visit) -> Screen:
    """Asks for the namespace. It offers those in which the visitor has rights, as far as they can be found."""
    refused = visit.query.get("namespace", "")
    visit.form = {"namespace": refused}
    return Screen("choose", found=await _own_namespaces(visit), refused=refused)


async def _own_namespaces(visit: Visit) -> list[str]:
    """Tries the namespaces of the quotas that requests name, and then those that the visitor may list."""
    requests = await if_allowed(visit.items("quotarequests")) or ()
    names = [*(quota_of(each)[0] for each in requests), *(await pickers.namespaces(visit) or ())]
    tried = list(dict.fromkeys(names))[:_MAX_TRIED]
    return sorted([name for name in tried if await has_rights(visit, name)])


def _cards(quotas: Sequence[Object], usages: Sequence[Object] | None) -> list[Fullness]:
    by_quota: defaultdict[tuple[str, str], list[Object]] = defaultdict(list)
    for each in usages or ():
        by_quota[quota_of(each)].append(each)
    cards = (of_quota(it, None if usages is None else by_quota[key_of(it)]) for it in quotas)
    return sorted(cards, key=Fullness.urgency)


async def _for_sponsor(
    visit: Visit, quotas: Sequence[Object], usages: Sequence[Object], *, everything: bool
) -> Attention:
    now, own = datetime.now(UTC), set(map(key_of, quotas))
    requests = [each for each in await reach.requests(visit) if quota_of(each) in own]
    expiring, cut_off = await _expiring(visit, now, None if everything else quotas)
    meters = await if_allowed(visit.items("meters")) or ()
    return Attention(
        _pending(requests),
        attention.of_quotas(quotas, usages, now),
        expiring,
        _ending(requests, now),
        cut_off,
        attention.missing_totals(await reach.bindings(visit), quotas),
        list(attention.not_ready(quotas, meters)),
    )


async def _for_member(visit: Visit, applied: Sequence[Object]) -> Screen:
    now, requests = datetime.now(UTC), await reach.requests(visit, visit.home)
    expiring, cut_off = await _expiring(visit, now, project=visit.home)
    shortages = attention.of_applied(applied, now)
    found = Attention(_pending(requests), shortages, expiring, _ending(requests, now), cut_off)
    project = await usage.project_detail(visit, visit.home)
    return Screen("project_start", attention=found, **project.variables)


async def _expiring(
    visit: Visit, now: datetime, quotas: Sequence[Object] | None = None, project: str = ""
) -> tuple[list[Charged], str]:
    """Returns what expires within a week, and what was cut off. Metered objects never expire."""
    end, selections = now + attention.WEEK, (reach.CLUSTERS, reach.PLAIN_CLAIMS)
    found = await reach.charged(visit, selections, project=project, quotas=quotas, until=end.date())
    soon = [each for each in found.objects if each.expires_before(end)]
    return sorted(soon, key=lambda each: each.expires), found.cut_off


def _pending(requests: Sequence[Object]) -> list[Object]:
    pending = (each for each in requests if each["status"]["phase"] == PENDING)
    return sorted(pending, key=lambda each: each["metadata"]["creationTimestamp"])


def _ending(requests: Sequence[Object], now: datetime) -> list[Object]:
    """Returns the grants that end within a week."""

    def end(request: Object) -> datetime:
        until = text_at(request, "status", "granted", "until")
        return parse_rfc3339(until) if until else datetime.max.replace(tzinfo=UTC)

    return sorted(
        (it for it in requests if is_granted(it) and end(it) < now + attention.WEEK), key=end
    )
