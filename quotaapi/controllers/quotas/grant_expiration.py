"""Expires QuotaRequests at their `expirationTime`.

A granted QuotaRequest increases a quota's limits. The write that expires it also takes that increase back.

Deleting a granted QuotaRequest ends the increase early. If a finalizer keeps the deleted object around, this
controller marks it as expired too, so that its status shows that the increase has ended.
"""

import logging
from datetime import UTC, datetime
from functools import partial
from typing import Final

from apis.garden.v1beta1.quotas.quotarequest import expired_status
from apis.garden.v1beta1.quotas.quotarequest_conditions import GRANTED, PENDING
from apis.garden.v1beta1.register import QUOTA_REQUEST
from apis.meta.storage.record import Record
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import is_terminating, text_at
from apis.meta.values import Object
from quotaapi.controllers.runtime.context import ControllerContext, controller_user
from quotaapi.controllers.runtime.controller import Controller, Watch, object_controller
from quotaapi.kube.controller_loop import Again

_log = logging.getLogger(__name__)

USER: Final = controller_user("grants")


def grant_expiration(context: ControllerContext) -> Controller:
    watch = Watch(QUOTA_REQUEST.plural)
    return object_controller("grant-expiration", context, watch, partial(_expire, context))


async def _expire(context: ControllerContext, request: Record) -> Again:
    ends = _ends_at(request.object())
    if ends is None or ends > context.clock():
        return ends
    await end_request(context, request)
    return None


async def end_request(context: ControllerContext, record: Record, why: str = "") -> None:
    """Sets a QuotaRequest's phase to `Expired`. `why` replaces the usual message of its conditions.

    It leaves the QuotaRequest unchanged if its status or its end time has changed since `record` was read.
    """
    seen = _terms(record.object())

    def ended(request: Object) -> Object:
        if _terms(request) != seen:
            return request
        return {**request, "status": expired_status(request["status"], context.clock(), why)}

    await context.patch(USER, record.key, ended, subresource="approval")
    _log.info("%s has expired", record.key)


def _terms(request: Object) -> object:
    return request["metadata"]["uid"], request.get("status"), _ends_at(request)


def _ends_at(request: Object) -> datetime | None:
    """Returns the time at which a granted or pending QuotaRequest expires, or None if it never does."""
    phase = text_at(request, "status", "phase")
    if phase == GRANTED and is_terminating(request):
        return datetime.min.replace(tzinfo=UTC)
    terms = ("status", "granted") if phase == GRANTED else ("spec",)
    until = text_at(request, *terms, "expirationTime")
    return parse_rfc3339(until) if until and phase in (GRANTED, PENDING) else None
