"""Bounds the number of a quota's children, and warns if their parent is missing or has less than their sum.

The refusal and the warning reveal something about the parent and its other children. So a child is checked only if
its writer may `divide` the parent. Anybody else can change only its amounts.

Creates that race may all pass the bound. The youngest children then select nothing (`admission.quota.division`).
"""

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

from admission.attributes import Attributes
from admission.cluster_lookups import Rights
from admission.plugins.lookups import QuotaTree
from admission.quota.division import overcommitments
from admission.quota.views import QuotaView, quota_view
from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.amounts import shown_amount
from apis.garden.v1beta1.quota import DIVIDE, MAX_CHILDREN, QUOTA, Scope, parent_of
from apis.meta.resource import Resource
from apis.meta.unstructured import at

_MAX_WARNINGS: Final = 10


class ChildQuotas:
    """Checks a quota whose spec is written: as a parent, and as a child."""

    def __init__(self, tree: QuotaTree, rights: Rights) -> None:
        self._tree = tree
        self._rights = rights

    def handles(self, resource: Resource, _operation: str) -> bool:
        return resource is QUOTA

    async def validate(self, attributes: Attributes) -> None:
        obj, user = attributes.obj, attributes.user
        if obj is None or obj["spec"] == at(attributes.old, "spec"):
            return
        quota = quota_view(object_key(QUOTA.plural, attributes.namespace, attributes.name), obj)
        parent = parent_of(obj)
        if parent and await self._rights.may(user, DIVIDE, QUOTA.group, QUOTA.plural, *parent):
            await self._check_child(attributes, quota, parent)
        if quota.scope is Scope.SHARED:
            children = await self._tree.children(quota.namespace, quota.name)
            attributes.warnings.extend(_warnings(quota, children))

    async def _check_child(
        self, attributes: Attributes, child: QuotaView, parent: tuple[str, str]
    ) -> None:
        siblings = [each for each in await self._tree.children(*parent) if each.key != child.key]
        if attributes.old is None and len(siblings) >= MAX_CHILDREN:
            raise attributes.forbidden(
                f"quota {'/'.join(parent)} has {len(siblings)} children, and may have at most "
                f"{MAX_CHILDREN}: delete one, or let one child of scope project select several namespaces"
            )
        found = await self._tree.quotas([object_key(QUOTA.plural, *parent)])
        if shared := next((each for each in found if each.scope is Scope.SHARED), None):
            attributes.warnings.extend(_warnings(shared, [*siblings, child]))
        elif attributes.old is None:
            attributes.warnings.append(
                f"spec.parentRef: there is no quota {'/'.join(parent)} of scope shared yet, "
                "and until then this quota limits nothing"
            )


def _warnings(parent: QuotaView, children: Sequence[QuotaView]) -> Iterator[str]:
    for word, limit, nanos in islice(overcommitments(parent, children), _MAX_WARNINGS):
        given, whole = (shown_amount(limit.metric, it, limit.format) for it in (nanos, limit.nanos))
        yield (
            f"the {word} of the children of quota {parent.namespace}/{parent.name} add up to "
            f"{limit.shown}={given}, but it has only {whole}: they cannot all use their share"
        )
