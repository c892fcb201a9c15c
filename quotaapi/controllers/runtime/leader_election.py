"""Elects the replica that runs the controllers.

The leader is the replica that holds the leader key in etcd. That key is attached to a lease.

    a candidate   polls until the key is free, then obtains a lease and tries to take the key
    the leader    runs the controllers, renews the lease every third of its TTL, and checks that it still
                  holds the key

*A paused leader* may resume after its lease has expired, without noticing. It cannot do any damage, because
every transaction by a controller is conditional on a *fencing token*. The token consists of the leader key
and the revision at which this leader took it. In addition, the leader compares its clock with the lease's
expiry time, so that it steps down if it cannot reach etcd. Safety does not depend on that clock.

*On shutdown,* the leader cancels the controllers and revokes the lease, and another replica takes over within
`POLL_SECONDS`. Writes that are in flight at that moment are either committed or refused.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final, Protocol

from admission.interface import FencingToken
from apis.meta import errors, metrics
from apis.meta.encoding import codec
from apis.meta.storage.keys import INTERNAL
from apis.meta.storage.transaction import TransactionError
from storage.interface import StorageError

_log = logging.getLogger(__name__)

KEY: Final = INTERNAL + "leader"
TTL_SECONDS: Final = 15
POLL_SECONDS: Final = 2.0
"""The average interval between a candidate's attempts to become the leader. It has a jitter of 50%."""
REVOKE_SECONDS: Final = 2.0
RESTART_SECONDS: Final = 10.0
"""The delay before a failed controller is restarted."""

FAILURES = (TransactionError, StorageError)

LeaderTask = Callable[[], Coroutine[Any, Any, None]]
"""A task, such as a controller, that runs while this replica is the leader. It runs until it is cancelled."""

_LEADER_TERMS = metrics.counter("quotaapi_leader_terms_total", "Number of times that this replica became the leader.")
_LEADER = metrics.gauge(
    "quotaapi_leader", "1 if this replica is the leader, and so runs the controllers.", stability="BETA"
)


class LeaseStore(Protocol):
    """The methods of `storage.etcd.leases` that leader election needs."""

    async def grant(self, ttl_seconds: int) -> str: ...

    async def keep_alive(self, lease: str) -> float: ...

    async def revoke(self, lease: str) -> None: ...

    async def holder(self, key: str) -> int: ...

    async def take(self, key: str, lease: str, body: bytes) -> int: ...


class LeaderElector:
    """Competes with the other replicas to become the leader. Call `run` to start.

    `confirm` asks etcd whether keys are at the given revisions, and caches the result in this process. The
    elector calls it right after taking the leader key. Every write by a controller checks that key, so
    without this call, the writes would fail until the key reached the watch cache.

    `unfit` returns the reason why this replica must not be the leader, or an empty string if there is none.
    For example, a replica might be unable to read the records of a newer release. As the leader, it would do
    no work, and would keep the other replicas from doing it.
    """

    def __init__(
        self,
        leases: LeaseStore,
        confirm: Callable[[Mapping[str, int]], Awaitable[bool]],
        *,
        name: str,
        monotonic: Callable[[], float],
        jitter: Callable[[], float],
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
        unfit: Callable[[], str] = str,
    ) -> None:
        self._leases = leases
        self._unfit = unfit
        self._confirm = confirm
        self._name = name
        self._monotonic = monotonic
        self._jitter = jitter
        self._sleep = sleep
        self._fencing_token: FencingToken | None = None
        self._lease_expires = 0.0

    @property
    def is_leader(self) -> bool:
        return self._fencing_token is not None and self._monotonic() < self._lease_expires

    def fencing_token(self) -> FencingToken:
        """Returns the fencing token for a controller's write. Raises StatusError if this replica is not the leader."""
        if self._fencing_token is None or not self.is_leader:
            raise errors.service_unavailable("this replica is no longer the leader", 1)
        return self._fencing_token

    async def run(self, controllers: Sequence[LeaderTask]) -> None:
        """Tries to become the leader, and runs the controllers for as long as this replica leads.

        After losing the leadership, it tries again. It only ends when it is cancelled.
        """
        while True:
            lease = await self._campaign()
            if lease is None:
                await self._sleep(POLL_SECONDS * (0.5 + self._jitter()))
                continue
            try:
                await self._lead(lease, controllers)
            finally:
                self._fencing_token = None
                await self._revoke(lease)
            _log.warning("%s is no longer the leader", self._name)

    async def _campaign(self) -> str | None:
        """Tries once to become the leader. Returns the etcd lease on success, and None otherwise."""
        lease = ""
        try:
            if self._unfit() or await self._leases.holder(KEY):
                return None
            asked_at = self._monotonic()
            lease = await self._leases.grant(TTL_SECONDS)
            body = codec.encode({"holder": self._name})
            revision = await self._leases.take(KEY, lease, body)
            if revision and await self._confirm({KEY: revision}):
                self._fencing_token = FencingToken(KEY, revision)
                self._lease_expires = asked_at + TTL_SECONDS
                return lease
        except FAILURES as error:
            _log.debug("cannot take part in leader election: %s", error)
        except asyncio.CancelledError:
            await self._revoke(lease)
            raise
        await self._revoke(lease)
        return None

    async def _lead(self, lease: str, controllers: Sequence[LeaderTask]) -> None:
        _LEADER_TERMS.inc()
        _log.info("%s is the leader and runs the controllers", self._name)
        async with asyncio.TaskGroup() as tasks:
            running = [tasks.create_task(self._run_forever(controller)) for controller in controllers]
            try:
                with _LEADER.track_inprogress():
                    await self._keep_lease(lease)
            finally:
                self._fencing_token = None
                for task in running:
                    task.cancel()

    async def _run_forever(self, controller: LeaderTask) -> None:
        while True:
            try:
                await controller()
            except Exception:  # noqa: BLE001 -- a bug in a controller must not end the server
                _log.exception("a controller failed and will be restarted")
            await self._sleep(RESTART_SECONDS)

    async def _keep_lease(self, lease: str) -> None:
        """Keeps renewing the lease, and returns when the lease or the leader key is lost."""
        pause_seconds = TTL_SECONDS / 3
        while True:
            await self._sleep(pause_seconds * (0.8 + 0.2 * self._jitter()))
            if cause := self._unfit():
                _log.warning("%s is stepping down as the leader: %s", self._name, cause)
                return
            asked_at = self._monotonic()
            try:
                left_seconds = await self._leases.keep_alive(lease)
                fencing_token = self._fencing_token
                if not left_seconds or fencing_token is None:
                    return
                if not await self._confirm({fencing_token.key: fencing_token.mod_revision}):
                    return
            except FAILURES as error:
                _log.warning("cannot renew the leader's lease: %s", error)
                if self._monotonic() >= self._lease_expires:
                    return
                pause_seconds = TTL_SECONDS / 15
            else:
                self._lease_expires = asked_at + left_seconds
                pause_seconds = TTL_SECONDS / 3

    async def _revoke(self, lease: str) -> None:
        """Revokes the lease so that another replica can take over at once.

        If etcd is unreachable, the lease is left to expire.
        """
        if lease:
            with suppress(TimeoutError, *FAILURES):
                async with asyncio.timeout(REVOKE_SECONDS):
                    await self._leases.revoke(lease)
