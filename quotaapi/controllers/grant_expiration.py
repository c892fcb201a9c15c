"""Expires QuotaRequests whose `until` has passed. The same write removes their grants from the limits.

It also expires granted requests that a finalizer keeps after their deletion. Their grants have ended already, and
their status must not say otherwise.

The controller has no state: what fails is tried again in the next round.
"""

import logging
from collections.abc import Callable
from datetime import datetime
from functools import partial
from typing import Final

from apis.garden.v1beta1.quotarequest import expired_status
from apis.garden.v1beta1.quotarequest_conditions import GRANTED, PENDING
from apis.meta.errors import StatusError
from apis.meta.storage.record import Record
from apis.meta.types.times import parse_rfc3339
from apis.meta.user import UserInfo
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import WriteOptions
from quotaapi.apiserver.registry.rest import Rest
from quotaapi.controllers.controller import (
    UNREADABLE,
    WriteRunner,
    cached_records,
    job_group,
    repeat,
)

_log = logging.getLogger(__name__)

ROUND_SECONDS: Final = 10.0
"""A grant ends at most a minute after its time, even if one round fails."""
USER: Final = UserInfo("system:quotaapi:grants", ("system:authenticated",))

_MARKS: Final = (b'"until"', b'"deletionTimestamp"')


class GrantExpirationController:
    """Expires QuotaRequests periodically. `requests` must write with the leader's fencing token."""

    def __init__(
        self,
        requests: Rest,
        run_write: WriteRunner,
        clock: Callable[[], datetime],
    ) -> None:
        self._requests = requests
        self._run_write = run_write
        self._clock = clock

    async def run(self) -> None:
        await repeat(self.round, ROUND_SECONDS, "list QuotaRequests to find expired ones")

    async def round(self) -> None:
        """Expires the requests that are due. Raises StatusError if they cannot be listed."""
        requests = await cached_records(self._requests)
        now = self._clock()
        async with job_group() as jobs:
            for record in requests:
                may_be_over = any(mark in record.body for mark in _MARKS)
                if may_be_over and _is_over(record.object(), now):
                    await jobs.run(partial(self._end, record, partial(_is_over, now=now)))

    async def end_with_quota(self, record: Record) -> None:
        """Expires a granted request whose quota is about to go, unless it has been decided again."""
        seen = record.object()

        def is_unchanged(request: Object) -> bool:
            same = request["metadata"]["uid"] == seen["metadata"]["uid"]
            return bool(same and request.get("status") == seen["status"])

        await self._end(record, is_unchanged)

    async def _end(self, record: Record, is_due: Callable[[Object], bool]) -> None:
        def ended(request: Object) -> Object:
            if not is_due(request):
                return request
            return {**request, "status": expired_status(request["status"], self._clock())}

        metadata = record.object()["metadata"]
        namespace, name = metadata["namespace"], metadata["name"]
        options = WriteOptions(field_manager="quotaapi")
        try:
            await self._run_write(
                self._requests.patch(USER, namespace, name, ended, options, subresource="approval")
            )
        except StatusError as error:
            if error.reason != "NotFound":
                _log.warning("cannot end QuotaRequest %s/%s: %s", namespace, name, error)
            return
        except UNREADABLE as error:
            _log.warning("cannot end QuotaRequest %s/%s: %s", namespace, name, error)
            return
        _log.info("QuotaRequest %s/%s has expired", namespace, name)


def _is_over(request: Object, now: datetime) -> bool:
    """Reports whether a granted or pending request has reached its `until`, or a granted one was deleted."""
    status = request.get("status") or {}
    if status.get("phase") == GRANTED and "deletionTimestamp" in request["metadata"]:
        return True
    terms = status.get("granted") if status.get("phase") == GRANTED else request["spec"]
    until = (terms or {}).get("until")
    return status.get("phase") in (GRANTED, PENDING) and bool(until) and parse_rfc3339(until) <= now
