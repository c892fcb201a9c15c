"""Limits the size of objects, and the number of objects in a namespace.

Every replica keeps all objects in memory, so a single namespace could otherwise exhaust that
memory for everyone.

Each kind has a maximum size. The status doesn't count towards it.

Tenants (see `apis.meta.user`) are limited to an eighth of that size. The rest is reserved for data that administrators,
controllers and the server add later, so that a tenant can't block those additions by filling the object up. The owners
of a Shoot's quotas may use that reserve too, because they set its expiration.

The limits for tenants don't apply to the kinds that only administrators write.

A limit for each namespace isn't enough, because one team can have many. So every namespace has a small guaranteed
space for each kind, and whatever exceeds it comes from a space that all namespaces share. A namespace may take a fifth
of that space, so one greedy namespace doesn't reduce what another can have. It may also take at most half of what the
others have left, so something remains for the next one.

The claims of meters are counted apart from other claims, because there are many more of them:

* The meter of a shared cluster is trusted, so its claims have no limit and take nothing from tenants.
* A tenant decides what runs in a Shoot. The claims of all Shoots have a larger space, which is divided in the same way.

That space is the only limit for tenants that applies to these claims. A Shoot's meter writes their status, so a claim's
status takes space too.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from typing import Final, NamedTuple

from admission.attributes import Attributes, CreateAttributes, DeleteAttributes
from admission.claims import charge_and_running
from admission.cluster_lookups import Rights
from admission.plugins.lookups import SHOOTS, Bindings
from admission.quota.write_rules.metric_bounds import REPORTED_BY_TENANT
from admission.quota.write_rules.object_counts import COUNT_LIMITS, Count, CountLimits
from admission.shoots.kind import SHOOT_KIND
from apis.garden.storage_keys import resource_prefix, split_object_key
from apis.garden.v1beta1.metering.claim_owners import SHARED_CLUSTERS_SPACE, SHOOTS_SPACE
from apis.garden.v1beta1.metering.quotaclaim import QUOTA_CLAIM, line_items_of
from apis.garden.v1beta1.quotas.quota import QUOTA
from apis.garden.v1beta1.quotas.refusal_causes import WORTH_A_RETRY
from apis.group import GROUP
from apis.meta import errors
from apis.meta.encoding import codec
from apis.meta.resource import Resource
from apis.meta.storage.footprint import footprint
from apis.meta.unstructured import dict_at
from apis.meta.user import EXEMPTING_RESOURCE, EXEMPTING_VERB
from apis.meta.values import Object

_TENANT_SHARE: Final = 1 / 8
"""The fraction of a kind's maximum size (`max_bytes`) that tenants may use.

For a Shoot, the result is below the size limit on annotations, so administrators can always add more
annotations.
"""

_TENANT_MARGIN: Final = 1.25
"""Lets tenants edit an object that others have enlarged, up to this multiple of their usual size limit.

