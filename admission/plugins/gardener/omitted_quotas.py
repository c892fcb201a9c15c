"""Finds secret bindings that use a cloud account but leave out the account's quota.

A binding refers to the secret of a cloud account, and lists the quotas that apply when the secret is used
through it. A quota with `scope: secret` is meant to cover the whole account, but it only counts usage through
the bindings that list it.

Leaving that quota out of a binding is allowed. It is usually a mistake, though, because the account then has
more usage than the quota shows. So it is reported with a warning and a metric.
"""

from collections import Counter
from collections.abc import Container, Sequence

from admission.attributes import Attributes
from admission.plugins.lookups import Accounts
from admission.quota.model.views import BindingView, QuotaView, binding_view_of, quota_keys
from apis.garden.storage_keys import object_key, split_object_key
from apis.garden.v1beta1.gardener.secretbindings import BINDING_PLURALS
from apis.garden.v1beta1.quotas.quota_fields import Scope
from apis.meta.resource import Resource


def is_total(quota: QuotaView) -> bool:
    """Returns whether a quota is meant to cover a whole cloud account: it has `scope: secret`, and isn't
    being deleted.
    """
    return quota.scope is Scope.SECRET and not quota.terminating


def omissions(bindings: Sequence[BindingView], totals: Container[str]) -> tuple[str, list[BindingView]]:
    """Returns the key of a cloud account's quota, and the bindings that leave that quota out.

    All `bindings` refer to the account's secret. `totals` contains the keys of the quotas that have
    `scope: secret` and aren't being deleted. The one that the most bindings list is taken to be the account's
    quota. If they list none, both results are empty.

    If several bindings leave the quota out, the account might be split between quotas on purpose. The result
    then only includes the bindings that list no quota from `totals` at all.
    """
    named = Counter(key for binding in bindings for key in binding.quota_keys if key in totals)
    if not named:
        return "", []
    ((quota, _),) = named.most_common(1)
    others = [binding for binding in bindings if quota not in binding.quota_keys]
    if len(others) > 1:
        others = [other for other in others if not any(key in totals for key in other.quota_keys)]
    return quota, others


class OmittedQuotaWarnings:
    """Warns if a new or changed binding leaves out its cloud account's quota.

    That is the quota that the other bindings of the same secret use. The plugin never refuses a request.
    """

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
        quotas = await self._accounts.quotas({key for binding in bindings for key in binding.quota_keys})
        quota, omitting = omissions(bindings, {view.key for view in quotas if is_total(view)})
        if own in omitting:
            attributes.warnings.append(
                f"quotas: other bindings of the secret {'/'.join(own.secret)} refer to the quota "
                f"{'/'.join(split_object_key(quota)[1:])} of scope secret, but this one does not, "
                "so its clusters and claims will use the account without counting against that "
                "quota"
            )
