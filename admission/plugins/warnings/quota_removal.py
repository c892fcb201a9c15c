"""Warns about what deleting or editing a quota does to its children, budget and pending requests.

Deployment tools delete objects in any order, so none of these requests is refused. A dry run gets the same
warnings.
"""

from collections.abc import Sequence
from typing import Final

from admission.attributes import Attributes, CreateAttributes
from admission.cluster_lookups import Rights
from admission.plugins.lookups import QuotaTree
from admission.quota.model.views import QuotaView, budget_of
from admission.quota.write_rules.protection import describe_users
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.quotas.quota import QUOTA
from apis.garden.v1beta1.quotas.quota_fields import Scope
from apis.garden.v1beta1.register import QUOTA_REQUEST, REQUESTS_OF_QUOTA
from apis.group import GROUP
from apis.meta.abridging import some_of
from apis.meta.resource import Resource
from apis.meta.unstructured import is_terminating
from apis.meta.values import Object

_MAX_NAMED_METRICS: Final = 10


class QuotaRemovalWarnings:
    """Warns about the consequences of removing a quota or its budget.

    Deleting a quota only causes a warning if the quota has children, a budget or pending requests.
    """

    def __init__(self, tree: QuotaTree, rights: Rights) -> None:
        self._tree = tree
        self._rights = rights

    def handles(self, resource: Resource, operation: str) -> bool:
        return resource is QUOTA and operation != CreateAttributes.operation

    async def validate(self, attributes: Attributes) -> None:
        old = attributes.old
        if old is None or is_terminating(old):
            return
        name = f"{attributes.namespace}/{attributes.name}"
        is_deleted = attributes.obj is None
        if is_deleted and old["spec"]["scope"] == Scope.SHARED:
            children = await self._tree.children(QuotaRef(attributes.namespace, attributes.name))
            if children:
                attributes.warnings.append(_children_warning(name, children))
        if metrics := _removed_budgets(old, attributes.obj):
            attributes.warnings.append(_budget_warning(name, metrics, is_deleted=is_deleted))
        if is_deleted and (pending := await self._tree.pending_requests(QuotaRef.to(old))):
            names = sorted(pending) if await self._may_see_requests(attributes) else []
            attributes.warnings.append(
                f"quota {name} has {describe_users(len(pending), 'pending request', names)}. "
                "A request can't be approved once its quota is deleted, so deny it or have it withdrawn"
            )

    async def _may_see_requests(self, attributes: Attributes) -> bool:
        user = attributes.user
        of_quota = f"{QUOTA.plural}/{REQUESTS_OF_QUOTA.name}"
        if await self._rights.may(user, "get", GROUP, of_quota, attributes.namespace, attributes.name):
            return True
        return await self._rights.may(user, "list", GROUP, QUOTA_REQUEST.plural, "", "")


def _removed_budgets(old: Object, new: Object | None) -> list[str]:
    """Returns the metrics that have a budget in the quota `old`, but not in `new`.

    The names are spelled as in `old`.
    """
    before = budget_of(old)
    after = None if new is None else budget_of(new)
    if before is None:
        return []
    kept = {limit.metric for limit in after.limits} if after else set()
    return [limit.shown for limit in before.limits if limit.metric not in kept]


def _children_warning(name: str, children: Sequence[QuotaView]) -> str:
    names = sorted(f"{child.namespace}/{child.name}" for child in children)
    return (
        f"quota {name} is the parent of {describe_users(len(names), 'quota', names)}. Child quotas are not "
        "deleted with their parent, but their limits and budgets stop applying until a quota with "
        "the parent's name exists again"
    )


def _budget_warning(name: str, metrics: Sequence[str], *, is_deleted: bool) -> str:
    listed = some_of(metrics, _MAX_NAMED_METRICS)
    if is_deleted:
        return (
            f"deleting quota {name} also deletes its budget for {listed}. Past spending stays on the "
            "bill, but a new quota starts with an unspent budget, even if it has the same name"
        )
    return (
        f"the budget for {listed} is removed from quota {name}, which then no longer limits that "
        "spending. If you add the budget again, what was spent in its period still counts"
    )
