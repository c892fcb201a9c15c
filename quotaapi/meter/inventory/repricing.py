"""Applies a Meter's new prices to the objects that are already cached.

**An edit of the Meter doesn't interrupt the watches,** because pods keep starting and ending in the meantime. Events
get the new prices at once. The cache lacks the objects' contents, so the other objects are priced by a list that runs
beside the watch. That list only replaces an object if the cache has the same version. Otherwise, an event has priced
the object or is about to.
"""

import asyncio
from collections.abc import Callable
from typing import Any, NoReturn

from apis.garden.v1beta1.metering.meter import PODS
from apis.meta.values import Object
from quotaapi.kube.informer import Informer, RetryPauses
from quotaapi.kube.listing import list_all
from quotaapi.meter.cluster.context import MeterContext
from quotaapi.meter.inventory.config import MeterConfig
from quotaapi.meter.inventory.evaluator import PricedObject


class Repricer:
    """Watches the objects that a config's prices depend on, and then passes every metered object to `reprice`.

    `has_old_prices` is true from an edit until that list is complete. While the list fails, `fault` says why.
    """

    def __init__(
        self,
        context: MeterContext,
        config: MeterConfig,
        objects: Informer[PricedObject],
        reprice: Callable[[Object], None],
    ) -> None:
        self._cluster = context.cluster
        self._config = config
        self._objects = objects
        self._reprice = reprice
        self._task: asyncio.Task[None] | None = None
        self.can_price = asyncio.Event()
        """Set once the nodes and other objects that the current prices depend on have been listed, if possible."""
        self.has_old_prices = False
        self.fault = ""

    def restart(self, config: MeterConfig) -> None:
        """Abandons the work for the previous prices, and starts over with new ones."""
        self._config = config
        self.has_old_prices = bool(self._objects.values)
        self.can_price.clear()
        if self._task:
            self._task.cancel()

    async def run(self) -> NoReturn:
        async with asyncio.TaskGroup() as tasks:
            while True:
                self._task = tasks.create_task(self._apply(self._config))
                await asyncio.wait([self._task])

    async def _apply(self, config: MeterConfig) -> None:
        references: list[Informer[Any]] = [*config.evaluator.informers.values()]
        if config.pricer.name == PODS or config.pricer.prices.keys:
            references.append(config.nodes.informer)
        async with asyncio.TaskGroup() as tasks:
            for informer in references:
                tasks.create_task(informer.run())
            for informer in references:
                await informer.tried.wait()
            self.can_price.set()
            await self._replace_old_prices()
            await asyncio.Future()  # Only `restart` ends this task, even if there is nothing to watch.

    async def _replace_old_prices(self) -> None:
        objects = self._objects
        retry = RetryPauses(objects.path)
        while objects.values:
            try:
                await list_all(self._cluster, objects.path, objects.selection, self._visit)
                break
            # As in an informer, no response from the cluster may end the process.
            except Exception as error:  # noqa: BLE001
                self.fault = f"cannot read {objects.path}: {error}"
                await asyncio.sleep(retry.failed(error))
        self.fault = ""
        self.has_old_prices = False

    def _visit(self, obj: Object) -> None:
        self.fault = ""
        self._reprice(obj)
