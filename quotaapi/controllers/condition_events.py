"""Creates events in the cluster when a condition changes: NearLimit of a quota, or Granted of a request.

The condition changes in the same transaction as its cause. Every version that a watch shows is checked at once, so
that a brief change gets its event, too. A new leader checks all objects. So a change is missed only if there was no
leader, and the condition changed again before the next one took over. A project that is charged nothing may have no
QuotaUsage, so the removal of its last charge is not reported.
"""

from collections.abc import Callable, Sequence
from datetime import datetime

from apis.meta.storage.record import Record
from apis.meta.values import Object
from quotaapi.controllers.context import ControllerContext
from quotaapi.controllers.controller import Controller, Watch, object_controller
from quotaapi.kube.controller_loop import Again
from quotaapi.kube.events import FULL_QUEUE_SECONDS, ClusterEvent, EventRecorder
from storage.interface import Event


def condition_events(
    context: ControllerContext,
    plural: str,
    due: Callable[[Object, datetime], ClusterEvent | None],
    recorder: EventRecorder,
) -> Controller:
    """Returns the controller for one resource. `due` returns an object's event, if one is due."""

    def report(record: Record) -> bool:
        """Queues the event that is due. Returns False if the recorder has no room for it."""
        event = due(record.object(), context.clock())
        return event is None or recorder.offer(event)

    def report_change(change: Event) -> Sequence[str]:
        return () if change.facts is None or report(change.record) else (change.record.key,)

    async def reconcile(record: Record) -> Again:
        return None if report(record) else FULL_QUEUE_SECONDS

    return object_controller(f"events-{plural}", context, Watch(plural, report_change), reconcile)
