"""Defines how much of one server tenants may use, and the ticket that counts a request's part.

The totals are chosen for the Helm chart's defaults: 1 GiB for each server, and 2 GiB for etcd. They aren't
configurable. A client that needs more can be exempted, and each further replica brings its own totals.
"""

import asyncio
from collections.abc import Callable
from typing import Final, NamedTuple
from weakref import WeakValueDictionary

from apis.meta import errors, metrics
from apis.meta.request_cost import Ticket
from apis.meta.user import EXEMPTING_RESOURCE, EXEMPTING_VERB, UserInfo, tenant_of
from quotaapi.apiserver.tenants.fair_sharing import FairQueue, Limit, Pool

_KIB: Final = 1024
_MIB: Final = 1024 * _KIB

SEPARATING_VERB: Final = "own"
"""With this verb on `tenantlimits`, a service account has its own limits, and doesn't share those of its namespace."""

MAX_BODY_BYTES: Final = 256 * _KIB
"""Twice the size of the largest object that a tenant may store."""

MAX_EXPANSION_BYTES: Final = 64 * _KIB
"""How much a body may grow through YAML aliases, or through the `copy` operations of a JSON patch."""

SEAT_BYTES: Final = 32 * _KIB
"""A write occupies one seat for this much JSON. Decoded, that takes up to eighty times as much memory."""

_THROTTLED = metrics.counter(
    "quotaapi_tenant_requests_throttled_total",
    "Number of API requests that got a 429 because of a tenant limit: requests, reads, writes or watches.",
    ("limit",),
)


class TenantLimits(NamedTuple):
    """The limits of one server. The cost of a write is in bytes.

    The burst for all writes exceeds one tenant's burst plus a full transaction (1.5 MiB) for each of its seats. So
    a single tenant can never make the others wait.
    """

    reads: Limit = Limit(seats=8)
    all_reads: Limit = Limit(seats=64)
    writes: Limit = Limit(seats=8, rate=256 * _KIB, burst=8 * _MIB)
    all_writes: Limit = Limit(seats=32, rate=1 * _MIB, burst=24 * _MIB)
    all_watches: int = 1000
    all_request_bytes: int = 64 * _MIB
    wait_seconds: float = 5.0


class Tenants:
    """What the tenants of the API group `group` currently use of this server."""

    def __init__(self, group: str, limits: TenantLimits) -> None:
        self.limits = limits
        # A read lasts as long as its client takes to receive the response. A write doesn't wait for its client.
        self.reads = FairQueue(limits.reads, limits.all_reads, reserved_seats=limits.all_reads.seats // 2)
        self.writes = FairQueue(limits.writes, limits.all_writes)
        self.watches = Pool(limits.all_watches)
        self._own_watches: WeakValueDictionary[str, Pool] = WeakValueDictionary()
        self.memory = Pool(limits.all_request_bytes)
        self.advice = (
            f'An administrator can exempt you by granting the verb "{EXEMPTING_VERB}" on '
            f"{EXEMPTING_RESOURCE}.{group} cluster-wide."
        )

    def own_watches(self, tenant: str) -> Pool:
        """Returns the pool for a tenant that has the separating verb. It exists for as long as a ticket uses it.

        Watches can't take turns as requests do, so in the shared pool, others could lock a Shoot's meter out for good.
        Only administrators grant that verb, so they decide how many of these pools there can be.
        """
        return self._own_watches.setdefault(tenant, Pool(self.limits.all_watches))


class TenantTicket(Ticket):
    """Everything that one request of a tenant occupies. The methods that take something raise 429 errors."""

    def __init__(self, tenants: Tenants, user: UserInfo, *, is_separate: bool = False) -> None:
        super().__init__(self._free_all)
        self.tenants = tenants
        self._tenant = tenant_of(user, is_separate=is_separate)
        self._is_separate = is_separate
        self._seats: tuple[FairQueue, int] | None = None
        self._taken: list[tuple[Pool, int]] = []

    async def start_read(self) -> None:
        await self._wait_for_seats(self.tenants.reads, "reads", seats=1, cost=1)

    async def start_write(self, size: int) -> None:
        """Waits until a write that decodes `size` bytes of JSON may start."""
        seats = min(1 + size // SEAT_BYTES, self.tenants.limits.writes.seats)
        await self._wait_for_seats(self.tenants.writes, "writes", seats=seats, cost=size)

    def start_watch(self, weight: int) -> None:
        """Counts the request as `weight` watches, instead of everything that it has occupied so far."""
        self._free_all()
        pool = self.tenants.own_watches(self._tenant) if self._is_separate else self.tenants.watches
        self._take(pool, "watches", weight)

    def hold(self, size: int) -> None:
        self._take(self.tenants.memory, "requests", size)

    def charge(self, size: Callable[[], int]) -> None:
        self.tenants.writes.charge(self._tenant, size())

    async def pace(self) -> None:
        await asyncio.sleep(self.tenants.writes.delay(self._tenant))

    def free_seats(self) -> None:
        if self._seats is not None:
            queue, seats = self._seats
            self._seats = None
            queue.release(self._tenant, seats)

    def _free_all(self) -> None:
        self.free_seats()
        for pool, amount in self._taken:
            pool.give_back(self._tenant, amount)
        self._taken.clear()

    def _take(self, pool: Pool, limit: str, amount: int) -> None:
        if not pool.take(self._tenant, amount):
            raise self._throttled(limit)
        self._taken.append((pool, amount))

    async def _wait_for_seats(self, queue: FairQueue, limit: str, *, seats: int, cost: int) -> None:
        if not queue.try_acquire(self._tenant, seats, cost):
            try:
                async with asyncio.timeout(self.tenants.limits.wait_seconds):
                    await queue.acquire(self._tenant, seats, cost)
            except TimeoutError:
                raise self._throttled(limit) from None
        self._seats = (queue, seats)

    def _throttled(self, limit: str) -> errors.StatusError:
        _THROTTLED.labels(limit).inc()
        return errors.too_many_requests(
            f"Too many {limit} for the share of the server that is available to {self._tenant}, "
            f"please try again later. {self.tenants.advice}"
        )
