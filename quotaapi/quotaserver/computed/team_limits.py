"""Finds a bill's current teams in the watch cache, and reports the limits and the budget of each team.

A *team* is a group of namespaces that share a quota, or else a single namespace.
`teams.py` has the exact rules.
"""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from admission.quota.applied_quotas import stored_account
from admission.quota.balances import QuotaAccount
from admission.quota.books import Books
from admission.quota.budget_status import budget_uses
from admission.quota.charge_targets import charge_target, usage_name
from admission.quota.dependencies import Dependencies
from admission.quota.usage import Usage, add
from admission.quota.view_cache import ViewCache
from admission.quota.views import QuotaView
from apis.garden.storage_keys import idle_spending_key
from apis.garden.v1beta1.amounts import decimal_text
from apis.garden.v1beta1.bill_outlook import MEASURES
from apis.garden.v1beta1.common import BELOW_THRESHOLD, EXHAUSTED, NEAR_LIMIT
from apis.garden.v1beta1.metric_names import counts_as, measured
from apis.meta.values import Object
from quotaapi.quotaserver.computed.bill_query import ParsedBillQuery
from quotaapi.quotaserver.computed.bill_sums import PresentUsage
from quotaapi.quotaserver.computed.billed_accounts import billed_accounts, visible_quotas
from quotaapi.quotaserver.computed.teams import Team, Teams, form_teams, name_of
from storage.interface import Reader

_NEVER: Final = datetime.max.replace(tzinfo=UTC)
_TEAMS_PER_STEP: Final = 25
"""The number of teams to process before yielding to other tasks. This is a few milliseconds of work."""


def present_teams(
    query: ParsedBillQuery, present: Mapping[str, Books], quotas: Sequence[QuotaView]
) -> Teams:
    """Groups the namespaces that are listed under a bill's current usage into teams.

    `present` contains the usage records of those namespaces. `quotas` contains the existing quotas that the
    bill is allowed to show.
    """
    by_uid = {quota.uid: quota for quota in quotas}
    owners = {account: books.owners for account, books in present.items()}
    applying: dict[str, list[QuotaView]] = {
        billed.account.partition("/")[0]: [] for billed in billed_accounts(query, owners)
    }
    for account, recorded in owners.items():
        if (found := applying.get(account.partition("/")[0])) is not None:
            visible = visible_quotas(query, recorded)
            found += [by_uid[quota.uid] for quota in visible if quota.uid in by_uid]
    return form_teams(applying, complete=not (query.namespace or query.label))


@dataclass(frozen=True, slots=True)
class TeamLimits:
    """Computes a bill's `teams` field. Its methods raise storage errors."""

    reader: Reader
    views: ViewCache
    dependencies: Dependencies

    async def items(
        self, teams: Teams, usage: PresentUsage, present: Mapping[str, Books]
    ) -> list[Object]:
        """Returns the items of the bill's `teams` field, one for each team.

        `present` contains the accounts from which `usage` was computed.
        """
        items = []
        for team in teams.by_name.values():
            items.append(await self._item(team, usage.charged(team.name), present))
            if len(items) % _TEAMS_PER_STEP == 0:
                await asyncio.sleep(0)
        return items

    async def _item(self, team: Team, charged: Usage, present: Mapping[str, Books]) -> Object:
        item: Object = {"name": team.name, "namespaces": list(team.namespaces)}
        if team.quotas:
            narrowest = (team.own or team.quotas)[0]
            item |= {"quota": name_of(narrowest), "action": str(narrowest.action)}
        counted = [
            (account, _counted_by(quota, team, present))
            for quota in team.own
            if (account := await self._account(quota, team.namespaces[0])) is not None
        ]
        limits = {measure: _lowest_limit(counted, measure, charged) for measure in MEASURES}
        item["limits"] = {measure: limit for measure, limit in limits.items() if limit}
        budget = _first_budget([account for account, _ in counted])
        return item | {"budget": budget} if budget else item

    async def _account(self, quota: QuotaView, namespace: str) -> QuotaAccount | None:
        """Returns a quota's limits and usage as they apply to a namespace, or None if the quota was just deleted."""
        usage = charge_target(quota, namespace).usage
        keys = (quota.key, usage, idle_spending_key(usage))
        found = {key: await self.reader.get(key, resource_version=0) for key in keys}
        if (record := found[quota.key]) is None:
            return None
        return stored_account(record, namespace, found, self.views, self.dependencies)


def _counted_by(quota: QuotaView, team: Team, present: Mapping[str, Books]) -> Usage:
    """Returns the part of a team's usage that counts against a quota.

    If the quota has a selector, that is all usage in the team's namespaces. Otherwise, it is only the usage
    of objects whose binding, such as a SecretBinding, lists the quota.
    """
    suffix = "" if quota.selects else f"/{usage_name(quota.namespace, quota.name)}"
    used: Usage = {}
    for namespace in team.namespaces:
        if (books := present.get(namespace + suffix)) is not None:
            add(used, books.used)
    return used


def _lowest_limit(
    counted: Sequence[tuple[QuotaAccount, Usage]], measure: str, charged: Usage
) -> Object | None:
    """Returns a team's lowest limit for a measure, such as GPUs. Returns None if no limit applies.

    A limit only applies if it covers all of the team's usage in `charged`. For example, a limit on one
    vendor's GPUs is ignored if the team also uses another vendor's. `counted` pairs each quota with the usage
    that counts against it.
    """
    amount = measured(charged, measure)
    candidates = [
        (limit, account.quota)
        for account, used in counted
        for limit in account.limits
        if counts_as(limit.metric, measure) and used.get(limit.metric, 0) == amount
    ]
    if not candidates:
        return None
    limit, quota = min(candidates, key=lambda pair: pair[0].nanos)
    state = BELOW_THRESHOLD
    if amount and amount * 100 >= limit.nanos * quota.warn_at:
        state = EXHAUSTED if amount >= limit.nanos else NEAR_LIMIT
    hard = decimal_text(limit.nanos)
    return {"quota": name_of(quota), "metric": limit.metric, "hard": hard, "state": state}


def _first_budget(accounts: Sequence[QuotaAccount]) -> Object | None:
    """Returns the most urgent budget of the given quotas, or None if they have no budgets.

    An exhausted budget is more urgent than any other. Otherwise, the budget that will run out first is
    chosen. In a tie, the budget with the highest percentage spent is chosen.
    """
    candidates = [
        (use, budget.period, account.quota)
        for account in accounts
        if (budget := account.budget) is not None
        for use in budget_uses(budget, account.spending)
    ]
    if not candidates:
        return None
    use, period, quota = min(
        candidates,
        key=lambda found: (
            not found[0].is_exhausted,
            found[0].runs_out or _NEVER,
            -found[0].percent,
        ),
    )
    about = {"quota": name_of(quota), "metric": use.name, "period": str(period)}
    return about | use.status(quota.warn_at)
