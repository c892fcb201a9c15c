"""Keeps the status of each Meter equal to the summary of what the MeteredClusters report about it.

The summary is for people and for `kubectl wait`. A quota's `Enforced` condition is computed from the reports.
"""

import asyncio
from typing import Final

from apis.garden.storage_keys import resource_prefix
from apis.garden.v1beta1.metering.cluster_reports import meter_status
from apis.garden.v1beta1.register import METER, METERED_CLUSTER
from apis.meta.storage.record import Record
from apis.meta.values import Object
from quotaapi.apiserver.admission_sources.namespaces import NamespaceSource
from quotaapi.controllers.runtime.context import ControllerContext, controller_user
from quotaapi.controllers.runtime.controller import ALL, Controller, Watch, for_each
from quotaapi.kube.controller_loop import Again
from quotaapi.quotaserver.fleet import Fleet

USER: Final = controller_user("meter-summary")

_SETTLE_SECONDS: Final = 0.1
_PAUSE_SECONDS_PER_CLUSTER: Final = 0.01
"""The pause after a round. In a large fleet, some cluster's counts change all the time, and a round reads them all."""

_SWEEP_SECONDS: Final = 30.0
"""The longest time between rounds. No event says when the server has learned which cluster is the hub."""


def meter_summary(context: ControllerContext, namespaces: NamespaceSource) -> Controller:
    fleet = Fleet(context.reader, namespaces)

    async def summarize(record: Record) -> None:
        meter = record.object()
        reports = await fleet.reports(meter)

        def with_status(newest: Object) -> Object:
            if newest["metadata"]["uid"] == meter["metadata"]["uid"]:
                newest["status"] = meter_status(newest, reports)
            return newest

        if meter_status(meter, reports) != meter.get("status"):
            await context.patch(USER, record.key, with_status, "status")

    async def reconcile(_key: str) -> Again:
        await for_each(context.cached(resource_prefix(METER.plural)), summarize)
        await asyncio.sleep(_PAUSE_SECONDS_PER_CLUSTER * len(context.cached(resource_prefix(METERED_CLUSTER.plural))))
        return _SWEEP_SECONDS

    watches = [Watch(kind.plural, lambda _event: (ALL,)) for kind in (METER, METERED_CLUSTER)]
    return Controller("meter-summary", reconcile, watches, settle_seconds=_SETTLE_SECONDS)
