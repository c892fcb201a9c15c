"""Checks who may set the selector of a quota.

A selector reaches into namespaces that never asked for the quota. If rights in the quota's own namespace
were enough, any sponsor could block any project, and learn what it uses.
"""

from admission.attributes import Attributes
from admission.cluster_lookups import Rights
from apis.garden.v1beta1.quota import QUOTA, selector_of
from apis.meta.field_errors import go_quote
from apis.meta.resource import Resource


class NamespaceSelectors:
    """Requires the verb `update` on quotas in all namespaces to set or change `spec.namespaceSelector`."""

    def __init__(self, rights: Rights) -> None:
        self._rights = rights

    def handles(self, resource: Resource, _operation: str) -> bool:
        return resource is QUOTA

    async def validate(self, attributes: Attributes) -> None:
        if attributes.obj is None or selector_of(attributes.obj) == selector_of(attributes.old):
            return
        if not await self._rights.may(attributes.user, "update", QUOTA.group, QUOTA.plural, "", ""):
            raise attributes.forbidden(
                f"User {go_quote(attributes.user.name)} cannot set spec.namespaceSelector: "
                "this needs the verb update on quotas in all namespaces"
            )
