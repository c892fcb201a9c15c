"""A request is judged at one revision, on all keys that it needs there."""

from collections.abc import Mapping

import pytest

from admission.interface import ObjectWrite
from admission.quota.dependencies import Dependencies
from admission.quota.model.view_cache import ViewCache
from admission.shoots.reviewer import ShootReviewer, quota_figures
from apis.garden.storage_keys import object_key
from apis.meta.storage.record import encode_body
from apis.meta.storage.transaction import Put, TooLarge, TransactionConflict
from apis.meta.values import Object
from tests.helpers.in_process.memory_storage import MemoryStorage
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects import builders
from tests.helpers.objects.object_writes import object_write

SHOOT = builders.a_shoot(workers=[builders.a_worker(maximum=3)])
KEY = object_key("shoots", "garden-dev", "shoot")
BINDING = object_key("crosssecretbindings", "garden-dev", "binding")


async def a_store(*objects: Object) -> MemoryStorage:
    store = MemoryStorage()
    for obj in objects:
        await store.put(obj)
    return store


def a_reviewer(store: MemoryStorage, *, most: int = 10_000) -> ShootReviewer:
    dependencies: Dependencies = QuotaSimulator().dependencies
    return ShootReviewer(store.transactor, dependencies, ViewCache(), max_object_bytes=most)


def a_create() -> ObjectWrite:
    return object_write(KEY, SHOOT, None)


async def figures(reviewer: ShootReviewer) -> Mapping[str, Object]:
    reviewed = await reviewer.review(a_create())
    assert reviewed.judgement is not None
    return {figures["name"]: figures["metrics"] for figures in quota_figures(reviewed.judgement)}


async def test_figures_show_the_remaining_quota_before_and_the_usage_after() -> None:
    quota = builders.a_quota(metrics={"cpus": "4", "shoots": "5"})
    store = await a_store(builders.a_profile(), quota, builders.a_binding(quotas=["quota"]))

    found = await figures(a_reviewer(store))

    assert found["quota"] == {
        "cpus": {"requested": "6", "used": "0", "hard": "4", "left": "4", "after": "6"},
        "shoots": {"requested": "1", "used": "0", "hard": "5", "left": "5", "after": "1"},
    }
    assert store.backend.commits == 3, "a review writes nothing"


async def test_a_binding_that_names_other_quotas_by_now_is_followed() -> None:
    quotas = [builders.a_quota(name=name) for name in ("before", "now")]
    store = await a_store(builders.a_profile(), *quotas, builders.a_binding(quotas=["before"]))
    store.write_unseen(Put(BINDING, encode_body(builders.a_binding(quotas=["now"]))))

    assert set(await figures(a_reviewer(store))) == {"now"}


async def test_a_shoot_that_was_created_meanwhile_is_a_conflict() -> None:
    store = await a_store(builders.a_profile(), builders.a_binding(), SHOOT)

    with pytest.raises(TransactionConflict) as conflict:
        await a_reviewer(store).review(a_create())

    assert conflict.value.current[KEY].record == store.backend.records[KEY]


async def test_a_shoot_that_cannot_be_stored_is_too_large() -> None:
    with pytest.raises(TooLarge):
        await a_reviewer(await a_store(), most=100).review(a_create())
