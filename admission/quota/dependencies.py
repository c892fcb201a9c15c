"""Declares the services that quota admission needs from the rest of the server, and the stored keys that a
change needs.
"""

from collections.abc import Callable, Sequence
from datetime import datetime
from typing import Protocol

from admission.attributes import Attributes
from admission.quota.refusal_records import Excess
from admission.quota.selection import Resolution
from apis.meta.values import valueclass


class ReferenceIndex(Protocol):
    """Finds the objects that refer to a binding or quota, using the watch cache's indexes.

    Results may be stale, so no admission decision depends on them. They are only used to name objects in
    messages and to find QuotaUsages to refresh. Each method returns at most `limit` entries.
    """

    def users_of(self, binding_key: str, plural: str, limit: int) -> Sequence[str]:
        """Returns the `namespace/name` of each object of the resource `plural` that uses a binding."""

    def bindings_of(self, namespace: str, name: str, limit: int) -> Sequence[str]:
        """Returns the `namespace/name` of each binding that refers to a quota."""

    def grants_of(self, namespace: str, name: str, limit: int) -> Sequence[str]:
        """Returns the `namespace/name` of each granted QuotaRequest for a quota."""

    def usages_of(self, namespace: str, name: str, limit: int) -> Sequence[str]:
        """Returns the storage keys of a quota's QuotaUsages."""

    async def catch_up(self) -> None:
        """Waits briefly until the index contains everything that was written before this call."""


class NamespaceResolver(Protocol):
    """Finds the quotas that select a namespace, for API requests that cannot wait for the leader to do so."""

    async def for_write(self, namespace: str, *, creates: bool, again: bool) -> Resolution | None:
        """Returns the selection of quotas that a request must store for its namespace, or None if the stored
        one is usable.

        A new selection is returned in three cases: the namespace has no ledger; the request `creates` an
        object and the ledger belongs to an earlier namespace with the same name; or the caller is asking
        `again` because the first answer was outdated. Raises StatusError or Unavailable.
        """


@valueclass
class Dependencies:
    """The services and settings that quota admission needs in addition to the stored records.

    `currency` is the currency of the `cost` metric, and may be empty. `is_priced` reports whether any Meter
    has a price for a canonical metric. `max_claims` is the maximum number of claims per namespace, or 0 for
    no maximum. `record_refusal` is called once for each client request that exceeds a limit or a budget,
    except for dry runs. It must not block.
    """

    references: ReferenceIndex
    namespaces: NamespaceResolver
    clock: Callable[[], datetime]
    new_uid: Callable[[], str]
    currency: str = ""
    is_priced: Callable[[str], bool] = lambda _metric: False
    max_claims: int = 0
    record_refusal: Callable[[Attributes, Excess], None] = lambda _attributes, _excess: None


@valueclass
class RequiredKeys:
    """The storage keys that the admission decision for a change depends on, apart from the changed object
    itself.

    `exclusive` keys will be written, and `shared` keys only have to stay unchanged. If there are `missing`
    keys, the other keys aren't known yet: the caller must read the missing ones and ask again.
    """

    exclusive: frozenset[str] = frozenset()
    shared: frozenset[str] = frozenset()
    missing: frozenset[str] = frozenset()

    @property
    def keys(self) -> frozenset[str]:
        return self.exclusive | self.shared

    @property
    def is_empty(self) -> bool:
        return not (self.exclusive or self.shared)


NO_KEYS = RequiredKeys()
