"""Shows which pods will be evicted because of a spent budget, and when."""

from collections.abc import Iterable
from typing import Final

from apis.garden.v1beta1.wire.quota import RawAnyQuota
from quotaapi.console.plugin.output.view import View, note
from quotaapi.console.plugin.session import Session
from quotaapi.console.readers.evictions import read_evictions
from quotaapi.console.text.display import time_words

_MAX_ROWS: Final = 5
"""The maximum number of pods that are listed on a terminal."""


async def print_evictions(session: Session, view: View, quotas: Iterable[RawAnyQuota]) -> bool:
    """Prints the upcoming evictions under some quotas, and reports whether there are any. Raises KubeError."""
    evictions = await read_evictions(session, quotas)
    if not evictions.pods:
        return False
    now = session.clock()
    listed = evictions.pods[:_MAX_ROWS] if view.is_terminal else evictions.pods
    rows = [
        {
            "Namespace": eviction.namespace,
            "Pod": eviction.pod,
            "Eviction": time_words(eviction.time) if eviction.time > now else "now",
            "Workload": eviction.workload or "<none>",
            "Quota": eviction.quota,
            "Budget": eviction.metric,
        }
        for eviction in listed
    ]
    heading = "\nThese pods will be evicted unless their budget is raised or renews:"
    (view.line if view.headers else note)(heading)
    view.narrowed(rows, keep=3)
    if not evictions.complete:
        view.remark("More pods have a notice. Choose a namespace with -n to see its pods.")
    elif hidden := len(evictions.pods) - len(listed):
        view.remark(f"{hidden} more pods have a notice; -o wide shows all.")
    return True
