"""Protects Shoots and the Quotas for bindings from accidental deletion, by requiring an annotation on them first.

This can be turned on for a namespace or for the whole server. It is off by default, because it breaks
`kubectl delete -f`, pruning and GitOps tools. Cascading deletions, for example after the owner or the
namespace was deleted, need no confirmation.
"""

from typing import Final

from admission.attributes import Attributes, DeleteAttributes
from admission.cluster_lookups import NamespaceLookup
from admission.plugins.lookups import SHOOTS
from apis.garden.v1beta1.gardener.shoot import CONFIRMATION
from apis.garden.v1beta1.quotas.quota import QUOTA, selector_of
from apis.group import GROUP
from apis.kubernetes.namespaces import SYSTEM_NAMESPACE
from apis.meta.field_errors import go_quote
from apis.meta.go_format import is_false, is_true
from apis.meta.resource import Resource
from apis.meta.unstructured import is_terminating
from apis.meta.user import service_account
from apis.meta.values import Object

CONFIRMS_DELETION: Final = f"{GROUP}/require-deletion-confirmation"
"""The namespace annotation that says whether deletions in that namespace need a confirmation.

It is on the namespace because the cluster's default roles do not let team members change namespaces.
"""

EXEMPT = frozenset(
    {
        service_account(SYSTEM_NAMESPACE, "generic-garbage-collector").name,
        service_account(SYSTEM_NAMESPACE, "namespace-controller").name,
        # The user of both controllers when kube-controller-manager runs without service accounts.
        "system:kube-controller-manager",
    }
)
"""The users who need no confirmation. They only delete an object if its owner or namespace was deleted."""


class DeletionConfirmation:
    """Refuses to delete a Shoot, or a Quota without a selector, unless it has the confirmation annotation.

    When a collection is deleted, each object is checked separately. Terminating objects are skipped, because
    they have already been checked.
    """

    def __init__(self, namespaces: NamespaceLookup, *, required: bool) -> None:
        """Creates the plugin.

        `required` says whether confirmation is required by default. A namespace can override it with an
        annotation.
        """
        self._namespaces = namespaces
        self._required = required

    def handles(self, resource: Resource, operation: str) -> bool:
        return resource.plural in (SHOOTS, QUOTA.plural) and operation == DeleteAttributes.operation

    async def validate(self, attributes: Attributes) -> None:
        if not isinstance(attributes, DeleteAttributes):
            return
        if not _is_protected(attributes) or attributes.user.name in EXEMPT:
            return
        if is_terminating(attributes.old) or _is_confirmed(attributes.old):
            return
        asked = await self._namespaces.annotation(attributes.namespace, CONFIRMS_DELETION)
        # A value that is neither true nor false also requires confirmation, because someone set the
        # annotation for a reason.
        if self._required if asked is None else not is_false(asked):
            why = f'must have a {go_quote(CONFIRMATION)} annotation to delete (value "true")'
            raise attributes.forbidden(why)


def _is_protected(attributes: DeleteAttributes) -> bool:
    if attributes.resource is QUOTA:
        return selector_of(attributes.old) is None
    return attributes.resource.plural == SHOOTS


def _is_confirmed(obj: Object) -> bool:
    return is_true((obj["metadata"].get("annotations") or {}).get(CONFIRMATION, ""))
