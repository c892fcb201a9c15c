"""Enforces the object counts of core ResourceQuotas: `count/<plural>.<group>`, and the server's own.

No ledger holds the count, so deletions, and creates without such a quota, cost nothing. Instead,
every counted create writes a *marker*, and a batch

1. reads the marker,
2. then counts the stored objects with a linearizable read,
3. commits its objects and the marker, guarded by the marker's revision.

If the guard holds, no counted create was committed since step 1. So there are at most as many
objects as step 2 found.

kube-apiserver reserves room in `status.used` instead. That is inexact both ways: its controller erases the reservations
of running creates, and a create that fails later stays charged.
"""

import sys
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Final

from admission.attributes import Attributes
from admission.quota.balances import Balances
from admission.quota.dependencies import RequiredKeys
from admission.quota.write_rules.change import Change, ObjectChange
from apis.garden.storage_keys import count_marker_key
from apis.garden.v1beta1.refusal_causes import exceeded_message
from apis.meta.encoding import codec
from apis.meta.resource import Resource
from apis.meta.storage.record import NO_HEADER
from apis.meta.storage.transaction import Snapshot
from apis.meta.types.quantity import nanos_of
from apis.meta.values import Object, valueclass

COUNT_LIMITS: Final = "count limits"
"""The key of a create's `CountLimits` in `Attributes.relied_on`."""

Count = Callable[[str], Awaitable[int]]
"""The number of stored objects under a key prefix, by a linearizable read. Raises Unavailable."""


def count_name(resource: Resource) -> str:
    return f"count/{resource.group_resource}"


def whole_number(quantity: str) -> int:
    """Returns a quantity, rounded down. kube-apiserver accepts some that are too large for `nanos_of`."""
    try:
        return nanos_of(quantity) // 10**9
    except ValueError:
        return sys.maxsize


def hard_count(quota: Object, resource: Resource) -> str | None:
    """Returns the limit as a quantity, or None if the ResourceQuota does not count this resource.

    As in kube-apiserver, no scope matches an object that is only counted.
    """
    spec = quota.get("spec", {})
    if spec.get("scopes") or spec.get("scopeSelector", {}).get("matchExpressions"):
        return None
    hard: str | None = spec.get("hard", {}).get(count_name(resource))
    return hard


def hard_counts(quotas: Iterable[Object], resource: Resource) -> Sequence[tuple[str, str]]:
    """Returns (name, limit) of the ResourceQuotas that count this resource, ordered by name."""
    found = ((quota["metadata"]["name"], hard_count(quota, resource)) for quota in quotas)
    return sorted((name, hard) for name, hard in found if hard is not None)


@valueclass
class CountLimits:
    """The limits, from `hard_counts`, on the number of objects under `prefix`.

    `ceiling` is the server's own limit for project members, or None.
    """

    hard: Sequence[tuple[str, str]]
    prefix: str
    count: Count
    ceiling: int | None = None

    def check(self, attributes: Attributes, used: int) -> None:
        """Raises StatusError if there is no room for one more object; for a quota, with kube-apiserver's message."""
        for quota, hard in self.hard:
            if used >= whole_number(hard):
                row = (count_name(attributes.resource), "1", str(used), hard)
                raise attributes.forbidden(exceeded_message(quota, [row]))
        if self.ceiling is not None and used >= self.ceiling:
            raise attributes.forbidden(
                f"namespace {attributes.namespace} already has {used} "
                f"{attributes.resource.plural}, and the maximum for non-administrators is "
                f"{self.ceiling}: delete some, or ask an administrator to raise "
                "--max-objects-per-namespace"
            )


class CountedCreate:
    """A create that is only admitted if `limits` leave room for it."""

    def __init__(self, create: ObjectChange, attributes: Attributes, limits: CountLimits) -> None:
        self.key = create.key
        self.size_bytes = create.size_bytes
        self.goes_alone = create.goes_alone
        self.warnings: Sequence[str] = ()
        self.limits = limits
        self._create = create
        self._attributes = attributes
        self._marker = count_marker_key(attributes.resource.plural, attributes.namespace)

    def required_keys(self, known: Mapping[str, Snapshot]) -> RequiredKeys:
        keys = self._create.required_keys(known)
        return replace(keys, exclusive=keys.exclusive | {self._marker})

    def apply(self, balances: Balances, *, enter: bool) -> None:
        # If another replica has taken the name, the client has to learn that and not that the quota is full.
        balances.read(self.key)
        self.limits.check(self._attributes, balances.object_counts[self.limits.prefix])
        self._create.apply(balances, enter=enter)
        self.warnings = self._create.warnings
        if enter:
            balances.object_counts[self.limits.prefix] += 1
            balances.put(self._marker, codec.encode({"created": self.key}), NO_HEADER)


async def count_objects(changes: Iterable[Change]) -> dict[str, int]:
    """Counts the stored objects for the counted creates of a batch, and returns the counts by key prefix."""
    counts = {c.limits.prefix: c.limits.count for c in changes if isinstance(c, CountedCreate)}
    return {prefix: await count(prefix) for prefix, count in counts.items()}
