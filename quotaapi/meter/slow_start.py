"""Keeps the retries of one workload from adding up.

If something else refuses a pod that the meter has admitted, the pod's controller tries again at once, under a new
name. Each attempt would hold room for a whole hold, so a Deployment of one pod could hold all GPUs of its team.

Kubernetes' controllers start slowly: they create 1, 2, 4, … objects at a time, and begin a batch only when the one
before has succeeded. The meter allows exactly that. **An owner may have one create pending, and one more for each of
its objects that has lately landed.** So a workload that starts well never meets the limit, and one that is refused
holds the room of one object.

A review that meets the limit is not refused at once, since the watch may only be late. The webhook waits until the
owner's oldest pending create has had time to land, and then reads that object from the cluster. If it exists, it has
landed. Otherwise the review is refused, and holds no room.

A retry under the same name is exempt, since it shares a claim with the earlier attempt. Each replica counts only the
creates that it has admitted itself, and tenants can forge owners: this stops accidents, not attackers.
"""

import math
import re
import sys
from collections import OrderedDict
from dataclasses import dataclass, field
from itertools import takewhile
from typing import Final, NamedTuple

from apis.meta.unstructured import at, list_at, text_at
from apis.meta.values import Object

_JOB_OF_CRON_JOB: Final = re.compile(r"(.+)-[0-9]{8}")
"""A CronJob appends the scheduled time to its own name, in minutes since 1970."""


class Workload(NamedTuple):
    """The controller of some objects, such as a ReplicaSet, and their namespace."""

    namespace: str
    kind: str
    name: str


def workload_of(obj: Object) -> Workload | None:
    """Returns an object's controller, or None if it has none. The Jobs of one CronJob count as one."""
    for reference in list_at(obj, "metadata", "ownerReferences"):
        if at(reference, "controller"):
            kind = text_at(reference, "kind")[:63]
            name = text_at(reference, "name")[:253]
            if kind == "Job" and (job := _JOB_OF_CRON_JOB.fullmatch(name)):
                kind = "CronJob"
                name = job[1]
            namespace = text_at(obj, "metadata", "namespace")
            return Workload(*map(sys.intern, (namespace, kind, name)))
    return None


class PendingCreate(NamedTuple):
    """The name of an object, and the time of its admission, which is infinite until the review has ended."""

    name: str
    admitted_at: float


@dataclass(slots=True)
class _Window:
    """The times at which a workload's objects were admitted or have landed, by name. `stored` is in order of time."""

    pending: dict[str, float] = field(default_factory=dict)
    stored: dict[str, float] = field(default_factory=dict)
    used_at: float = 0.0


class SlowStart:
    """Counts the pending creates and the landings of each workload, and forgets each of them after `seconds`.

    All times are seconds of a monotonic clock.
    """

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._windows: OrderedDict[Workload, _Window] = OrderedDict()

    def begin(self, workload: Workload, name: str, instant: float) -> PendingCreate | None:
        """Counts a create as pending and returns None, or returns the oldest of the creates that are in its way.

        After None, the caller must call `admitted` or `refused`.
        """
        window = self._window(workload, instant)
        window.pending = {
            each: t for each, t in window.pending.items() if t > instant - self._seconds
        }
        if name not in window.pending and len(window.pending) > len(window.stored):
            return PendingCreate(*min(window.pending.items(), key=lambda each: each[1]))
        window.pending.setdefault(name, math.inf)
        return None

    def admitted(self, workload: Workload, name: str, instant: float) -> None:
        pending = self._window(workload, instant).pending
        if name in pending:
            pending[name] = instant

    def refused(self, workload: Workload, name: str, instant: float) -> None:
        """Takes back `begin`. An earlier attempt under the same name stays pending if it was admitted."""
        pending = self._window(workload, instant).pending
        if pending.get(name) == math.inf:
            del pending[name]

    def record_stored(self, workload: Workload, name: str, instant: float) -> None:
        """Records that a new object exists, whichever replica has admitted it."""
        window = self._window(workload, instant)
        window.pending.pop(name, None)
        window.stored.pop(name, None)
        window.stored[name] = instant

    def _window(self, workload: Workload, instant: float) -> _Window:
        """Returns a workload's window without its old landings, and drops the windows of idle workloads."""
        windows = self._windows
        expired = instant - self._seconds
        while windows and next(iter(windows.values())).used_at <= expired:
            windows.popitem(last=False)
        window = windows.setdefault(workload, _Window())
        windows.move_to_end(workload)
        window.used_at = instant
        for name in [*takewhile(lambda each: window.stored[each] <= expired, window.stored)]:
            del window.stored[name]
        return window
