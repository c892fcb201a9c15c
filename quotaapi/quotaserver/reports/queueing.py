"""Bounds the memory of reports, by limiting how many a server computes at once.

A report's memory grows with the number of its namespaces. Reports share one thread, so computing more of them at once
wouldn't finish them any sooner. The limits therefore apply to everyone, including administrators.

Large and small reports have separate queues, so that a team never waits for the company's bill. Large bills by item
take the most memory and time, so they have a third queue with a single seat. In each queue, users take turns, and
nobody gets all the places to wait. The API request's timeout bounds the wait.
"""

from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager
from typing import Final

from apis.meta import errors
from apis.meta.request_cost import TICKET
from apis.meta.user import UserInfo, tenant_of
from quotaapi.apiserver.tenants.fair_sharing import FairQueue, Limit, Pool

MAX_SMALL_NAMESPACES: Final = 500
"""A report for a quota with more namespaces is large, like one for the whole cluster."""

_PLACES: Final = 125
"""The running and waiting reports in one queue. A single user can have a fifth of them."""

_RETRY_SECONDS: Final = 5


class ReportQueue:
    """Lets `seats` reports run at once, of which the last half only go to users who have none."""

    def __init__(self, seats: int) -> None:
        self._seats = FairQueue(each=Limit(seats - seats // 2), together=Limit(seats), reserved_seats=seats // 2)
        self._places = Pool(_PLACES)

    @asynccontextmanager
    async def seat(self, user: UserInfo) -> AsyncIterator[None]:
        """Waits for the user's turn, and occupies a seat during the block. Raises a 429 error if the queue is full."""
        tenant = tenant_of(user)
        if not self._places.take(tenant, 1):
            raise errors.too_many_requests("Too many reports are waiting, please try again later.", _RETRY_SECONDS)
        with ExitStack() as occupied:
            occupied.callback(self._places.give_back, tenant, 1)
            # A waiting report must not take a seat away from the tenants' other requests.
            ticket = TICKET.get()
            must_wait = not self._seats.try_acquire(tenant, seats=1, cost=1)
            if must_wait:
                ticket.free_seats()
                await self._seats.acquire(tenant, seats=1, cost=1)
            try:
                yield
            finally:
                self._seats.release(tenant, 1)
            # Sending the response is a read again. A tenant can make this wait long, so it must not occupy our seat.
            if must_wait:
                await ticket.start_read()
