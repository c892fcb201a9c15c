"""The controller loop, and the work queue below it."""

import asyncio
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta

import pytest

from quotaapi.kube.controller_loop import Again, ControllerLoop
from tests.helpers.facts import mentions
from tests.helpers.fakes.clock import Clock
from tests.helpers.waiting import idle

NOON = datetime(2030, 1, 1, 12, tzinfo=UTC)
FAILURES = "quotaapi_controller_failures_total"


class Scene:
    """A loop with two workers. Each call for a key returns, raises or waits for the next of its `results`."""

    def __init__(self, timers: Clock) -> None:
        self.advance = timers.advance
        self.now = NOON
        self.calls: list[str] = []
        self.results: dict[str, list[Again | Exception | asyncio.Event]] = {}
        self.loop: ControllerLoop[str] = ControllerLoop(
            "trial", self._reconcile, expected=(OSError,), workers=2, clock=lambda: self.now
        )

    async def add(self, key: str, *results: Again | Exception | asyncio.Event) -> None:
        self.results.setdefault(key, []).extend(results)
        self.loop.add(key)
        await idle()

    async def _reconcile(self, key: str) -> Again:
        self.calls.append(key)
        result = self.results[key].pop(0) if self.results[key] else None
        if isinstance(result, Exception):
            raise result
        if isinstance(result, asyncio.Event):
            await result.wait()
            return None
        return result


@pytest.fixture
async def scene(monkeypatch) -> AsyncIterator[Scene]:
    scene = Scene(Clock.of_event_loop(monkeypatch))
    running = asyncio.ensure_future(scene.loop.run())
    yield scene
    running.cancel()
    await asyncio.wait([running])


async def test_a_key_that_is_added_while_it_runs_comes_once_more_afterwards(scene) -> None:
    await scene.add("a", done := asyncio.Event())
    await scene.add("a")
    await scene.add("a")
    assert scene.calls == ["a"]

    done.set()
    await idle()

    assert scene.calls == ["a", "a"]


async def test_a_slow_key_holds_up_only_one_worker(scene) -> None:
    await scene.add("slow", done := asyncio.Event())
    await scene.add("quick")
    await scene.add("hangs", asyncio.Event())
    await scene.add("waits")
    assert scene.calls == ["slow", "quick", "hangs"]

    done.set()
    await idle()

    assert scene.calls[3:] == ["waits"]


async def test_a_key_comes_again_after_the_seconds_that_it_returns(scene) -> None:
    await scene.add("a", 10)
    await scene.advance(9)
    assert scene.calls == ["a"]

    await scene.advance(1)

    assert scene.calls == ["a", "a"]


async def test_a_time_of_day_follows_a_clock_that_is_stepped(scene) -> None:
    await scene.add("a", NOON + timedelta(minutes=1))
    await scene.add("b", NOON + timedelta(days=9))
    scene.now -= timedelta(hours=1)
    await scene.advance(600)
    assert scene.calls == ["a", "b"]

    scene.now += timedelta(days=8)
    await scene.advance(1)

    assert scene.calls == ["a", "b", "a"]


async def test_a_later_result_replaces_the_time_of_day(scene) -> None:
    await scene.add("a", NOON + timedelta(minutes=1))
    await scene.add("a", None)

    scene.now += timedelta(days=1)
    await scene.advance(1)

    assert scene.calls == ["a", "a"]


async def test_an_outage_is_retried_with_growing_pauses_and_logged_once(scene, caplog, counted) -> None:
    for key in "ab":
        await scene.add(key, *[OSError("away")] * 3)

    calls = []
    for _ in range(8):
        await scene.advance(0.5)
        calls.append(scene.calls.count("a"))

    assert calls == [2, 2, 3, 3, 3, 3, 4, 4]
    [message] = caplog.messages
    assert mentions(message, "trial", "a", "away")
    assert not caplog.records[0].exc_info
    assert counted(FAILURES, controller="trial", cause="expected") == 6

    await scene.add("a", OSError("away"))
    assert len(caplog.messages) == 2


async def test_a_programming_error_is_logged_with_its_traceback(scene, caplog, counted) -> None:
    await scene.add("a", KeyError("status"))
    await scene.advance(0.5)

    (record,) = caplog.records
    assert (record.levelname, record.exc_info[0]) == ("ERROR", KeyError)
    assert counted(FAILURES, controller="trial", cause="bug") == 1
    assert scene.calls == ["a", "a"]


def add_bulk(scene: Scene, count: int, *results: Again | Exception | asyncio.Event) -> list[str]:
    keys = [f"bulk-{number}" for number in range(count)]
    for key in keys:
        scene.results[key] = [*results]
        scene.loop.add(key, bulk=True)
    return keys


async def test_a_key_overtakes_bulk_work_even_if_it_was_part_of_it(scene) -> None:
    first, *_, last = add_bulk(scene, 10, asyncio.Event())
    await idle()

    await scene.add("urgent")
    await scene.add(last)

    assert scene.calls == [first, "urgent", last]


async def test_the_retries_of_bulk_work_give_way_too(scene) -> None:
    add_bulk(scene, 10, OSError("outage"), asyncio.Event())
    await idle()
    await scene.advance(1)

    await scene.add("urgent")

    assert scene.calls[-1] == "urgent"


async def test_bulk_work_does_not_postpone_a_delayed_key(scene) -> None:
    await scene.add("delayed", 5)
    add_bulk(scene, 10, asyncio.Event())
    scene.loop.add("delayed", bulk=True)

    await scene.advance(6)

    assert scene.calls.count("delayed") == 2


async def test_bulk_work_ends_although_other_keys_are_always_waiting(scene) -> None:
    for key in "abcde":
        scene.results[key] = [0] * 20
        scene.loop.add(key)
    bulk = add_bulk(scene, 10)

    await idle()

    assert len(scene.calls) > 100
    assert set(bulk) <= set(scene.calls[:50])