If there were no such limit, a user could keep replacing the others' additions with padding, until the object
had no space left for more additions.
"""

_GUARANTEED_BYTES: Final = 256 * 1024
_SHARED_BYTES_PER_OBJECT: Final = 64 * 1024
"""Times the maximum number of objects in a namespace, this gives the shared space for a kind: 31 MiB by default."""

_SHOOTS_GUARANTEED_BYTES_PER_OBJECT: Final = 4 * 1024
_SHOOTS_SHARED_BYTES_PER_OBJECT: Final = 180 * 1024
"""Likewise for the claims of Shoots' meters. By default, a namespace always has 2 MiB, or 500 claims of 4 KiB, and
all share 88 MiB. A namespace that is alone can then have 5,000 claims, like one in a shared cluster.
"""

_MAX_TENANT_LABELS: Final = 100
"""The maximum number of labels that tenants may put on an object."""


class Space(NamedTuple):
    """The bytes that each namespace can always store, and the further bytes that all namespaces share."""

    guaranteed: int
    shared: int

    @classmethod
    def named(cls, name: str, max_objects: int) -> Space:
        """Returns the sizes for a result of `Resource.space`."""
        if name == SHOOTS_SPACE:
            return cls(max_objects * _SHOOTS_GUARANTEED_BYTES_PER_OBJECT, max_objects * _SHOOTS_SHARED_BYTES_PER_OBJECT)
        return cls(_GUARANTEED_BYTES, max_objects * _SHARED_BYTES_PER_OBJECT)

    def for_namespace(self, others: Iterable[int]) -> int:
        """Returns the bytes that a namespace may take, given the bytes of each other namespace."""
        taken = sum(used - self.guaranteed for used in others if used > self.guaranteed)
        return self.guaranteed + min(self.shared // 5, max(self.shared - taken, 0) // 2)


class StorageLimits:
    """Limits the size of objects, and the number of objects in a namespace.

    Tenants may create up to `max_objects` objects of each kind in a namespace. A value of 0 means
    unlimited. `footprints` returns the bytes that a resource's objects take in a space, by the key prefix of their
    namespace.
    """

    def __init__(
        self,
        rights: Rights,
        bindings: Bindings,
        count: Count,
        footprints: Callable[[str, str], Mapping[str, int]],
        *,
        max_objects: int,
    ) -> None:
        self._rights = rights
        self._bindings = bindings
        self._count = count
        self._footprints = footprints
        self._max_objects = max_objects

    def handles(self, _resource: Resource, operation: str) -> bool:
        return operation != DeleteAttributes.operation

    async def validate(self, attributes: Attributes) -> None:
        resource = attributes.resource
        obj = attributes.obj
        if obj is None or (attributes.subresource and resource is not QUOTA_CLAIM):
            return
        by_tenant = _is_open_to_tenants(resource) and await self._is_tenant(attributes)
        if by_tenant and _reports_usage(attributes):
            attributes.relied_on[REPORTED_BY_TENANT] = True
        if attributes.subresource:
            if by_tenant:
                self._check_space(attributes, obj)
            return
        is_meters_claim = bool(resource.space(obj))
        has_lower_limits = by_tenant and not is_meters_claim
        await self._check_size(attributes, obj, has_lower_limit=has_lower_limits)
        if by_tenant:
            self._check_space(attributes, obj)
        if has_lower_limits:
            _check_labels(attributes, obj)
            if isinstance(attributes, CreateAttributes) and self._max_objects:
                await self._limit_count(attributes)

    async def _check_size(self, attributes: Attributes, obj: Object, *, has_lower_limit: bool) -> None:
        """Raises 413 if an object is too large. An object that was already too large may keep its size or shrink."""
        resource = attributes.resource
        old = attributes.old
        size = _size(obj)
        max_tenant_bytes = int(resource.max_bytes * _TENANT_SHARE)
        if size <= max_tenant_bytes or (old is not None and codec.json_equal(obj, old)):
            return
        grows = old is None or size > _size(old)
        if not grows and size <= max_tenant_bytes * _TENANT_MARGIN:
            return
        if has_lower_limit and not await self._is_quota_owner(attributes, obj):
            allowed = f"the maximum for tenants is {max_tenant_bytes}"
        elif grows and size > resource.max_bytes:
            allowed = f"the maximum is {resource.max_bytes}"
        else:
            return
        raise errors.entity_too_large(
            f'{resource.kind} "{attributes.name}" has {size} bytes as JSON, including annotations '
            f"and managedFields, but {allowed}"
        )

    def _check_space(self, attributes: Attributes, obj: Object) -> None:
        """Raises 413 if a tenant takes a namespace above its share of the server's memory."""
        resource = attributes.resource
        space_name = resource.space(obj)
        if not self._max_objects or space_name == SHARED_CLUSTERS_SPACE:
            return
        space = Space.named(space_name, self._max_objects)
        # Concurrent requests see the same figures, but a tenant only has a few writes in progress.
        footprints = self._footprints(resource.plural, space_name)
        prefix = resource_prefix(resource.plural, attributes.namespace)
        growth = _growth(resource, obj, attributes.old)
        wanted = footprints.get(prefix, 0) + growth
        if growth <= 0 or wanted <= space.guaranteed:
            return
        allowed = space.for_namespace(used for other, used in footprints.items() if other != prefix)
        if wanted > allowed:
            raise errors.entity_too_large(
                f'{WORTH_A_RETRY} with {resource.kind} "{attributes.name}", '
                f"the {resource.plural} of namespace {attributes.namespace} "
                f"would take {wanted // 1024} KiB, but its share of the server's memory is {allowed // 1024} KiB, "
                "given what other namespaces use: delete some, or ask an administrator to raise the server's "
                f"--max-objects-per-namespace (now {self._max_objects}) and its memory limit"
            )

    async def _limit_count(self, attributes: Attributes) -> None:
        """Enforces the maximum number of objects in the namespace.

        Normally, this method only passes the limit on to quota admission. The limit is then checked in the
        transaction that stores the new object. For a dry run, this method also checks the limit itself.
        """
        limits = attributes.relied_on.get(COUNT_LIMITS)
        if limits is None:
            prefix = resource_prefix(attributes.resource.plural, attributes.namespace)
            limits = CountLimits((), prefix, self._count)
        limits = replace(limits, ceiling=self._max_objects)
        attributes.relied_on[COUNT_LIMITS] = limits
        if attributes.dry_run:
            # A QuotaReview is a dry run that never reaches that transaction.
            limits.check(attributes, await self._count(limits.prefix))

    async def _is_tenant(self, attributes: Attributes) -> bool:
        # The request limits have just asked the same question, so the answer is cached.
        return not await self._rights.may(attributes.user, EXEMPTING_VERB, GROUP, EXEMPTING_RESOURCE, "", "")

    async def _is_quota_owner(self, attributes: Attributes, obj: Object) -> bool:
        if attributes.resource.plural != SHOOTS:
            return False
        (key,) = SHOOT_KIND.bindings(obj)
        binding = await self._bindings.binding(key)
        for quota in () if binding is None else binding.quota_keys:
            if await self._rights.may(attributes.user, "update", GROUP, *split_object_key(quota)):
                return True
        return False


