"""Decides whether a binding may gain quotas that its objects exceed, and warns about what it gains and loses.

A total (`scope: secret`) has to fit, because other projects share it. A quota with `scope: project` may be exceeded, as
if it had been lowered. Otherwise, a project that has lost its quota and grown would stay unlimited. The exception is a
quota that replaces another and would delete clusters sooner: that project is limited already, and has more to lose.
"""

import math
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from admission.quota.ledgers.quota_account import QuotaAccount
from admission.quota.model.usage import Usage
from admission.quota.model.views import QuotaView
from apis.garden.v1beta1.common.amounts import shown_amount
from apis.garden.v1beta1.quotas.budget import WhenSpent
from apis.garden.v1beta1.quotas.quota_warnings import overrun_effect
from apis.garden.v1beta1.quotas.refusal_causes import NO_NEXT_STEPS, ExceededLimit, ExhaustedBudget, Shortage
from apis.meta.abridging import some_of
from apis.meta.field_errors import go_quote
from apis.meta.field_warnings import field_warning
from apis.meta.types.units import to_nano_hours

_MAX_NAMED_GRANTS: Final = 5


def obstacles(
    used: Usage, entering: Sequence[QuotaAccount], leaving: Sequence[QuotaAccount], kept: Sequence[QuotaView]
) -> tuple[list[Shortage], list[str]]:
    """Returns the limits and budgets that refuse a change of a binding with the usage `used`, and advice about them."""
    refused = [over for account in entering if account.total is not None for over in account.refuse(used)]
    project, replaced = (_project_account(accounts) for accounts in (entering, leaving))
    if project is None:
        return refused, []
    name = project.quota.ref
    if replaced is None:
        return refused, [f"to limit the project now, add only the quota {name}, which it may exceed"] if refused else []
    # A project can't request more of a quota before its binding has it.
    exceeded = replace(project, quota=replace(project.quota, next_steps=NO_NEXT_STEPS)).refuse(used)
    if (
        exceeded
        and used.get("shoots")
        and (_ends_sooner(project, leaving, kept) or _expires_sooner(project, replaced, used))
    ):
        why = (
            f"the quota {name} could delete clusters sooner than {replaced.quota.ref}, so the project must fit into it"
        )
        return refused + exceeded, [why]
    return refused, []


def ways_to_fit(refused: Sequence[Shortage]) -> list[str]:
    """Returns the advice for a refused change of a binding. Its reader is usually the quota's owner."""
    if not refused:
        return []
    names = " and ".join(sorted({str(shortage.quota) for shortage in refused}))
    less = ", or the project must use less" if all(isinstance(found, ExceededLimit) for found in refused) else ""
    raisable = (found for found in refused if isinstance(found, ExceededLimit | ExhaustedBudget))
    contacts = sorted({go_quote(found.next_steps.contact) for found in raisable if found.next_steps.contact})
    contact = f" (contact: {', '.join(contacts)})" if contacts else ""
    return [f"before this change, {names}{contact} must be raised{less}"]


def _project_account(accounts: Iterable[QuotaAccount]) -> QuotaAccount | None:
    return next((account for account in accounts if account.total is None), None)


def _ends_sooner(new: QuotaAccount, leaving: Sequence[QuotaAccount], kept: Sequence[QuotaView]) -> bool:
    """Reports whether a quota's lifetime is shorter than the one that a binding's Shoots have had."""
    lifetimes = [*(account.lifetime for account in leaving), *(quota.lifetime for quota in kept)]
    before = min((lifetime.days for lifetime in lifetimes if lifetime), default=math.inf)
    return new.lifetime is not None and new.lifetime.days < before


def _expires_sooner(new: QuotaAccount, old: QuotaAccount, used: Usage) -> bool:
    """Reports whether a budget with `Expire` could run out sooner in `new` than in `old`, in any period."""
    before = _expiring_budgets(old)
    return any(
        key not in before or amount < before[key][0] or remaining < before[key][1]
        for key, (amount, remaining) in _expiring_budgets(new).items()
        if used.get(key[0])
    )


def _expiring_budgets(account: QuotaAccount) -> dict[tuple[str, str], tuple[int, int]]:
    """Maps the metric and period of each budget that deletes Shoots to its whole and its remaining amount."""
    budget = account.budget
    if budget is None or budget.when_spent is not WhenSpent.EXPIRE:
        return {}
    found = {}
    for limit in budget.limits:
        spent = to_nano_hours(account.spending.spent(budget.period, limit.metric))
        found[limit.metric, budget.period.value] = (int(limit.nanos), max(limit.nanos - spent, 0))
    return found


def entry_warnings(account: QuotaAccount, used: Usage) -> Iterator[str]:
    """Yields the warnings about the limits and budget of a quota that a binding with the usage `used` has gained."""
    exceeded = account.refuse(used)
    if not exceeded and (warning := account.warn(used, account.tolerate(used))):
        yield warning
    budget = account.quota.budget
    for shortage in exceeded:
        is_limit = isinstance(shortage, ExceededLimit)
        effect = overrun_effect(WhenSpent.DENY if is_limit or budget is None else budget.when_spent)
        yield field_warning("quotas", f"in the quota {shortage.quota}, {_problem(shortage)}. {effect}")


def _problem(shortage: Shortage) -> str:
    if isinstance(shortage, ExceededLimit):
        amounts = (shortage.used + shortage.requested, shortage.limited)
        used, limit = (shown_amount(shortage.metric, nanos, shortage.format) for nanos in amounts)
        return f"the limit for {shortage.name} is already exceeded ({used} of {limit})"
    if isinstance(shortage, ExhaustedBudget):
        return f"the {shortage.name} budget is already spent ({shortage.amounts()})"
    return f"the {shortage.name} budget will be spent within a minute"


def removal_warnings(added: Sequence[QuotaView], leaving: Sequence[QuotaAccount]) -> Iterator[str]:
    """Yields warnings about the quotas that a binding loses without a replacement, and about their grants."""
    replaced = {quota.scope for quota in added}
    for account in leaving:
        quota = account.quota
        if quota.scope not in replaced:
            yield field_warning(
                "quotas", f"the quota {quota.ref} is removed from this binding, so its limits stop applying"
            )
        if grants := sorted(account.usage.grants):
            yield field_warning(
                "quotas",
                f"these grants stay with the quota {quota.ref}, and only apply to bindings that list it: "
                f"{some_of(grants, _MAX_NAMED_GRANTS)}",
            )
