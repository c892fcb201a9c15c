"""Runs the admission plugin ChildQuotas against quotas in memory."""

from collections.abc import Collection, Mapping, Set
from typing import cast

from admission.attributes import Attributes, CreateAttributes, UpdateAttributes
from admission.plugins.bounds.child_quotas import ChildQuotas
from admission.plugins.lookups import MeteredClusters
from admission.quota.model.division_sums import Share
from admission.quota.model.views import QuotaView, quota_view
from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.quotas.quota import QUOTA, parent_of
from apis.garden.v1beta1.quotas.quotarequest import QUOTA_REQUEST
from apis.meta.user import UserInfo
from apis.meta.values import Object
from tests.helpers.objects.builders import a_request


def view_of(quota: Object) -> QuotaView:
    metadata = quota["metadata"]
    return quota_view(object_key("quotas", metadata["namespace"], metadata["name"]), quota)


class Department:
    """A set of stored quotas with fixed permissions.

    Only the user `department-admin` may divide any of them, and only `auditor` may read their usage.
    """

    def __init__(self, *stored: Object) -> None:
        self._stored = stored

    async def children(self, *parents: QuotaRef) -> list[QuotaView]:
        return [view_of(quota) for quota in self._stored if parent_of(quota) in parents]

    async def quotas(self, keys: Collection[str]) -> list[QuotaView]:
        return [view for view in map(view_of, self._stored) if view.key in keys]

    def share(self, quota: QuotaView) -> Share:
        return Share(quota)

    async def descendants_in(self, _quota: QuotaRef, _namespaces: Mapping[str, Object]) -> dict[QuotaRef, set[str]]:
        return {}

    async def selected_by_unready(self, _parent: QuotaRef, children: Set[str]) -> dict[str, set[str]]:
        stored = {view_of(quota).key for quota in self._stored}
        return {key: {"ann", "bob", "eve"} for key in children & stored}

    async def selected_by(self, _quota: Object) -> dict[str, Object]:
        return {"ann": {}, "bob": {}, "eve": {}}

    async def may(self, user: UserInfo, verb: str, *_target: str) -> bool:
        return (user.name, verb) in {("department-admin", "divide"), ("auditor", "get")}

    async def write(self, quota: Object, user: str = "department-admin") -> list[str]:
        view = view_of(quota)
        old = next((quota for quota in self._stored if view_of(quota).key == view.key), None)
        common = (QUOTA, view.namespace, view.name, UserInfo(user), quota)
        attributes = CreateAttributes(*common) if old is None else UpdateAttributes(*common, old)
        return await self._warnings(attributes)

    async def grant(self, quota: str, terms: Object, user: str) -> list[str]:
        old = a_request(namespace="ann")
        old["status"] = {"phase": "Pending"}
        old["spec"]["quotaRef"] = {"namespace": "research", "name": quota}
        new = old | {"status": {"phase": "Granted", "granted": terms}}
        return await self._warnings(
            UpdateAttributes(QUOTA_REQUEST, "ann", "request", UserInfo(user), new, old, "approval")
        )

    async def _warnings(self, attributes: Attributes) -> list[str]:
        await ChildQuotas(self, cast("MeteredClusters", self), self).validate(attributes)
        return attributes.warnings
