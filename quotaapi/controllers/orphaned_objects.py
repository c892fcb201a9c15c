"""Reports objects whose namespace no longer exists, as after a restore of etcd.

Kubernetes empties a namespace only while it deletes it, so such objects stay, and stay charged. They are not deleted
here: the machines of a Shoot may still run, and it may be the cluster that has lost data.
"""

import logging
from collections import Counter
from typing import Final

from admission.cluster_lookups import NamespaceLookup
from apis.garden.storage_keys import resource_prefix, split_object_key
from apis.garden.v1beta1.register import RESOURCES
from apis.meta import metrics
from quotaapi.controllers.controller import repeat
from storage.interface import Reader

_log = logging.getLogger(__name__)

_PLURALS: Final = tuple(each.plural for each in RESOURCES if each.namespaced and each.is_stored)

_ORPHANED = metrics.gauge(
    "quotaapi_orphaned_objects",
    "Objects in namespaces that no longer exist. Only the leader counts them.",
)


class OrphanedObjects:
    """Compares the watch cache with the cluster's namespaces periodically."""

    def __init__(
        self, reader: Reader, namespaces: NamespaceLookup, interval_seconds: float
    ) -> None:
        self._reader = reader
        self._namespaces = namespaces
        self._interval_seconds = interval_seconds

    async def run(self) -> None:
        try:
            await repeat(
                self._report, self._interval_seconds, "look for objects of deleted namespaces"
            )
        finally:
            _ORPHANED.set(0)

    async def _report(self) -> None:
        """Logs each missing namespace that has objects, and exports the number of all these objects."""
        occupied = self._count_by_namespace()
        missing = [name for name in occupied if await self._namespaces.phase(name) is None]
        # A namespace may have been emptied and deleted during the lookups.
        counts = self._count_by_namespace() if missing else occupied
        for name in missing:
            if counts[name]:
                _log.warning(
                    "namespace %s does not exist, but has %d objects, and Shoots and claims among them stay charged. "
                    "Create the namespace again; then keep it, or delete it to delete them",
                    name, counts[name],
                )  # fmt: skip
        _ORPHANED.set(sum(counts[name] for name in missing))

    def _count_by_namespace(self) -> Counter[str]:
        return Counter(
            split_object_key(record.key)[1]
            for plural in _PLURALS
            for record in self._reader.cached(resource_prefix(plural)) or ()
        )
