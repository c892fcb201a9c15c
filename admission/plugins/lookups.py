"""The lookups of stored objects that plugins need. The server implements them with the newest records.

All are called on the request path, possibly several times for one request. They raise StatusError or
storage's Unavailable if they cannot answer: what cannot be checked is refused.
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
        """Returns the newest CloudProfile of that name."""


class AllProfiles(Protocol):
    async def profiles(self, *, newest: bool) -> Sequence[Record]:
        """Returns every CloudProfile, in any order; from etcd and not the cache if `newest` is set."""


class Shoots(Protocol):
    async def stored_prices(self, namespace: str, name: str) -> Mapping[str, Any] | None:
        """Returns the price list under which a stored shoot was admitted (`Header.prices`)."""


class LimitRanges(Protocol):
    async def limit_ranges(self, namespace: str) -> Sequence[Record]:
        """Returns the ShootLimitRanges of a namespace, in any order; usually none."""


class Lifetimes(Protocol):
    async def lifetimes_of(self, namespace: str, kind: str, name: str) -> Sequence[QuotaLifetime]:
        """Returns the lifetimes that a binding's quotas allow in this namespace, in their order.

        The result is empty if there is no such binding or kind, which other checks refuse.
        """


class Bindings(Protocol):
    async def binding(self, key: str) -> BindingView | None:
        """Returns the newest binding with that storage key."""


class Accounts(Protocol):
    async def bindings_of_secret(self, namespace: str, name: str) -> Sequence[BindingView]:
        """Returns the bindings of a secret, or a sample if there are very many. They may be stale."""

    async def quotas(self, keys: Collection[str]) -> Sequence[QuotaView]:
        """Returns those of the quotas with these storage keys that exist."""


class NamespaceQuotas(Protocol):
    async def requestable_quotas(self, namespace: str) -> Mapping[tuple[str, str], Object]:
        """Returns the quotas that apply to a namespace and that a request can raise, by (namespace, name)."""


class QuotaTree(Protocol):
    async def children(self, namespace: str, name: str) -> Sequence[QuotaView]:
        """Returns the quotas whose `spec.parentRef` has this namespace and name. They may be stale."""

    def share(self, quota: QuotaView) -> Share:
        """Returns a quota with its stored grants and namespaces. They may be stale."""

    async def if_not_ready(self, quota: QuotaView) -> Object | None:
        """Returns the stored Quota, unless its condition `Ready` says that its selector has been applied."""

    async def quotas(self, keys: Collection[str]) -> Sequence[QuotaView]:
        """Returns those of the quotas with these storage keys that exist."""


class MeteredClusters(Protocol):
    async def metering(self) -> Metering:
        """Returns the present Meters, and whether there are CloudProfiles."""

    async def selected_by(self, quota: Object) -> Mapping[str, Object] | None:
        """Returns the Namespaces that a quota and all its ancestors select, by name; None if they are unknown."""

    async def served_versions(self, meter: str) -> Sequence[str]:
        """Returns the versions in which the server's own cluster serves a Meter's resource; none if that is unknown."""


@valueclass
class LimitedUsage:
    """The usage and spending that a quota's limits apply to: in one namespace, or in total if `namespace` is empty.

    `joining` has the metrics in use in those of the namespaces that the quota did not select before.
    """

    namespace: str
    spending: Spending
    grants: Grants
    joining: Collection[str] = ()


class CurrentUsage(Protocol):
    async def under(self, obj: Object, old: Object | None) -> Sequence[LimitedUsage]:
        """Returns the usage that the Quota `obj` will have when it replaces `old`. It may be stale or incomplete."""


class Owners(Protocol):
    async def exists(self, owner: Owner) -> bool:
        """Returns whether a Meter or Shoot exists. Only the answer False is confirmed with etcd."""
