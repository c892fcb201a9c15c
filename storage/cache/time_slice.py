"""Time slices on the event loop, for long loops over objects."""

import time

from storage.iteration_queue import IterationQueue


class TimeSlices:
    """Shared by the tasks that process many objects, or a few with a large selector.

    Each runs for `seconds` at a time. In each iteration of the event loop one of them starts a slice,
    in the order in which they asked.
    """

    def __init__(self, seconds: float) -> None:
        self.seconds = seconds
        self.queue = IterationQueue()

    async def begin(self) -> "TimeSlice":
        time_slice = TimeSlice(self)
        await time_slice.renew()
        return time_slice


class TimeSlice:
    """Check `is_over` after each small step, then `renew`: other tasks run before it returns."""

    __slots__ = ("_ends", "_slices")

    def __init__(self, slices: TimeSlices) -> None:
        self._slices = slices
        self._ends = 0.0

    def is_over(self) -> bool:
        return time.monotonic() >= self._ends  # uvloop's own clock has whole milliseconds

    async def renew(self) -> None:
        await self._slices.queue.wait()
        self._ends = time.monotonic() + self._slices.seconds
