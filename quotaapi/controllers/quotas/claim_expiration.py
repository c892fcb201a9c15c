"""Deletes claims at their `spec.expirationTime`."""

import logging
from datetime import datetime
from functools import partial
from typing import Final

from apis.garden.v1beta1.common.fields import EXPIRING
from apis.garden.v1beta1.register import QUOTA_CLAIM
from apis.meta import metrics
from apis.meta.storage.record import Record
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import is_terminating, text_at
from apis.meta.values import Object
from quotaapi.controllers.runtime.context import ControllerContext, controller_user
from quotaapi.controllers.runtime.controller import Controller, Watch, object_controller
from quotaapi.kube.controller_loop import Again

_log = logging.getLogger(__name__)

USER: Final = controller_user("claim-expiration")

_CLAIMS_EXPIRED = metrics.counter(
    "quotaapi_claims_expired_total", "Number of QuotaClaims deleted because they expired."
)


def claim_expiration(context: ControllerContext) -> Controller:
    watch = Watch(QUOTA_CLAIM.plural, index=EXPIRING)
    return object_controller("claim-expiration", context, watch, partial(_expire, context))


async def _expire(context: ControllerContext, claim: Record) -> Again:
    expires = _expires_at(claim.object())
    if expires is None or expires > context.clock():
        return expires
    await context.delete_if_due(USER, claim, _expires_at)
    _CLAIMS_EXPIRED.inc()
    _log.info("deleted %s, which has expired", claim.key)
    return None


def _expires_at(claim: Object) -> datetime | None:
    """Returns a claim's expiration time, or None if it has none or is already being deleted."""
    time = text_at(claim, "spec", "expirationTime")
    return parse_rfc3339(time) if time and not is_terminating(claim) else None
