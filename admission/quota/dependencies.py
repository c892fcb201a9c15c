"""The dependencies of quota admission on its environment, and those of a change on stored keys."""

from collections.abc import Callable, Sequence
from datetime import datetime
from typing import Protocol

from admission.attributes import Attributes
from admission.quota.refusal_records import Excess
from admission.quota.selection import Resolution
from apis.meta.values import valueclass


class ReferenceIndex(Protocol):
    """Finds the users of an object through the watch cache's indexes.

    Answers may be stale: they name users in messages, and find QuotaUsages to refresh. No decision
    rests on them. An answer has at most `limit` entries.
    """

    def users_of(self, binding_key: str, plural: str, limit: int) -> Sequence[str]:
        """Returns `namespace/name` of the objects of one charged kind that use a binding."""

    def bindings_of(self, namespace: str, name: str, limit: int) -> Sequence[str]:
        """Returns `namespace/name` of the bindings that name a quota."""

    def grants_of(self, namespace: str, name: str, limit: int) -> Sequence[str]:
        """Returns `namespace/name` of the granted QuotaRequests for a quota."""

    def usages_of(self, namespace: str, name: str, limit: int) -> Sequence[str]:
        """Returns the keys of the QuotaUsages of a quota."""

    async def catch_up(self) -> None:
        """Waits briefly until the index contains everything that was written before this call."""


class NamespaceResolver(Protocol):
    """Finds the quotas that select a namespace, for a write that cannot wait for the leader."""

    async def for_write(self, namespace: str, *, creates: bool, again: bool) -> Resolution | None:
        """Returns the selection that a write must store for its namespace, or None if the stored one will do.

        A selection is returned if the namespace has no ledger; if the write `creates` an object and the ledger
        belongs to an earlier namespace of the same name; and if the write asks `again` because the first
        answer was outdated. Raises StatusError and Unavailable.
        """


@valueclass
class Dependencies:
    """The services that changes need besides stored records.

    `currency` is that of `cost`, or empty. `is_priced` reports whether any Meter has a price for a canonical metric.
    `max_claims` bounds the claims of a namespace, unless it is 0. `record_refusal` is called once for each client's
    request that exceeds a limit or a budget, unless it is a dry run. It must not wait.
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
    """The keys that a change's decision rests on, besides its own object.

    `exclusive` keys will be written, `shared` keys are only guarded. `missing` keys must be read before
    the others are known: read them and ask again.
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
