"""Limits the size of objects, and the number of objects in a namespace.

Every replica keeps all objects in memory, so a single namespace could otherwise exhaust that
memory for everyone.

Each kind has a maximum size. The status doesn't count towards it, and requests to subresources
are not checked.

*Ordinary users* are limited to an eighth of that size. The rest is reserved for data that administrators,
controllers and the server add later, so that a user can't block those additions by filling the object up. An
ordinary user is anyone who isn't allowed to update the object's status. That can include a department admin
who writes a Quota.

The lower size limit has two exceptions. It doesn't apply to the other kinds that only the server's operator
writes. And for a Shoot, it doesn't apply to users who are allowed to update one of the Shoot's quotas.
"""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Final

from admission.attributes import Attributes, CreateAttributes, DeleteAttributes
from admission.cluster_lookups import Rights
from admission.plugins.lookups import SHOOTS, Bindings
from admission.quota.write_rules.object_counts import COUNT_LIMITS, Count, CountLimits
from admission.shoots.kind import SHOOT_KIND
from apis.garden.storage_keys import resource_prefix, split_object_key
from apis.garden.v1beta1.quota import QUOTA
from apis.group import GROUP
from apis.meta import errors
from apis.meta.encoding import codec
from apis.meta.resource import Resource
from apis.meta.values import Object

_USER_SHARE: Final = 1 / 8
"""The fraction of a kind's maximum size (`max_bytes`) that non-administrators may use.

For a Shoot, the result is below the size limit on annotations, so administrators can always add more
annotations.
"""

_USER_MARGIN: Final = 1.25
"""Lets non-administrators edit an object that others have enlarged, up to this multiple of their usual size
limit.

If there were no such limit, a user could keep replacing the others' additions with padding, until the object
had no space left for more additions.
"""

_LARGE_SHARE: Final = _USER_SHARE / 4
"""An object is *large* if it exceeds this fraction of its kind's maximum size. Real objects rarely do."""

_MAX_LARGE_OBJECTS: Final = 20
"""The number of large objects of each kind that ordinary users may have in a namespace.

Without this limit, a few namespaces could exhaust a server's memory.
"""

_MAX_USER_LABELS: Final = 100
"""The maximum number of labels that ordinary users may put on an object.

The watch cache keeps labels decoded, and short labels then take ten times as much memory as their JSON.
"""


