"""The start page, which shows what is spent and used and what needs attention, and the form that asks for the visitor's namespace."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from apis.garden.v1beta1.budget import limited_metrics
from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.meter import PODS
from apis.garden.v1beta1.quotarequest import is_granted
from apis.garden.v1beta1.quotarequest_conditions import PENDING
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.console import object_reader, reader
from quotaapi.console.calls import if_allowed
from quotaapi.console.charged import ChargedObject
from quotaapi.console.fullness import Fullness, of_quota
from quotaapi.console.limits import as_whole, is_shared
from quotaapi.console.names import key_of
from quotaapi.console.page.home import has_rights
from quotaapi.console.page.models import attention
from quotaapi.console.page.models.paging import excerpt
from quotaapi.console.page.readers import charts, consumers, pickers
from quotaapi.console.page.views import usage
from quotaapi.console.page.visit import Screen, Visit

_MAX_TRIED: Final = 40
"""The most namespaces in which the visitor's rights are looked up. Each takes up to two requests."""


@dataclass(frozen=True, slots=True)
class Attention:
    """The lists of the start page, each with the most urgent first. `cut_off` is about `expiring`."""

    requests: Sequence[Object]
    shortages: Sequence[attention.RunningOut]
    expiring: Sequence[ChargedObject]
    ending: Sequence[Object]
    cut_off: str
    missing_totals: Sequence[attention.MissingTotal] = ()
    not_ready: Sequence[attention.Doubt] = ()

    @property
    def is_needed(self) -> bool:
        lists = self.requests, self.shortages, self.expiring, self.ending, self.not_ready
        return any((*lists, self.missing_totals))


async def start(visit: Visit) -> Screen:
    """Shows sponsors their quotas and members their project, below what needs their attention."""
    chosen = visit.query.get("namespace", "")
    if not visit.everywhere:
        if not visit.home and not chosen and len(found := await _own_namespaces(visit)) == 1:
            visit.home = found[0]
        if not visit.home or chosen not in ("", visit.home):
            return await choose(visit)
    namespace = visit.home or chosen
    quotas = await reader.own_quotas(visit, namespace)
    may_create = await visit.may("create", "quotas", namespace)
    if not visit.everywhere and not may_create:
        applied = await if_allowed(visit.items("appliedquotas", namespace))
        if applied or (applied is not None and not quotas):
            return await _for_member(visit, applied)
    projects = await reader.projects_of(visit, [it for it in quotas if not is_shared(it)])
    every = (of_quota(it, projects.get(key_of(it)), visit.clock(), visit.currency) for it in quotas)
    cards = excerpt(sorted(every, key=Fullness.urgency), visit.query, "quotas", lambda it: it.name)
    bills = await consumers.this_month(visit)
    # The whole company's totals must not pass for those of one namespace's quotas.
    summarised = [] if visit.everywhere and namespace else bills
    ledgers = [as_whole(it, visit.currency) for it in quotas if is_shared(it)]
    ledgers += (it for each in projects.values() for it in each)
    observing = not any(limited_metrics(it["spec"]) for it in quotas)
    return Screen(
        "overview",
        namespace=namespace,
        summary=await consumers.summary(visit, summarised, observing=observing),
        observing=observing,
        attention=await _for_sponsor(visit, quotas, ledgers, everything=not namespace),
        quotas=cards,
        trends=await charts.trends(visit, bills, [card.source for card in cards.rows]),
        may_create=may_create,
        may_bind=await visit.may("create", "secretbindings"),
        may_price=await visit.may("patch", "meters", name=PODS)
        and any(
            it["metadata"]["name"] == PODS for it in await if_allowed(visit.items("meters")) or ()
        ),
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


async def _for_sponsor(
    visit: Visit, quotas: Sequence[Object], ledgers: Sequence[Object], *, everything: bool
) -> Attention:
    now = visit.clock()
    requests = await reader.requests_for(visit, quotas) or []
    expiring, cut_off = await _expiring(visit, now, None if everything else quotas)
    meters = await if_allowed(visit.items("meters")) or ()
    return Attention(
        _pending(requests),
        attention.running_out(ledgers, now),
        expiring,
        _ending(requests, now),
        cut_off,
        attention.missing_totals(await reader.bindings(visit), quotas),
        list(attention.not_ready(quotas, meters)),
    )


async def _for_member(visit: Visit, applied: Sequence[Object]) -> Screen:
    now = visit.clock()
    requests = await reader.requests(visit, visit.home)
    expiring, cut_off = await _expiring(visit, now, project=visit.home)
    shortages = attention.running_out(applied, now)
    not_ready = list(attention.not_ready(applied, ()))
    found = Attention(
        _pending(requests),
        shortages,
        expiring,
        _ending(requests, now),
        cut_off,
        not_ready=not_ready,
    )
    project = await usage.project_detail(visit, visit.home)
    summary = await consumers.summary(visit, await consumers.this_month(visit, visit.home))
    return Screen("project_start", attention=found, summary=summary, **project.variables)


async def _expiring(
    visit: Visit, now: datetime, quotas: Sequence[Object] | None = None, project: str = ""
) -> tuple[list[ChargedObject], str]:
    """Returns what expires within a week, and what was cut off. Metered objects never expire."""
    end = now + attention.WEEK
    selections = (object_reader.CLUSTERS, object_reader.PLAIN_CLAIMS)
    found = await object_reader.charged(
        visit, selections, project=project, quotas=quotas, until=end.date(), amounts=False
    )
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
