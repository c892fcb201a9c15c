"""Paged lists on a real etcd: each page shows the first page's revision, or the list expires."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from uuid import uuid4

import pytest
from hypothesis import HealthCheck, given, settings

from apis.meta.storage.transaction import Transaction
from storage.cache.reflector import ReflectorSettings
from storage.interface import Expired, Page, Reader
from tests.helpers.etcd.inspection import Backup
from tests.helpers.etcd.paged_lists import Scenario, check_pages, of_binding, scenarios
from tests.helpers.etcd.process import EtcdProcess
from tests.helpers.etcd.stacks import EtcdStack, Stack, etcd_stack
from tests.helpers.etcd.storage_kit import SHOOTS, a_put, running, shoot_key
from tests.helpers.waiting import until

pytestmark = pytest.mark.integration

NEVER_RECONNECTS = ReflectorSettings(first_delay_seconds=3600, longest_delay_seconds=3600)


@pytest.mark.slow
@settings(
    max_examples=settings().max_examples // 5,
    suppress_health_check=[*settings().suppress_health_check, HealthCheck.function_scoped_fixture],
)
@given(scenario=scenarios)
def test_pages_equal_etcds_at_the_revision_of_the_list(etcd_process: EtcdProcess, scenario: Scenario) -> None:
    prefix = f"/{uuid4()}"

    @asynccontextmanager
    async def connect() -> AsyncIterator[Stack]:
        async with etcd_stack(etcd_process.endpoint, prefix=prefix) as stack:
            yield stack.contract

    asyncio.run(check_pages(scenario, connect))


async def create(etcd: EtcdStack, names: str) -> None:
    for key in map(shoot_key, names):
        await etcd.commits.commit(Transaction({key: 0}, [a_put(key, binding="a")]))


async def page_after(reader: Reader, previous: Page | None) -> Page:
    token = previous.continue_token if previous else ""
    return await reader.list(SHOOTS, replace(of_binding("a", limit=1), continue_token=token))


async def test_a_list_expires_once_its_revision_is_compacted(own_etcd: EtcdProcess) -> None:
    async with etcd_stack(own_etcd.endpoint) as etcd, running(etcd.store, etcd.commits.commit) as replica:
        await create(etcd, "acd")
        first = await page_after(replica.reader, None)
        await create(etcd, "b")
        await until(lambda: replica.cache.record(shoot_key("b")) is not None)

        await etcd.store.compact(replica.cache.revision - 1)
        second = await page_after(replica.reader, first)
        assert [record.key for record in second.records] == [shoot_key("c")]

        await etcd.store.compact(replica.cache.revision)
        with pytest.raises(Expired):
            await page_after(replica.reader, second)


@pytest.mark.slow
async def test_a_list_expires_on_every_replica_if_a_restored_etcd_has_its_revision_again(own_etcd: EtcdProcess) -> None:
    async with etcd_stack(own_etcd.endpoint) as writer:
        await create(writer, "z")
    backup = await asyncio.to_thread(Backup, own_etcd)
    async with (
        etcd_stack(own_etcd.endpoint) as one,
        etcd_stack(own_etcd.endpoint) as two,
        running(one.store, one.commits.commit, settings=NEVER_RECONNECTS) as unaware,
        running(two.store, two.commits.commit) as reloaded,
    ):
        await create(one, "abc")
        await until(lambda: all(replica.cache.record(shoot_key("c")) for replica in (unaware, reloaded)))
        before = await page_after(unaware.reader, None)

        await asyncio.to_thread(backup.restore)
        async with etcd_stack(own_etcd.endpoint) as three:
            await create(three, "defgh")
            await until(lambda: reloaded.cache.record(shoot_key("h")) is not None)
            async with running(three.store, three.commits.commit) as started:
                for replica in (unaware, reloaded, started):
                    with pytest.raises(Expired):
                        await page_after(replica.reader, before)

                after = await page_after(started.reader, await page_after(reloaded.reader, None))
                assert [record.key for record in after.records] == [shoot_key("e")]
