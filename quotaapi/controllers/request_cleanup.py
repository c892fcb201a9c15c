"""Deletes QuotaRequests some time after they were denied or have expired.

The controller has no state: what fails is tried again in the next round.
"""

from collections.abc import Callable
from datetime import datetime, timedelta
from functools import partial
from typing import Final

from apis.garden.v1beta1.quotarequest_conditions import DENIED, EXPIRED
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import list_at, text_at
from apis.meta.values import Object
from quotaapi.apiserver.offload import in_parts
from quotaapi.apiserver.registry.rest import Rest
from quotaapi.controllers.controller import (
    WriteRunner,
    cached_records,
    delete_if,
    job_group,
    repeat,
)
from quotaapi.controllers.grant_expiration import USER

RETENTION: Final = timedelta(days=30)
ROUND_SECONDS: Final = 600.0


class RequestCleanupController:
    """Deletes ended requests periodically. `requests` must write with the leader's fencing token."""

    def __init__(
        self, requests: Rest, run_write: WriteRunner, clock: Callable[[], datetime]
    ) -> None:
        self._requests = requests
        self._run_write = run_write
        self._clock = clock

    async def run(self) -> None:
        await repeat(self.round, ROUND_SECONDS, "look for ended QuotaRequests")

    async def round(self) -> None:
        """Deletes the requests that are due. Raises StatusError if they cannot be listed."""
        requests = await cached_records(self._requests)
        is_due = partial(_ended_before, self._clock() - RETENTION)
        async with job_group() as jobs:
            async for records in in_parts(requests):
                for request in filter(is_due, (record.object() for record in records)):
                    await jobs.run(partial(self._delete, request, is_due))

    async def _delete(self, request: Object, is_due: Callable[[Object], bool]) -> None:
        # A sponsor may have decided again meanwhile.
        await delete_if(is_due, request, self._requests, USER, self._run_write)


def _ended_before(moment: datetime, request: Object) -> bool:
    """Reports whether a request that is not terminating was denied or expired before `moment`."""
    metadata = request["metadata"]
    if (
        text_at(request, "status", "phase") not in (DENIED, EXPIRED)
        or "deletionTimestamp" in metadata
    ):
        return False
    times = (
        metadata["creationTimestamp"],
        text_at(request, "status", "decidedAt"),
        *(text_at(each, "lastTransitionTime") for each in list_at(request, "status", "conditions")),
    )
    return all(parse_rfc3339(time) < moment for time in times if time)
