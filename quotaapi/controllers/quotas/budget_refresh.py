"""Keeps the budget status of Quotas and QuotaUsages up to date as time passes.

A budget can change its state without any API request: a metric reaches `warnAtPercent` or runs out, or the
period ends. The controller computes these times from the stored ledger, so a new leader can catch up on
changes that happened while there was no leader. It writes the object once at each of these times. The write
updates the NearLimit condition and triggers an event. Nothing is written in between.
"""

from functools import partial
from typing import Final

from admission.quota.model.budget_status import outdated_at
from admission.quota.model.spending import millis_of, moment_of
from admission.quota.write_rules.budget_refresh import BudgetRefresh
from apis.garden.v1beta1.quotas.budget_use import BUDGET_INDEX
from apis.garden.v1beta1.register import QUOTA, QUOTA_USAGE
from quotaapi.controllers.quotas.usage_refresh import ledger_and_quota, usages_of_changed_quota
from quotaapi.controllers.runtime.context import ControllerContext, PacedWriter
from quotaapi.controllers.runtime.controller import Controller, Watch, watched_keys
from quotaapi.kube.controller_loop import Again

_SETTLE_SECONDS: Final = 0.5
"""How long to wait after a watch event, so that a burst of events is handled only once.

Events are frequent, because every charge changes the ledger.
"""


def budget_refresh(context: ControllerContext) -> Controller:
    ledgers = [Watch(kind.plural, index=BUDGET_INDEX) for kind in (QUOTA, QUOTA_USAGE)]
    return Controller(
        "budget-refresh",
        partial(_refresh, context, PacedWriter(context)),
        [*ledgers, Watch(QUOTA.plural, partial(usages_of_changed_quota, context))],
        partial(watched_keys, context, *ledgers),
        settle_seconds=_SETTLE_SECONDS,
    )


async def _refresh(context: ControllerContext, writer: PacedWriter, key: str) -> Again:
    if (found := await ledger_and_quota(context, key)) is None:
        return None
    ledger, quota = found
    if (due_millis := outdated_at(quota, ledger.header)) is None:
        return None
    if due_millis <= millis_of(context.clock()):
        await writer.write_ledgers(BudgetRefresh(key, quota.key))
    # Requeue even after the write, because the write does nothing if the clock has just been set back.
    return moment_of(due_millis)
