"""The leader records the days that have ended, takes old records out of memory, and prunes after 400 days."""

import logging
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from unittest.mock import patch

import pytest
import pytest_asyncio

from admission.quota.history import spending_history
from admission.quota.history.month_records import days_in
from admission.quota.history.spending_history import KEPT_DAYS
from apis.garden.storage_keys import (
    ACCOUNT_INDEX,
    CORRECTED,
    DAYS,
    IDLE_SPENDING,
    REFUSAL_INDEX,
    REFUSALS,
    RETIRED_SPENDING,
    WORKLOADS,
    refusal_index_key,
    refusals_key,
    resource_prefix,
    workloads_key,
)
from apis.meta.errors import StatusError
from apis.meta.storage.keys import UNCACHED
from apis.meta.storage.transaction import Put, Transaction, TransactionConflict, Unavailable
from quotaapi.controllers.billing.bookkeeping import bookkeeping
from quotaapi.controllers.billing.history_pruning import deleted_quota_pruning, history_pruning
from quotaapi.controllers.quotas.namespace_selection import namespace_selection
from tests.helpers.in_process.controllers import reconcile_again, reconcile_all, start
from tests.helpers.in_process.leader_replica import LeaderReplica, leader_replica
from tests.helpers.in_process.replica import replica
from tests.helpers.objects.builders import a_claim, a_correction, a_quota
from tests.helpers.waiting import until

START = datetime(2026, 1, 25, tzinfo=UTC)
WRITTEN_DAYS = 10
DAYS_IN_JANUARY = 7


@dataclass
class Past:
    """A namespace that has spent through a binding for ten days. Those days are in the history."""

    leader: LeaderReplica

    def go_to(self, day: float) -> None:
        self.leader.one.now = START + timedelta(day)

    def keys(self, prefix: str) -> list[str]:
        return sorted(key for key in self.leader.backend.records if key.startswith(prefix))

    def dates(self) -> int:
        records = self.leader.backend.records
        return len({day.date for key in self.keys(DAYS) for day in days_in(records[key])})

    async def keep_books(self) -> None:
        await reconcile_all(bookkeeping, self.leader.context())

    async def follow_namespaces(self) -> None:
        leader = self.leader
        arguments = leader.one.resolver, leader.namespaces
        await reconcile_all(namespace_selection, leader.context(), *arguments)

    async def prune(self) -> None:
        """Prunes as a leader whose term began a second ago, just before midnight."""
        one = self.leader.one
        context = self.leader.context()
        controller = history_pruning(context)
        one.now -= timedelta(seconds=1)
        assert await reconcile_again(controller, context) == {"all": 2}
        one.now += timedelta(seconds=1)
        await reconcile_again(controller, context)


@pytest_asyncio.fixture
async def past() -> AsyncIterator[Past]:
    async with leader_replica() as leader:
        past = Past(leader)
        past.go_to(0)
        await leader.one.put(a_claim(metrics={"cpu": "1"}))
        past.go_to(WRITTEN_DAYS)
        await leader.one.write(None, "QuotaClaim", "garden-dev", "claim")
        await past.keep_books()
        yield past


async def test_no_watch_cache_has_the_history(past: Past) -> None:
    await past.leader.one.stack.reader.current_version()
    async with replica(past.leader.backend) as later:
        assert [one.stack.reader.cached(UNCACHED) for one in (past.leader.one, later)] == [[], []]
    assert past.dates() == WRITTEN_DAYS


async def test_a_round_with_nothing_to_do_writes_nothing_and_ends_at_midnight(past: Past) -> None:
    revision = past.leader.backend.revision
    midnight = START + timedelta(20)
    past.leader.one.now = midnight - timedelta(seconds=5)

    assert await reconcile_all(bookkeeping, past.leader.context()) == {"all": midnight}
    assert past.leader.backend.revision == revision


