"""Deletes shoots that have reached the end of their lifetime. Admission and finalizers apply as usual.

Every round searches the encoded bytes of all cached shoots for the annotation, which takes about a
microsecond per shoot. Only shoots that have expired, or whose users have to be warned, are decoded. A deletion
that fails is tried again in the next round.

Behind a kube-apiserver, events on the shoot announce its expiration and its deletion.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime
from functools import partial
from typing import Final

from admission.shoots.budget_expiration import annotations_of, expires_by_budget
from admission.shoots.lifetimes import expiration_of
from apis.garden.storage_keys import split_object_key
from apis.garden.v1beta1.shoot import EXPIRATION
from apis.meta import metrics
from apis.meta.storage.record import Record
from apis.meta.types.times import parse_rfc3339
from apis.meta.user import UserInfo
from apis.meta.values import Object
from quotaapi.apiserver.offload import in_parts
from quotaapi.apiserver.registry.rest import Rest
from quotaapi.controllers.controller import (
    FAILURES,
    UNREADABLE,
    WriteRunner,
    cached_records,
    delete_if,
    job_group,
    repeat,
)
from quotaapi.controllers.due_events import (
    FIRST_NOTICE,
    due_notice,
    expiration_notice,
    expired_event,
)
from quotaapi.kube.events import EventRecorder

_log = logging.getLogger(__name__)

ROUND_SECONDS: Final = 60.0
USER: Final = UserInfo("system:quotaapi:lifetime", ("system:authenticated",))

_MARK: Final = f'"{EXPIRATION}":"'.encode()
_EARLIEST: Final = datetime.min.replace(tzinfo=UTC)

_SHOOTS_EXPIRED = metrics.counter(
    "quotaapi_shoots_expired_total", "Shoots deleted at the end of their lifetime."
)


class ExpirationController:
    """Deletes expired shoots once a minute. `shoots` must write with the leader's fencing token.

    Before it deletes a shoot for a spent budget, it calls `recheck`, which withdraws a deadline that no longer holds.
    """

    def __init__(
        self,
        shoots: Rest,
        run_write: WriteRunner,
        clock: Callable[[], datetime],
        recorder: EventRecorder | None = None,
        recheck: Callable[[Record], Awaitable[None]] | None = None,
    ) -> None:
        self._shoots = shoots
        self._run_write = run_write
        self._clock = clock
        self._recorder = recorder
        self._recheck = recheck
        self._announced: dict[str, datetime] = {}
        """The expirations that have just been announced, by key. Without this, shoots that expire
        together would all be decoded in every round."""

    async def run(self) -> None:
        """Starts with a round at once, for shoots that expired while there was no leader."""
        self._announced.clear()
        await repeat(self.round, ROUND_SECONDS, "list shoots to find expired ones")

    async def round(self) -> None:
        """Deletes expired shoots. Raises StatusError if the shoots cannot be listed."""
        shoots = await cached_records(self._shoots)
        now = self._clock()
        async with job_group() as jobs:
            async for records in in_parts(shoots):
                for record in records:
                    expires = _first_expiration(record.body)
                    if expires is None or expires > now + FIRST_NOTICE:
                        continue
                    if expires <= now:
                        await jobs.run(partial(self._delete_expired, record, now))
                    elif self._recorder is not None:
                        await self._give_notice(record, expires, now, self._recorder)
        self._announced = {k: at for k, at in self._announced.items() if due_notice(at, now)}

    async def _give_notice(
        self, record: Record, expires: datetime, now: datetime, recorder: EventRecorder
    ) -> None:
        is_announced = self._announced.get(record.key) == expires
        if is_announced or recorder.is_full or not due_notice(expires, now):
            return
        shoot = record.object()
        event = expiration_notice(shoot, now) if expiration_of(shoot) == expires else None
        if event is None or recorder.offer(event):
            self._announced[record.key] = expires
        # Very many shoots may expire at the same time, after a lifetime was shortened.
        await asyncio.sleep(0)

    async def _is_spared(self, record: Record, shoot: Object, now: datetime) -> bool:
        """Reports whether a budget's deadline no longer holds, or cannot be checked now.

        Both controllers start together after downtime, during which the budget may have renewed.
        """
        if self._recheck is None or not expires_by_budget(annotations_of(shoot)):
            return False
        try:
            await self._recheck(record)
            newest = await self._shoots.get(*split_object_key(record.key)[1:])
        except (*FAILURES, *UNREADABLE) as error:
            _log.warning("cannot check the budgets of %s, retrying: %s", record.key, error)
            return True
        return not _has_expired(newest.object(), now)

    async def _delete_expired(self, record: Record, now: datetime) -> None:
        shoot = record.object()
        expires = expiration_of(shoot)
        if expires is None or not _has_expired(shoot, now):
            return
        if await self._is_spared(record, shoot, now):
            return
        if self._recorder is not None:
            await self._recorder.record(expired_event(shoot, expires, now))
        # Its lifetime may have been extended meanwhile.
        if await delete_if(
            partial(_has_expired, now=now), shoot, self._shoots, USER, self._run_write
        ):
            _SHOOTS_EXPIRED.inc()
            namespace, name = shoot["metadata"]["namespace"], shoot["metadata"]["name"]
            _log.info("deleted shoot %s/%s, which expired at %s", namespace, name, expires)


def _has_expired(shoot: Object, now: datetime) -> bool:
    """Reports whether a shoot has expired and is not being deleted yet."""
    expires = expiration_of(shoot)
    return expires is not None and expires <= now and "deletionTimestamp" not in shoot["metadata"]


def _first_expiration(body: bytes) -> datetime | None:
    """Finds the first expiration annotation without decoding. An invalid one counts as due, so that the shoot is
    decoded.
    """
    at = body.find(_MARK)
    if at < 0:
        return None
    start = at + len(_MARK)
    return _parse_time(body[start : body.find(b'"', start)].decode(errors="replace")) or _EARLIEST


def _parse_time(text: str | None) -> datetime | None:
    try:
        return parse_rfc3339(text) if text else None
    except ValueError:
        return None
