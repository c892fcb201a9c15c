"""The resync of ledgers: what it finds, repairs, and leaves unchanged."""

from collections.abc import AsyncIterator, Coroutine
from typing import Any

import pytest

from apis.meta.errors import StatusError
from apis.meta.storage.record import Header, InconsistentRecord, encode_body
from apis.meta.storage.transaction import Delete, Put
from quotaapi.controllers.quotas.resync import recount_and_repair
from storage.interface import RawPage
from storage.paging import PAGE_BYTES
from tests.helpers.in_process.leader_replica import LEDGER, QUOTA, REFERENCES, USAGE, LeaderReplica, leader_replica
from tests.helpers.objects import builders


@pytest.fixture
async def leader() -> AsyncIterator[LeaderReplica]:
    """Two shoots of 2 cpu each."""
    async with leader_replica() as found:
        for number in range(2):
            await found.one.put(builders.a_shoot(name=f"shoot-{number}"))
        yield found


async def test_exact_ledgers_are_not_written(leader: LeaderReplica, counted) -> None:
    context = leader.context()
    before = leader.backend.revision

    assert await recount_and_repair(context)

    assert (
        counted("quotaapi_ledger_drift_total"),
        counted("quotaapi_ledger_repaired_total"),
        leader.backend.revision,
    ) == (0, 0, before)


WRONG = {"cpu": "7", "shoots": "1"}


@pytest.mark.parametrize(
    ("key", "header"),
    [
        (LEDGER, Header(charge=WRONG, count=2)),
        (LEDGER, Header(charge=WRONG, count=9)),
        (QUOTA, Header(charge=WRONG)),
        (QUOTA, Header()),
        (USAGE, Header(charge=WRONG)),
        (REFERENCES, Header(count=3)),
    ],
)
async def test_a_wrong_ledger_is_repaired_and_counted(leader: LeaderReplica, key: str, header: Header, counted) -> None:
    await leader.corrupt(key, header)
    assert await leader.violations()
    context = leader.context()

    assert await recount_and_repair(context)

    assert await leader.violations() == []
    assert (counted("quotaapi_ledger_drift_total"), counted("quotaapi_ledger_repaired_total")) == (1, 1)


@pytest.mark.parametrize("key", [LEDGER, USAGE, REFERENCES])
async def test_a_missing_ledger_is_restored(leader: LeaderReplica, key: str, counted) -> None:
    await leader.overwrite(Delete(key))
    context = leader.context()

    assert await recount_and_repair(context)

    assert await leader.violations() == []
    assert counted("quotaapi_ledger_drift_total") == 1


async def test_a_wrong_status_is_repaired_even_if_the_sum_is_right(leader: LeaderReplica, counted) -> None:
    _, seen = await leader.backend.read([QUOTA])
    record = seen[QUOTA].record
    assert record is not None
    quota = record.object()
    quota["status"]["used"] = {"cpu": "3"}
    await leader.overwrite(Put(QUOTA, encode_body(quota), record.header))
    context = leader.context()

    assert await recount_and_repair(context)

    assert await leader.violations() == []
    assert counted("quotaapi_ledger_drift_total") == 1


async def test_ledgers_of_missing_objects_are_removed(leader: LeaderReplica, counted) -> None:
    strange = USAGE.replace("garden-dev", "elsewhere")
    _, seen = await leader.backend.read([USAGE])
    record = seen[USAGE].record
    assert record is not None
    await leader.overwrite(Put(strange, record.body, record.header))
    await leader.overwrite(Put(".ledger/quotas/no/such", b"{}", Header(count=1)))
    await leader.overwrite(Put(".ledger/bindings/secretbindings/no/such", b"{}", Header(count=1)))
    context = leader.context()

    assert await recount_and_repair(context)

    assert await leader.violations() == []
    assert counted("quotaapi_ledger_drift_total") == 3


async def test_several_faults_are_repaired_in_one_round(leader: LeaderReplica, counted) -> None:
    for key in (LEDGER, QUOTA, USAGE):
        await leader.corrupt(key, Header(charge=WRONG, count=1 if key == LEDGER else None))
    await leader.overwrite(Delete(REFERENCES))
    await leader.overwrite(Delete("garden.sapcloud.io/shoots/garden-dev/shoot-1"))
    context = leader.context()

    assert await recount_and_repair(context)

    assert await leader.violations() == []
    assert (await leader.charge(QUOTA))["cpu"] == "2"
    assert (counted("quotaapi_ledger_drift_total"), counted("quotaapi_ledger_repaired_total")) == (5, 5)


