"""Keeps the members of a project from lifting the quotas of its bindings, or using up those of other accounts.

A binding is stored in the project's namespace, where members may have permission to write it. Its quotas belong
to the *sponsor*, who is anyone with permission to `update` them. Such a user could raise the limits anyway, so
that permission is required for every way of getting out from under a quota:

* Removing it from `quotas`, which includes replacing it.
* Deleting the binding, which could then be created again without the quota. A namespace that is being deleted is
  exempt, because the namespace controller may only delete, and nothing can be created there any more.
* Changing `metadata.ownerReferences`. The garbage collector may update everything, so it would delete the binding
  on a member's behalf. Removing an owner would keep a binding that the sponsor meant to end.
* Creating another binding, of any kind, that uses the same secret without the quota. This check is not a security
  boundary: its author may read the secret (`ReferenceManager`), and could copy the credentials instead.

Adding a quota lets the project use it up. With a made-up secret, anyone who can read a quota could fill it with Shoots
that never run. So that takes the same permission, unless the quota already belongs with the secret or the project:
it is in the namespace of either, or another binding of that secret lists it.

The other fields need no rule. `secretRef` is immutable, and so is the binding of a Shoot or claim.
A finalizer can only prolong a deletion, during which the binding admits nothing, and a
binding in use is protected by a count rather than by its finalizer (`admission.quota.write_rules.protection`).
With the annotation `ALLOW_MISSING`, a binding whose quota is missing admits nothing either.
"""

from collections.abc import Iterable, Sequence

from admission.attributes import Attributes
from admission.cluster_lookups import NamespaceLookup, NamespacePhase, Rights
from admission.plugins.lookups import Accounts
from admission.quota.model.views import BindingView, quota_keys
from apis.garden.storage_keys import split_object_key
from apis.garden.v1beta1.gardener.secretbindings import BINDING_PLURALS, secret_of
from apis.garden.v1beta1.quotas.quota import QUOTA
from apis.meta.field_errors import go_quote
from apis.meta.resource import Resource
from apis.meta.unstructured import owners_of
from apis.meta.values import Object


class BindingRights:
    """Requires the verb `update` on a quota for any change to bindings that would lift or misuse that quota.

    It must run after `ReferenceManager`, so that only users who may read a secret learn about its other bindings.
    """

    def __init__(self, accounts: Accounts, rights: Rights, namespaces: NamespaceLookup) -> None:
        self._accounts = accounts
        self._rights = rights
        self._namespaces = namespaces

    def handles(self, resource: Resource, _operation: str) -> bool:
        return resource.kind in BINDING_PLURALS

    async def validate(self, attributes: Attributes) -> None:
        obj = attributes.obj
        old = attributes.old
        if obj is None:
            phase = await self._namespaces.phase(attributes.namespace)
            if phase not in (NamespacePhase.TERMINATING, None):
                await self._require(attributes, quota_keys(old), "delete a binding that has")
        elif old is None:
            await self._check_new(attributes, obj)
            await self._check_added(attributes, obj, quota_keys(obj))
        else:
            await self._require(attributes, _omitted(quota_keys(old), obj), "remove")
            if owners_of(obj) != owners_of(old):
                action = "change metadata.ownerReferences of a binding that has"
                await self._require(attributes, quota_keys(old), action)
            await self._check_added(attributes, obj, _omitted(quota_keys(obj), old))

    async def _check_added(self, attributes: Attributes, binding: Object, added: Iterable[str]) -> None:
        """Requires the permission for each added quota that is unrelated to the binding's secret and namespace."""
        secret = secret_of(binding)
        related = (secret[0], attributes.namespace)
        foreign = {key for key in added if split_object_key(key)[1] not in related}
        if not foreign:
            return
        for other in await self._accounts.bindings_of_secret(*secret):
            foreign.difference_update(other.quota_keys)
        await self._require(attributes, sorted(foreign), f"charge the secret {'/'.join(secret)} to")

    async def _check_new(self, attributes: Attributes, binding: Object) -> None:
        """Refuses a new binding unless its author could have turned a comparable binding into it."""
        stored = await self._accounts.bindings_of_secret(*secret_of(binding))
        comparable = _comparable(stored, attributes.namespace)
        omissions = sorted({_omitted(other.quota_keys, binding) for other in comparable})
        for omitted in omissions:
            if await self._first_protected(attributes, omitted) is None:
                return
        if omissions:
            action = f"create another binding for the secret {'/'.join(secret_of(binding))} without"
            await self._require(attributes, omissions[0], action)

    async def _require(self, attributes: Attributes, keys: Iterable[str], action: str) -> None:
        if quota := await self._first_protected(attributes, keys):
            raise attributes.forbidden(
                f"User {go_quote(attributes.user.name)} cannot {action} the quota {quota}: this "
                "requires the update verb on that quota, so ask its owner"
            )

    async def _first_protected(self, attributes: Attributes, keys: Iterable[str]) -> str | None:
        """Returns the first quota among the storage `keys` that the user may not update, as `namespace/name`."""
        for key in keys:
            _, namespace, name = split_object_key(key)
            if not await self._rights.may(attributes.user, "update", QUOTA.group, QUOTA.plural, namespace, name):
                return f"{namespace}/{name}"
        return None


def _omitted(keys: Iterable[str], binding: Object) -> tuple[str, ...]:
    listed = quota_keys(binding)
    return tuple(key for key in keys if key not in listed)


def _comparable(bindings: Sequence[BindingView], namespace: str) -> list[BindingView]:
    """Returns the bindings of one secret that show on which terms a namespace may use it.

    These are the namespace's own bindings. If it has none and the secret is elsewhere, they are the bindings of the
    other namespaces that borrow the secret.
    """
    own = [binding for binding in bindings if _namespace_of(binding) == namespace]
    return own or [binding for binding in bindings if binding.secret[0] not in (namespace, _namespace_of(binding))]


def _namespace_of(binding: BindingView) -> str:
    return split_object_key(binding.key)[1]