async def test_a_month_is_pruned_once_its_last_day_is_too_old(past: Past, caplog: pytest.LogCaptureFixture) -> None:
    await past.leader.backend.commit(Transaction({}, [Put("~items/2026-01/other", b"{}")]))
    revision = past.leader.backend.revision
    past.go_to(KEPT_DAYS + DAYS_IN_JANUARY - 1)
    await past.prune()
    assert past.leader.backend.revision == revision

    past.go_to(KEPT_DAYS + DAYS_IN_JANUARY)
    with caplog.at_level(logging.INFO):
        await past.prune()
    assert {key.split("/")[1] for key in past.keys(UNCACHED)} == {"2026-02"}
    for key in ("~days/2026-01/garden-dev", "~items/2026-01/other", "~index/2026-01/"):
        assert key in caplog.text


async def test_corrections_are_pruned_with_the_month_in_which_they_were_booked(past: Past) -> None:
    for day in ("2026-01-31", "2026-02-01"):
        await past.leader.one.put(a_correction(day, "garden-dev", day, {"cpu": "-1"}))

    past.go_to(KEPT_DAYS + DAYS_IN_JANUARY)
    await past.prune()

    corrections = resource_prefix("corrections")
    assert len(past.keys(corrections)) == 2
    assert past.keys(CORRECTED) == [f"{CORRECTED}2026-02/garden-dev"]

    past.go_to(KEPT_DAYS + DAYS_IN_JANUARY + 28)
    await past.prune()
    assert past.keys(corrections) == past.keys(CORRECTED) == []


@pytest.mark.parametrize(("day", "removed"), [(100, 0), (102, 2), (10_000, 7)])
async def test_workloads_are_removed_after_a_hundred_days(past: Past, day: int, removed: int) -> None:
    keys = [workloads_key(START.date() + timedelta(age), "garden-dev") for age in range(10)]
    await past.leader.backend.commit(Transaction({}, [Put(key, b"{}") for key in keys]))

    past.go_to(day)
    await past.prune()

    assert past.keys(WORKLOADS) == keys[removed:]


async def test_days_that_overflow_can_be_corrected_verified_and_pruned(past: Past) -> None:
    leader = past.leader
    first = leader.backend.revision
    await leader.one.put(a_claim(metrics={"cpu": "1"}))
    with patch.object(spending_history, "MAX_MONTH_BYTES", 0):
        for later in (1, 3):
            past.go_to(WRITTEN_DAYS + later)
            await past.keep_books()
    await leader.one.put(a_correction("credit", "garden-dev", "2026-02", {"cpu": str(-6 * 24)}))

    assert len(past.keys(f"{DAYS}2026-02/garden-dev@")) == 3
    assert await leader.violations(first=first) == []

    past.go_to(10_000)
    for _ in range(2):
        await past.prune()
    assert past.keys(UNCACHED) == []


async def test_refusals_are_removed_after_thirty_days(past: Past) -> None:
    keys = [refusals_key(START.date() + timedelta(day), "garden-dev") for day in (0, 1, 2)]
    await past.leader.backend.commit(Transaction({}, [Put(key, b'{"rows":[]}') for key in keys]))
    entries = [refusal_index_key(key, "lab/trial") for key in keys]
    await past.leader.backend.commit(Transaction({}, [Put(key, b"{}") for key in entries]))

    past.go_to(32)
    await past.prune()

    assert past.keys(REFUSALS) == keys[2:]
    assert past.keys(REFUSAL_INDEX) == entries[2:]


async def test_a_clock_that_is_years_ahead_removes_only_one_month_in_a_day(past: Past) -> None:
    past.go_to(10_000)
    await past.prune()
    assert past.dates() == WRITTEN_DAYS - DAYS_IN_JANUARY
    assert past.keys(ACCOUNT_INDEX)

    await past.prune()
    assert past.keys(UNCACHED) == []


