"""The loop of every controller, in the server and in the meter, like that of controller-runtime.

A controller is a function that *reconciles* one key: it reads the present state, does what is missing, and returns
when it wants to be called again. Whoever notices a change adds the key to the loop. The function neither retries nor
logs what fails. It raises, and the loop counts the failure, logs it once, and calls it again after a growing pause.
"""

import logging
from collections.abc import Awaitable, Callable, Hashable
from datetime import datetime
from typing import Final, Generic, NoReturn, TypeVar

from apis.meta import metrics
from apis.meta.backoff import Backoff
from quotaapi.kube.work_queue import WorkQueue

_log = logging.getLogger(__name__)

K = TypeVar("K", bound=Hashable)

Again = float | datetime | None
"""When to reconcile a key again: after so many seconds, at a time of the wall clock, or only when it is added."""

FIRST_RETRY_SECONDS: Final = 0.5

_FAILURES: Final = metrics.counter(
    "quotaapi_controller_failures_total",
    "Number of failed reconciliations, which are retried. `cause` is `expected` for an outage, a "
    "refusal or an unreadable record, and `bug` for any other error. The meter also serves this "
    "metric.",
    ("controller", "cause"),
)


class ControllerLoop(Generic[K]):
    """Reconciles the keys that are added, at most `workers` at a time, and never one key twice at once.

    `expected` are the errors that a correct program meets, such as outages. Any other error is logged with its
    traceback. `name` is a label of a metric. If `reconcile` returns times of the wall clock, the loop needs `clock`.
    """

    def __init__(
        self,
        name: str,
        reconcile: Callable[[K], Awaitable[Again]],
        *,
        expected: tuple[type[Exception], ...],
        workers: int = 1,
        longest_retry_seconds: float = 15.0,
        clock: Callable[[], datetime] | None = None,
    ) -> None:
        self._name = name
        self._reconcile = reconcile
        self._expected = expected
        self._workers = workers
        self._longest_retry_seconds = longest_retry_seconds
        self._queue: WorkQueue[K] = WorkQueue(clock)
        self._failing: dict[K, tuple[Backoff, str]] = {}
        """The pauses and the last error of each key whose last attempt has failed."""
        self._last_logged = ""
        # An alert sees the first failure only if the series was there before.
        self._failures = {cause: _FAILURES.labels(name, cause) for cause in ("expected", "bug")}

    def add(self, key: K, seconds: float = 0) -> None:
        """Has a key reconciled after `seconds`, unless that will happen earlier."""
        self._queue.add(key, seconds)

    async def run(self) -> NoReturn:
        """Runs until cancelled. A loop runs only once."""
        await self._queue.run(self._attempt, self._workers)

    async def _attempt(self, key: K) -> None:
        try:
            again = await self._reconcile(key)
        # One odd object or response must stop neither the work on others nor the process.
        except Exception as error:  # noqa: BLE001
            again = self._failed(key, error)
        else:
            if self._failing.pop(key, None) and not self._failing:
                self._last_logged = ""
        self._queue.add_at(key, again if isinstance(again, datetime) else None)
        if isinstance(again, float | int):
            self._queue.add(key, again)

    def _failed(self, key: K, error: Exception) -> float:
        """Counts and logs a failure, and returns the seconds until the next attempt."""
        is_expected = isinstance(error, self._expected)
        self._failures["expected" if is_expected else "bug"].inc()
        message = str(error) if is_expected else repr(error)
        first = Backoff(FIRST_RETRY_SECONDS, self._longest_retry_seconds), None
        pauses, before = self._failing.get(key, first)
        self._failing[key] = pauses, message
        # Neither a key that keeps failing nor an outage that fails all keys may fill the log.
        if message not in (before, self._last_logged):
            self._last_logged = message
            _log.log(
                logging.WARNING if is_expected else logging.ERROR,
                "%s: cannot reconcile %s, retrying: %s", self._name, key, message,
                exc_info=None if is_expected else error,
            )  # fmt: skip
        return pauses.next()
