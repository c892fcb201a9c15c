"""The removal of terminating quotas and bindings, on a registry whose etcd is in memory."""

from collections.abc import Mapping
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from apis.meta.encoding.codec import Decoded
from apis.meta.errors import StatusError
from apis.meta.user import UserInfo
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import DeleteOptions, WriteOptions
from quotaapi.apiserver.registry.rest import Rest
from quotaapi.apiserver.registry.store import Store
from quotaapi.controllers.quotas.protection import protection
from storage.interface import Reader
from tests.helpers.in_process.controllers import context_of, directly, reconcile_all, start
from tests.helpers.in_process.stored_registry import a_registry
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.waiting import until

USER = UserInfo("someone", ())
QUOTA = a_quota()
BINDING = a_binding(quotas=["quota"])
SHOOT = a_shoot()


def place(obj: Object) -> tuple[str, str, str]:
    metadata = obj["metadata"]
    return f"{obj['kind'].lower()}s", metadata.get("namespace", ""), metadata["name"]


async def create_then_delete(served: Mapping[str, Rest], *deleted: Object) -> Reader:
    for obj in (a_profile(), QUOTA, BINDING, SHOOT):
        plural, namespace, _ = place(obj)
        body = Decoded({**obj, "metadata": dict(obj["metadata"])})
        await served[plural].create(USER, namespace, body, WriteOptions())
    for plural, namespace, name in map(place, deleted):
        await served[plural].delete(USER, namespace, name, DeleteOptions())
    store = served["quotas"]
    assert isinstance(store, Store)
    await store.current_version()
    return store.options.reader


async def kinds_left(reader: Reader) -> list[str]:
    await reader.current_version()
    prefixes = {obj["kind"]: f"garden.sapcloud.io/{place(obj)[0]}/" for obj in (QUOTA, BINDING)}
    return [kind for kind, prefix in prefixes.items() if reader.cached(prefix)]


async def test_a_new_leader_finishes_what_was_left_after_the_last_user() -> None:
    async with a_registry() as (served, _):
        reader = await create_then_delete(served, QUOTA, BINDING, SHOOT)

        for left in (["Quota", "CrossSecretBinding"], ["Quota"], []):
            assert await kinds_left(reader) == left
            await reconcile_all(protection, context_of(served))


async def test_the_removal_of_the_last_user_ends_the_protection() -> None:
    async with a_registry() as (served, _):
        reader = await create_then_delete(served, QUOTA, BINDING)
        await start(protection, context_of(served))

        await served["shoots"].delete(USER, *place(SHOOT)[1:], DeleteOptions())

        async def is_empty() -> bool:
            return not await kinds_left(reader)

        await until(is_empty)


async def test_a_leader_whose_cache_misses_the_users_removes_nothing() -> None:
    async with a_registry() as (served, _):
        reader = await create_then_delete(served, QUOTA, BINDING)
        lagging = Mock(wraps=reader)
        run_write = AsyncMock(side_effect=directly)
        lagging.by_index = Mock(return_value=())
        context = replace(context_of(served, run_write=run_write), reader=lagging)

        with pytest.raises(StatusError):
            await reconcile_all(protection, context)

        assert run_write.await_count == 2
        assert await kinds_left(reader) == ["Quota", "CrossSecretBinding"]
