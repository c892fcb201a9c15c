"""Exponential backoff, like apimachinery's `wait.Backoff`. It only computes the delays, and the caller sleeps."""

from collections.abc import Callable


class Backoff:
    """Computes retry delays that start at `first_seconds` and double up to `longest_seconds`.

    If `jitter` is given, it must return a random number in [0, 1). Each delay is then shortened by up to
    half, so that the clients of a failed server don't all retry at the same moment.
    """

    __slots__ = ("_first_seconds", "_jitter", "_longest_seconds", "_next_seconds", "failures")

    def __init__(
        self, first_seconds: float, longest_seconds: float, *, jitter: Callable[[], float] | None = None
    ) -> None:
        self._first_seconds = first_seconds
        self._longest_seconds = longest_seconds
        self._jitter = jitter
        self._next_seconds = first_seconds
        self.failures = 0
        """The number of failed attempts since the last `reset`."""

    def next(self) -> float:
        """Records a failed attempt, and returns the number of seconds to wait before the next one."""
        self.failures += 1
        seconds = self._next_seconds
        self._next_seconds = min(seconds * 2, self._longest_seconds)
        return seconds if self._jitter is None else seconds * (0.5 + self._jitter() / 2)

    def reset(self) -> None:
        """Resets the delay to its initial value. Call this after a successful attempt."""
        self._next_seconds = self._first_seconds
        self.failures = 0
