"""Creates Kubernetes events when a quota's NearLimit condition or a QuotaRequest's Granted condition changes.

Even a brief change gets an event. A condition is updated in the same transaction as the change that caused
it, and the controller checks every version of an object as soon as the watch delivers it.

A change goes unreported in two cases:

* The condition changes twice while there is no leader. The new leader checks all objects, but only
  sees the second change.
* A namespace stops using a quota, and its QuotaUsage is deleted along with the condition.
"""

from collections.abc import Callable, Sequence
from datetime import datetime

from apis.meta.storage.record import Record
from apis.meta.values import Object
from quotaapi.controllers.runtime.context import ControllerContext
from quotaapi.controllers.runtime.controller import Controller, Watch, object_controller
from quotaapi.kube.controller_loop import Again
from quotaapi.kube.events import FULL_QUEUE_SECONDS, ClusterEvent, EventRecorder
from storage.interface import Event


def condition_events(
    context: ControllerContext,
    plural: str,
    due: Callable[[Object, datetime], ClusterEvent | None],
    recorder: EventRecorder,
) -> Controller:
    """Returns a controller that reports condition changes as Kubernetes events.

    It watches the objects of the resource `plural`.

    `due` is called with an object and the current time, and returns the event to create, or None.
    """

    def report(record: Record) -> bool:
        """Queues the object's event, if one is due. Returns False if the recorder's queue is full."""
        event = due(record.object(), context.clock())
        return event is None or recorder.offer(event)

    def report_change(change: Event) -> Sequence[str]:
        return () if change.facts is None or report(change.record) else (change.record.key,)

    async def reconcile(record: Record) -> Again:
        return None if report(record) else FULL_QUEUE_SECONDS

    return object_controller(f"events-{plural}", context, Watch(plural, report_change), reconcile)
