"""Decides what a report covers, and what it may reveal.

The authorizer has only checked the request's path. So the path sets the bounds of a report, and the parameters can
only narrow it down.

Names are reused, and an earlier namespace or quota with the same name may have belonged to another team. So a name in
the path stands for the object that exists now, which is identified by its uid. A name in a parameter stands for
every object that has had this name, which lets finance read the bill of a deleted quota.
"""

from dataclasses import replace
from datetime import date
from enum import Enum, auto

from apis.garden.storage_keys import namespace_ledgers_prefix, object_key
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.quotas.quota import QUOTA
from apis.garden.v1beta1.quotas.quotausage import QUOTA_USAGE
from apis.meta import errors
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import text_at
from apis.meta.values import valueclass
from quotaapi.apiserver.endpoints.request.query import Query
from quotaapi.quotaserver.ledger_indexes import LEDGERS_BY_QUOTA
from quotaapi.quotaserver.reports.parameters import invalid, label_parameter, namespace_parameter, quota_parameter
from quotaapi.quotaserver.reports.queueing import MAX_SMALL_NAMESPACES
from quotaapi.quotaserver.reports.sources import ReportSources


class Access(Enum):
    """What the user was authorized for."""

    CLUSTER = auto()
    NAMESPACE = auto()
    QUOTA = auto()


@valueclass
class ReportScope:
    """The part of the cluster that a report covers. A field that is empty doesn't restrict it.

    `quota` has the form `namespace/name`, and `label` is the key and value of a billing label. The uids are only
    set for a name in the path. `since` is the first day that the user may see: the day on which the namespace in
    the path was created, or `date.max` if it doesn't exist.
    """

    access: Access = Access.CLUSTER
    namespace: str = ""
    namespace_uid: str = ""
    since: date = date.min
    quota: str = ""
    quota_uid: str = ""
    label: tuple[str, str] | None = None

    @property
    def is_missing(self) -> bool:
        """Whether the namespace in the path doesn't exist."""
        return self.since == date.max


def cluster_scope(given: Query) -> ReportScope:
    """Returns the scope of a request for the whole cluster. Raises a 400 error for invalid parameters."""
    return ReportScope(namespace=namespace_parameter(given), quota=quota_parameter(given), label=label_parameter(given))


async def namespace_scope(sources: ReportSources, name: str, given: Query) -> ReportScope:
    """Returns the scope of a request in a namespace. Raises a 400 error for invalid parameters."""
    asked = cluster_scope(given)
    if asked.namespace not in ("", name):
        raise invalid("namespace", asked.namespace, "the same as the namespace in the URL, or omitted")
    scope = replace(asked, access=Access.NAMESPACE, namespace=name)
    namespace = await sources.namespaces.live_namespace(name)
    if namespace is None:
        return replace(scope, since=date.max)
    created = text_at(namespace, "metadata", "creationTimestamp")
    since = parse_rfc3339(created).date() if created else date.min
    return replace(scope, namespace_uid=text_at(namespace, "metadata", "uid"), since=since)


async def quota_scope(sources: ReportSources, namespace: str, name: str, given: Query) -> ReportScope:
    """Returns the scope of a request for a quota's subresource. Raises a 400 or 404 error, or a storage error."""
    asked = cluster_scope(given)
    quota = f"{namespace}/{name}"
    if asked.quota not in ("", quota):
        raise invalid("quota", asked.quota, "the same as the quota in the URL, or omitted")
    record = await sources.reader.get(object_key(QUOTA.plural, namespace, name))
    if record is None:
        raise errors.not_found(QUOTA, name)
    return replace(asked, access=Access.QUOTA, quota=quota, quota_uid=sources.views.quota(record).uid)


def hides_ledgers(sources: ReportSources, scope: ReportScope) -> bool:
    """Reports whether the usage that is stored for the namespace in the path belongs to an earlier namespace."""
    if not scope.namespace_uid:
        return scope.is_missing
    ledgers = sources.cached(namespace_ledgers_prefix(scope.namespace))
    return any(sources.views.selection(ledger).uid not in ("", scope.namespace_uid) for ledger in ledgers)


async def is_large(sources: ReportSources, scope: ReportScope) -> bool:
    """Estimates whether a report has to read the records of many namespaces. Raises storage errors."""
    if scope.namespace:
        return False
    if not scope.quota:
        return True
    reader = sources.reader
    if await reader.get(QuotaRef.parse(scope.quota).key, resource_version=0) is None:
        return True  # Only the history knows the size of a deleted quota.
    selected = reader.by_hidden_index(LEDGERS_BY_QUOTA, scope.quota)
    in_use = reader.by_index(QUOTA_USAGE.plural, "quota", scope.quota, limit=MAX_SMALL_NAMESPACES + 1)
    return max(len(selected), len(in_use)) > MAX_SMALL_NAMESPACES
