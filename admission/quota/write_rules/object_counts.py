"""Enforces limits on the number of objects.

These are the `count/<plural>.<group>` limits of core ResourceQuotas, and the server's own maximum.

No running count is stored. So deleting an object costs nothing extra. Creating one only costs extra if a
count limit applies. In that case, a *marker* record is written together with the new object. Its revision
shows whether another replica has created an object in the meantime. The batch does the following:

1. It reads the marker.
2. It counts the stored objects with a linearizable read.
3. It commits its objects and the marker, on condition that the marker's revision is unchanged.

If the condition holds, nobody has created an object and written the marker since step 1. So there are at most
as many objects as step 2 found.

For comparison, kube-apiserver works differently: it reserves quota in the ResourceQuota's `status.used`. That
count can be too low, because the controller erases the reservations of requests that are still in progress.
It can also be too high, because a request stays charged if it fails later.
"""

import sys
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Final

from admission.attributes import Attributes, FactKey
from admission.quota.dependencies import RequiredKeys
from admission.quota.ledgers.balances import Balances
from admission.quota.write_rules.change import Change, ObjectChange
from apis.garden.storage_keys import count_marker_key
from apis.garden.v1beta1.quotas.refusal_causes import WORTH_A_RETRY, exceeded_message
from apis.meta.encoding import codec
from apis.meta.resource import Resource
from apis.meta.storage.record import NO_HEADER
from apis.meta.storage.transaction import Snapshot
from apis.meta.types.quantity import nanos_of
from apis.meta.values import Object, valueclass

Count = Callable[[str], Awaitable[int]]
"""A function that counts the stored objects under a key prefix with a linearizable read. It may raise Unavailable."""


def count_name(resource: Resource) -> str:
    return f"count/{resource.group_resource}"


def whole_number(quantity: str) -> int:
    """Converts a quantity to an integer, rounding down.

    kube-apiserver accepts some quantities that are too large for `nanos_of`. These become `sys.maxsize`.
    """
    try:
        return nanos_of(quantity) // 10**9
    except ValueError:
        return sys.maxsize


def hard_count(quota: Object, resource: Resource) -> str | None:
    """Returns a ResourceQuota's `count/...` limit for a resource as a quantity, or None if it has none.

    It also returns None for a ResourceQuota with scopes, such as `BestEffort`. No scope matches this server's
    resources, so such a ResourceQuota doesn't count them. kube-apiserver behaves the same way.
    """
    spec = quota.get("spec", {})
    if spec.get("scopes") or spec.get("scopeSelector", {}).get("matchExpressions"):
        return None
    hard: str | None = spec.get("hard", {}).get(count_name(resource))
    return hard


def hard_counts(quotas: Iterable[Object], resource: Resource) -> Sequence[tuple[str, str]]:
    """Returns the name and limit of each ResourceQuota that counts this resource, sorted by name."""
    found = ((quota["metadata"]["name"], hard_count(quota, resource)) for quota in quotas)
    return sorted((name, hard) for name, hard in found if hard is not None)


@valueclass
class CountLimits:
    """The limits on the number of objects stored under `prefix`.

    `hard` contains the ResourceQuota limits from `hard_counts`. `ceiling` is the server's own maximum for
    tenants, or None.
    """

    hard: Sequence[tuple[str, str]]
    prefix: str
    count: Count
    ceiling: int | None = None

    def check(self, attributes: Attributes, used: int) -> None:
        """Raises StatusError if one more object would exceed a limit, given that `used` objects exist.

        For a ResourceQuota, the message is the same as kube-apiserver's.
        """
        for quota, hard in self.hard:
            if used >= whole_number(hard):
                row = (count_name(attributes.resource), "1", str(used), hard)
                raise attributes.forbidden(exceeded_message(quota, [row]))
        if self.ceiling is not None and used >= self.ceiling:
            raise attributes.forbidden(
                f"{WORTH_A_RETRY} namespace {attributes.namespace} already has {used} "
                f"{attributes.resource.plural}, and the maximum for tenants is "
                f"{self.ceiling}: delete some, or ask an administrator to raise "
                "--max-objects-per-namespace"
            )


COUNT_LIMITS: Final = FactKey[CountLimits]("count limits")
"""The key in `Attributes.relied_on` for the limits that apply to a create request."""


class CountedCreate:
    """Wraps a change that creates an object.

    The change is only admitted if the number of objects stays within `limits`.
    """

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
        # If another replica has taken the name, the client must be told so, rather than that the quota is
        # full.
        balances.read(self.key)
        self.limits.check(self._attributes, balances.object_counts[self.limits.prefix])
        self._create.apply(balances, enter=enter)
        self.warnings = self._create.warnings
        if enter:
            balances.object_counts[self.limits.prefix] += 1
            balances.put(self._marker, codec.encode({"created": self.key}), NO_HEADER)


async def count_objects(changes: Iterable[Change]) -> dict[str, int]:
    """Counts the stored objects, so that the batch can check its count limits.

    Each `CountedCreate` in `changes` names a key prefix. Returns the number of objects under each of those
    prefixes.
    """
    counts = {change.limits.prefix: change.limits.count for change in changes if isinstance(change, CountedCreate)}
    return {prefix: await count(prefix) for prefix, count in counts.items()}
