"""The rules of `quotaapi.meter.eviction.notices`, for any sequence of rounds."""

from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apis.meta.types.times import parse_rfc3339
from quotaapi.kube.keys import Key
from quotaapi.meter.claims.claim_format import ShownEviction
from quotaapi.meter.eviction.notices import MAX_GAP_SECONDS, Cause, Notice, Step, Target, follow, next_step, shown
from tests.helpers.extreme_times import EXTREME_TIMES
from tests.helpers.fakes.clock import NOW

QUOTA = Key("platform", "vision")
TARGET = Target(Key("vision", "web"), "uid", Cause(QUOTA, "cost", ""))
NOON = datetime(2030, 1, 1, 12, tzinfo=UTC)

ROUNDS = st.lists(
    st.tuples(
        st.sampled_from([10, 100, 100, 120, 120, 121]),
        st.sampled_from(["spent"] * 8 + ["unread", "not spent"]),
        st.sampled_from([300, 300, 300, 400]),
        st.booleans(),
    ),
    min_size=20,
    max_size=60,
)
"""For each round: the seconds since the previous one, its reading, the grace period, and whether an Event can
be written.
"""


@given(ROUNDS)
def test_a_pod_is_due_exactly_when_it_was_seen_for_a_whole_grace_period_after_its_event(
    rounds: list[tuple[int, str, int, bool]],
) -> None:
    notices: dict[Target, Notice] = {}
    now = 0
    streak: list[tuple[int, int]] = []
    event_time = None
    for seconds, reading, grace, can_write in rounds:
        now += seconds
        if reading == "not spent" or (streak and now - streak[-1][0] > MAX_GAP_SECONDS):
            streak = []
            event_time = None
        seen = {TARGET: grace} if reading == "spent" else {}
        notices = follow(notices, seen, {QUOTA} if reading == "unread" else (), now)
        if not seen:
            assert bool(notices) == bool(streak)
            continue
        streak.append((now, grace))

        if event_time is None:
            assert next_step(notices) == (Step.NOTIFY, TARGET)
            if can_write:
                notices[TARGET] = notices[TARGET].given(now, NOON)
                event_time = now
        else:
            is_due = now >= event_time + max(promised for _, promised in streak)
            assert next_step(notices) == ((Step.EVICT, TARGET) if is_due else None)


def at_minute(minute: int) -> ShownEviction:
    return ShownEviction(NOON + timedelta(minutes=minute), QUOTA, "cost")


@pytest.mark.parametrize(
    ("stored", "now", "is_terminating", "expected"),
    [(None, 0, False, 60), (70, 0, False, 60), (30, 0, False, 30), (30, 32, False, 60), (30, 32, True, 30)],
)
def test_a_claim_shows_the_earliest_notice_unless_its_replica_has_missed_it(
    stored: int | None, now: int, is_terminating: bool, expected: int
) -> None:
    notices = {TARGET: Notice(3600, 0, 0, given_at=NOON)}
    before = None if stored is None else at_minute(stored)

    after = shown(notices, before, (), at_minute(now).time, is_terminating=is_terminating)

    assert after == at_minute(expected)


def test_a_claim_keeps_its_notice_only_while_the_budget_cannot_be_read() -> None:
    assert shown({}, at_minute(30), {QUOTA}, NOON, is_terminating=False) == at_minute(30)
    assert shown({}, at_minute(30), (), NOON, is_terminating=False) is None


@pytest.mark.parametrize("stored_time", EXTREME_TIMES)
def test_an_extreme_time_in_a_claim_is_replaced_by_the_real_one(stored_time: str) -> None:
    cause = Cause(Key("platform", "team"), "cost", "")
    notices = {Target(Key("shop", "web"), "uid", cause): Notice(0, since=0, last_seen=0, given_at=NOW)}
    stored = ShownEviction(parse_rfc3339(stored_time), cause.quota, cause.metric)

    assert shown(notices, stored, (), NOW, is_terminating=False) == ShownEviction(NOW, cause.quota, cause.metric)
