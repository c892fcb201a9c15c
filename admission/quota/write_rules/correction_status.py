"""Builds a Correction's status, and the warnings about its budgets. This module does no I/O.

Only a dry run has `billChanges` and `quotaChoices`. They can be far larger than the Correction, and the bill shows its
effects afterwards.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping

from admission.quota.history.bookings import Amounts, Booking
from admission.quota.history.corrected_days import CorrectedDays
from admission.quota.ledgers.balances import Balances
from admission.quota.model.spending import added, day_of
from admission.quota.write_rules.corrected_budgets import CorrectedBudget, change_status
from admission.quota.write_rules.debts import Debts
from admission.quota.write_rules.quota_choices import Pair
from apis.garden.v1beta1.common.amounts import decimal_text
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.meta.types.units import ZERO
from apis.meta.values import Object


def stored_status(
    balances: Balances, days: CorrectedDays, booking: Booking, budgets: Iterable[CorrectedBudget]
) -> Object:
    net = days.net()
    amounts = sorted(booking.accounts[days.namespace].spent.items())
    return {
        # The ledger's time never goes backwards, so a replica with a slow clock doesn't reopen a day that has ended.
        "bookingDate": day_of(balances.namespace_ledger(days.namespace).now_millis).isoformat(),
        "currency": balances.dependencies.currency,
        "spendingChanges": [
            change_status(metric, net.get(metric, ZERO), net.get(metric, ZERO) + amount) for metric, amount in amounts
        ],
        "budgetChanges": [change for budget in budgets for change in budget.status()],
    }


def unchanged_budgets(spec: Object, budgets: Mapping[str, CorrectedBudget], booking: Booking) -> Iterator[str]:
    """Yields a warning for each quota in `spec.quotas` whose budget stays the same.

    A quota with bindings needs no budget, because naming it also chooses its account's bill. Nor do the namespace's
    other quotas then, because they have to be named beside it.
    """
    has_account = any(entry.spent for account, entry in booking.accounts.items() if account != spec["namespace"])
    entries = (entry for share in booking.all_shares for entry in share.values() if entry.spent)
    billed = {quota.name for entry in entries for quota in entry.owners.quotas} if has_account else set()
    for name, budget in budgets.items():
        if name in billed and budget.quota.budget is None:
            continue
        if "quotas" in spec and not any(budget.status()):
            yield (
                f"no budget of quota {name} changes: it has none for these metrics, "
                f"its current period doesn't contain {spec['date']}, or it has no spending to credit"
            )


def bill_changes(booking: Booking) -> list[Object]:
    """Returns `status.billChanges`: what a Correction adds to the bill of each quota and billing label."""
    shares = booking.all_shares
    keys = {key for share in shares for entry in share.values() for key in entry.owners.labels}
    of_quotas: dict[str, Amounts] = {}
    of_labels: dict[str, Amounts] = {}
    for share in shares:
        # As on the bill, the namespace's own account wins if a quota has both kinds.
        accounts = sorted(share, key=lambda account: "/" not in account)
        owned = {quota.name: share[account].spent for account in accounts for quota in share[account].owners.quotas}
        for name, spent in owned.items():
            of_quotas[name] = added(of_quotas.get(name, {}), spent)
        own = share[accounts[-1]]
        for label in (f"{key}={own.owners.labels.get(key, '')}" for key in keys):
            of_labels[label] = added(of_labels.get(label, {}), own.spent)
    return [
        *({"quotaRef": _ref(name), "changes": _texts(spent)} for name, spent in sorted(of_quotas.items()) if spent),
        *({"label": label, "changes": _texts(spent)} for label, spent in sorted(of_labels.items()) if spent),
    ]


def choices_status(debts: Debts) -> list[Object]:
    """Returns `status.quotaChoices`."""
    of_choices = defaultdict[Pair, Counter[str]](Counter)
    of_accounts = defaultdict[str, Counter[str]](Counter)
    for metric in debts.metrics:
        for part, amount in debts.remaining(metric).items():
            for sums in (of_choices[debts.choice_for(part)], *(of_accounts[account] for account in part.pair)):
                sums[metric] += amount

    def remaining(sums: Counter[str]) -> dict[str, str]:
        return {metric: decimal_text(sums[metric]) for metric in debts.metrics}

    return [
        {
            "accounts": [
                {"quotaRef": _ref(name), "remaining": remaining(of_accounts[account])}
                for name, account in choice.bound.items()
            ],
            "remaining": remaining(of_choices[pair]),
            "quotas": list(map(_ref, choice.quotas)),
            "certain": choice.is_certain,
        }
        for pair, choice in debts.choices.items()
    ]


def _ref(quota: str) -> Object:
    namespace, name = QuotaRef.parse(quota)
    return {"namespace": namespace, "name": name}


def _texts(amounts: Amounts) -> dict[str, str]:
    return {metric: decimal_text(amount) for metric, amount in sorted(amounts.items())}
