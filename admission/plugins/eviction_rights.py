"""Requires the verb `evict` to change a quota, if the change could get a pod evicted.

Setting `whenSpent: Evict` is only the most obvious way to do that. Once an administrator has set it, someone
who may edit the quota could lower its budget, add a metric, widen its selector, lengthen its period, shorten
its grace period or change its action to `Deny`. A list of harmless edits would have to be revisited for every
new field, so the rule is simpler: any change to the spec needs the verb if the new spec has `Evict`. Removing
`Evict` or deleting the quota doesn't.

A quota also determines which namespaces its descendants select. Suppose that a descendant has `Evict`.
Creating its missing parent, or widening the parent's selector, exposes more namespaces to eviction. So the
user needs the verb on that descendant. This applies even if the descendant has `action: Warn`. An
administrator may later switch the descendant to `Deny`. They couldn't tell from its spec that it now selects
more namespaces.
"""

from collections.abc import AsyncIterator

from admission.attributes import Attributes
from admission.cluster_lookups import Rights
from admission.plugins.lookups import QuotaTree
from admission.quota.views import QuotaView
from apis.garden.v1beta1.budget import EVICT, WhenSpent, declared_when_spent
from apis.garden.v1beta1.quota import MAX_DEPTH, QUOTA, selector_of
from apis.meta.field_errors import go_quote
from apis.meta.resource import Resource
from apis.meta.unstructured import at


class EvictionRights:
    """Requires the verb `evict` to change a quota that has `whenSpent: Evict`.

    The verb is also required to change the selector of any of that quota's ancestors.
    """

    def __init__(self, tree: QuotaTree, rights: Rights) -> None:
        self._tree = tree
        self._rights = rights

    def handles(self, resource: Resource, _operation: str) -> bool:
        return resource is QUOTA

    async def validate(self, attributes: Attributes) -> None:
        quota = attributes.obj
        if quota is None or quota["spec"] == at(attributes.old, "spec"):
            return
        user = go_quote(attributes.user.name)
        own = attributes.namespace, attributes.name
        evicts = declared_when_spent(quota) is WhenSpent.EVICT
        if evicts and not await self._may_evict(attributes, *own):
            raise attributes.forbidden(
                f"User {user} cannot create or change a quota with spec.budget.whenSpent: Evict: "
                f"this requires the {EVICT} verb on the quota. Ask an administrator to make the "
                "change, or set whenSpent to Refuse"
            )
        if selector_of(quota) == selector_of(attributes.old):
            return
        async for descendant in self._evicting_descendants(*own):
            if not await self._may_evict(attributes, descendant.namespace, descendant.name):
                raise attributes.forbidden(
                    f"User {user} cannot set spec.namespaceSelector: it also applies to a "
                    f"descendant with whenSpent: Evict, so this requires the {EVICT} verb on that "
                    "quota. Ask an administrator to make the change"
                )

    async def _may_evict(self, attributes: Attributes, namespace: str, name: str) -> bool:
        user = attributes.user
        return await self._rights.may(user, EVICT, QUOTA.group, QUOTA.plural, namespace, name)

    async def _evicting_descendants(
        self, namespace: str, name: str, levels: int = MAX_DEPTH - 1
    ) -> AsyncIterator[QuotaView]:
        for child in await self._tree.children(namespace, name) if levels else ():
            if child.budget and child.budget.declared_when_spent is WhenSpent.EVICT:
                yield child
            async for below in self._evicting_descendants(child.namespace, child.name, levels - 1):
                yield below
