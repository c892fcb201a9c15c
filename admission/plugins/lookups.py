"""The interfaces through which admission plugins look up stored objects. The server implements them with the
latest records.

All methods are called while a request is being handled, possibly several times. They raise StatusError or the
storage layer's Unavailable if they cannot answer, so a request that cannot be checked is refused.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Any, Protocol

from admission.enforcement import Metering
from admission.quota.division_sums import Share
from admission.quota.spending import Spending
from admission.quota.views import BindingView, QuotaLifetime, QuotaView
from apis.garden.v1beta1.claim_owners import Owner
from apis.meta.storage.record import Grants, Record
from apis.meta.values import Object, valueclass

SHOOTS = "shoots"


class Profiles(Protocol):
    async def profile(self, name: str) -> Record | None:
        """Returns the latest version of the CloudProfile with this name, or None if it doesn't exist."""


class AllProfiles(Protocol):
    async def profiles(self, *, newest: bool) -> Sequence[Record]:
        """Returns all CloudProfiles, in any order. If `newest` is set, they are read from etcd rather than
        from the cache.
        """


class Shoots(Protocol):
    async def stored_prices(self, namespace: str, name: str) -> Mapping[str, Any] | None:
        """Returns the price list under which a stored shoot was admitted (`Header.prices`)."""


class LimitRanges(Protocol):
    async def limit_ranges(self, namespace: str) -> Sequence[Record]:
        """Returns the ShootLimitRanges in a namespace, in any order. Most namespaces have none."""


class Lifetimes(Protocol):
    async def lifetimes_of(self, namespace: str, kind: str, name: str) -> Sequence[QuotaLifetime]:
        """Returns the cluster lifetimes that a binding's quotas allow in this namespace, in the order of the
        quotas.

        The result is empty if there is no such binding or kind. Other checks refuse the request in that case.
        """


class Bindings(Protocol):
    async def binding(self, key: str) -> BindingView | None:
        """Returns the latest version of the binding with this storage key, or None if it doesn't exist."""


class Accounts(Protocol):
    async def bindings_of_secret(self, namespace: str, name: str) -> Sequence[BindingView]:
        """Returns the bindings that refer to a secret, or a sample if there are very many. The result may be stale."""

    async def quotas(self, keys: Collection[str]) -> Sequence[QuotaView]:
        """Returns the quotas with these storage keys, skipping any that don't exist."""


class NamespaceQuotas(Protocol):
    async def requestable_quotas(self, namespace: str) -> Mapping[tuple[str, str], Object]:
        """Returns the quotas that apply to a namespace and can be raised by a QuotaRequest, keyed by
        (namespace, name).
        """


class QuotaTree(Protocol):
    async def children(self, namespace: str, name: str) -> Sequence[QuotaView]:
        """Returns the quotas whose `spec.parentRef` refers to this namespace and name. The result may be stale."""

    def share(self, quota: QuotaView) -> Share:
        """Returns a quota together with its stored grants and the namespaces that it selects. These may be stale."""

    async def if_not_ready(self, quota: QuotaView) -> Object | None:
        """Returns the stored Quota if its selector has yet to be applied, according to its `Ready` condition,
        or else None.
        """

    async def quotas(self, keys: Collection[str]) -> Sequence[QuotaView]:
        """Returns the quotas with these storage keys, skipping any that don't exist."""


class MeteredClusters(Protocol):
    async def metering(self) -> Metering:
        """Returns the current Meters, and whether any CloudProfiles exist."""

    async def selected_by(self, quota: Object) -> Mapping[str, Object] | None:
        """Returns the Namespaces that a quota and all its ancestors select, by name, or None if they are unknown."""

    async def served_versions(self, meter: str) -> Sequence[str]:
        """Returns the API versions in which the server's own cluster serves a Meter's resource. It is empty
        if they are unknown.
        """


@valueclass
class LimitedUsage:
    """The usage and spending that count against a quota's limits, either in one namespace or, if `namespace`
    is empty, in total.

    `joining` contains the metrics that are in use in namespaces that the quota did not select before.
    """

    namespace: str
    spending: Spending
    grants: Grants
    joining: Collection[str] = ()


class CurrentUsage(Protocol):
    async def under(self, obj: Object, old: Object | None) -> Sequence[LimitedUsage]:
        """Returns the usage that the Quota `obj` will have once it replaces `old`. The result may be stale or
        incomplete.
        """


class Owners(Protocol):
    async def exists(self, owner: Owner) -> bool:
        """Returns whether a Meter or Shoot exists. A negative answer is confirmed with etcd, but a positive
        one may be stale.
        """
