"""Compares the CPU time of two functions, so that the result does not depend on the machine's speed."""

import time
from collections.abc import Callable


def times_longer(step: Callable[[], object], yardstick: Callable[[], object]) -> float:
    """Returns the CPU time of `step()` divided by the CPU time of `yardstick()`.

    The two functions run alternately, three times each. Only the fastest runs are compared, to filter out
    other load on the machine.
    """
    steps = []
    yardsticks = []
    for _ in range(3):
        steps.append(_seconds(step))
        yardsticks.append(_seconds(yardstick))
    return min(steps) / max(min(yardsticks), 1e-9)


def _seconds(step: Callable[[], object]) -> float:
    began = time.thread_time()
    step()
    return time.thread_time() - began
