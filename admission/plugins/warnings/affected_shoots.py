"""Warns about the existing Shoots that a change affects, by name and date: through a lifetime, or a retired type.

The dates come from the functions that the controllers use afterwards. The Shoots are read from the watch cache, so one
that is created at the same time may be missing. A change that affects no Shoot gets no warning.
"""

from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Sequence
from datetime import datetime, timedelta
from typing import Final, NamedTuple

from admission.attributes import Attributes, UpdateAttributes
from admission.cluster_lookups import Rights
from admission.plugins.lookups import SHOOTS, ExistingShoots
from admission.quota.model.views import QuotaLifetime, QuotaView, is_shortened, quota_keys, quota_view
from admission.shoots.lifetimes import expiration_of, predicted_expiration
from admission.shoots.prices.demand import demand_of
from admission.shoots.prices.price_lists import of_object
from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.gardener.cloudprofile import CLOUD_PROFILE
from apis.garden.v1beta1.gardener.secretbindings import BINDING_PLURALS
from apis.garden.v1beta1.quotas.quota import QUOTA
from apis.garden.v1beta1.reports.usagereport import SUBRESOURCE
from apis.group import GROUP
from apis.meta.abridging import some_of
from apis.meta.resource import Resource
from apis.meta.types.times import format_rfc3339
from apis.meta.unstructured import own_namespace
from apis.meta.values import Object

_MAX_NAMED: Final = 5

_LATER: Final = "will expire later"
_NEVER: Final = "will no longer expire"
_NOT_ALLOWED: Final = "can keep the worker groups whose machine type is no longer allowed, but can't enlarge them"
_RETIRED: Final = "can keep using a machine type that new Shoots can no longer use"


class _Affected(NamedTuple):
    """A Shoot with the name `namespace/name`, the effect on it as a clause, and its expiration after the change."""

    effect: str
    name: str
    expires: datetime | None


