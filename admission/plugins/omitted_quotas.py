"""Finds bindings that use an account without being charged on its quota of scope `secret`.

Such a quota counts the bindings that name it, not the secret. Leaving it out is allowed, but mostly a
mistake: the account then holds more than the quota shows. So it gets a warning, and a metric.
"""

from collections import Counter
from collections.abc import Container, Sequence

from admission.attributes import Attributes
from admission.plugins.lookups import Accounts
from admission.quota.views import BindingView, QuotaView, binding_view_of, quota_keys
from apis.garden.storage_keys import object_key, split_object_key
from apis.garden.v1beta1.quota import Scope
from apis.garden.v1beta1.secretbindings import BINDING_PLURALS
from apis.meta.resource import Resource


def is_total(quota: QuotaView) -> bool:
    """Returns whether a quota has the scope `secret` and takes new bindings."""
    return quota.scope is Scope.SECRET and not quota.terminating


def omissions(
    bindings: Sequence[BindingView], totals: Container[str]
) -> tuple[str, list[BindingView]]:
    """Returns the key of the quota that most bindings of one secret name, and those that omit it.

    Only the quotas in `totals` count (`is_total`). An account may be split between several of them: a
    binding that names another one is reported only if it is the only exception.
    """
    named = Counter(key for binding in bindings for key in binding.quota_keys if key in totals)
    if not named:
        return "", []
    ((quota, _),) = named.most_common(1)
    others = [binding for binding in bindings if quota not in binding.quota_keys]
    if len(others) > 1:
        others = [each for each in others if not any(key in totals for key in each.quota_keys)]
    return quota, others


class OmittedQuotaWarnings:
    """A validating plugin that refuses nothing. It checks new bindings, and changes of their quotas."""

    def __init__(self, accounts: Accounts) -> None:
        self._accounts = accounts

    def handles(self, resource: Resource, _operation: str) -> bool:
        return resource.kind in BINDING_PLURALS

    async def validate(self, attributes: Attributes) -> None:
        obj = attributes.obj
        old = attributes.old
        if obj is None or (old is not None and quota_keys(old) == quota_keys(obj)):
            return
        key = object_key(attributes.resource.plural, attributes.namespace, attributes.name)
        own = binding_view_of(key, obj)
        stored = await self._accounts.bindings_of_secret(*own.secret)
        bindings = [*(binding for binding in stored if binding.key != key), own]
        quotas = await self._accounts.quotas({key for each in bindings for key in each.quota_keys})
        quota, omitting = omissions(bindings, {each.key for each in quotas if is_total(each)})
        if own in omitting:
            attributes.warnings.append(
                f"quotas: other bindings of the secret {'/'.join(own.secret)} refer to the quota "
                f"{'/'.join(split_object_key(quota)[1:])} of scope secret, but this one does not, "
                "so its clusters and claims will use the account without counting against that "
                "quota"
            )
