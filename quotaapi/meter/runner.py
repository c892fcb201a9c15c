"""Runs the inventory, the controller and the reporter of one Meter."""

import asyncio
from collections.abc import Container
from itertools import chain
from typing import Final

from apis.garden.v1beta1.metering.meter import meter_name
from apis.garden.v1beta1.metering.meter_status import NOT_WATCHING, SKIPPED, VERSION_NOT_SERVED, WRONG_NAME
from apis.meta.unstructured import text_at
from quotaapi.kube.discovery import GroupResources, discover_group, versions_of
from quotaapi.kube.errors import KubeError
from quotaapi.kube.informer import RetryPauses
from quotaapi.meter.api_resources import ApiResource
from quotaapi.meter.controller.claim_sync import ClaimController
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.status.cluster_status import ClusterStatus, Readiness
from quotaapi.meter.status.reporter import Reporter

_NO_NAMESPACES: Final = Readiness(True, SKIPPED, "cluster-scoped resources are metered only in Shoots")
_ABSENT: Final = Readiness(
    True,
    SKIPPED,
    "the cluster does not have this resource: install it, or give the Meter the name shown by "
    "`kubectl api-resources -o name`",
)


class MeterRunner:
    """Runs the tasks for one Meter, or reports why the Meter is skipped.

    `heard` contains the Meters whose heartbeats arrive.
    """

    def __init__(self, inventory: Inventory, status: ClusterStatus, heard: Container[str]) -> None:
        self._inventory = inventory
        self._controller = ClaimController(inventory)
        self.reporter = Reporter(inventory, self._controller.refused, status, heard)

    async def run(self) -> None:
        try:
            await self._run()
        finally:
            self._inventory.free_memory()

    async def _run(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self.reporter.run())
            if fault := self._inventory.membership_fault:
                # This can't be written to the status, but it shows in the meter's metrics.
                self.reporter.skipped = Readiness(False, NOT_WATCHING, fault)
                return
            versions = versions_of(self._inventory.resource.plural, await self._discover())
            if not all(versions.values()) and not self._inventory.context.settings.shoot:
                self.reporter.skipped = _NO_NAMESPACES
                return
            tasks.create_task(self._inventory.run())
            tasks.create_task(self._controller.run())
            tried = self._inventory.objects.tried
            while await tried.wait():
                tried.clear()
                self.reporter.skipped = await self._absence()

    async def _discover(self) -> GroupResources:
        inventory = self._inventory
        retry = RetryPauses(f"the discovery of {inventory.name}")
        while True:
            try:
                served = await discover_group(inventory.context.cluster, inventory.resource.group)
            except KubeError as error:
                self.reporter.skipped = Readiness(False, NOT_WATCHING, str(error))
                await asyncio.sleep(retry.failed(error))
            else:
                self.reporter.skipped = None
                return served

    async def _absence(self) -> Readiness | None:
        """Checks whether the Meter's resource is missing from the cluster.

        If it is missing, returns the `Ready` condition to report. Otherwise returns None. The check is
        skipped unless listing the objects has failed.
        """
        objects = self._inventory.objects
        resource = self._inventory.resource
        # RBAC is checked first, so a resource that doesn't exist can also result in Forbidden.
        if not objects.missing and not objects.forbidden:
            return None
        served = await self._discover()
        # Check `missing` again, because the resource may have been installed during discovery.
        if objects.missing and not versions_of(resource.plural, served):
            objects.clear()
        return absence(resource, served)


def absence(resource: ApiResource, served: GroupResources) -> Readiness | None:
    """Checks whether the cluster serves a Meter's resource in the version that the Meter names.

    If it does, returns None. Otherwise, returns a `Ready` condition that explains the problem.
    """
    versions = versions_of(resource.plural, served)
    if resource.version in versions:
        return None
    if versions:
        why = (
            f"the cluster serves the resource as {', '.join(versions)}, but not as "
            f"{resource.version}: change spec.version"
        )
        return Readiness(False, VERSION_NOT_SERVED, why)
    for discovered in chain.from_iterable(served.values()):
        aliases = (
            text_at(discovered, "kind").lower(),
            discovered.get("singularName"),
            *(discovered.get("shortNames") or ()),
        )
        if resource.plural in aliases:
            name = meter_name(resource.group, discovered["name"])
            return Readiness(False, WRONG_NAME, f"a Meter must be named after the resource's plural: name it {name}")
    return _ABSENT
