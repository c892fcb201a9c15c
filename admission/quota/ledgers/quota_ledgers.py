"""The ledgers that record a quota's usage, and the code that derives the `status` fields from them.

Each namespace's usage of a quota is a ledger, which is stored as a QuotaUsage. Unless the quota has
`scope: project`, it also has a ledger for the total of all namespaces.
"""

from collections.abc import Callable, Sequence
from datetime import UTC, datetime

from admission.quota.dependencies import Dependencies
from admission.quota.ledgers.spending_ledgers import (
    NamespaceSpendingLedger,
    SpendingLedger,
    total_header,
    total_spending,
)
from admission.quota.model.budget_status import budget_status, near_budgets
from admission.quota.model.grants import granted_budget, granted_hard, granted_limits
from admission.quota.model.near_limit import NearMetric, near, set_near_limit
from admission.quota.model.spending import Spending
from admission.quota.model.usage import shown
from admission.quota.model.view_cache import ViewCache
from admission.quota.model.views import QuotaView
from apis.garden.storage_keys import split_object_key
from apis.garden.v1beta1.quotas.budget_use import BudgetUse
from apis.garden.v1beta1.quotas.quotausage import QUOTA_USAGE
from apis.meta.storage.record import Grants, InconsistentRecord, Record, encode_body
from apis.meta.storage.transaction import Put, Write
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object


class QuotaLedger(SpendingLedger):
    """The ledger for a quota's total usage across all namespaces. It is stored in the same record as the Quota."""

    def __init__(
        self, key: str, record: Record | None, views: ViewCache, dependencies: Dependencies, now_millis: int
    ) -> None:
        if record is None:
            raise InconsistentRecord(f"no quota to charge: {key}")
        view = views.quota(record)
        self._view = view
        super().__init__(key, record, total_spending(record.header, view.uid, now_millis), view.uid, now_millis)
        self._quota = record
        self._dependencies = dependencies

    def writes(self) -> Sequence[Write]:
        obj = self._quota.object()
        view = self._view
        spending = self.spending
        fill_status(obj, obj.get("status"), view, self.grants, spending, self._dependencies.clock)
        body = encode_body(obj)
        return [Put(self.key, body, total_header(spending, view, self.grants, self._header.base))]


def fill_status(
    obj: Object,
    stored: Object | None,
    view: QuotaView,
    grants: Grants,
    spending: Spending,
    clock: Callable[[], datetime],
) -> None:
    """Sets the usage, limits and budget in a Quota's status.

    The quota must be one that keeps a total across namespaces.

    `stored` is the status before this write. The current usage is taken from `spending`. Conditions that
    controllers have set are left unchanged.
    """
    status = dict(obj.get("status") or {})
    status["used"] = shown(view.limits, spending.used)
    status["observedGeneration"] = obj["metadata"].get("generation", 1)
    _show_limits(status, stored, view, grants, spending, clock)
    obj["status"] = status


def _show_limits(
    status: Object,
    stored: Object | None,
    quota: QuotaView,
    grants: Grants,
    spending: Spending,
    clock: Callable[[], datetime],
) -> None:
    """Sets the limits, the budget and the condition NearLimit in `status`."""
    limits = granted_limits(quota.limits, grants)
    status["hard"] = granted_hard(quota.hard, limits, grants)
    budget = granted_budget(quota.budget, grants)
    percent = quota.warn_at
    if budget is None:
        status.pop("budget", None)
    else:
        status["budget"] = budget_status(budget, spending, percent)
    near_limits = near(limits, spending.used, percent)
    reached: list[NearMetric | BudgetUse] = [*near_budgets(quota, budget, spending), *near_limits]
    set_near_limit(status, stored, reached, percent, clock)


class UsageLedger(NamespaceSpendingLedger):
    """The ledger for one namespace's usage of a quota, which is stored as a QuotaUsage.

    It is deleted when there is no usage and no grant. Usage left behind by an earlier quota with the same
    name is ignored.
    """

    def __init__(
        self,
        key: str,
        record: Record | None,
        spare: Record | None,
        quota: QuotaView,
        dependencies: Dependencies,
        now_millis: int,
    ) -> None:
        self._is_new = record is None or is_left_behind(record, quota)
        super().__init__(key, record, spare, quota, now_millis)
        self._quota = quota
        self._dependencies = dependencies
        if self._is_new:
            self.used = {}

    def writes(self) -> Sequence[Write]:
        if not (self.used or self.grants):
            return super().writes()
        obj = self._new() if self._record is None or self._is_new else self._record.object()
        obj["status"] = usage_status(
            obj.get("status"), self._quota, self.grants, self.spending, self._dependencies.clock
        )
        put = Put(self.key, encode_body(obj), self._header_for(self.used, self.grants))
        return [put, *self._remove_spare()]

    def _new(self) -> Object:
        _, namespace, name = split_object_key(self.key)
        return {
            "apiVersion": QUOTA_USAGE.api_version,
            "kind": "QuotaUsage",
            "metadata": {
                "name": name,
                "namespace": namespace,
                "uid": self._dependencies.new_uid(),
                "creationTimestamp": format_rfc3339(self._dependencies.clock()),
                "generation": 1,
            },
            "spec": {
                "quotaRef": {"namespace": self._quota.namespace, "name": self._quota.name},
                "scope": self._quota.scope.value,
                **({"quotaUID": self._quota.uid} if self._quota.selects else {}),
            },
        }


def is_left_behind(usage: Record, quota: QuotaView | None) -> bool:
    """Returns whether a QuotaUsage was left behind by a deleted quota.

    Only a quota with a selector can leave one behind.

    `quota` is the quota that now exists under the same name, or None.
    """
    uid = usage.object()["spec"].get("quotaUID") if b'"quotaUID"' in usage.body else None
    return uid is not None and (quota is None or quota.uid != uid)


def usage_status(
    stored: Object | None, quota: QuotaView, grants: Grants, spending: Spending, clock: Callable[[], datetime]
) -> Object:
    """Returns the new status of a QuotaUsage. `stored` is its status before this write."""
    status: Object = {"used": shown(quota.limits, spending.used)}
    if not quota.scope.has_total:
        _show_limits(status, stored, quota, grants, spending, clock)
    return status


def any_time() -> datetime:
    """Returns a placeholder time.

    Use this function as the clock if you only compute a status to compare it with the stored one. The
    placeholder can't affect the comparison, because the clock is only read if the status already differs.
    """
    return datetime.min.replace(tzinfo=UTC)


def shows_limits(usage: Record, quota: QuotaView) -> bool:
    """Returns whether a QuotaUsage's status is up to date, which means that it shows the current usage and limits."""
    status = usage.object().get("status")
    header = usage.header
    spending = total_spending(header, quota.uid, 0).for_quota(quota.uid)
    return bool(status == usage_status(status, quota, header.grants or {}, spending, any_time))
