"""The controller that deletes expired shoots."""

import asyncio
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Any
from unittest.mock import AsyncMock

import pytest

from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.garden.v1beta1.register import SHOOT
from apis.meta import errors
from apis.meta.errors import StatusError
from apis.meta.storage.record import InconsistentRecord
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import DeleteOptions
from quotaapi.controllers.shoots.shoot_updates import LIFETIME_USER
from quotaapi.kube import events as event_recorder
from quotaapi.kube.controller_loop import Again
from quotaapi.kube.events import FULL_QUEUE_SECONDS, EventRecorder
from tests.helpers.fakes.event_sink import EventSink
from tests.helpers.in_process.controllers import context_of, reconcile_all, start, steady_expiration
from tests.helpers.in_process.registry_rig import NAMESPACE, Rig
from tests.helpers.objects.builders import a_shoot
from tests.helpers.waiting import until

NOW = datetime(2026, 5, 1, 12, tzinfo=UTC)
PAST = "2026-05-01T11:59:59Z"
FUTURE = "2026-05-01T12:00:01Z"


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


async def run_round(rig: Rig, recorder: EventRecorder | None = None) -> dict[str, Again]:
    context = context_of({"shoots": rig.store}, clock=lambda: NOW)
    return await reconcile_all(steady_expiration, context, recorder)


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

    assert rig.users == [LIFETIME_USER]
    options = delete.call_args.args[-1]
    assert isinstance(options, DeleteOptions)
    assert options.uid == "uid-old"


@pytest.mark.parametrize(
    ("written", "stays"), [({"labels": {"a": "b"}}, False), ({"annotations": {EXPIRATION: FUTURE}}, True)]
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
    with suppress(StatusError):
        await run_round(rig)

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


async def test_users_are_told_before_their_clusters_expire(monkeypatch) -> None:
    """If too many events are waiting, the controller comes again soon."""
    monkeypatch.setattr(event_recorder, "QUEUED_EVENTS", 1)
    hour = "2026-05-01T13:00:00Z"
    day = "2026-05-02T12:00:00Z"
    later = "2026-05-03T12:00:00Z"
    rig = await shoots(day=day, hour=hour, later=later)
    cluster = EventSink(NOW)
    recorder = cluster.recorder()

    assert await run_round(rig, recorder) == {
        "day": NOW + timedelta(hours=23),
        "hour": FULL_QUEUE_SECONDS,
        "later": NOW + timedelta(hours=24),
    }
    async with cluster.running(recorder, creating=2):
        await until(lambda: cluster.created)
        assert (await run_round(rig, recorder))["hour"] == NOW + timedelta(hours=1)

    assert cluster.created == [("day", "ExpiresIn24Hours"), ("hour", "ExpiresIn1Hour")]


async def test_no_event_reports_a_deletion_that_was_refused() -> None:
    rig = await shoots(old=PAST)
    cluster = EventSink(NOW)
    rig.before_write = AsyncMock(side_effect=[errors.internal_error("the webhook failed"), None])

    with pytest.raises(StatusError):
        await run_round(rig, cluster.recorder())
    assert cluster.created == []

    await run_round(rig, cluster.recorder())
    assert (cluster.created, rig.objects) == ([("old", "Expired")], {})


async def test_a_deletion_that_hangs_or_fails_holds_up_no_other() -> None:
    rig = await shoots(a=PAST, b=PAST)
    hangs = asyncio.Event().wait
    fails = AsyncMock(side_effect=InconsistentRecord("would become negative"))
    webhooks: list[Any] = [hangs, fails]
    rig.before_write = lambda: webhooks.pop(0)() if webhooks else asyncio.sleep(0)

    await start(steady_expiration, context_of({"shoots": rig.store}, clock=lambda: NOW), None)

    await until(lambda: list(rig.objects) == ["a"])
