"""Answers that are kept for a while."""

import asyncio

import pytest

from apis.meta.errors import StatusError, service_unavailable
from quotaapi.kube.kube_api import ClusterUnavailable
from quotaapi.kube.review_cache import MAX_REVIEWS, ReviewCache
from tests.helpers.fakes.clock import Clock
from tests.helpers.status_errors import raises_status
from tests.helpers.waiting import idle


class Asked:
    """Answers with a number that grows; or raises `fault`."""

    def __init__(self) -> None:
        self.times = 0
        self.fault: Exception | None = None
        self.go: asyncio.Event | None = None

    async def __call__(self) -> int:
        self.times += 1
        if self.go is not None:
            await self.go.wait()
        if self.fault is not None:
            raise self.fault
        return self.times


def decisions(tasks, clock, *, seconds: float = 10.0, size: int = 2) -> ReviewCache[str, int]:
    return ReviewCache(lambda _k: seconds, size=size, monotonic=clock, spawn=tasks.create_task)


async def test_a_decision_is_cached_until_it_expires() -> None:
    clock = Clock()
    ask = Asked()
    async with asyncio.TaskGroup() as tasks:
        kept = decisions(tasks, clock)
        answers = []
        for now in (0.0, 9.9, 10.0):
            clock.now = now
            answers.append(await kept.get("a", ask))

    assert answers == [1, 1, 2]


async def test_while_kube_apiserver_is_unavailable_the_last_decision_is_valid_for_five_minutes() -> None:
    clock = Clock()
    ask = Asked()
    async with asyncio.TaskGroup() as tasks:
        kept = decisions(tasks, clock)
        await kept.get("a", ask)
        ask.fault = ClusterUnavailable()
        held = []
        for now in (10.0, 19.9, 20.0, 299.9):
            clock.now = now
            held.append((await kept.get("a", ask), ask.times))
        clock.now = 300.0
        with pytest.raises(ClusterUnavailable):
            await kept.get("a", ask)

    assert held == [(1, 2), (1, 2), (1, 3), (1, 4)]


async def test_once_kube_apiserver_is_available_again_its_new_decision_counts() -> None:
    clock = Clock()
    ask = Asked()
    async with asyncio.TaskGroup() as tasks:
        kept = decisions(tasks, clock)
        await kept.get("a", ask)
        ask.fault = ClusterUnavailable()
        clock.now = 10.0
        await kept.get("a", ask)
        ask.fault = None
        clock.now = 20.0

        assert await kept.get("a", ask) == 3


async def test_an_unusable_response_does_not_extend_the_last_decision() -> None:
    clock = Clock()
    ask = Asked()
    async with asyncio.TaskGroup() as tasks:
        kept = decisions(tasks, clock)
        await kept.get("a", ask)
        ask.fault = service_unavailable("refused")
        clock.now = 10.0

        with pytest.raises(StatusError):
            await kept.get("a", ask)


async def test_the_least_recently_used_decision_is_evicted() -> None:
    clock = Clock()
    ask = Asked()
    async with asyncio.TaskGroup() as tasks:
        kept = decisions(tasks, clock, size=2)
        for key in ("a", "b", "a", "c", "a", "b"):
            await kept.get(key, ask)

    assert (len(kept), ask.times) == (2, 4)


async def test_a_decision_with_a_ttl_of_zero_is_not_cached() -> None:
    clock = Clock()
    ask = Asked()
    async with asyncio.TaskGroup() as tasks:
        kept = decisions(tasks, clock, seconds=0.0)
        await kept.get("a", ask)
        await kept.get("a", ask)

    assert (len(kept), ask.times) == (0, 2)


async def test_an_error_reaches_all_waiting_requests_and_is_not_cached() -> None:
    clock = Clock()
    ask = Asked()
    ask.fault = ValueError("away")
    ask.go = asyncio.Event()
    async with asyncio.TaskGroup() as tasks:
        kept = decisions(tasks, clock)
        waiting = [asyncio.ensure_future(kept.get("a", ask)) for _ in range(3)]
        await asyncio.sleep(0)
        ask.go.set()
        faults = await asyncio.gather(*waiting, return_exceptions=True)
        ask.fault = None
        answer = await kept.get("a", ask)

    assert ([str(fault) for fault in faults], answer) == (["away"] * 3, 2)


async def test_cancelling_one_request_does_not_cancel_the_shared_review() -> None:
    clock = Clock()
    ask = Asked()
    ask.go = asyncio.Event()
    async with asyncio.TaskGroup() as tasks:
        kept = decisions(tasks, clock)
        first = asyncio.ensure_future(kept.get("a", ask))
        second = asyncio.ensure_future(kept.get("a", ask))
        await asyncio.sleep(0)
        first.cancel()
        with pytest.raises(asyncio.CancelledError):
            await first
        ask.go.set()

        assert (await second, ask.times) == (1, 1)


