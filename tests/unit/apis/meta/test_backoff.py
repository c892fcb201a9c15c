"""Pauses between attempts."""

from apis.meta.backoff import Backoff


def test_pauses_double_up_to_the_longest_and_start_again_after_a_reset() -> None:
    backoff = Backoff(1.0, 5.0)
    assert [backoff.next() for _ in range(5)] == [1.0, 2.0, 4.0, 5.0, 5.0]
    assert backoff.failures == 5
    backoff.reset()
    assert (backoff.failures, backoff.next()) == (0, 1.0)


def test_jitter_shortens_a_pause_by_up_to_a_half() -> None:
    numbers = iter([0.0, 0.5])
    backoff = Backoff(1.0, 5.0, jitter=lambda: next(numbers))
    assert [backoff.next(), backoff.next()] == [0.5, 1.5]
