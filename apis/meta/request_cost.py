"""Lets the code that serves an API request tell the request limits what that request costs.

The limits are applied by a filter (`quotaapi.apiserver.filters.request_limits`), but only the layers below it know
when a write ends and how much it stores. Like the trace, the request's `Ticket` reaches them in a context variable.
Only use it in the request's own tasks, because a task that serves several requests inherits an arbitrary one.
"""

from collections.abc import Callable
from contextvars import ContextVar


class Ticket:
    """A request's place in the server. `on_end` is called when both its handler and its write have ended.

    This base class is for users who are exempt from the tenant limits, so it ignores all costs.
    """

    def __init__(self, on_end: Callable[[], None]) -> None:
        self._on_end = on_end
        self._holders = 1

    def retain(self) -> None:
        """Keeps the request's place until a further call of `release`."""
        self._holders += 1

    def release(self) -> None:
        self._holders -= 1
        if not self._holders:
            self._on_end()

    def charge(self, size: Callable[[], int]) -> None:
        """Counts `size()` bytes towards the write rate. `size` is only called if the rate is limited."""

    async def pace(self) -> None:
        """Waits until the write rate allows more. A request that makes many writes calls this between them."""

    def hold(self, size: int) -> None:
        """Counts `size` more bytes of memory until the request ends. Raises a 429 error if they aren't available."""

    def free_seats(self) -> None:
        """Lets the user's other requests run, because this one now only waits."""

    async def start_read(self) -> None:
        """Waits until a read may start, or continue after `free_seats`. Raises a 429 error if that takes too long."""


_UNLIMITED = Ticket(lambda: None)

TICKET: ContextVar[Ticket] = ContextVar("ticket", default=_UNLIMITED)
"""The current request's ticket. Controllers and system:masters have one that limits nothing."""