class StorageLimits:
    """Limits the size of objects, and the number of objects in a namespace.

    Non-administrators may create up to `max_objects` objects of each kind in a namespace. A value of 0 means
    unlimited. `count_larger` returns the number of objects under a key prefix that exceed a size in bytes.
    """

    def __init__(
        self,
        rights: Rights,
        bindings: Bindings,
        count: Count,
        count_larger: Callable[[str, int], Awaitable[int]],
        *,
        max_objects: int,
    ) -> None:
        self._rights = rights
        self._bindings = bindings
        self._count = count
        self._count_larger = count_larger
        self._max_objects = max_objects

    def handles(self, _resource: Resource, operation: str) -> bool:
        return operation != DeleteAttributes.operation

    async def validate(self, attributes: Attributes) -> None:
        if attributes.obj is None or attributes.subresource:
            return
        size = _size(attributes.obj)
        await self._check_size(attributes, attributes.obj, size)
        await self._check_large_objects(attributes, size)
        await self._check_labels(attributes, attributes.obj)
        is_counted = isinstance(attributes, CreateAttributes) and self._max_objects
        if is_counted and await self._is_ordinary_user(attributes):
            await self._limit_count(attributes)

    async def _check_size(self, attributes: Attributes, obj: Object, size: int) -> None:
        """Raises 413 if an object is too large. An object that was already too large may keep its size or shrink."""
        resource = attributes.resource
        old = attributes.old
        max_user_bytes = int(resource.max_bytes * _USER_SHARE)
        if size <= max_user_bytes or (old is not None and codec.json_equal(obj, old)):
            return
        grows = old is None or size > _size(old)
        if not grows and size <= max_user_bytes * _USER_MARGIN:
            return
        if await self._is_ordinary_user(attributes) and not await self._is_quota_owner(
            attributes, obj
        ):
            allowed = f"the maximum for non-administrators is {max_user_bytes}"
        elif grows and size > resource.max_bytes:
            allowed = f"the maximum is {resource.max_bytes}"
        else:
            return
        raise errors.entity_too_large(
            f'{resource.kind} "{attributes.name}" has {size} bytes as JSON, including annotations '
            f"and managedFields, but {allowed}"
        )

    async def _check_large_objects(self, attributes: Attributes, size: int) -> None:
        """Raises 413 if an ordinary user makes an object large, in a namespace that has enough large objects."""
        resource = attributes.resource
        threshold = int(resource.max_bytes * _LARGE_SHARE)
        old = attributes.old
        becomes_large = size > threshold and (old is None or _size(old) <= threshold)
        if not (becomes_large and self._max_objects and await self._is_ordinary_user(attributes)):
            return
        prefix = resource_prefix(resource.plural, attributes.namespace)
        # Concurrent requests see the same count, but a tenant only has a few writes in progress.
        if await self._count_larger(prefix, threshold) >= _MAX_LARGE_OBJECTS:
            raise errors.entity_too_large(
                f'{resource.kind} "{attributes.name}" has {size} bytes as JSON, but non-administrators may only '
                f"have {_MAX_LARGE_OBJECTS} {resource.plural} of more than {threshold} bytes in a namespace: "
                "make it smaller, or delete one of the others"
            )

    async def _check_labels(self, attributes: Attributes, obj: Object) -> None:
        """Raises 413 if an ordinary user adds more labels than are allowed."""
        count = _label_count(obj)
        old = attributes.old
        allowed = max(_MAX_USER_LABELS, 0 if old is None else _label_count(old))
        if count > allowed and await self._is_ordinary_user(attributes):
            raise errors.entity_too_large(
                f'{attributes.resource.kind} "{attributes.name}" has {count} labels, but the '
                f"maximum for non-administrators is {_MAX_USER_LABELS}"
            )

    async def _limit_count(self, attributes: Attributes) -> None:
        """Enforces the maximum number of objects in the namespace.

        Normally, this method only passes the limit on to quota admission. The limit is then checked in the
        transaction that stores the new object. For a dry run, this method also checks the limit itself.
        """
        limits = attributes.relied_on.get(COUNT_LIMITS)
        if not isinstance(limits, CountLimits):
            prefix = resource_prefix(attributes.resource.plural, attributes.namespace)
            limits = CountLimits((), prefix, self._count)
        limits = replace(limits, ceiling=self._max_objects)
        attributes.relied_on[COUNT_LIMITS] = limits
        if attributes.dry_run:
            # A QuotaReview is a dry run that never reaches that transaction.
            limits.check(attributes, await self._count(limits.prefix))

    async def _is_ordinary_user(self, attributes: Attributes) -> bool:
        resource = attributes.resource
        if resource.writers == "operator" and resource is not QUOTA:
            return False
        # The check omits the object's name, so that one cached answer serves the whole namespace.
        status = f"{resource.plural}/status"
        return not await self._rights.may(
            attributes.user, "update", resource.group, status, attributes.namespace, ""
        )

    async def _is_quota_owner(self, attributes: Attributes, obj: Object) -> bool:
        if attributes.resource.plural != SHOOTS:
            return False
        (key,) = SHOOT_KIND.bindings(obj)
        binding = await self._bindings.binding(key)
        for quota in () if binding is None else binding.quota_keys:
            if await self._rights.may(attributes.user, "update", GROUP, *split_object_key(quota)):
                return True
        return False


def _label_count(obj: Object) -> int:
    return len(obj["metadata"].get("labels", ()))


def _size(obj: Object) -> int:
    """Returns the size of an object in bytes as JSON, excluding its status."""
    return len(codec.encode({key: value for key, value in obj.items() if key != "status"}))
