"""Which errors of a server's controller are lost races, and how its bulk work gives way."""

import asyncio
from unittest.mock import AsyncMock, Mock

import pytest

from apis.garden.v1beta1.register import SHOOT
from apis.meta import errors
from quotaapi.apiserver.pacing import Pacer
from quotaapi.controllers.runtime.controller import Controller, for_each
from tests.helpers.in_process.controllers import context_of, start
from tests.helpers.in_process.registry_rig import Rig
from tests.helpers.waiting import until


@pytest.mark.parametrize(
    ("error", "is_failure"),
    [
        (errors.not_found(SHOOT, "one"), False),
        (errors.conflict(SHOOT, "one"), False),
        (errors.namespace_not_found("lost"), True),
        (errors.StatusError(409, "Conflict", 'admission webhook "lock" denied the request'), True),
    ],
)
async def test_a_refusal_is_no_lost_race_even_if_it_has_the_same_reason(
    error: errors.StatusError, is_failure: bool, caplog: pytest.LogCaptureFixture
) -> None:
    calls = []

    async def reconcile(key: str) -> None:
        calls.append(key)
        raise error

    await start(lambda _: Controller("trial", reconcile), context_of({"shoots": Rig(SHOOT).store}))
    await until(lambda: calls)

    assert (error.message in caplog.text) == is_failure


KEYS = [str(number) for number in range(200)]


@pytest.mark.parametrize("has_one_key", [False, True])
async def test_bulk_work_waits_for_a_clients_write_and_then_finishes(has_one_key: bool) -> None:
    written = asyncio.Event()
    work = AsyncMock(return_value=None)
    controller = Controller("trial", work, keys=AsyncMock(return_value=KEYS))
    if has_one_key:
        controller = Controller("trial", lambda _key: for_each(KEYS, work))

    with Pacer(lambda _seconds: written.wait()).pacing():
        await start(lambda _: controller, context_of({"shoots": Rig(SHOOT).store}))
    assert work.await_count == 1

    written.set()
    await until(lambda: work.await_count == len(KEYS))


async def test_each_slice_starts_only_a_few_tasks() -> None:
    wait_for_writes = AsyncMock()

    with Pacer(wait_for_writes, monotonic=lambda: 0).pacing():
        await for_each(KEYS, AsyncMock())

    assert 1 < len(KEYS) / wait_for_writes.await_count < 10


async def test_a_key_that_has_changed_overtakes_the_listed_ones() -> None:
    order: list[str] = []
    subscribe = Mock()

    async def reconcile(key: str) -> None:
        if not order:
            (add,) = subscribe.call_args.args
            add("changed")
        order.append(key)

    controller = Controller("trial", reconcile, keys=AsyncMock(return_value=KEYS), subscribe=subscribe)
    await start(lambda _: controller, context_of({"shoots": Rig(SHOOT).store}))

    assert order.index("changed") < len(KEYS) / 2
