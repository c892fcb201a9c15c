"""Deletes claims after their `spec.expirationTime`. Admission and finalizers apply as usual.

Every round searches the encoded bytes of all cached claims for the field, and decodes only those that
have expired. A deletion that fails is tried again in the next round.
"""

import logging
from collections.abc import Callable
from datetime import datetime
from functools import partial
from typing import Final

from apis.meta import metrics
from apis.meta.storage.record import Record
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import text_at
from apis.meta.user import UserInfo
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

_log = logging.getLogger(__name__)

ROUND_SECONDS: Final = 10.0
USER: Final = UserInfo("system:quotaapi:claim-expiration", ("system:authenticated",))

_MARK: Final = b'"expirationTime":"'

_CLAIMS_EXPIRED = metrics.counter(
    "quotaapi_claims_expired_total", "QuotaClaims deleted after their expiration time."
)


class ClaimExpirationController:
    """Deletes expired claims. `claims` must write with the leader's fencing token."""

    def __init__(
        self,
        claims: Rest,
        run_write: WriteRunner,
        clock: Callable[[], datetime],
    ) -> None:
        self._claims = claims
        self._run_write = run_write
        self._clock = clock

    async def run(self) -> None:
        await repeat(self.round, ROUND_SECONDS, "list claims to find expired ones")

    async def round(self) -> None:
        """Deletes expired claims. Raises StatusError if the claims cannot be listed."""
        claims = await cached_records(self._claims)
        now = self._clock()
        async with job_group() as jobs:
            async for records in in_parts(claims):
                if due := [each for each in records if _is_past(_last_expiration(each.body), now)]:
                    # Concurrent deletions share transactions.
                    await jobs.run(*(partial(self._delete, record, now) for record in due))

    async def _delete(self, record: Record, now: datetime) -> None:
        claim = record.object()
        if not _has_expired(claim, now):
            return
        # It may have been renewed meanwhile.
        if await delete_if(
            partial(_has_expired, now=now), claim, self._claims, USER, self._run_write
        ):
            _CLAIMS_EXPIRED.inc()
            namespace, name = claim["metadata"]["namespace"], claim["metadata"]["name"]
            _log.info("deleted claim %s/%s, which has expired", namespace, name)


def _has_expired(claim: Object, now: datetime) -> bool:
    """Reports whether a claim has expired and is not being deleted yet."""
    is_due = _is_past(text_at(claim, "spec", "expirationTime"), now)
    return is_due and "deletionTimestamp" not in claim["metadata"]


def _last_expiration(body: bytes) -> str:
    """Finds the field without decoding. A label or annotation of the same name comes before the spec."""
    at = body.rfind(_MARK)
    if at < 0:
        return ""
    start = at + len(_MARK)
    return body[start : body.find(b'"', start)].decode(errors="replace")


def _is_past(time: str, now: datetime) -> bool:
    try:
        return bool(time) and parse_rfc3339(time) <= now
    except ValueError:
        return False
