"""Finds secret bindings that use a cloud account but leave out the account's quota.

A binding refers to the secret of a cloud account, and lists the quotas that apply when the secret is used
through it. A quota with `scope: secret` is meant to cover the whole account, but it only counts usage through
the bindings that list it.

Leaving that quota out of a binding is allowed. It is usually a mistake, though, because the account then has
more usage than the quota shows. So it is reported with a warning and a metric.

If an account's bindings list different totals, no quota covers the whole account. That always gets a warning. The
metric leaves out a split that looks deliberate, because its alert would never end.
"""

from collections import Counter
from collections.abc import Container, Sequence

from admission.attributes import Attributes
from admission.plugins.lookups import Accounts
from admission.quota.model.views import BindingView, QuotaView, binding_view_of, quota_keys
from apis.garden.storage_keys import object_key, split_object_key
from apis.garden.v1beta1.common.fields import some_names
from apis.garden.v1beta1.gardener.secretbindings import BINDING_PLURALS
from apis.garden.v1beta1.quotas.quota import QUOTA
from apis.garden.v1beta1.quotas.quota_fields import Scope
from apis.meta.field_warnings import field_warning
from apis.meta.resource import Resource


def is_total(quota: QuotaView) -> bool:
    """Returns whether a quota is meant to cover a whole cloud account.

    That is the case if it has `scope: secret` and isn't being deleted.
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
    """Warns if the bindings of a cloud account don't all list the same total. It never refuses a request."""

    def __init__(self, accounts: Accounts) -> None:
        self._accounts = accounts

    def handles(self, resource: Resource, _operation: str) -> bool:
        return resource is QUOTA or resource.kind in BINDING_PLURALS

    async def validate(self, attributes: Attributes) -> None:
        obj = attributes.obj
        old = attributes.old
        if obj is None:
            return
        key = object_key(attributes.resource.plural, attributes.namespace, attributes.name)
        if attributes.resource is QUOTA:
            if old is None and obj["spec"]["scope"] == Scope.SECRET:
                attributes.warnings.extend(await self._of_total(key))
        elif old is None or quota_keys(old) != quota_keys(obj):
            attributes.warnings.extend(await self._of_binding(binding_view_of(key, obj)))

    async def _of_binding(self, own: BindingView) -> list[str]:
        stored = await self._accounts.bindings_of_secret(*own.secret)
        bindings = [*(binding for binding in stored if binding.key != own.key), own]
        totals = await self._totals(bindings)
        if not totals.isdisjoint(own.quota_keys):
            return _split_warnings(own.secret, totals)
        quota, _ = omissions(bindings, totals)
        if not quota:
            return []
        text = (
            f"other bindings of the secret {'/'.join(own.secret)} refer to the quota {_name(quota)} of scope "
            "secret, but this one does not, so its clusters and claims will use the account without counting "
            "against that quota"
        )
        return [field_warning("quotas", text)]

    async def _of_total(self, key: str) -> list[str]:
        """Returns the warnings for a new total, which bindings may have listed before it existed."""
        waiting = await self._accounts.bindings_of_quota(*split_object_key(key)[1:])
        for secret in sorted({binding.secret for binding in waiting}):
            totals = await self._totals(await self._accounts.bindings_of_secret(*secret))
            if warnings := _split_warnings(secret, totals | {key}):
                return warnings
        return []

    async def _totals(self, bindings: Sequence[BindingView]) -> set[str]:
        quotas = await self._accounts.quotas({key for binding in bindings for key in binding.quota_keys})
        return {quota.key for quota in quotas if is_total(quota)}


def _split_warnings(secret: tuple[str, str], totals: set[str]) -> list[str]:
    if len(totals) == 1:
        return []
    return [
        f"the bindings of the secret {'/'.join(secret)} refer to different quotas of scope secret "
        f"({some_names(sorted(map(_name, totals)))}), so none of them limits the whole account: "
        "use the same one in all bindings"
    ]


def _name(key: str) -> str:
    return "/".join(split_object_key(key)[1:])
