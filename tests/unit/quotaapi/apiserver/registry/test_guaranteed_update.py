"""How often an update is repeated, and what each attempt includes."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from apis.garden.v1beta1.quotas.quota import QUOTA
from apis.meta.errors import StatusError
from apis.meta.storage.record import Record
from quotaapi.apiserver.registry.guaranteed_update import CONTROLLER_ADMISSIONS, Commit, RunPlugins, guaranteed_update
from quotaapi.apiserver.registry.store_options import ATTEMPTS


def a_store(record: Mock | None, *, for_controllers: bool = False) -> Mock:
    store = Mock(resource=QUOTA, retries={}, for_controllers=for_controllers, newest=AsyncMock(return_value=record))
    store.transactor.lock_object.return_value = asyncio.Lock()
    return store


@pytest.mark.parametrize(("for_controllers", "admissions"), [(False, ATTEMPTS), (True, CONTROLLER_ADMISSIONS)])
async def test_only_a_controller_ever_skips_the_plugins(for_controllers: bool, admissions: int) -> None:
    store = a_store(Mock(mod_revision=1), for_controllers=for_controllers)
    plugins = AsyncMock()
    commit = AsyncMock(return_value=None)

    async def admit(_record: Record, run: RunPlugins) -> Commit[None]:
        await run(plugins, Mock())
        return commit

    with pytest.raises(StatusError, match="has been modified"):
        await guaranteed_update(store, "team", "quota", admit)

    assert (plugins.await_count, commit.await_count) == (admissions, ATTEMPTS)


async def test_an_object_that_comes_and_goes_is_confirmed_missing_under_its_lock(monkeypatch) -> None:
    monkeypatch.setattr("quotaapi.apiserver.registry.guaranteed_update.RETRY_SECONDS", 0)
    store = a_store(None)
    store.is_current = AsyncMock(side_effect=lambda *_: store.transactor.lock_object().locked())

    assert await guaranteed_update(store, "team", "quota", AsyncMock()) is None
