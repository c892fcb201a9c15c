"""Reads what a visitor may see of projects, by whichever way their rights allow.

Members and operators list objects. A sponsor without rights in the projects gets the same from the UsageReports of
their quotas. An empty `project` stands for all projects.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from typing import Final

from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.quota import Scope
from apis.garden.v1beta1.usagereport import MAX_LIMIT
from apis.meta.types.names import dns1123_subdomain
from apis.meta.types.selectors import escape_field_value
from apis.meta.unstructured import own_namespace
from apis.meta.values import Object
from quotaapi.console.calls import if_allowed
from quotaapi.console.charged_items import claim_item, shoot_item
from quotaapi.console.names import key_of
from quotaapi.console.page.models.charged import (
    Charged,
    of_report_item,
    once_each,
)
from quotaapi.console.page.readers import listings
from quotaapi.console.page.reads import Listing, ListRead, ReportsRead
from quotaapi.console.page.visit import Visit
from quotaapi.console.usage_reports import as_applied, usage_path
from quotaapi.kube.errors import KubeError

MAX_PODS: Final = 2000


@dataclass(frozen=True, slots=True)
class Selection:
    """The Shoots or claims that match `terms`, which are those of a report's field selector.

    At most `limit` are read. If they change all the time, `watched` is false. `noun` is for people.
    """

    noun: str
    kind: str
    terms: Sequence[str] = ()
    limit: int = MAX_LIMIT
    watched: bool = True

    def having(self, field: str, value: str) -> "Selection":
        terms = (*self.terms, f"{field}={escape_field_value(value)}")
        return Selection(self.noun, self.kind, terms, self.limit, self.watched)


CLUSTERS: Final = Selection("clusters", "Shoot")
PLAIN_CLAIMS: Final = Selection("claims", "QuotaClaim", ("objectRef.cluster=",))
OTHER_CLAIMS: Final = Selection("other objects", "QuotaClaim", ("objectRef.resource!=pods",))
PODS: Final = Selection("pods", "QuotaClaim", ("objectRef.resource=pods",), MAX_PODS, watched=False)
CLAIMS: Final = (OTHER_CLAIMS, PODS)
EVERYTHING: Final = (CLUSTERS, *CLAIMS)
"""Each has a limit of its own, so that many pods hide no cluster and no database."""


@dataclass(frozen=True, slots=True)
class Inventory:
    """Charged objects. `cut` has the nouns of the selections that were not read to their end."""

    objects: Sequence[Charged]
    cut: Sequence[str] = ()

    @property
    def cut_off(self) -> str:
        """A sentence about what is missing, or ""."""
        nouns = " and ".join(self.cut)
        return nouns and f"There are too many {nouns} to read, so some are missing here."


async def own_quotas(visit: Visit, namespace: str = "") -> list[Object]:
    """Returns the quotas of a namespace; by default, all that the visitor is known to see."""
    if not (namespace or visit.everywhere or visit.home):
        return []
    return await if_allowed(visit.items("quotas", namespace or visit.home)) or []


async def reports(visit: Visit, quotas: Sequence[Object], **parameters: str) -> Listing:
    """Returns the quotas' UsageReports."""
    paths = tuple(usage_path(*key_of(it)) for it in quotas)
    if not paths:
        return Listing([])
    return await visit.fetch(ReportsRead(visit.visitor, paths, tuple(parameters.items())))


async def charged(
    visit: Visit,
    selections: Sequence[Selection] = EVERYTHING,
    *,
    project: str = "",
    quotas: Sequence[Object] | None = None,
    until: date | None = None,
) -> Inventory:
    """Returns each charged object once. If `quotas` are given, it returns only what is charged on them.

    `until` allows, but does not ensure, that objects are left out if they outlive that day.
    """
    found: list[Charged] = []
    cut = []
    parameters = {"include": "objects", "project": project}
    if until is not None:
        parameters["expiresBefore"] = f"{until + timedelta(1)}T00:00:00Z"
    for selection in selections:
        listed = None if quotas is not None else await _list(visit, selection, project)
        reported = Listing([])
        if listed is None:
            fields = ",".join((f"kind={selection.kind}", *selection.terms))
            asked = parameters | {"fieldSelector": fields, "limit": str(selection.limit)}
            sources = await own_quotas(visit) if quotas is None else quotas
            reported = await reports(visit, sources, **asked)
            if visit.home and not project and quotas is None:
                listed = await _list(visit, selection, visit.home)
        listed = listed or Listing([])
        items = list(map(shoot_item if selection.kind == "Shoot" else claim_item, listed.items))
        items += (item for each in reported.items for item in each["objects"])
        found += map(of_report_item, items)
        cut += [] if listed.complete and reported.complete else [selection.noun]
    return Inventory(once_each(found), cut)


