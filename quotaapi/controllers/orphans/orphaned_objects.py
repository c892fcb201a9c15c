"""Reports objects whose namespace no longer exists. This can happen after an etcd restore.

Kubernetes only empties a namespace while it is deleting it, so such objects remain and continue to be
charged. This controller doesn't delete them, for two reasons. A Shoot's machines may still be running. And
the namespace may only be missing because the cluster has lost data.
"""

import logging
from collections import Counter
from typing import Final

from admission.cluster_lookups import NamespaceLookup
from apis.garden.storage_keys import resource_prefix, split_object_key
from apis.garden.v1beta1.register import RESOURCES
from apis.meta import metrics
from quotaapi.apiserver.offload import in_parts
from quotaapi.controllers.runtime.context import ControllerContext
from quotaapi.controllers.runtime.controller import Controller
from quotaapi.kube.controller_loop import Again

_log = logging.getLogger(__name__)

_PLURALS: Final = tuple(kind.plural for kind in RESOURCES if kind.namespaced and kind.is_stored)

_ORPHANED = metrics.gauge(
    "quotaapi_orphaned_objects", "Number of objects in namespaces that no longer exist. Only the leader reports it."
)


async def report_orphaned_objects(
    context: ControllerContext, namespaces: NamespaceLookup, interval_seconds: float
) -> None:
    """Periodically reports the objects whose namespace no longer exists, in the log and in a metric.

    It runs while this replica is the leader.
    """

    async def reconcile(_key: str) -> Again:
        await _report(context, namespaces)
        return interval_seconds

    try:
        await Controller("orphaned-objects", reconcile).run(context)
    finally:
        _ORPHANED.set(0)


async def _report(context: ControllerContext, namespaces: NamespaceLookup) -> None:
    """Logs each missing namespace that still has objects, and exports the total number of those objects as a metric."""
    occupied = await _count_by_namespace(context)
    missing = [name for name in occupied if await namespaces.phase(name) is None]
    # A namespace may have been emptied and deleted during the lookups.
    counts = await _count_by_namespace(context) if missing else occupied
    for name in missing:
        if counts[name]:
            _log.warning(
                "namespace %s does not exist but still has %d objects, and its Shoots and claims "
                "still count against quotas. To clean up, create the namespace again and then "
                "delete it",
                name,
                counts[name],
            )
    _ORPHANED.set(sum(counts[name] for name in missing))


async def _count_by_namespace(context: ControllerContext) -> Counter[str]:
    counts = Counter[str]()
    for plural in _PLURALS:
        async for records in in_parts(context.cached(resource_prefix(plural))):
            counts.update(split_object_key(record.key)[1] for record in records)
    return counts
