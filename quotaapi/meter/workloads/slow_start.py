"""Prevents a workload's retries from reserving more and more quota.

After the meter has admitted a pod, another admission check may still refuse it. The pod's controller then
immediately tries again under a new name. Each attempt would reserve quota until its reservation expires, so a
Deployment with a single pod could tie up all of its team's GPUs.

Kubernetes controllers start slowly: they create 1, 2, 4, … objects at a time, and only begin a batch when the
previous one has succeeded.

The meter allows exactly that pattern. A create request is *pending* if the meter has admitted it, but its
object hasn't appeared yet. **A workload, such as a ReplicaSet, is allowed one pending request, plus one for
each object that it has recently created.** So a workload that starts normally never reaches the limit. If a
workload's objects are refused, it reserves quota for only one of them.

One controller can also own unrelated objects. For example, all pods of a virtual cluster have the same owner. So
**a pending request only counts against requests that look like retries of it** (see `Shape`).

A request that reaches the limit isn't refused immediately, because the watch may just be lagging. The webhook
waits until the workload's oldest pending request has had time to complete, and then reads that object from
the cluster. If the object exists, the earlier request has succeeded. Otherwise the new request is refused,
and reserves no quota.

A retry under the same name is exempt, because it shares a claim with the earlier attempt. Each replica only
counts the requests that it has admitted itself, and tenants can forge owner references. So the limit protects
against accidents rather than attackers.
"""

import math
from collections import OrderedDict
from dataclasses import dataclass, field
from itertools import takewhile
from typing import NamedTuple, NewType

from admission.quota.model.usage import Usage
from apis.kubernetes.workloads import Workload
from apis.meta.unstructured import list_at, text_at
from apis.meta.values import Object

Shape = NewType("Shape", int)
"""A hash of the properties that stay the same when a controller retries an object under a new name.

These are the first word of its name, the images of its containers, and its charge. Labels, annotations, variables
and volumes are left out, because they often contain the name, an index or a random suffix.
"""


def shape_of(obj: Object, amounts: Usage) -> Shape:
    """Returns the shape of a new object whose charge is `amounts`. Shapes are only comparable within one process."""
    name = text_at(obj, "metadata", "generateName") or text_at(obj, "metadata", "name")
    word = "".join(takewhile(str.isalpha, name))
    images = tuple(text_at(container, "image") for container in list_at(obj, "spec", "containers"))
    return Shape(hash((word, images, frozenset(amounts.items()))))


class PendingCreate(NamedTuple):
    """A create request that hasn't completed yet.

    `admitted_at` is infinite while its admission review is in progress.
    """

    name: str
    admitted_at: float
    shape: Shape


@dataclass(slots=True)
class _Window:
    """The recent create requests of one workload.

    `pending` contains the objects that were admitted, but haven't appeared yet, by name. `stored` contains the
    objects that have appeared, oldest first. It maps their names to the time at which they were seen.
    """

    pending: dict[str, PendingCreate] = field(default_factory=dict)
    stored: dict[str, float] = field(default_factory=dict)
    used_at: float = 0.0


class SlowStart:
    """Limits how many create requests a workload can have pending.

    It counts each workload's pending and successful requests. A request is forgotten after `seconds`. All
    times are seconds on a monotonic clock.
    """

    def __init__(self, seconds: float) -> None:
        self._seconds = seconds
        self._windows: OrderedDict[Workload, _Window] = OrderedDict()

    def begin(self, workload: Workload, name: str, shape: Shape, instant: float) -> PendingCreate | None:
        """Tries to register a pending create request for a workload.

        Returns None on success, and the caller must then call `admitted` or `refused`. If the workload has
        too many pending requests of this shape already, returns the oldest of them.
        """
        window = self._window(workload, instant)
        window.pending = {
            create.name: create for create in window.pending.values() if create.admitted_at > instant - self._seconds
        }
        alike = [create for create in window.pending.values() if create.shape == shape]
        if name not in window.pending and len(alike) > len(window.stored):
            return min(alike, key=lambda create: create.admitted_at)
        window.pending.setdefault(name, PendingCreate(name, math.inf, shape))
        return None

    def admitted(self, workload: Workload, name: str, instant: float) -> None:
        pending = self._window(workload, instant).pending
        if name in pending:
            pending[name] = pending[name]._replace(admitted_at=instant)

    def refused(self, workload: Workload, name: str, instant: float) -> None:
        """Undoes `begin`. If an earlier attempt under the same name was admitted, that attempt stays pending."""
        pending = self._window(workload, instant).pending
        if name in pending and pending[name].admitted_at == math.inf:
            del pending[name]

    def record_stored(self, workload: Workload, name: str, instant: float) -> None:
        """Records that a new object exists, regardless of which replica admitted it."""
        window = self._window(workload, instant)
        window.pending.pop(name, None)
        window.stored.pop(name, None)
        window.stored[name] = instant

    def _window(self, workload: Workload, instant: float) -> _Window:
        """Returns a workload's recent create requests.

        It first discards idle workloads and expired `stored` entries.
        """
        windows = self._windows
        expired = instant - self._seconds
        while windows and next(iter(windows.values())).used_at <= expired:
            windows.popitem(last=False)
        window = windows.setdefault(workload, _Window())
        windows.move_to_end(workload)
        window.used_at = instant
        for name in [*takewhile(lambda stored_name: window.stored[stored_name] <= expired, window.stored)]:
            del window.stored[name]
        return window
