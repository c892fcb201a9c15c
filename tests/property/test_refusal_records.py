"""However replicas divide the requests of a day, the stored record counts them all and stays bounded."""

from collections import Counter
from datetime import UTC, datetime

from hypothesis import given
from hypothesis import strategies as st

from admission.quota.history.refusal_records import (
    MAX_REMAINDER_ROWS,
    MAX_ROWS_WITHOUT_QUOTAS,
    SEVERAL_UIDS,
    DayRefusals,
    QuotaIdentity,
    RecordedCause,
    Subject,
    Tally,
)
from apis.garden.v1beta1.common.fields import Action
from apis.garden.v1beta1.reports.refusal import MAX_WORKLOAD_ROWS
from apis.meta.storage.record import Record
from apis.meta.types.units import Nanos

NOON = datetime(2026, 1, 1, 12, tzinfo=UTC)


def a_subject(action: Action, quota: int, workload: int, uid: str) -> Subject:
    lineage = (QuotaIdentity("platform/all", "0"), QuotaIdentity(f"leads/team-{quota}", "1"))
    descendants = tuple(QuotaIdentity(f"leads/group-{number}", "2") for number in range(workload % 3))
    return Subject(action, uid, (RecordedCause(lineage, "cpu", "QuotaExceeded", descendants),), f"Job/{workload}")


SUBJECTS = st.builds(
    a_subject, st.sampled_from(Action), st.integers(0, 15), st.integers(0, 5), st.sampled_from("abcde")
)


@given(st.lists(st.lists(SUBJECTS, min_size=15, max_size=50), max_size=4))
def test_a_record_counts_every_request_in_a_bounded_number_of_rows(rounds: list[list[Subject]]) -> None:
    record = None
    for subjects in rounds:
        pending = DayRefusals()
        for subject in subjects:
            pending.add(subject, Tally(1, NOON, {"cpu": Nanos(len(subjects))}))
        merged = DayRefusals.of_record(record)
        merged.merge(pending)
        record = Record("~refusals/2026-01-01/vision", 1, 0, merged.encode())
        assert DayRefusals.of_record(record).rows == merged.rows

    rows = DayRefusals.of_record(record).rows
    counted = Counter[Action]()
    for subject, tally in rows.items():
        counted[subject.action] += tally.requests
        assert bool(tally.max_requested) == bool(subject.workload)
    assert counted == Counter(subject.action for subjects in rounds for subject in subjects)
    assert sum(bool(subject.workload) for subject in rows) <= MAX_WORKLOAD_ROWS
    max_remainder = MAX_REMAINDER_ROWS + MAX_ROWS_WITHOUT_QUOTAS + len(Action)
    assert sum(not subject.workload for subject in rows) <= max_remainder


def test_a_recreated_namespace_never_shares_a_row_with_its_predecessor() -> None:
    refusals = DayRefusals()
    for uid in "abcdefgh":
        for quota in range(50):
            refusals.add(a_subject(Action.DENY, quota, 0, uid), Tally(1, NOON))

    counted = Counter[str]()
    for subject, tally in refusals.rows.items():
        counted[subject.namespace_uid] += tally.requests
    assert counted == dict.fromkeys("abcdef", 50) | {SEVERAL_UIDS: 100}
