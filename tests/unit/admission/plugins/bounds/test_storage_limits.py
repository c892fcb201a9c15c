"""Tenants' claims take a bounded amount of memory, however many namespaces they are in."""

from collections.abc import AsyncIterator
from contextlib import suppress
from unittest.mock import AsyncMock

import pytest

from admission.attributes import Attributes
from admission.plugins.bounds.storage_limits import StorageLimits
from admission.quota.write_rules.metric_bounds import MAX_PER_NAMESPACE
from apis.garden.v1beta1.register import SHOOT
from apis.meta.encoding.codec import Decoded
from apis.meta.errors import StatusError
from apis.meta.user import UserInfo
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import DeleteOptions, WriteOptions
from tests.helpers.in_process.stored_registry import StoredRegistry, a_stored_registry
from tests.helpers.objects.admission_examples import FakeLookups, creating, updating
from tests.helpers.objects.builders import a_binding, a_claim, a_metered_claim, a_shoot
from tests.helpers.status_errors import raises_status

MAX_OBJECTS = 50
NAMESPACES = [f"team-{number}" for number in range(10)]
CLAIMANT = UserInfo("claimant", ())
SHOOT_METER = UserInfo("shoot-meter", ())
SHARED_METER = UserInfo("shared-meter", ())


@pytest.fixture
async def registry() -> AsyncIterator[StoredRegistry]:
    lookups = FakeLookups()
    lookups.exempt = {SHARED_METER.name}

    async def validate(attributes: Attributes) -> None:
        await stored.reader.current_version()
        await limits.validate(attributes)

    async with a_stored_registry(validate) as stored:
        count = AsyncMock(return_value=0)
        limits = StorageLimits(lookups, lookups, count, stored.reader.footprints, max_objects=MAX_OBJECTS)
        yield stored


async def create(registry: StoredRegistry, user: UserInfo, namespace: str, number: int, kib: int = 4) -> Object:
    """Creates a claim of the sort that this user would, which takes `kib` of memory."""
    name = f"{user.name}-{number}"
    claim = a_claim(name if user is CLAIMANT else f"metered.{name}", {}, namespace=namespace, binding=None)
    claim["metadata"]["annotations"] = {"padding": "x" * (kib - 4) * 1024}
    if user is not CLAIMANT:
        claim["spec"]["objectRef"] = {"cluster": user.name}
    if user is SHOOT_METER:
        claim["spec"]["shootRef"] = {"name": "dev", "uid": "1"}
    created = await registry.served["quotaclaims"].create(user, namespace, Decoded(claim), WriteOptions())
    claim["metadata"]["resourceVersion"] = str(created.resource_version)
    return claim


async def report(registry: StoredRegistry, user: UserInfo, claim: Object, **status: object) -> None:
    metadata = claim["metadata"]
    body = Decoded(claim | {"metadata": dict(metadata), "status": status})
    await registry.served["quotaclaims"].update(
        user, metadata["namespace"], metadata["name"], body, WriteOptions(), subresource="status"
    )


async def fill(registry: StoredRegistry, user: UserInfo, namespace: str) -> int:
    """Creates large claims until one is refused, or there are 30 of them. Returns the KiB that they take."""
    kib = 32 if user is CLAIMANT else 200
    stored = 0
    with suppress(StatusError):
        for number in range(30):
            await create(registry, user, namespace, number, kib)
            stored += kib
    return stored


def metrics(prefix: str) -> dict[str, str]:
    return {f"{prefix}/{number}": "1" for number in range(32)}


@pytest.mark.parametrize(("user", "guaranteed_kib", "shared_kib"), [(CLAIMANT, 256, 3200), (SHOOT_METER, 200, 9000)])
async def test_many_namespaces_share_one_space_and_leave_room_for_another_team(
    registry: StoredRegistry, user: UserInfo, guaranteed_kib: int, shared_kib: int
) -> None:
    taken = [await fill(registry, user, namespace) - guaranteed_kib for namespace in NAMESPACES]

    assert shared_kib / 2 < sum(taken) < shared_kib
    with raises_status(413, "exceeded quota:", NAMESPACES[0], "--max-objects-per-namespace"):
        await create(registry, user, NAMESPACES[0], 99)
    for number in range(MAX_OBJECTS):
        await create(registry, user, "lab", number)


