"""Checks who may set the namespace selector of a quota, and who may create a quota without one.

A selector applies a quota to namespaces that never asked for it. If permissions in the quota's own namespace
were enough, any quota owner could block any namespace and see its usage. A child quota only applies to its
parent's namespaces, so for a child, a permission on the parent is enough. But it isn't enough to move an
existing quota to another parent, because that decides which department sees and limits a team.

A quota without a selector applies through bindings, and keeps its own spending history, which outlives the
quota by 400 days. A department admin who can also write bindings could fill etcd with that history, by moving
a binding from one new quota to the next. So only administrators may create such a quota.
"""

from admission.attributes import Attributes
from admission.cluster_lookups import Rights
from apis.garden.v1beta1.quotas.quota import QUOTA, is_moved, parent_of, selector_of
from apis.garden.v1beta1.quotas.quota_fields import DIVIDE
from apis.meta.field_errors import go_quote
from apis.meta.resource import Resource


class NamespaceSelectors:
    """Requires an extra permission to set or change a quota's `spec.namespaceSelector`.

    For a child quota, the user needs the RBAC verb `divide` on its parent. For any other quota, they need
    permission to `update` quotas in all namespaces. The parent is not looked up, so a refusal does not reveal
    whether it exists. Changing `spec.parentRef` always needs the permission in all namespaces.

    To create a quota without a selector, the user needs permission to `update` the status of quotas in its
    namespace. `StorageLimits` recognizes administrators by the same permission.
    """

    def __init__(self, rights: Rights) -> None:
        self._rights = rights

    def handles(self, resource: Resource, _operation: str) -> bool:
        return resource is QUOTA

    async def validate(self, attributes: Attributes) -> None:
        if attributes.obj is None:
            return
        if is_moved(attributes.obj, attributes.old):
            await self._check_move(attributes)
        elif selector_of(attributes.obj) != selector_of(attributes.old):
            await self._check_selector(attributes)
        elif attributes.old is None:
            await self._check_missing_selector(attributes)

    async def _check_move(self, attributes: Attributes) -> None:
        if not await self._rights.may(attributes.user, "update", QUOTA.group, QUOTA.plural, "", ""):
            raise attributes.forbidden(
                f"User {go_quote(attributes.user.name)} cannot change spec.parentRef: this requires "
                "the update verb on quotas in all namespaces. Ask an administrator to move the quota"
            )

    async def _check_missing_selector(self, attributes: Attributes) -> None:
        user = attributes.user
        status = f"{QUOTA.plural}/status"
        if not await self._rights.may(user, "update", QUOTA.group, status, attributes.namespace, ""):
            raise attributes.forbidden(
                f"User {go_quote(user.name)} cannot create a quota without spec.namespaceSelector: "
                f"this requires the update verb on {status}; for a child quota, specify "
                "spec.parentRef and spec.namespaceSelector"
            )

    async def _check_selector(self, attributes: Attributes) -> None:
        verb = "update"
        target = ("", "")
        what = "quotas in all namespaces"
        if (parent := parent_of(attributes.obj)) is not None:
            verb = DIVIDE
            target = parent
            what = f"the quota {parent}"
        if not await self._rights.may(attributes.user, verb, QUOTA.group, QUOTA.plural, *target):
            raise attributes.forbidden(
                f"User {go_quote(attributes.user.name)} cannot set spec.namespaceSelector: this "
                f"requires the {verb} verb on {what}"
            )
