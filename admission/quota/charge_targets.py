"""Finds the keys of the ledgers that the objects of a binding are charged on."""

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass

from admission.quota.views import BindingView, QuotaView
from apis.garden.storage_keys import (
    binding_ledger_key,
    object_key,
    quota_references_key,
    split_object_key,
)
from apis.garden.v1beta1.quota import Scope

NAME_MAX = 253


@dataclass(frozen=True, slots=True)
class ChargeTarget:
    """The keys of a quota, and of its QuotaUsage in the charged namespace."""

    quota: str
    usage: str
    scope: Scope

    @property
    def has_total(self) -> bool:
        """Reports whether the Quota itself is a ledger, too."""
        return self.scope.has_total


@dataclass(frozen=True, slots=True)
class ChargeTargets:
    """The ledgers that the objects of one binding are charged on.

    `ledger` is the binding's own; `exclusive` and `shared` are as in `RequiredKeys`. `fault` says why
    nothing may be charged through the binding, or is empty. The key of a missing quota is guarded.
    """

    ledger: str
    targets: tuple[ChargeTarget, ...]
    exclusive: frozenset[str]
    shared: frozenset[str]
    fault: str


def charge_target(quota: QuotaView, namespace: str) -> ChargeTarget:
    return ChargeTarget(quota.key, usage_key(namespace, quota.namespace, quota.name), quota.scope)


def targets_of(binding: BindingView, quotas: Sequence[QuotaView]) -> ChargeTargets:
    """Returns the ledgers that a binding charges. `quotas` are the quotas that it names and that exist."""
    _, namespace, _ = split_object_key(binding.key)
    targets = tuple(charge_target(quota, namespace) for quota in quotas if not quota.selects)
    ledger = binding_ledger_of(binding.key)
    written = {ledger, *(t.usage for t in targets), *(t.quota for t in targets if t.has_total)}
    guarded = {binding.key, *binding.quota_keys} - written
    fault = _fault(binding, quotas)
    return ChargeTargets(ledger, targets, frozenset(written), frozenset(guarded), fault)


def _fault(binding: BindingView, quotas: Sequence[QuotaView]) -> str:
    found = {quota.key for quota in quotas}
    for key in binding.quota_keys:
        if key not in found:
            return (
                f"refers to the quota {'/'.join(split_object_key(key)[1:])}, which does not exist"
            )
    for quota in quotas:
        if quota.selects:
            return (
                f"refers to the quota {quota.namespace}/{quota.name}, which has a namespace "
                "selector"
            )
    if not have_distinct_scopes(quotas):
        names = " and ".join(f"{quota.namespace}/{quota.name}" for quota in quotas)
        return (
            f"refers to the quotas {names}, which have the same scope; only one quota of each "
            "scope is allowed"
        )
    return ""


def have_distinct_scopes(quotas: Sequence[QuotaView]) -> bool:
    return len({quota.scope for quota in quotas}) == len(quotas)


def usage_key(namespace: str, quota_namespace: str, quota_name: str) -> str:
    """Returns the key of the QuotaUsage of a quota in a consuming namespace."""
    return object_key("quotausages", namespace, usage_name(quota_namespace, quota_name))


def usage_name(quota_namespace: str, quota_name: str) -> str:
    """Returns the name of a quota's QuotaUsages.

    It is `<quota namespace>.<quota name>`. Namespaces contain no dots, so names are unique. A
    name that would be too long begins with a digest of the whole. The digest is longer than any
    namespace, so no other quota can have this name.
    """
    name = f"{quota_namespace}.{quota_name}"
    if len(name) > NAME_MAX:
        digest = hashlib.sha256(name.encode()).hexdigest()
        name = f"{digest}.{name[: NAME_MAX - len(digest) - 1].rstrip('-.')}"
    return name


def binding_ledger_of(binding_key: str) -> str:
    return binding_ledger_key(*split_object_key(binding_key))


def references_of(quota_key: str) -> str:
    """Returns the key of the ledger that counts the bindings and grants that refer to a quota."""
    return quota_references_key(*split_object_key(quota_key)[1:])
