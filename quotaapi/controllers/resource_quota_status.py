"""Keeps the object counts in `status.used` of the cluster's ResourceQuotas up to date.

kube-controller-manager counts after a deletion and every five minutes, but leaves creates to admission. No decision
rests on these numbers: they are for `kubectl describe quota`. Each round compares two caches, so it also corrects a
count that kube-controller-manager took from an outdated cache of its own.
"""

import asyncio
import logging
from collections.abc import Iterable
from typing import Final

from admission.quota.write_rules.object_counts import count_name, hard_count, whole_number
from apis.garden.storage_keys import resource_prefix
from apis.garden.v1beta1.register import RESOURCES
from apis.meta.values import Object
from quotaapi.kube.api_client import MERGE_PATCH, KubeClient
from quotaapi.kube.errors import Conflict, KubeUnavailable, NotFound, Refused
from storage.interface import Reader

_log = logging.getLogger(__name__)

INTERVAL_SECONDS: Final = 1.0
_QUOTAS_PER_ITERATION: Final = 100
"""A round yields to the event loop after this many quotas."""

_COUNTED: Final = {count_name(r): r for r in RESOURCES if r.namespaced and r.is_stored}


class ResourceQuotaStatusController:
    """Corrects the counts once a second. Iterating `quotas` must yield the current ResourceQuotas each time."""

    def __init__(self, client: KubeClient, quotas: Iterable[Object], reader: Reader) -> None:
        self._client = client
        self._quotas = quotas
        self._reader = reader

    async def run(self) -> None:
        logged = ""
        while True:
            try:
                fault = await self._round()
            except KubeUnavailable as error:
                fault = str(error)
            if fault and fault != logged:
                _log.warning("cannot update the status of a ResourceQuota, retrying: %s", fault)
            logged = fault
            await asyncio.sleep(INTERVAL_SECONDS)

    async def _round(self) -> str:
        """Returns the first refusal, if any. Raises KubeUnavailable."""
        fault = ""
        for number, quota in enumerate(list(self._quotas), 1):
            if used := self._corrections(quota):
                refusal = await self._write(quota["metadata"], used)
                fault = fault or refusal
            elif number % _QUOTAS_PER_ITERATION == 0:
                await asyncio.sleep(0)
        return fault

    def _corrections(self, quota: Object) -> dict[str, str]:
        status, used = quota.get("status", {}), {}
        for name in status.get("hard", {}).keys() & _COUNTED.keys():
            resource, shown = _COUNTED[name], status.get("used", {}).get(name)
            stored = self._reader.cached(
                resource_prefix(resource.plural, quota["metadata"]["namespace"])
            )
            if stored is None or hard_count(quota, resource) is None:
                continue
            if shown is None or whole_number(shown) != len(stored):
                used[name] = str(len(stored))
        return used

    async def _write(self, metadata: Object, used: dict[str, str]) -> str:
        path = (
            f"/api/v1/namespaces/{metadata['namespace']}/resourcequotas/{metadata['name']}/status"
        )
        patch = {
            "metadata": {"resourceVersion": metadata["resourceVersion"]},
            "status": {"used": used},
        }
        try:
            await self._client.request("PATCH", path, patch, content_type=MERGE_PATCH)
        except Refused as error:
            # If the quota has changed or is gone, the next round knows.
            return "" if isinstance(error, NotFound | Conflict) else str(error)
        return ""