async def test_cancelling_a_review_cancels_the_requests_that_wait_for_it() -> None:
    clock = Clock()
    ask = Asked()
    ask.go = asyncio.Event()
    spawned = []

    async with asyncio.TaskGroup() as tasks:

        def spawn(question) -> None:
            spawned.append(tasks.create_task(question))

        kept = ReviewCache[str, int](lambda _k: 1.0, size=1, monotonic=clock, spawn=spawn)
        asking = asyncio.ensure_future(kept.get("a", ask))
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        spawned[0].cancel()
        with pytest.raises(asyncio.CancelledError):
            await asking


async def test_a_heavy_decision_takes_the_space_of_several() -> None:
    async with asyncio.TaskGroup() as tasks:
        cache: ReviewCache[str, int] = ReviewCache(
            lambda _key: 10.0, size=4, monotonic=Clock(), spawn=tasks.create_task, weight_of=len
        )
        for key in ("a", "b", "c", "ddd"):
            await cache.get(key, Asked())

    assert len(cache) == 2


async def test_a_burst_takes_turns_and_still_shares_its_reviews() -> None:
    ask = Asked()
    async with asyncio.TaskGroup() as tasks:
        cache = ReviewCache[int, int](lambda _key: 10.0, size=100, monotonic=Clock(), spawn=tasks.create_task)

        await asyncio.gather(*(cache.get(number // 2 % 50, ask) for number in range(200)))

    assert ask.times == 50


async def test_a_request_that_gets_no_turn_is_told_to_retry(monkeypatch) -> None:
    monkeypatch.setattr("quotaapi.kube.review_cache.TIMEOUT_SECONDS", 0)
    ask = Asked()
    ask.go = asyncio.Event()
    async with asyncio.TaskGroup() as tasks:
        cache = decisions(tasks, Clock())
        for number in range(MAX_REVIEWS):
            tasks.create_task(cache.get(str(number), ask))
        await asyncio.sleep(0)

        with raises_status(429):
            await cache.get("late", ask)
        ask.go.set()


def slow_review() -> tuple[Asked, asyncio.Event]:
    """Returns a review that answers 2 once the event is set."""
    ask = Asked()
    ask.times = 1
    ask.go = asyncio.Event()
    return ask, ask.go


async def test_the_previous_decision_is_used_until_a_slow_review_replaces_it() -> None:
    clock = Clock()
    slow, answer = slow_review()
    async with asyncio.timeout(60), asyncio.TaskGroup() as tasks:
        cache = decisions(tasks, clock)
        await cache.get("a", Asked())
        clock.now = 10.0

        assert await cache.get("a", slow) == 1
        later = tasks.create_task(cache.get("a", slow))
        await idle()
        assert later.done(), "the time counts from when the review was sent"
        answer.set()
        await idle()

        assert (later.result(), await cache.get("a", slow), slow.times) == (1, 2, 2)


@pytest.mark.parametrize("key", ["too old", "unknown"])
async def test_without_a_recent_decision_a_request_waits_for_a_slow_review(monkeypatch, key: str) -> None:
    monkeypatch.setattr("quotaapi.kube.review_cache.SLOW_SECONDS", 0)
    clock = Clock()
    slow, answer = slow_review()
    async with asyncio.TaskGroup() as tasks:
        cache = decisions(tasks, clock)
        await cache.get("too old", Asked())
        clock.now = 300.0
        request = tasks.create_task(cache.get(key, slow))
        await idle()
        answer.set()

    assert request.result() == 2


async def test_flooding_does_not_prolong_a_revoked_right() -> None:
    clock = Clock()
    flood, end_of_flood = slow_review()
    revoking, answer = slow_review()
    answer.set()
    async with asyncio.timeout(60), asyncio.TaskGroup() as tasks:
        cache = decisions(tasks, clock, size=100)
        for key in ("revoked", "bystander"):
            await cache.get(key, Asked())
        clock.now = 10.0
        for number in range(MAX_REVIEWS):
            tasks.create_task(cache.get(str(number), flood, "attacker"))
        request = tasks.create_task(cache.get("revoked", revoking, "attacker"))
        await idle()

        # By the time that this review counts as slow, the attacker has waited even longer for a slot.
        assert await cache.get("bystander", flood, "another tenant") == 1
        end_of_flood.set()

    assert request.result() == 2