def _is_open_to_tenants(resource: Resource) -> bool:
    # Department admins write Quotas.
    return resource.writers != "operator" or resource is QUOTA


def _check_labels(attributes: Attributes, obj: Object) -> None:
    """Raises 413 if a tenant adds more labels than are allowed."""
    count = _label_count(obj)
    old = attributes.old
    if count > max(_MAX_TENANT_LABELS, 0 if old is None else _label_count(old)):
        raise errors.entity_too_large(
            f'{attributes.resource.kind} "{attributes.name}" has {count} labels, but the '
            f"maximum for tenants is {_MAX_TENANT_LABELS}"
        )


def _growth(resource: Resource, obj: Object, old: Object | None) -> int:
    """Returns the estimated bytes of memory that a create or update adds."""
    # The old line items don't count, because the ledger may not have taken them.
    before = 0 if old is None else _footprint(resource, old, items=0)
    return _footprint(resource, obj, items=len(line_items_of(obj))) - before


def _footprint(resource: Resource, obj: Object, *, items: int) -> int:
    """Returns the estimated memory in bytes of the parts of an object that a tenant can write."""
    if resource is not QUOTA_CLAIM:
        return footprint(_size(obj), _label_count(obj))
    charge, _ = charge_and_running(obj)
    return footprint(len(codec.encode(obj)), _label_count(obj), items, len(charge))


def _label_count(obj: Object) -> int:
    return len(obj["metadata"].get("labels", ()))


def _size(obj: Object) -> int:
    """Returns the size of an object in bytes as JSON, excluding its status."""
    return len(codec.encode({key: value for key, value in obj.items() if key != "status"}))


def _reports_usage(attributes: Attributes) -> bool:
    """Returns whether a request writes a claim's status, either through the subresource or by creating the claim."""
    if attributes.resource is QUOTA_CLAIM and attributes.old is None:
        return bool(dict_at(attributes.obj, "status").keys() - QUOTA_CLAIM.server_status)
    return bool(attributes.subresource)
