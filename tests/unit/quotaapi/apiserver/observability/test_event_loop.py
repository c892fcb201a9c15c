"""A gauge shows the peaks between two scrapes."""

from quotaapi.apiserver.observability.event_loop import RecentMaximum


def test_the_maximum_is_seen_for_one_window_after_its_own() -> None:
    recent = RecentMaximum(60, instant=0)
    recent.record(10, 5)
    recent.record(20, 3)

    assert [recent.value(now) for now in (30, 61, 119, 122)] == [5, 5, 5, 0]


def test_nothing_is_left_of_the_maximum_after_a_long_silence() -> None:
    recent = RecentMaximum(60, instant=0)
    recent.record(10, 5)

    assert recent.value(1000) == 0