async def test_nothing_is_removed_at_the_start_and_a_failure_is_made_up_for_once(past: Past) -> None:
    context = past.leader.context()
    controller = history_pruning(context)
    past.go_to(10_000)
    await reconcile_again(controller, context)
    past.go_to(10_001)
    with patch.object(context.backend, "range", side_effect=Unavailable), pytest.raises(Unavailable):
        await reconcile_again(controller, context)
    assert past.dates() == WRITTEN_DAYS

    for _ in range(2):
        await reconcile_again(controller, context)
        assert past.dates() == WRITTEN_DAYS - DAYS_IN_JANUARY


async def lead_for(past: Past, hours: float, *, jump_days: int = 0) -> None:
    """Runs a new leader's pruning whenever it asks for it. The clock jumps ahead right after its start."""
    context = past.leader.context()
    controller = history_pruning(context)
    seconds_left = hours * 3600
    while True:
        delay = (await reconcile_again(controller, context))["all"]
        assert isinstance(delay, float)
        if delay > seconds_left:
            return
        seconds_left -= delay
        past.leader.one.now += timedelta(days=jump_days, seconds=delay)
        jump_days = 0


async def test_a_hub_that_is_off_at_every_midnight_is_pruned_in_the_morning(past: Past) -> None:
    keys = [key(START.date(), "garden-dev") for key in (workloads_key, refusals_key)]
    await past.leader.backend.commit(Transaction({}, [Put(key, b"{}") for key in keys]))
    past.go_to(KEPT_DAYS + DAYS_IN_JANUARY + 0.25)

    await lead_for(past, hours=1)

    assert {key.split("/")[1] for key in past.keys(UNCACHED)} == {"2026-02"}


async def test_several_new_leaders_with_a_wrong_clock_remove_only_one_month_in_a_day(past: Past) -> None:
    past.go_to(10_000.25)
    await lead_for(past, hours=0.25)
    assert past.dates() == WRITTEN_DAYS

    for _ in range(2):
        await lead_for(past, hours=1)
        assert past.dates() == WRITTEN_DAYS - DAYS_IN_JANUARY

    past.go_to(10_001.25)
    await lead_for(past, hours=1)
    assert past.dates() == 0


async def test_a_clock_that_jumps_ahead_just_before_pruning_postpones_it(past: Past) -> None:
    past.go_to(WRITTEN_DAYS + 0.999)

    await lead_for(past, hours=0.25, jump_days=10_000)

    assert past.dates() == WRITTEN_DAYS


async def test_a_deposed_leader_removes_nothing(past: Past) -> None:
    past.go_to(10_000)
    await past.leader.depose()
    with pytest.raises(TransactionConflict):
        await past.prune()
    assert past.dates() == WRITTEN_DAYS


async def test_the_idle_record_of_a_quota_with_bindings_stays_as_long_as_the_quota(past: Past) -> None:
    one = past.leader.one
    await one.write(None, "CrossSecretBinding", "garden-dev", "binding")
    past.go_to(2 * KEPT_DAYS)
    await past.keep_books()
    assert len(past.keys(IDLE_SPENDING)) == 1

    await one.write(None, "Quota", "garden-trial", "quota")
    await past.keep_books()
    assert past.keys(IDLE_SPENDING) == []


async def test_the_idle_records_of_a_namespace_are_removed_together(past: Past) -> None:
    """One transaction can create all of these records, so removing them one by one would fall behind."""
    leader = past.leader
    names = [f"team-{number}" for number in range(15)]
    leader.namespaces.put("ci", {"team": "ci"})
    for name in names:
        quota = a_quota(name=name, scope="project", selects={"team": "ci"})
        quota["metadata"]["uid"] = name
        await leader.one.put(quota)
    await leader.one.put(a_claim(metrics={"cpu": "1"}, namespace="ci", binding=None))
    for name in names:
        await leader.one.write(None, "Quota", "garden-trial", name)
    await past.follow_namespaces()
    await leader.one.stack.reader.current_version()
    assert len(past.keys(f"{IDLE_SPENDING}ci/")) == len(names)
    revision = leader.backend.revision

    await past.keep_books()

    assert past.keys(f"{IDLE_SPENDING}ci/") == []
    assert leader.backend.revision == revision + 1
    assert await leader.violations(first=revision) == []


