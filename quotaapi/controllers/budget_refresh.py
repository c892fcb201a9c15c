"""Writes a Quota or QuotaUsage when time alone has changed the state of its budget.

That happens when a metric reaches `warnAtPercent` or runs out, and when its period ends. These moments follow from the
stored ledger, so a new leader also finds those that have passed without one. Each costs one write, which changes the
condition NearLimit and so causes its event. In between, nothing is written.
"""

from functools import partial
from typing import Final

from admission.quota.budget_status import outdated_at
from admission.quota.spending import millis_of, moment_of
from admission.quota.write_rules.budget_refresh import BudgetRefresh
from apis.garden.v1beta1.budget_use import BUDGET_INDEX
from apis.garden.v1beta1.register import QUOTA, QUOTA_USAGE
from quotaapi.controllers.context import ControllerContext
from quotaapi.controllers.controller import Controller, Watch, watched_keys
from quotaapi.controllers.usage_refresh import ledger_and_quota, usages_of_changed_quota
from quotaapi.kube.controller_loop import Again

_SETTLE_SECONDS: Final = 0.5
"""Every charged write changes the ledger, and with it the moment."""


def budget_refresh(context: ControllerContext) -> Controller:
    ledgers = [Watch(kind.plural, index=BUDGET_INDEX) for kind in (QUOTA, QUOTA_USAGE)]
    return Controller(
        "budget-refresh",
        partial(_refresh, context),
        [*ledgers, Watch(QUOTA.plural, partial(usages_of_changed_quota, context))],
        partial(watched_keys, context, *ledgers),
        settle_seconds=_SETTLE_SECONDS,
    )


async def _refresh(context: ControllerContext, key: str) -> Again:
    if (found := await ledger_and_quota(context, key)) is None:
        return None
    ledger, quota = found
    if (due_millis := outdated_at(quota, ledger.header)) is None:
        return None
    if due_millis <= millis_of(context.clock()):
        await context.write_ledgers(BudgetRefresh(key, quota.key))
    # Also after the write, which does nothing if the clock has just been set back.
    return moment_of(due_millis)
