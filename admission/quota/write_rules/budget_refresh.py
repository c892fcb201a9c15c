"""Refreshes the stored `status.budget` when a budget reaches a threshold or renews.

Both happen just because time passes, so no API request would update the status. Admission decisions don't
depend on the refresh. It exists for events, and for clients that read or watch the stored status.
"""

from collections.abc import Mapping

from admission.quota.dependencies import RequiredKeys
from admission.quota.ledgers.balances import Balances
from admission.quota.model.budget_status import outdated_at
from apis.meta.storage.transaction import Snapshot


class BudgetRefresh:
    """A change that brings the budget status of a Quota or QuotaUsage up to date.

    It does nothing if another write has already updated the status.
    """

    goes_alone = False
    size_bytes = 0

    def __init__(self, key: str, quota_key: str) -> None:
        self.key = key
        self._quota_key = quota_key

    def required_keys(self, _known: Mapping[str, Snapshot], /) -> RequiredKeys:
        own = frozenset((self.key,))
        return RequiredKeys(own, frozenset((self._quota_key,)) - own)

    def apply(self, balances: Balances, *, enter: bool) -> None:
        ledger = balances.read(self.key)
        quota = balances.quota(self._quota_key)
        if not enter or ledger is None or quota is None:
            return
        if (due := outdated_at(quota, ledger.header)) is None or due > balances.now_millis:
            return
        if self.key == self._quota_key:
            balances.quota_ledger(self.key).touched = True
        else:
            balances.usage_ledger(self.key, quota).touched = True
