"""Prevents users from removing the finalizers of provisioners.

A *provisioner* is a controller that runs the clusters of Shoots.

Without its finalizer, a deleted Shoot would disappear before a provisioner had seen the deletion. It would no
longer count against its quotas, but its machines would keep running.
"""

from collections.abc import Collection

from admission.attributes import Attributes, UpdateAttributes
from admission.cluster_lookups import Rights
from apis.meta.field_errors import go_quote
from apis.meta.resource import Resource


class ProtectedFinalizers:
    """Requires the verb `update` on the `finalizers` subresource to remove a protected finalizer."""

    def __init__(self, protected: Collection[str], rights: Rights) -> None:
        self._protected = protected
        self._rights = rights

    def handles(self, _resource: Resource, operation: str) -> bool:
        return operation == UpdateAttributes.operation

    async def validate(self, attributes: Attributes) -> None:
        if not isinstance(attributes, UpdateAttributes):
            return
        before = attributes.old["metadata"].get("finalizers", ())
        after = attributes.obj["metadata"].get("finalizers", ())
        removed = [name for name in self._protected if name in before and name not in after]
        if not removed:
            return
        user = attributes.user
        resource = attributes.resource
        finalizers = f"{resource.plural}/finalizers"
        if not await self._rights.may(
            user, "update", resource.group, finalizers, attributes.namespace, attributes.name
        ):
            raise attributes.forbidden(
                f"User {go_quote(user.name)} cannot remove the protected finalizer "
                f"{go_quote(removed[0])}: this requires the update verb on {finalizers}"
            )