async def spend_and_delete_namespace(past: Past) -> None:
    """Lets the namespace `ci` spend a budget that never renews, deletes the namespace, and waits for a day."""
    leader = past.leader
    quota = a_quota(name="trial", scope="project", selects={"team": "ci"})
    quota["metadata"]["uid"] = "trial"
    quota["spec"]["budget"] = {"metrics": {"cpu": "5"}, "period": "Once"}
    leader.namespaces.put("ci", {"team": "ci"})
    await leader.one.put(quota)
    await leader.one.put(a_claim(metrics={"cpu": "1"}, namespace="ci", binding=None))
    past.go_to(WRITTEN_DAYS + 0.5)
    await leader.one.write(None, "QuotaClaim", "ci", "claim")
    leader.namespaces.remove("ci")
    await past.follow_namespaces()
    past.go_to(WRITTEN_DAYS + 1)
    await past.keep_books()
    await past.follow_namespaces()
    await past.keep_books()


@pytest.mark.parametrize("is_leader_first", [False, True])
async def test_a_deleted_namespace_leaves_the_cache_but_gets_no_new_budget(
    past: Past, *, is_leader_first: bool
) -> None:
    await spend_and_delete_namespace(past)
    assert [key for key in past.keys("") if "/ci" in key and not key.startswith(UNCACHED)] == []

    past.leader.namespaces.put("ci", {"team": "ci"})
    if is_leader_first:
        await past.follow_namespaces()
        assert past.keys(RETIRED_SPENDING) == []
    with pytest.raises(StatusError, match="exceeded quota"):
        await past.leader.one.put(a_claim(metrics={"cpu": "1"}, namespace="ci", binding=None))


async def test_a_correction_reaches_the_retired_budget_of_a_deleted_namespace(past: Past) -> None:
    await spend_and_delete_namespace(past)
    await past.leader.one.put(a_correction("credit", "ci", "2026-02-04", {"cpu": "-10"}))
    await past.keep_books()

    past.leader.namespaces.put("ci", {"team": "ci"})
    await past.leader.one.put(a_claim(metrics={"cpu": "1"}, namespace="ci", binding=None))
    assert past.keys(RETIRED_SPENDING) == []


async def test_retired_spending_is_pruned_with_its_last_day(past: Past) -> None:
    await spend_and_delete_namespace(past)
    past.go_to(KEPT_DAYS + DAYS_IN_JANUARY + 28)
    await past.prune()
    assert len(past.keys(RETIRED_SPENDING)) == 1

    await past.prune()
    assert past.keys(RETIRED_SPENDING) == []


@pytest.mark.parametrize("is_name_reused", [False, True])
async def test_retired_spending_is_kept_only_as_long_as_its_quota(past: Past, *, is_name_reused: bool) -> None:
    leader = past.leader
    await spend_and_delete_namespace(past)
    recorded = past.keys(DAYS)
    first = leader.backend.revision
    await reconcile_all(deleted_quota_pruning, leader.context())
    assert len(past.keys(RETIRED_SPENDING)) == 1

    await leader.one.write(None, "Quota", "garden-trial", "trial")
    if is_name_reused:
        quota = a_quota(name="trial", scope="project", selects={"team": "ci"})
        quota["metadata"]["uid"] = "second-trial"
        await leader.one.put(quota)
    await reconcile_all(deleted_quota_pruning, leader.context())

    assert past.keys(RETIRED_SPENDING) == []
    assert past.keys(DAYS) == recorded
    assert await leader.violations(first=first) == []


async def test_deleting_a_quota_starts_the_removal_of_its_retired_spending(past: Past) -> None:
    await spend_and_delete_namespace(past)
    await start(lambda context: replace(deleted_quota_pruning(context), settle_seconds=0), past.leader.context())
    assert len(past.keys(RETIRED_SPENDING)) == 1

    await past.leader.one.write(None, "Quota", "garden-trial", "trial")

    await until(lambda: not past.keys(RETIRED_SPENDING))