@pytest.mark.parametrize("user", [CLAIMANT, SHOOT_METER])
async def test_greedy_namespaces_only_take_space_from_another_if_there_are_several(
    registry: StoredRegistry, user: UserInfo
) -> None:
    first, second, third, fourth, fifth = [await fill(registry, user, namespace) for namespace in NAMESPACES[:5]]

    assert first == second == third == fourth > fifth


async def test_claimants_and_the_two_sorts_of_meters_take_no_space_from_each_other(registry: StoredRegistry) -> None:
    taken = [await fill(registry, user, "lab") for user in (SHARED_METER, SHOOT_METER, CLAIMANT)]

    assert taken == [30 * 200, 200 + 9000 // 5, 256 + 3200 // 5]
    await create(registry, SHARED_METER, "lab", 99)


async def test_a_shoots_meter_without_space_can_report_and_release_but_not_pad(registry: StoredRegistry) -> None:
    claim = await create(registry, SHOOT_METER, "lab", 99, kib=200)
    await fill(registry, SHOOT_METER, "lab")
    items = [{"metric": "pods", "quantity": "1", "perHour": str(price)} for price in range(20)]

    for padding in ({"lineItems": items}, {"observed": metrics("a")}):
        with raises_status(413, "--max-objects-per-namespace"):
            await report(registry, SHOOT_METER, claim, running={"cost": "1000"}, **padding)
    await report(registry, SHOOT_METER, claim, observed={"pods": "1"}, running={"pods": "1"})
    await registry.served["quotaclaims"].delete(SHOOT_METER, "lab", claim["metadata"]["name"], DeleteOptions())
    await create(registry, SHOOT_METER, "lab", 100)


@pytest.mark.parametrize("field", ["observed", "running"])
async def test_a_shoots_meter_cannot_fill_ledgers_with_metric_names(registry: StoredRegistry, field: str) -> None:
    async def add(user: UserInfo, number: int, amounts: dict[str, str]) -> None:
        await report(registry, user, await create(registry, user, "lab", number), **{field: amounts})

    for number in range(MAX_PER_NAMESPACE // 32):
        await add(SHOOT_METER, number, metrics(f"a{number}"))

    with raises_status(403, MAX_PER_NAMESPACE, "example.com/more"):
        await add(SHOOT_METER, 10, {"example.com/more": "1"})
    await add(SHOOT_METER, 11, {"a0/0": "1", "pods": "1"})
    await add(SHARED_METER, 12, {"example.com/more": "1"})


async def test_only_the_owner_of_its_quota_can_enlarge_a_shoot_beyond_the_size_for_tenants() -> None:
    lookups = FakeLookups()
    lookups.bound = a_binding(quotas=["quota"])
    lookups.quota_owners = {("owner", "garden-trial/quota"), ("stranger", "garden-trial/other")}
    limits = StorageLimits(lookups, lookups, AsyncMock(), lambda *_: {}, max_objects=0)
    large = a_shoot()
    large["metadata"]["annotations"] = {"padding": "x" * (SHOOT.max_bytes // 8)}

    await limits.validate(updating(large, a_shoot(), user=UserInfo("owner")))
    with raises_status(413, "tenants", SHOOT.max_bytes // 8):
        await limits.validate(updating(large, a_shoot(), user=UserInfo("stranger")))


async def test_the_first_claim_of_a_namespace_must_fit_its_share_too() -> None:
    lookups = FakeLookups()
    limits = StorageLimits(lookups, lookups, AsyncMock(), lambda *_: {}, max_objects=1)
    claim = a_metered_claim("metered.web", shoot={"metadata": {"name": "dev", "uid": "1"}})
    claim["metadata"]["annotations"] = {"padding": "x" * 40 * 1024}

    with raises_status(413, "44 KiB", "40 KiB"):
        await limits.validate(creating(claim, user=SHOOT_METER))
