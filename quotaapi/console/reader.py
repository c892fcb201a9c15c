"""Reads quotas and their usage for page and plugin, by whichever way a person's rights allow.

Usage comes from two things only: AppliedQuotas, and UsageReports. Members and operators list what is in a project. A
sponsor without rights there gets the same from the reports of their quotas.
An empty `namespace` stands for all namespaces. All functions raise KubeError.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Protocol, TypeVar, cast

from apis.garden.v1beta1.appliedquota import currency_of
from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.register import DIVISIBLE_QUOTA, QUOTA_USAGE
from apis.garden.v1beta1.secretbindings import BINDING_PLURALS, quotas_of
from apis.garden.v1beta1.usagereport import APPLIED_QUOTAS, OWN_QUOTA
from apis.garden.v1beta1.wire.quotarequest import RawQuotaRequest
from apis.meta.unstructured import own_namespace
from apis.meta.values import Object, ReadOnlyObject
from quotaapi.console.calls import if_allowed
from quotaapi.console.names import namespace_and_name
from quotaapi.console.reads import Caller, Listing, ListRead, Read, ReportsRead
from quotaapi.console.usage_reports import usage_path
from quotaapi.kube.errors import Forbidden

_ObjectT = TypeVar("_ObjectT", bound=ReadOnlyObject)

QuotaKey = tuple[str, str]
"""The namespace and the name of a quota."""


class Asker(Protocol):
    """A person with access to the API: a Visit of the page, or a Session of the plugin.

    `everywhere` is set if they look at all namespaces. Otherwise `home` is their namespace, if that is known.
    """

    @property
    def visitor(self) -> Caller: ...

    @property
    def home(self) -> str: ...

    @property
    def everywhere(self) -> bool: ...

    async def fetch(self, read: Read) -> Listing:
        """Sends a read. The caller must not change the result."""

    async def items(self, plural: str, namespace: str = "", selector: str = "") -> list[Object]: ...


@dataclass(frozen=True, slots=True)
class NamespaceQuotas:
    """AppliedQuotas of one namespace. Unless they are `complete`, other sponsors' quotas may apply too."""

    applied: Sequence[Object]
    complete: bool

    @property
    def caveat(self) -> str:
        """A sentence about what a sponsor could not see before a decision, or ""."""
        if self.complete:
            return ""
        if self.applied:
            return "Other quotas that you can't see may also apply to this namespace."
        return "You can't see the namespace's quotas, so check separately that the shared total allows this increase."


async def has_profiles(asker: Asker) -> bool:
    """Reports whether the installation has CloudProfiles. Without them, people are shown nothing about Shoots.

    Everybody may list them, unless that role was removed. Then it counts whether the person sees a binding.
    """
    found = await if_allowed(asker.fetch(ListRead(asker.visitor, "cloudprofiles", limit=1)))
    return bool(found.items if found else await bindings(asker, asker.home))


async def own_quotas(asker: Asker, namespace: str = "") -> list[Object]:
    """Returns the Quotas of a namespace; by default, all that the person is known to see."""
    if not (namespace or asker.everywhere or asker.home):
        return []
    return await if_allowed(asker.items("quotas", namespace or asker.home)) or []


async def divisible_quotas(asker: Asker) -> list[QuotaKey]:
    """Returns the quotas that a department admin may divide. Those who may list all quotas have no need to ask."""
    if asker.everywhere or not asker.home:
        return []
    read = ListRead(asker.visitor, DIVISIBLE_QUOTA.plural, asker.home, watched=False)
    found = await if_allowed(asker.fetch(read))
    references = [item["quotaRef"] for item in found.items] if found else []
    return [(reference["namespace"], reference["name"]) for reference in references]


async def reports(asker: Asker, quotas: Iterable[QuotaKey], **parameters: str) -> list[Object]:
    """Returns the quotas' UsageReports. Those that may not be read are left out."""
    paths = tuple(usage_path(*key) for key in quotas)
    if not paths:
        return []
    read = ReportsRead(asker.visitor, paths, (*parameters.items(),), most=None)
    return (await asker.fetch(read)).items


async def quota_in_report(asker: Asker, quota: QuotaKey) -> Object | None:
    """Returns a Quota as its UsageReport shows it, for a user who may read only that. Returns None if they may not."""
    found = await reports(asker, [quota], include=OWN_QUOTA)
    return next((report[OWN_QUOTA] for report in found), None)


def _applied_quotas(usage_reports: Iterable[Object]) -> list[Object]:
    return [applied for report in usage_reports for applied in report[APPLIED_QUOTAS]]


async def _paths_by_quota(asker: Asker, namespace: str) -> dict[QuotaKey, str] | None:
    """Returns the path of the report on a project for each of its quotas, or None if those may not be listed."""
    applied = await if_allowed(asker.items("appliedquotas", namespace)) if namespace else None
    if applied is None:
        return None
    return {quota_of(it): usage_path(*quota_of(it), member_of=namespace) for it in applied}


async def report_paths(asker: Asker, namespace: str = "") -> tuple[str, ...]:
    """Returns the path of one report for each quota that applies to a project.

    Without a project, that is the person's own, and their own quotas are added.
    """
    paths = await _paths_by_quota(asker, namespace or asker.home)
    if paths is None or not namespace:
        own = {
            namespace_and_name(it): usage_path(*namespace_and_name(it))
            for it in await own_quotas(asker)
        }
        paths = (paths or {}) | own
    return tuple(paths.values())


async def currency(
    asker: Asker, namespace: str = "", quotas: Sequence[Object] | None = None
) -> str:
    """Returns the installation's currency, or an empty string. Any report tells it: of `quotas`, or of the project."""
    paths = (
        (usage_path(*namespace_and_name(quotas[0])),)
        if quotas
        else await report_paths(asker, namespace)
    )
    asked = (("include", "descendants"),)  # the shortest list
    found = await asker.fetch(ReportsRead(asker.visitor, paths[:1], asked, past=True))
    return currency_of(*found.items)