class AffectedShootWarnings:
    """Warns if an update of a quota, a binding or a CloudProfile affects existing Shoots. It never refuses a request.

    Shoots are only named to a user who may see them.
    """

    def __init__(self, shoots: ExistingShoots, rights: Rights, grace: timedelta, clock: Callable[[], datetime]) -> None:
        self._shoots = shoots
        self._rights = rights
        self._grace = grace
        self._clock = clock

    def handles(self, resource: Resource, operation: str) -> bool:
        concerned = resource in (QUOTA, CLOUD_PROFILE) or resource.kind in BINDING_PLURALS
        return concerned and operation == UpdateAttributes.operation

    async def validate(self, attributes: Attributes) -> None:
        obj = attributes.obj
        old = attributes.old
        if obj is None or old is None or attributes.subresource:
            return
        key = object_key(attributes.resource.plural, attributes.namespace, attributes.name)
        if attributes.resource is QUOTA:
            await self._of_quota(attributes, quota_view(key, obj), quota_view(key, old))
        elif attributes.resource is CLOUD_PROFILE:
            if retired := _usable_machines(old) - _usable_machines(obj):
                shoots = self._shoots.of_profile(attributes.name)
                await self._warn(attributes, "spec", _using(shoots, retired.__contains__, _RETIRED))
        elif (keys := quota_keys(obj)) != quota_keys(old):
            gained = set(keys) - set(quota_keys(old))
            await self._warn(attributes, "quotas", self._moved(key, keys, gained), map(QuotaRef.of_key, keys))

    async def _of_quota(self, attributes: Attributes, new: QuotaView, old: QuotaView) -> None:
        if new.lifetime != old.lifetime:
            tightened = {new.key} if is_shortened(new.lifetime, old.lifetime) else set()
            await self._warn(attributes, "spec.clusterLifetimeDays", self._moved_by(new, tightened), [new.ref])
        allowed = new.machine_types
        if allowed is not None and (old.machine_types is None or not old.machine_types <= allowed):

            def is_lost(name: str) -> bool:
                return name not in allowed and (old.machine_types is None or name in old.machine_types)

            await self._warn(
                attributes, "spec.machineTypes", _using(self._under(new), is_lost, _NOT_ALLOWED), [new.ref]
            )

    async def _under(self, quota: QuotaView) -> AsyncIterator[Object]:
        for binding in self._shoots.bindings_under(quota.ref):
            async for shoot in self._shoots.of_binding(binding.key):
                yield shoot

    async def _moved_by(self, quota: QuotaView, tightened: Collection[str]) -> AsyncIterator[_Affected]:
        for binding in self._shoots.bindings_under(quota.ref):
            others = [key for key in binding.quota_keys if key != quota.key]
            async for affected in self._moved(binding.key, others, tightened, [quota]):
                yield affected

    async def _moved(
        self, binding_key: str, keys: Collection[str], tightened: Collection[str], unsaved: Sequence[QuotaView] = ()
    ) -> AsyncIterator[_Affected]:
        """Yields a binding's Shoots whose expiration moves under the `unsaved` quotas and the stored ones in `keys`.

        `tightened` has the keys of the quotas whose lifetime is new to the binding, or shorter than before.
        """
        quotas = [*unsaved, *self._shoots.quotas(keys)]
        not_before = self._clock() + self._grace
        days = min((quota.lifetime.days for quota in quotas if quota.lifetime and quota.key in tightened), default=0)
        earlier = f"will be deleted earlier, because of the lifetime of {days} day{'s' * (days != 1)}"
        async for shoot in self._shoots.of_binding(binding_key):
            granted = (self._shoots.lifetime_in(own_namespace(shoot), quota) for quota in quotas)
            lifetimes: list[QuotaLifetime] = list(filter(None, granted))
            shortened = [lifetime for lifetime in lifetimes if lifetime.quota.key in tightened]
            before = expiration_of(shoot)
            after = predicted_expiration(shoot, lifetimes, shortened, not_before)
            if after != before:
                effect = _NEVER if after is None else earlier if before is None or after < before else _LATER
                yield _Affected(effect, _name(shoot), after)

    async def _warn(
        self, attributes: Attributes, path: str, affected: AsyncIterator[_Affected], quotas: Iterable[QuotaRef] = ()
    ) -> None:
        """Adds a warning for each effect. `affected` only reads the cache once that has caught up."""
        await self._shoots.catch_up()
        by_effect = defaultdict(list)
        async for shoot in affected:
            by_effect[shoot.effect].append(shoot)
        may_name = bool(by_effect) and await self._may_see_shoots(attributes, quotas)
        for effect, shoots in sorted(by_effect.items()):
            subject = "1 existing Shoot" if len(shoots) == 1 else f"{len(shoots)} existing Shoots"
            attributes.effects.append(f"{path}: {subject} {effect}{f': {_listed(shoots)}' if may_name else ''}")

    async def _may_see_shoots(self, attributes: Attributes, quotas: Iterable[QuotaRef]) -> bool:
        user = attributes.user
        for quota in quotas:
            if await self._rights.may(user, "get", GROUP, f"{QUOTA.plural}/{SUBRESOURCE}", *quota):
                return True
        namespace = "" if attributes.resource is QUOTA else attributes.namespace
        return await self._rights.may(user, "list", GROUP, SHOOTS, namespace, "")


def _usable_machines(profile: Object) -> set[str]:
    return {name for listed in of_object(profile).values() for name in listed.usable_machines()}


async def _using(
    shoots: AsyncIterator[Object], is_lost: Callable[[str], bool], effect: str
) -> AsyncIterator[_Affected]:
    async for shoot in shoots:
        if any(pool.machine_type and is_lost(pool.machine_type) for pool in demand_of(shoot).pools):
            yield _Affected(effect, _name(shoot), expiration_of(shoot))


def _name(shoot: Object) -> str:
    return f"{own_namespace(shoot)}/{shoot['metadata']['name']}"


def _listed(shoots: Sequence[_Affected]) -> str:
    """Names the Shoots that expire first."""
    first = sorted(shoots, key=lambda shoot: (shoot.expires is None, shoot.expires or 0, shoot.name))[:_MAX_NAMED]
    named = [f"{name} (expires {format_rfc3339(expires)})" if expires else name for _, name, expires in first]
    return some_of(named, _MAX_NAMED, total=len(shoots))