async def test_outdated_limits_in_a_status_are_refreshed_and_do_not_count_as_drift(
    leader: LeaderReplica, counted
) -> None:
    quota = builders.a_quota(metrics={"machines": "20"})
    _, seen = await leader.backend.read([USAGE])
    record = seen[USAGE].record
    assert record is not None
    await leader.one.put(quota)
    await leader.overwrite(Put(USAGE, record.body, record.header))
    context = leader.context()

    assert await recount_and_repair(context)

    _, seen = await leader.backend.read([USAGE])
    record = seen[USAGE].record
    assert record is not None
    assert record.object()["status"]["used"] == {"machines": "2"}
    assert (counted("quotaapi_ledger_drift_total"), counted("quotaapi_ledger_repaired_total")) == (0, 0)


async def test_a_resync_from_an_old_list_never_overwrites_newer_charges[T](leader: LeaderReplica, counted) -> None:
    await leader.corrupt(QUOTA, Header(charge=WRONG))
    interruptions = iter(range(3))

    async def late(write: Coroutine[Any, Any, T]) -> T:
        number = next(interruptions, None)
        if number is not None:
            await leader.one.put(builders.a_shoot(name=f"newer-{number}"))
        return await write

    context = leader.context(late)

    assert await recount_and_repair(context)

    assert await leader.violations() == []
    assert (await leader.charge(QUOTA))["cpu"] == "10"
    assert (counted("quotaapi_ledger_drift_total"), counted("quotaapi_ledger_repaired_total")) == (1, 1)


async def test_a_deposed_leader_repairs_nothing(leader: LeaderReplica, counted) -> None:
    await leader.corrupt(QUOTA, Header(charge=WRONG))
    await leader.depose()
    context = leader.context()
    before = leader.backend.revision

    with pytest.raises(StatusError) as refused:
        await recount_and_repair(context)

    assert refused.value.code == 503
    assert (counted("quotaapi_ledger_repaired_total"), leader.backend.revision) == (0, before)


async def test_a_ledger_that_cannot_be_repaired_does_not_block_the_others(leader: LeaderReplica) -> None:
    dangling = builders.a_binding(name="dangling", quotas=["missing"])
    key = "garden.sapcloud.io/crosssecretbindings/garden-dev/dangling"
    await leader.overwrite(Put(key, encode_body(dangling)))
    shoot = builders.a_shoot(name="dangler", binding="dangling")
    await leader.overwrite(
        Put("garden.sapcloud.io/shoots/garden-dev/dangler", encode_body(shoot), Header(charge={"shoots": "1"}))
    )
    await leader.corrupt(QUOTA, Header(charge=WRONG))
    context = leader.context()

    assert not await recount_and_repair(context)

    assert (await leader.charge(QUOTA))["cpu"] == "4"


@pytest.mark.parametrize("key", [".ledger/deposits/garden-dev", "garden.sapcloud.io/deposits/garden-dev/one"])
async def test_nothing_is_repaired_if_a_later_release_has_stored_charges(leader: LeaderReplica, key: str) -> None:
    await leader.corrupt(QUOTA, Header(charge=WRONG))
    await leader.overwrite(Put(key, b"{}", Header(charge={"cpu": "3"}, count=1)))
    before = leader.backend.revision

    with pytest.raises(InconsistentRecord, match=key):
        await recount_and_repair(leader.context())

    assert leader.backend.revision == before


async def test_large_objects_are_recounted_a_few_at_a_time(
    leader: LeaderReplica, monkeypatch: pytest.MonkeyPatch
) -> None:
    for number in range(60):
        await leader.one.put(builders.a_profile(name=f"large-{number}") | {"text": "x" * 200_000})
    read = leader.backend.range
    sizes = []

    async def measured(prefix: str, **options: Any) -> RawPage:
        page = await read(prefix, **options)
        sizes.append(sum(len(record.body) for record in page.records))
        return page

    monkeypatch.setattr(leader.backend, "range", measured)

    assert await recount_and_repair(leader.context())
    assert max(sizes) <= PAGE_BYTES < sum(sizes)
