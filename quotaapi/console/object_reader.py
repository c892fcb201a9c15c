"""Reads the objects that count against quotas, for the web UI and the plugin.

There are two sources: lists of Shoots and claims, and UsageReports. Lists are preferred, because they can be
watched and also include objects that no quota limits. Reports are used if the user isn't allowed to list the
objects. They are also needed for the usage of Shoots, which a Shoot object doesn't show.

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
from apis.meta.values import Object, ReadOnlyObject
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
    """A query for Shoots or claims.

    * `terms` are the conditions that an object must match, such as `metadata.name=web`. They use the syntax
      of a UsageReport's field selector.
    * `limit` is the maximum number of objects to read, or 0 for no limit.
    * `watched` is false if the objects change so often that they shouldn't be watched.
    * `noun` is the word for these objects in messages.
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
"""The queries for all charged objects. Each has its own limit, so that a large number of pods can't crowd out
clusters or databases.
"""


@dataclass(frozen=True, slots=True)
class ChargedObjects:
    """The objects that count against quotas. Some kinds of objects may be incomplete.

    `cut` and `unlisted` name kinds of objects, such as "pods". A kind is in `cut` if there were too many
    objects to read them all. A kind is in `unlisted` if its objects are only known from usage reports. That
    happens, for example, if the user may not list them.
    """

    objects: Sequence[ChargedObject]
    cut: Sequence[str] = ()
    unlisted: Sequence[str] = ()

    @property
    def cut_off(self) -> str:
        """A sentence that tells the user which kinds of objects are incomplete, or "" if none are."""
        nouns = " and ".join(self.cut)
        return nouns and f"There are too many {nouns} to read, so some are missing here."


async def charged(
    asker: Asker,
    queries: Sequence[ObjectQuery] = EVERYTHING,
    *,
    namespace: str = "",
    quotas: Sequence[ReadOnlyObject] | None = None,
    until: date | None = None,
    amounts: bool = True,
    largest_by: str = "",
) -> ChargedObjects:
    """Reads the objects that count against quotas. Each object is returned once. Raises KubeError.

    * If `quotas` are given, only the objects that count against them are returned.
    * `until` is a hint that the caller doesn't need objects that expire after that day.
      They may still be returned.
    * If `amounts` is false, clusters may be returned without their usage.
    * `largest_by` names a metric. If there are too many objects to read, the result still includes each
      quota's largest consumers of that metric.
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
        if not all(result.complete for result in found):
            cut.append(query.noun)
            if largest_by:
                few = replace(query, limit=LARGEST)
                ranked = {**parameters, "sortBy": largest_by}
                found.append(await _reported(asker, few, quotas, ranked, ""))
        items += (item for result in found for item in result.items)
    return ChargedObjects(once_each(map(of_report_item, items)), cut, unlisted)


async def findable(
    asker: Asker,
    name: str,
    queries: Sequence[ObjectQuery] = EVERYTHING,
    *,
    namespace: str = "",
    quotas: Sequence[ReadOnlyObject] | None = None,
    largest_by: str = "",
) -> ChargedObjects:
    """Reads the objects that count against quotas, so that the caller can search them for `name`.

    If there are too many objects to read them all, it also asks the server for those with exactly this name.
    A search for a full name therefore still finds the object.
    """
    found = await charged(asker, queries, namespace=namespace, quotas=quotas, largest_by=largest_by)
    name = name.strip()
    if not found.cut or dns1123_subdomain(name):
        return found
    named = [query.having("metadata.name", name) for query in queries]
    named += [query.having("objectRef.name", name) for query in queries if query != CLUSTERS]
    more = await charged(asker, named, namespace=namespace, quotas=quotas)
    return replace(found, objects=once_each([*found.objects, *more.objects]))


async def listing(asker: Asker, query: ObjectQuery, namespace: str) -> Listing | None:
    """Lists Shoots or claims, and converts them to the format of a UsageReport's objects.

    Returns None if the user may not list them. The Shoots in the result have no amounts.
    """
    fields = ",".join(
        term if term.startswith("metadata.") else f"spec.{term}" for term in query.terms
    )
    read = ListRead(asker.visitor, query.plural, namespace, fields, query.limit, query.watched)
    if (found := await if_allowed(asker.fetch(read))) is None:
        return None
    kind = BY_PLURAL[query.plural].kind
    # Users can modify the status of their Shoots, so only the status of a claim can be trusted.
    items = [
        charged_item(
            obj | {"kind": kind}, {} if kind == SHOOT.kind else dict_at(obj, "status", "charged")
        )
        for obj in found.items
    ]
    return replace(found, items=items)


async def _reported(
    asker: Asker,
    query: ObjectQuery,
    quotas: Sequence[ReadOnlyObject] | None,
    parameters: Mapping[str, str],
    after: str,
) -> Listing:
    if quotas is None:
        paths = await report_paths(asker, parameters["project"])
    else:
        paths = tuple(usage_path(*namespace_and_name(quota)) for quota in quotas)
        if asker.home and parameters["project"] == asker.home:
            # Team members can only read their own namespace's share of a quota's report.
            paths += tuple(
                usage_path(*namespace_and_name(quota), in_namespace=asker.home) for quota in quotas
            )
    fields = ",".join((f"kind={BY_PLURAL[query.plural].kind}", *query.terms))
    asked = {**parameters, "fieldSelector": fields} | (
        {"limit": str(query.limit)} if query.limit else {}
    )
    found = await asker.fetch(ReportsRead(asker.visitor, paths, (*asked.items(),), after=after))
    return replace(found, items=[item for report in found.items for item in report["objects"]])
