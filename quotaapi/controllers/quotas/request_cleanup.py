"""Deletes QuotaRequests some time after they were denied or have expired."""

from datetime import datetime, timedelta
from functools import partial
from typing import Final

from apis.garden.v1beta1.quotas.quotarequest_conditions import DENIED, EXPIRED
from apis.garden.v1beta1.register import QUOTA_REQUEST
from apis.meta.storage.record import Record
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import is_terminating, list_at, text_at
from apis.meta.values import Object
from quotaapi.controllers.quotas.grant_expiration import USER
from quotaapi.controllers.runtime.context import ControllerContext
from quotaapi.controllers.runtime.controller import Controller, Watch, object_controller
from quotaapi.kube.controller_loop import Again

RETENTION: Final = timedelta(days=30)


def request_cleanup(context: ControllerContext) -> Controller:
    watch = Watch(QUOTA_REQUEST.plural)
    return object_controller("request-cleanup", context, watch, partial(_clean_up, context))


async def _clean_up(context: ControllerContext, request: Record) -> Again:
    kept_until = _kept_until(request.object())
    if kept_until is None or kept_until > context.clock():
        return kept_until
    await context.delete_if_due(USER, request, _kept_until)
    return None


def _kept_until(request: Object) -> datetime | None:
    """Returns the time at which a denied or expired QuotaRequest should be deleted.

    Returns None if the QuotaRequest is in any other phase, or is already being deleted.
    """
    metadata = request["metadata"]
    phase = text_at(request, "status", "phase")
    if phase not in (DENIED, EXPIRED) or is_terminating(request):
        return None
    times = (
        metadata["creationTimestamp"],
        text_at(request, "status", "decisionTime"),
        *(text_at(condition, "lastTransitionTime") for condition in list_at(request, "status", "conditions")),
    )
    return max(parse_rfc3339(time) for time in times if time) + RETENTION
