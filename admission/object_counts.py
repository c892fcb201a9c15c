"""What core ResourceQuotas say about the number of this group's objects: `count/<plural>.<group>`."""

import sys
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Final

from admission.attributes import Attributes
from apis.meta import errors
from apis.meta.resource import Resource
from apis.meta.types.quantity import nanos_of
from apis.meta.values import Object, valueclass

COUNT_LIMITS: Final = "count limits"
"""The key of a create's `CountLimits` in `Attributes.relied_on`."""

Count = Callable[[str], Awaitable[int]]
"""The number of stored objects under a key prefix, by a linearizable read. Raises Unavailable."""


def count_name(resource: Resource) -> str:
    return f"count/{resource.group_resource}"


def whole_number(quantity: str) -> int:
    """Rounded down. kube-apiserver writes 1000 as `1k`, and accepts numbers that are too large for `nanos_of`."""
    try:
        return nanos_of(quantity) // 10**9
    except ValueError:
        return sys.maxsize


def hard_count(quota: Object, resource: Resource) -> str | None:
    """The limit, as a quantity; None if the ResourceQuota does not count this resource.

    As in kube-apiserver, no scope matches an object that is only counted.
    """
    spec = quota.get("spec", {})
    if spec.get("scopes") or spec.get("scopeSelector", {}).get("matchExpressions"):
        return None
    hard: str | None = spec.get("hard", {}).get(count_name(resource))
    return hard


def hard_counts(quotas: Iterable[Object], resource: Resource) -> Sequence[tuple[str, str]]:
    """(name, limit) of the ResourceQuotas that count this resource, ordered by name."""
    found = ((quota["metadata"]["name"], hard_count(quota, resource)) for quota in quotas)
    return sorted((name, hard) for name, hard in found if hard is not None)


@valueclass
class CountLimits:
    """`hard`, from `hard_counts`, limits the objects under `prefix`."""

    hard: Sequence[tuple[str, str]]
    prefix: str
    count: Count

    def check(self, attributes: Attributes, used: int) -> None:
        """Raises StatusError with kube-apiserver's message if there is no room for one more object."""
        for quota, hard in self.hard:
            if used >= whole_number(hard):
                name = count_name(attributes.resource)
                raise errors.forbidden(
                    attributes.resource,
                    attributes.name,
                    f"exceeded quota: {quota}, requested: {name}=1, used: {name}={used}, "
                    f"limited: {name}={hard}",
                )
