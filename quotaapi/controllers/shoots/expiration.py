"""Deletes shoots at the end of their lifetime, or at the deadline set by a spent budget.

If the server runs behind a kube-apiserver, this controller creates events that warn of the expiration.
Another event reports the deletion, but only after the deletion has succeeded, because a webhook may refuse
it. If the leader crashes after deleting the shoot but before creating that event, the deletion is not
reported.
"""

import logging
from datetime import datetime
from functools import partial

from admission.shoots.budget_expiration import annotations_of, expires_by_budget
from admission.shoots.lifetimes import expiration_of
from apis.garden.v1beta1.common.fields import EXPIRING
from apis.garden.v1beta1.register import SHOOT
from apis.meta import metrics
from apis.meta.storage.record import Record
from apis.meta.unstructured import is_terminating
from apis.meta.values import Object
from quotaapi.controllers.events.due_events import expiration_notice, expired_event, next_notice
from quotaapi.controllers.runtime.context import ControllerContext
from quotaapi.controllers.runtime.controller import Controller, Watch, object_controller
from quotaapi.controllers.shoots.budget_deadlines import update_deadlines
from quotaapi.controllers.shoots.shoot_updates import LIFETIME_USER
from quotaapi.kube.controller_loop import Again
from quotaapi.kube.events import FULL_QUEUE_SECONDS, EventRecorder

_log = logging.getLogger(__name__)

_SHOOTS_EXPIRED = metrics.counter(
    "quotaapi_shoots_expired_total", "Number of Shoots deleted at the end of their lifetime."
)


def shoot_expiration(context: ControllerContext, recorder: EventRecorder | None) -> Controller:
    watch = Watch(SHOOT.plural, index=EXPIRING)
    return object_controller("expiration", context, watch, partial(_expire, context, recorder))


async def _expire(context: ControllerContext, recorder: EventRecorder | None, record: Record) -> Again:
    shoot = record.object()
    now = context.clock()
    if (expires := _expires_at(shoot)) is None:
        return None
    if expires > now:
        if recorder is None:
            return expires
        if (notice := expiration_notice(shoot, now)) and not recorder.offer(notice):
            return min(FULL_QUEUE_SECONDS, (expires - now).total_seconds())
        return next_notice(expires, now) or expires
    # The budget may have renewed while there was no leader. If so, withdrawing the deadline triggers this
    # controller again.
    if expires_by_budget(annotations_of(shoot)) and await update_deadlines(context, record.key):
        return None
    await context.delete_if_due(LIFETIME_USER, record, _expires_at)
    _SHOOTS_EXPIRED.inc()
    _log.info("deleted %s, which expired at %s", record.key, expires)
    if recorder is not None:
        await recorder.record(expired_event(shoot, expires, now))
    return None


def _expires_at(shoot: Object) -> datetime | None:
    """Returns a shoot's expiration time, or None if it has none or is already being deleted."""
    return None if is_terminating(shoot) else expiration_of(shoot)
