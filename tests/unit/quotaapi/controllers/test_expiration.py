"""The controller that deletes expired shoots."""

import asyncio
from datetime import UTC, datetime
from typing import Any
from unittest.mock import AsyncMock

import pytest

from apis.garden.v1beta1.register import SHOOT
from apis.garden.v1beta1.shoot import EXPIRATION
from apis.meta.storage.transaction import Unavailable
from apis.meta.values import Object
from quotaapi.apiserver.endpoints.handlers.mutations import Mutations
from quotaapi.apiserver.registry.request_options import DeleteOptions
from quotaapi.controllers.controller import repeat
from quotaapi.controllers.expiration import USER, ExpirationController
from quotaapi.kube import events as event_recorder
from tests.builders import a_shoot
from tests.fakes.event_sink import EventSink
from tests.fakes.registry_rig import NAMESPACE, Rig

NOW = datetime(2026, 5, 1, 12, tzinfo=UTC)
PAST, FUTURE = "2026-05-01T11:59:59Z", "2026-05-01T12:00:01Z"


async def put(rig: Rig, shoot: Object) -> None:
    shoot["metadata"]["uid"] = f"uid-{shoot['metadata']['name']}"
    await rig.storage.put(shoot)


async def shoots(**expirations: str | None) -> Rig:
    rig = Rig(SHOOT)
    for name, expiration in expirations.items():
        shoot = a_shoot(name=name, namespace="ns")
        if expiration is not None:
            shoot["metadata"]["annotations"] = {EXPIRATION: expiration}
        await put(rig, shoot)
    return rig


async def run_round(rig: Rig) -> ExpirationController:
    async with asyncio.TaskGroup() as tasks:
        controller = ExpirationController(rig.store, Mutations(tasks, 10).run, lambda: NOW)
        await controller.round()
    return controller


async def test_only_expired_shoots_are_deleted(counted) -> None:
    rig = await shoots(old=PAST, young=FUTURE, forever=None, now="2026-05-01T12:00:00Z")

    await run_round(rig)

    assert sorted(rig.objects) == ["forever", "young"]
    assert counted("quotaapi_shoots_expired_total") == 2


async def test_a_deletion_names_the_uid_and_the_controllers_user(monkeypatch) -> None:
    rig = await shoots(old=PAST)
    delete = AsyncMock(wraps=rig.store.delete)
    monkeypatch.setattr(rig.store, "delete", delete)

    await run_round(rig)

    assert rig.users == [USER]
    options = delete.call_args.args[-1]
    assert isinstance(options, DeleteOptions)
    assert options.uid == "uid-old"


@pytest.mark.parametrize(
    ("written", "stays"),
    [({"labels": {"a": "b"}}, False), ({"annotations": {EXPIRATION: FUTURE}}, True)],
)
async def test_a_write_meanwhile_saves_a_shoot_only_if_it_extends_its_life(
    monkeypatch, written: Object, stays: bool, counted
) -> None:
    """Otherwise a project could keep a cluster by writing it all the time."""
    rig = Rig(SHOOT)
    shoot = a_shoot(namespace=NAMESPACE)
    shoot["metadata"]["annotations"] = {EXPIRATION: PAST}
    await rig.create(shoot)
    delete = rig.store.delete

    async def written_first(*arguments: Any) -> Any:
        await rig.patch("shoot", lambda old: {**old, "metadata": old["metadata"] | written})
        return await delete(*arguments)

    monkeypatch.setattr(rig.store, "delete", written_first)
    async with asyncio.TaskGroup() as tasks:
        controller = ExpirationController(rig.store, Mutations(tasks, 10).run, lambda: NOW)
        await controller.round()

    assert counted("quotaapi_shoots_expired_total") == (not stays)


async def test_a_terminating_shoot_is_not_deleted_again() -> None:
    rig = await shoots(old=PAST)
    going = rig.objects["old"]
    going["metadata"]["deletionTimestamp"] = PAST
    await put(rig, going)

    await run_round(rig)

    assert list(rig.objects) == ["old"]


async def test_an_unreadable_time_deletes_nothing() -> None:
    rig = await shoots(odd="garbage")

    await run_round(rig)

    assert list(rig.objects) == ["odd"]


async def test_the_same_text_elsewhere_in_a_shoot_is_not_its_expiration() -> None:
    rig = await shoots(plain=None)
    shoot = rig.objects["plain"]
    shoot["spec"]["unrelated"] = {EXPIRATION: PAST}
    await put(rig, shoot)

    await run_round(rig)

    assert list(rig.objects) == ["plain"]


async def test_a_shoot_with_a_damaged_ledger_does_not_protect_the_others() -> None:
    rig = await shoots(first=PAST, second=PAST)
    faults = [ValueError("ledger of cpu would fall below zero")]

    async def before_write() -> None:
        if faults:
            raise faults.pop()

    rig.before_write = before_write

    await run_round(rig)

    assert list(rig.objects) == ["first"]


async def test_users_are_told_once_before_their_clusters_expire(monkeypatch) -> None:
    """If too many events are waiting, the next round offers the rig again."""
    monkeypatch.setattr(event_recorder, "QUEUED_EVENTS", 1)
    hour, day, later = "2026-05-01T13:00:00Z", "2026-05-02T12:00:00Z", "2026-05-03T12:00:00Z"
    rig, cluster = await shoots(day=day, hour=hour, later=later), EventSink(NOW)
    recorder = cluster.recorder()
    async with asyncio.TaskGroup() as tasks:
        run_write = Mutations(tasks, 10).run
        controller = ExpirationController(rig.store, run_write, lambda: NOW, recorder)
        for known in (1, 2, 2):
            async with cluster.running(recorder, creating=known):
                await controller.round()

    assert sorted(cluster.created) == [("day", "ExpiresIn24Hours"), ("hour", "ExpiresIn1Hour")]


async def test_the_event_of_a_deletion_comes_before_it(monkeypatch) -> None:
    rig, cluster = await shoots(old=PAST), EventSink(NOW)
    present = []
    delete = rig.store.delete

    async def watched(*arguments: Any) -> Any:
        present.append(list(cluster.created))
        return await delete(*arguments)

    monkeypatch.setattr(rig.store, "delete", watched)
    async with asyncio.TaskGroup() as tasks:
        run_write = Mutations(tasks, 10).run
        await ExpirationController(rig.store, run_write, lambda: NOW, cluster.recorder()).round()

    assert present == [[("old", "Expired")]]
    assert not rig.objects


async def test_a_controller_goes_on_after_a_round_that_failed(caplog) -> None:
    work = AsyncMock(side_effect=[Unavailable("etcd is away"), None, asyncio.CancelledError])

    with pytest.raises(asyncio.CancelledError):
        await repeat(work, 0, "look")

    assert caplog.messages == ["cannot look, retrying: etcd is away"]


async def test_the_next_write_begins_while_a_slow_one_waits(counted) -> None:
    rig = await shoots(first=PAST, second=PAST)
    both = asyncio.Barrier(2)
    rig.before_write = lambda: asyncio.wait_for(both.wait(), 60)

    await run_round(rig)

    assert counted("quotaapi_shoots_expired_total") == 2
