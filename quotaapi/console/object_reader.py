"""Reads what is charged, for page and plugin.

Those who may list Shoots and claims do so, because a list can be watched and also has what no quota limits. Others
read UsageReports. A Shoot does not show its charge, so the amounts of clusters always come from reports.
If there are too many objects to read, the server picks the largest.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date
from typing import Final

from admission.charged_items import charged_item
from apis.garden.v1beta1.register import BY_PLURAL, QUOTA_CLAIM, SHOOT
from apis.garden.v1beta1.usagereport import MAX_LIMIT
from apis.meta.types.names import dns1123_subdomain
from apis.meta.types.selectors import escape_field_value
from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from quotaapi.console.calls import if_allowed
from quotaapi.console.charged import ChargedObject, of_report_item, once_each
from quotaapi.console.names import namespace_and_name
from quotaapi.console.reader import Asker, report_paths
from quotaapi.console.reads import Listing, ListRead, ReportsRead
from quotaapi.console.usage_reports import usage_path

MAX_PODS: Final = 2000
LARGEST: Final = 200
"""How many of the largest objects of each quota are read, if there are too many to read all."""


@dataclass(frozen=True, slots=True)
class ObjectQuery:
    """The Shoots or claims that match `terms`, which are those of a report's field selector.

    At most `limit` are read, unless it is 0. If they change all the time, `watched` is false. `noun` is for people.
    """

    noun: str
    plural: str
    terms: Sequence[str] = ()
    limit: int = MAX_LIMIT
    watched: bool = True

    def having(self, field: str, value: str) -> "ObjectQuery":
        return replace(self, terms=(*self.terms, f"{field}={escape_field_value(value)}"))


CLUSTERS: Final = ObjectQuery("clusters", SHOOT.plural)
PLAIN_CLAIMS: Final = ObjectQuery("claims", QUOTA_CLAIM.plural, ("objectRef.cluster=",))
OTHER_CLAIMS: Final = ObjectQuery(
    "other objects", QUOTA_CLAIM.plural, ("objectRef.resource!=pods",)
)
PODS: Final = ObjectQuery(
    "pods", QUOTA_CLAIM.plural, ("objectRef.resource=pods",), MAX_PODS, watched=False
)
CLAIMS: Final = (OTHER_CLAIMS, PODS)
EVERYTHING: Final = (CLUSTERS, *CLAIMS)
"""Each has a limit of its own, so that many pods hide no cluster and no database."""


@dataclass(frozen=True, slots=True)
class ChargedObjects:
    """The charged objects that were read. `cut` has the nouns of the queries that were not read to their end.

    `unlisted` has the nouns of those that may not be listed, and are known only from reports.
    """

    objects: Sequence[ChargedObject]
    cut: Sequence[str] = ()
    unlisted: Sequence[str] = ()

    @property
    def cut_off(self) -> str:
        """A sentence about what is missing, or ""."""
        nouns = " and ".join(self.cut)
        return nouns and f"There are too many {nouns} to read, so some are missing here."


async def charged(
    asker: Asker,
    queries: Sequence[ObjectQuery] = EVERYTHING,
    *,
    namespace: str = "",
    quotas: Sequence[Object] | None = None,
    until: date | None = None,
    amounts: bool = True,
    largest_by: str = "",
) -> ChargedObjects:
    """Returns each charged object once. If `quotas` are given, it returns only what is charged on them.

    `until` allows, but does not ensure, that objects are left out if they outlive that day. Without `amounts`,
    clusters may lack theirs. Even if some objects are cut off, it includes the largest of each quota by the metric
    `largest_by`, if that is given. Raises KubeError.
    """
    items = list[Object]()
    cut = []
    unlisted = []
    parameters = {"include": "objects", "project": namespace}
    if until is not None:
        parameters["expiresBefore"] = f"{until}T23:59:59.999999Z"
    for query in queries:
        listed = await listing(asker, query, namespace) if quotas is None else None
        found = [listed] if listed else []
        if listed is None:
            unlisted.append(query.noun)
            if asker.home and not namespace and quotas is None:
                found += filter(None, [await listing(asker, query, asker.home)])
        if listed is None or (listed.items and amounts and query.plural == SHOOT.plural):
            after = found[0].version if found else ""
            found.append(await _reported(asker, query, quotas, parameters, after))
        if not all(each.complete for each in found):
            cut.append(query.noun)
            if largest_by:
                few = replace(query, limit=LARGEST)
                ranked = {**parameters, "sortBy": largest_by}
                found.append(await _reported(asker, few, quotas, ranked, ""))
        items += (item for each in found for item in each.items)
    return ChargedObjects(once_each(map(of_report_item, items)), cut, unlisted)


async def findable(
    asker: Asker,
    name: str,
    queries: Sequence[ObjectQuery] = EVERYTHING,
    *,
    namespace: str = "",
    quotas: Sequence[Object] | None = None,
    largest_by: str = "",
) -> ChargedObjects:
    """Returns the charged objects. Even if some are cut off, it includes all that have the name."""
    found = await charged(asker, queries, namespace=namespace, quotas=quotas, largest_by=largest_by)
    name = name.strip()
    if not found.cut or dns1123_subdomain(name):
        return found
    named = [each.having("metadata.name", name) for each in queries]
    named += [each.having("objectRef.name", name) for each in queries if each != CLUSTERS]
    more = await charged(asker, named, namespace=namespace, quotas=quotas)
    return replace(found, objects=once_each([*found.objects, *more.objects]))


async def listing(asker: Asker, query: ObjectQuery, namespace: str) -> Listing | None:
    """Lists objects as the items of a report, or returns None if that is forbidden. Shoots have no amounts."""
    fields = ",".join(it if it.startswith("metadata.") else f"spec.{it}" for it in query.terms)
    read = ListRead(asker.visitor, query.plural, namespace, fields, query.limit, query.watched)
    if (found := await if_allowed(asker.fetch(read))) is None:
        return None
    kind = BY_PLURAL[query.plural].kind
    # A project can write the status of its Shoots, but not that of its claims.
    items = [
        charged_item(
            it | {"kind": kind}, {} if kind == SHOOT.kind else dict_at(it, "status", "charged")
        )
        for it in found.items
    ]
    return replace(found, items=items)


async def _reported(
    asker: Asker,
    query: ObjectQuery,
    quotas: Sequence[Object] | None,
    parameters: Mapping[str, str],
    after: str,
) -> Listing:
    if quotas is None:
        paths = await report_paths(asker, parameters["project"])
    else:
        paths = tuple(usage_path(*namespace_and_name(each)) for each in quotas)
        if asker.home and parameters["project"] == asker.home:
            # Team members can read only their own namespace's part of a quota's report.
            paths += tuple(
                usage_path(*namespace_and_name(quota), member_of=asker.home) for quota in quotas
            )
    fields = ",".join((f"kind={BY_PLURAL[query.plural].kind}", *query.terms))
    asked = {**parameters, "fieldSelector": fields} | (
        {"limit": str(query.limit)} if query.limit else {}
    )
    found = await asker.fetch(ReportsRead(asker.visitor, paths, (*asked.items(),), after=after))
    return replace(found, items=[item for report in found.items for item in report["objects"]])