async def findable(
    visit: Visit, name: str, selections: Sequence[Selection] = EVERYTHING, *, project: str = ""
) -> Inventory:
    """Returns the charged objects. Even if some are cut off, it includes all that have the name."""
    found, name = await charged(visit, selections, project=project), name.strip()
    if not found.cut or dns1123_subdomain(name):
        return found
    named = [each.having("metadata.name", name) for each in selections]
    named += [each.having("objectRef.name", name) for each in selections if each != CLUSTERS]
    more = await charged(visit, named, project=project)
    return Inventory(once_each([*found.objects, *more.objects]), found.cut)


async def _list(visit: Visit, selection: Selection, project: str) -> Listing | None:
    fields = ",".join(it if it.startswith("metadata.") else f"spec.{it}" for it in selection.terms)
    shoots = selection.kind == "Shoot"
    plural = "shoots" if shoots else "quotaclaims"
    read = ListRead(
        visit.visitor, plural, project, fields, shoots, selection.limit, selection.watched
    )
    return await if_allowed(visit.fetch(read))


async def applied_quotas(visit: Visit, project: str) -> tuple[list[Object], bool]:
    """Returns a project's AppliedQuotas, and whether these are all. Raises 403 if the visitor may see none."""
    try:
        return await visit.items("appliedquotas", project), True
    except KubeError as error:
        if error.status != 403:
            raise
        entries = await _entries(visit, await own_quotas(visit), project)
        if not entries:
            raise
    return [each for quota, entry in entries for each in as_applied(quota, [entry])], False


async def usages(visit: Visit, quotas: Sequence[Object], selector: str = "") -> list[Object] | None:
    """Returns QuotaUsages, among them those of the quotas, or None if the visitor may not see them."""
    if (listed := await if_allowed(visit.items("quotausages", "", selector))) is not None:
        return listed
    if quotas and not await visit.may("get", "quotas/usage", own_namespace(quotas[0])):
        return None
    found = []
    for quota, entry in await _entries(visit, quotas):
        if entry["charged"]:
            applied = entry["applied"]
            own = ("hard", "budget") if quota["spec"]["scope"] == Scope.PROJECT else ()
            status = {name: applied[name] for name in own if name in applied}
            status["used"] = applied.get("usedHere", {})
            found += as_applied(quota, [entry | {"applied": status}])
    return found


async def requests(visit: Visit, project: str = "") -> list[Object]:
    """Returns the QuotaRequests that the visitor may see."""
    if (listed := await if_allowed(visit.items("quotarequests", project))) is not None:
        return listed
    found = await reported(visit, await own_quotas(visit), "requests", project)
    if visit.home and not project:
        found += await if_allowed(visit.items("quotarequests", visit.home)) or ()
    return _unique(found)


async def bindings(visit: Visit, project: str = "") -> list[Object]:
    """Returns the bindings that the visitor may see. Reports lack those that name none of the visitor's quotas."""
    if (listed := await if_allowed(listings.bindings(visit, project))) is not None:
        return listed
    return await reported(visit, await own_quotas(visit), "bindings", project)


async def reported(
    visit: Visit, quotas: Sequence[Object], part: str, project: str = ""
) -> list[Object]:
    """Returns the `requests` or `bindings` of the quotas' reports, each once."""
    found = await reports(visit, quotas, include=part, project=project)
    return _unique([item for report in found.items for item in report[part]])


async def report_paths(visit: Visit) -> tuple[str, ...]:
    """Returns one report for each of the visitor's quotas, and for each other quota that applies to their project."""
    applied = await if_allowed(visit.items("appliedquotas", visit.home)) if visit.home else None
    paths = {quota_of(it): usage_path(*quota_of(it), member_of=visit.home) for it in applied or ()}
    paths |= {key_of(it): usage_path(*key_of(it)) for it in await own_quotas(visit)}
    return tuple(paths.values())


async def project_reports(visit: Visit, month: str) -> Listing:
    """Returns the `report_paths` of a month, with `projects`."""
    parameters = ("include", "projects"), ("month", month)
    return await visit.fetch(ReportsRead(visit.visitor, await report_paths(visit), parameters))


async def _entries(
    visit: Visit, quotas: Sequence[Object], project: str = ""
) -> list[tuple[Object, Object]]:
    """Returns each quota with each entry of its report's `projects`."""
    by_key = {key_of(it): it for it in quotas}
    found = await reports(visit, quotas, include="projects", days="1", project=project)
    return [
        (by_key[report["quotaRef"]["namespace"], report["quotaRef"]["name"]], entry)
        for report in found.items
        for entry in report["projects"]
    ]


def _unique(objects: Sequence[Object]) -> list[Object]:
    return list({each["metadata"]["uid"]: each for each in objects}.values())
