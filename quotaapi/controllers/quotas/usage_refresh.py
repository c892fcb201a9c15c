"""Updates QuotaUsages so that they show the current limits of their quota.

A QuotaUsage shows one namespace's usage of a quota, along with a copy of the limits. The transaction that
changes a quota's limits also updates these copies, but only a limited number of them fit into it (see
`admission.quota.write_rules.quota_change`). This controller updates the rest. Until then they show outdated
limits, but admission decisions are not affected.
"""

from collections.abc import Iterable
from functools import partial

from admission.quota.ledgers.quota_ledgers import shows_limits
from admission.quota.model.views import QuotaView
from admission.quota.write_rules.quota_change import UsageRefresh
from apis.garden.storage_keys import resource_prefix
from apis.garden.v1beta1.common.fields import quota_of
from apis.garden.v1beta1.register import QUOTA, QUOTA_USAGE
from apis.meta.storage.record import Record
from quotaapi.controllers.runtime.context import ControllerContext, PacedWriter
from quotaapi.controllers.runtime.controller import Controller, Watch, indexes_changed, watched_keys
from storage.interface import Event

_QUOTAS = resource_prefix(QUOTA.plural)


def usage_refresh(context: ControllerContext) -> Controller:
    return Controller(
        "usage-refresh",
        partial(_refresh, context, PacedWriter(context)),
        [Watch(QUOTA.plural, partial(usages_of_changed_quota, context))],
        partial(watched_keys, context, Watch(QUOTA_USAGE.plural)),
    )


async def _refresh(context: ControllerContext, writer: PacedWriter, key: str) -> None:
    if (found := await ledger_and_quota(context, key)) and not shows_limits(*found):
        await writer.write_ledgers(UsageRefresh(key, found[1].key))


def usages_of_changed_quota(context: ControllerContext, event: Event) -> Iterable[str]:
    """Returns the keys of the QuotaUsages that may need a refresh after a Quota has changed.

    `event` is the watch event for the Quota. The result is empty if only the Quota's usage has changed, and
    not its spec.
    """
    if not indexes_changed(event):
        return ()
    name = event.record.key.removeprefix(_QUOTAS)
    return (usage.key for usage in context.reader.by_index(QUOTA_USAGE.plural, "quota", name))


async def ledger_and_quota(context: ControllerContext, key: str) -> tuple[Record, QuotaView] | None:
    """Reads a Quota or QuotaUsage from the cache, and returns (its record, the decoded quota).

    If `key` names a QuotaUsage, the decoded quota is the one that the QuotaUsage refers to. Returns None if
    the record or the quota doesn't exist.
    """
    ledger = await context.get(key)
    quota = ledger
    if ledger is not None and not key.startswith(_QUOTAS):
        quota = await context.get(quota_of(ledger.object()).key)
    if ledger is None or quota is None:
        return None
    return ledger, context.views.quota(quota)
