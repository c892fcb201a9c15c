"""Checks who may set the namespace selector of a quota.

A selector applies a quota to namespaces that never asked for it. If permissions in the quota's own namespace
were enough, any quota owner could block any namespace and see its usage. A child quota only applies to its
parent's namespaces, so for a child, a permission on the parent is enough.
"""

from admission.attributes import Attributes
from admission.cluster_lookups import Rights
from apis.garden.v1beta1.quota import DIVIDE, QUOTA, parent_of, selector_of
from apis.meta.field_errors import go_quote
from apis.meta.resource import Resource


class NamespaceSelectors:
    """Requires an extra permission to set or change a quota's `spec.namespaceSelector`.

    For a child quota, the user needs the RBAC verb `divide` on its parent. For any other quota, they need
    permission to `update` quotas in all namespaces. The parent is not looked up, so a refusal does not reveal
    whether it exists.
    """

    def __init__(self, rights: Rights) -> None:
        self._rights = rights

    def handles(self, resource: Resource, _operation: str) -> bool:
        return resource is QUOTA

    async def validate(self, attributes: Attributes) -> None:
        if attributes.obj is None or selector_of(attributes.obj) == selector_of(attributes.old):
            return
        verb = "update"
        target = ("", "")
        what = "quotas in all namespaces"
        if (parent := parent_of(attributes.obj)) is not None:
            verb = DIVIDE
            target = parent
            what = f"the quota {'/'.join(parent)}"
        if not await self._rights.may(attributes.user, verb, QUOTA.group, QUOTA.plural, *target):
            raise attributes.forbidden(
                f"User {go_quote(attributes.user.name)} cannot set spec.namespaceSelector: this "
                f"requires the {verb} verb on {what}"
            )
