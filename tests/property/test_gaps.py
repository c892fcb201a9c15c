"""A record of gaps is bounded, but never forgets a moment that was part of a gap."""

from collections.abc import Iterable
from datetime import UTC, datetime, timedelta

from hypothesis import given
from hypothesis import strategies as st

from admission.enforcement.gaps import MAX_NAMES, MAX_PER_CLUSTER, MAX_PER_NAMESPACE, Gap, with_gaps


def a_gap(cluster: str, minute: int, minutes: int, meters: Iterable[str] = (), affected: Iterable[str] = ()) -> Gap:
    start = datetime(2026, 1, 1, tzinfo=UTC) + timedelta(minutes=minute)
    return Gap(
        "garden-dev", cluster, start, start + timedelta(minutes=minutes), tuple(sorted(meters)), tuple(sorted(affected))
    )


NAMES = st.sampled_from(["", "x", "y", "xy"])
GAPS = st.builds(a_gap, st.sampled_from("abc"), st.integers(0, 10_000), st.integers(2, 100), NAMES, NAMES)


def covers(kept: tuple[str, ...], names: tuple[str, ...]) -> bool:
    return not kept or (bool(names) and set(names) <= set(kept))


@given(st.lists(GAPS, min_size=2 * MAX_PER_NAMESPACE, unique=True))
def test_every_gap_stays_covered(gaps: list[Gap]) -> None:
    stored: list[Gap] = []
    for gap in gaps:
        stored = with_gaps(stored, gap)

    assert len(stored) <= MAX_PER_NAMESPACE
    for gap in gaps:
        candidates = (
            kept
            for kept in stored
            if kept.cluster in ("", gap.cluster)
            and covers(kept.meters, gap.meters)
            and covers(kept.affected_namespaces, gap.affected_namespaces)
        )
        assert any(kept.start <= gap.start and gap.end <= kept.end for kept in candidates)


def test_the_meters_of_one_cluster_share_a_gap() -> None:
    stored = [a_gap("a", 0, 5, "x"), a_gap("b", 1, 5)]

    assert with_gaps(stored, a_gap("a", 1, 5, "y")) == [a_gap("a", 0, 6, "xy"), a_gap("b", 1, 5)]


def test_a_full_record_joins_the_closest_gaps() -> None:
    stored = [a_gap("a", 100 * number, 5) for number in range(MAX_PER_NAMESPACE)]

    assert with_gaps(stored, a_gap("a", 110, 5)) == [stored[0], a_gap("a", 100, 15), *stored[2:]]


def test_a_single_heartbeat_separates_two_gaps() -> None:
    assert with_gaps([a_gap("a", 0, 5)], a_gap("a", 5, 5)) == [a_gap("a", 0, 5), a_gap("a", 5, 5)]


def test_a_long_gap_of_one_meter_does_not_lengthen_that_of_another() -> None:
    gaps = [a_gap("a", 0, 500, "x"), a_gap("a", 1, 5, "y")]

    assert with_gaps([], *gaps) == gaps


def test_one_teams_gaps_do_not_lengthen_everyones_gap() -> None:
    general = a_gap("a", 5, 2)._replace(namespace="")
    own = [a_gap("a", 100 * number, 5, affected=["shop"])._replace(namespace="") for number in range(MAX_PER_CLUSTER)]

    assert [gap for gap in with_gaps([general], *own) if not gap.affected_namespaces] == [general]


def test_the_gap_with_the_most_names_loses_them_first() -> None:
    small = a_gap("a", 0, 5, "x", ["shop"])

    assert with_gaps([small], a_gap("a", 9, 5, "x", map(str, range(MAX_NAMES)))) == [small, a_gap("a", 9, 5, "x")]


def test_many_gaps_of_the_same_namespaces_never_become_everyones_gap() -> None:
    names = list(map(str, range(MAX_NAMES // 4)))

    kept = with_gaps([], *(a_gap("a", 100 * number, 5, "x", names) for number in range(8)))

    assert [set(gap.affected_namespaces) for gap in kept] == [set(names)] * 3


def test_a_record_that_names_many_meters_stays_within_its_bound() -> None:
    names = list(map(str, range(MAX_NAMES // 2 - 1)))
    of_meters = [a_gap("a", 100 * number, 5, names) for number in (1, 2, 3)]

    kept = with_gaps([a_gap("a", 0, 5, "x", names)], *of_meters)

    assert kept == [a_gap("a", 0, 5, "x"), a_gap("a", 100, 5), *of_meters[1:]]
