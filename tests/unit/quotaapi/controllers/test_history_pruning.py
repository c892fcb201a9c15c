"""The history of spending stays out of the watch cache, is read by days, and is pruned after 400 days."""

from collections.abc import AsyncIterator
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from unittest.mock import patch

import pytest
import pytest_asyncio

from admission.quota.history import KEPT_DAYS
from admission.quota.spending import HOUR, millis_of
from apis.garden.storage_keys import HISTORY, IDLE_SPENDING
from apis.meta.storage.transaction import TransactionConflict, Unavailable
from apis.meta.types.quantity import NANOS
from quotaapi.controllers.history_pruning import RECORDS_PER_DAY, history_pruning
from quotaapi.quotaserver.computed.history_reader import HistoryReader
from tests.builders import a_claim
from tests.fakes.controllers import reconcile_again
from tests.fakes.leader_replica import LeaderReplica, leader_replica
from tests.unit.admission.quota.replica import replica

START = datetime(2026, 1, 1, tzinfo=UTC)
WRITTEN_DAYS = 10


@dataclass
class Past:
    """A project that used 1 CPU on the first day, 2 on the second, and so on, and then kept the last amount."""

    leader: LeaderReplica

    def go_to(self, day: int) -> None:
        self.leader.one.now = START + timedelta(day)

    def keys(self, prefix: str) -> list[str]:
        return sorted(key for key in self.leader.backend.records if key.startswith(prefix))

    async def prune(self) -> None:
        """Prunes as a leader whose term began a second ago, just before midnight."""
        one, context = self.leader.one, self.leader.context()
        controller, second = history_pruning(context), timedelta(seconds=1)
        one.now -= second
        assert await reconcile_again(controller, context) == {"all": 2}
        one.now += second
        await reconcile_again(controller, context)

    async def cpus(self, first: int, last: int) -> list[int]:
        reader = HistoryReader(self.leader.one.stack.reader, self.leader.backend)
        ledger = (await reader.projects("garden-trial", "quota"))["garden-dev"]
        days = await reader.days(ledger, _day(first), _day(last), millis_of(self.leader.one.now))
        return [spent["cpu"] // (24 * HOUR * NANOS) for spent in days.values()]


def _day(number: int) -> date:
    return START.date() + timedelta(number)


@pytest_asyncio.fixture
async def past() -> AsyncIterator[Past]:
    async with leader_replica() as leader:
        past = Past(leader)
        for day in range(WRITTEN_DAYS + 1):
            past.go_to(day)
            await leader.one.put(a_claim(metrics={"cpu": str(day + 1)}))
        yield past


async def test_any_range_of_days_is_read_from_records_spans_and_the_ledger(past: Past) -> None:
    past.go_to(15)
    await past.leader.one.put(a_claim(metrics={"cpu": "20"}))
    past.go_to(18)
    expected = [*range(1, 11), *[11] * 5, *[20] * 3]

    for first in range(19):
        for last in range(first, 20):
            assert await past.cpus(first, last) == expected[first : last + 1]


async def test_no_watch_cache_has_the_history(past: Past) -> None:
    await past.leader.one.stack.reader.current_version()
    async with replica(past.leader.backend) as later:
        assert [one.stack.reader.cached(HISTORY) for one in (past.leader.one, later)] == [[], []]
    assert len(past.keys(HISTORY)) == WRITTEN_DAYS


async def test_nothing_is_written_until_a_day_is_too_old(past: Past) -> None:
    revision = past.leader.backend.revision
    past.go_to(KEPT_DAYS)
    await past.prune()
    assert past.leader.backend.revision == revision

    past.go_to(KEPT_DAYS + 2)
    await past.prune()
    assert len(past.keys(HISTORY)) == WRITTEN_DAYS - 2
    assert await past.cpus(0, 3) == [3, 4]


async def test_a_clock_that_is_years_ahead_removes_only_a_few_records_in_a_day(
    past: Past,
) -> None:
    past.go_to(10_000)
    await past.prune()
    assert len(past.keys(HISTORY)) == WRITTEN_DAYS - RECORDS_PER_DAY


async def test_nothing_is_removed_at_the_start_and_a_failure_is_made_up_for_once(
    past: Past,
) -> None:
    context = past.leader.context()
    controller = history_pruning(context)
    past.go_to(10_000)
    await reconcile_again(controller, context)
    past.go_to(10_001)
    with (
        patch.object(context.backend, "range", side_effect=Unavailable),
        pytest.raises(Unavailable),
    ):
        await reconcile_again(controller, context)
    assert len(past.keys(HISTORY)) == WRITTEN_DAYS

    for _ in range(2):
        await reconcile_again(controller, context)
        assert len(past.keys(HISTORY)) == WRITTEN_DAYS - RECORDS_PER_DAY


async def test_a_deposed_leader_removes_nothing(past: Past) -> None:
    past.go_to(10_000)
    await past.leader.depose()
    with pytest.raises(TransactionConflict):
        await past.prune()
    assert len(past.keys(HISTORY)) == WRITTEN_DAYS


async def test_idle_spending_stays_as_long_as_its_quota(past: Past) -> None:
    one = past.leader.one
    await one.write(None, "QuotaClaim", "garden-dev", "claim")
    await one.write(None, "CrossSecretBinding", "garden-dev", "binding")
    past.go_to(2 * KEPT_DAYS)
    await past.prune()
    await past.prune()
    assert (len(past.keys(HISTORY)), len(past.keys(IDLE_SPENDING))) == (0, 1)

    await one.write(None, "Quota", "garden-trial", "quota")
    await past.prune()
    assert past.keys(IDLE_SPENDING) == []
