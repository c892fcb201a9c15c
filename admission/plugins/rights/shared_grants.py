"""Prevents the users of one namespace from deleting a grant that other namespaces rely on.

A grant ends if its QuotaRequest is deleted.

The rule also applies to controllers. Otherwise, a user could get the garbage collector to
delete the QuotaRequest.
"""

from admission.attributes import Attributes, DeleteAttributes
from admission.cluster_lookups import NamespaceLookup, NamespacePhase, Rights
from admission.plugins.lookups import Accounts
from apis.garden.v1beta1.common.fields import quota_of
from apis.garden.v1beta1.quotas.quotarequest import QUOTA_REQUEST, is_granted
from apis.group import GROUP
from apis.meta.field_errors import go_quote
from apis.meta.resource import Resource


class SharedGrants:
    """Requires the verb `approve` to delete a granted QuotaRequest, if its quota has `scope: shared`.

    Deleting the QuotaRequest would lower the limit for all of the quota's namespaces. The verb isn't required
    if the QuotaRequest's namespace is being deleted.
    """

    def __init__(self, quotas: Accounts, rights: Rights, namespaces: NamespaceLookup) -> None:
        self._quotas = quotas
        self._rights = rights
        self._namespaces = namespaces

    def handles(self, resource: Resource, operation: str) -> bool:
        return resource is QUOTA_REQUEST and operation == DeleteAttributes.operation

    async def validate(self, attributes: Attributes) -> None:
        if attributes.old is None or not is_granted(attributes.old):
            return
        quota = quota_of(attributes.old)
        found = await self._quotas.quotas([quota.key])
        if found and not found[0].scope.has_total:
            return
        if await self._namespaces.phase(attributes.namespace) in (NamespacePhase.TERMINATING, None):
            return
        if not await self._rights.may(attributes.user, "approve", GROUP, "quotas", *quota):
            raise attributes.forbidden(
                f"User {go_quote(attributes.user.name)} cannot delete a grant that all namespaces "
                f"of quota {quota} rely on: this requires the approve verb on the quota"
            )