async def quotas_of_namespace(asker: Asker, namespace: str) -> NamespaceQuotas:
    """Returns a project's AppliedQuotas. Raises Forbidden if the person may see none."""
    try:
        return NamespaceQuotas(await asker.items("appliedquotas", namespace), complete=True)
    except Forbidden:
        own = map(namespace_and_name, await own_quotas(asker))
        found = await reports(asker, own, include=APPLIED_QUOTAS, project=namespace)
        if not any(report[APPLIED_QUOTAS] for report in found):
            raise
    return NamespaceQuotas(_applied_quotas(found), complete=False)


async def quotas_for_decision(asker: Asker, request: RawQuotaRequest) -> NamespaceQuotas:
    """Returns the AppliedQuotas of a request's project, or at least those that share a binding with its quota."""
    namespace = own_namespace(request)
    asked = quota_of(request)
    if (listed := await if_allowed(asker.items("appliedquotas", namespace))) is not None:
        return NamespaceQuotas(listed, complete=True)
    named = await reports(asker, [asked], include="bindings", project=namespace)
    others = {key for report in named for it in report["bindings"] for key in quotas_of(it)}
    found = await reports(
        asker, sorted({asked, *others}), include=APPLIED_QUOTAS, project=namespace
    )
    return NamespaceQuotas(_applied_quotas(found), complete=False)


async def namespaces_of(asker: Asker, quotas: Sequence[Object]) -> dict[QuotaKey, list[Object]]:
    """Returns the AppliedQuotas of each Quota in all projects. A Quota whose usage may not be read is left out."""
    found: dict[QuotaKey, list[Object]] = {namespace_and_name(quota): [] for quota in quotas}
    read = ListRead(
        asker.visitor, "appliedquotas", "", _referring_to(found), follows=QUOTA_USAGE.plural
    )
    if not quotas:
        return found
    if (listed := await if_allowed(asker.fetch(read))) is None:
        reported = await reports(asker, found, include=APPLIED_QUOTAS)
        return {quota_of(report): report[APPLIED_QUOTAS] for report in reported}
    for each in listed.items:
        found.get(quota_of(each), []).append(each)
    return found


async def listed_requests(
    asker: Asker, namespace: str = "", selector: str = ""
) -> list[RawQuotaRequest] | None:
    """Lists the QuotaRequests in one namespace or in all, or returns None if that is forbidden."""
    listed = await if_allowed(asker.items("quotarequests", namespace, selector))
    return cast("list[RawQuotaRequest] | None", listed)


async def _reported_requests(
    asker: Asker, quotas: Sequence[Object], namespace: str = ""
) -> list[RawQuotaRequest] | None:
    return cast(
        "list[RawQuotaRequest] | None", await _reported(asker, quotas, "requests", namespace)
    )


async def requests_for(asker: Asker, quotas: Sequence[Object]) -> list[RawQuotaRequest] | None:
    """Returns the QuotaRequests for more of the Quotas, or None if the person may see none."""
    if not (keys := set(map(namespace_and_name, quotas))):
        return []
    listed = await listed_requests(asker, "", _referring_to(keys))
    if listed is None:
        return await _reported_requests(asker, quotas)
    return [each for each in listed if quota_of(each) in keys]


async def requests(asker: Asker, namespace: str = "") -> list[RawQuotaRequest]:
    """Returns the QuotaRequests that the person may see."""
    if (listed := await listed_requests(asker, namespace)) is not None:
        return listed
    found = await _reported_requests(asker, await own_quotas(asker), namespace) or []
    if asker.home and not namespace:
        found += await listed_requests(asker, asker.home) or ()
    return _unique(found)


async def listed_bindings(asker: Asker, namespace: str = "") -> list[Object]:
    """Lists the bindings of all three kinds. Raises Forbidden."""
    return [
        binding | {"kind": kind}
        for kind, plural in BINDING_PLURALS.items()
        for binding in await asker.items(plural, namespace)
    ]


async def bindings(asker: Asker, namespace: str = "") -> list[Object]:
    """Returns the bindings that the person may see. Reports lack those that name none of their quotas."""
    if (listed := await if_allowed(listed_bindings(asker, namespace))) is not None:
        return listed
    return await _reported(asker, await own_quotas(asker), "bindings", namespace) or []


async def bindings_for(asker: Asker, quota: Object) -> list[Object] | None:
    """Returns the bindings that name a Quota, or None if the person may not see them."""
    if (listed := await if_allowed(listed_bindings(asker))) is None:
        return await _reported(asker, [quota], "bindings")
    return sorted(
        (it for it in listed if namespace_and_name(quota) in quotas_of(it)), key=own_namespace
    )


async def _reported(
    asker: Asker, quotas: Sequence[Object], part: str, namespace: str = ""
) -> list[Object] | None:
    """Returns the `requests` or `bindings` of the quotas' reports, each once, or None if none may be read."""
    found = await reports(asker, map(namespace_and_name, quotas), include=part, project=namespace)
    return _unique([item for report in found for item in report[part]]) if found else None


def _referring_to(quotas: Collection[QuotaKey]) -> str:
    """Returns the narrowest field selector that all objects match which refer to one of the quotas."""
    values = {"namespace": {key[0] for key in quotas}, "name": {key[1] for key in quotas}}
    return ",".join(
        f"spec.quotaRef.{name}={min(it)}" for name, it in values.items() if len(it) == 1
    )


def _unique(objects: Sequence[_ObjectT]) -> list[_ObjectT]:
    return list({each["metadata"]["uid"]: each for each in objects}.values())
