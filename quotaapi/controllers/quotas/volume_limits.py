"""Gives a quota without a selector an `Enforced` condition while it limits a volume class that no CloudProfile has.

The condition is stored, so that kubectl, the plugin, the web UI and the quota's AppliedQuotas all show the same.
"""

import asyncio
from collections.abc import Sequence

from admission.enforcement.enforced_part import enforced_part_of_bound
from admission.enforcement.verdict import combined
from admission.enforcement.volume_checks import uncharged_volumes, volume_metrics
from admission.quota.write_rules.readiness import ReadinessChange
from apis.garden.storage_keys import resource_prefix
from apis.garden.v1beta1.gardener.cloudprofile import CLOUD_PROFILE
from apis.garden.v1beta1.quotas.budget import limited_metrics
from apis.garden.v1beta1.quotas.quota import QUOTA, VOLUME_INDEX
from quotaapi.controllers.runtime.context import ControllerContext, PacedWriter
from quotaapi.controllers.runtime.controller import ALL, Controller, Watch, indexes_changed
from storage.interface import Event, ListOptions


def volume_limits(context: ControllerContext) -> Controller:
    writer = PacedWriter(context)

    def concerned(event: Event) -> Sequence[str]:
        return (ALL,) if indexes_changed(event) else ()

    quotas = Watch(QUOTA.plural, concerned, VOLUME_INDEX)

    async def reconcile(_key: str) -> None:
        profiles = await context.reader.list(resource_prefix(CLOUD_PROFILE.plural), ListOptions(0))
        known = volume_metrics(profiles.records)
        page = await context.reader.list(resource_prefix(QUOTA.plural), ListOptions(0, predicate=quotas.selects))
        for record in page.records:
            quota = record.object()
            problems = uncharged_volumes(quota, limited_metrics(quota["spec"]), known)
            enforced = combined(problems)._asdict() if problems else None
            partly = enforced_part_of_bound(quota, combined(problems), known) if problems else None
            if (change := ReadinessChange(record.key, quota, None, enforced, partly)).is_needed:
                await writer.write_ledgers(change)
            await asyncio.sleep(0)

    return Controller("volume-limits", reconcile, [quotas, Watch(CLOUD_PROFILE.plural, lambda _event: (ALL,))])
