"""The ledgers of a quota, with the status that they show: its total, and the QuotaUsage of each namespace."""

from collections.abc import Callable, Sequence
from datetime import UTC, datetime

from admission.quota.budget_status import budget_status, near_budgets
from admission.quota.dependencies import Dependencies
from admission.quota.grants import granted_budget, granted_hard, granted_limits
from admission.quota.near_limit import NearMetric, near, set_near_limit
from admission.quota.spending import Spending
from admission.quota.spending_ledgers import (
    NamespaceSpendingLedger,
    SpendingLedger,
    total_header,
    total_spending,
)
from admission.quota.usage import shown
from admission.quota.view_cache import ViewCache
from admission.quota.views import QuotaView
from apis.garden.storage_keys import split_object_key
from apis.garden.v1beta1.budget_use import BudgetUse
from apis.garden.v1beta1.quotausage import QUOTA_USAGE
from apis.meta.storage.record import Grants, InconsistentRecord, Record, encode_body
from apis.meta.storage.transaction import Put, Write
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object


class QuotaLedger(SpendingLedger):
    """The total of a quota over all namespaces. It is stored with the Quota itself."""

    def __init__(
        self,
        key: str,
        record: Record | None,
        views: ViewCache,
        dependencies: Dependencies,
        now_millis: int,
    ) -> None:
        if record is None:
            raise InconsistentRecord(f"no quota to charge: {key}")
        self._view = view = views.quota(record)
        super().__init__(
            key, record, total_spending(record.header, view.uid, now_millis), view.uid, now_millis
        )
        self._quota = record
        self._views = views
        self._dependencies = dependencies

    def writes(self) -> Sequence[Write]:
        obj = self._quota.object()
        view = self._view
        spending = self.spending
        fill_status(obj, obj.get("status"), view, self.grants, spending, self._dependencies.clock)
        body = encode_body(obj)
        self._views.wrote(body, view)
        return [Put(self.key, body, total_header(spending, view, self.grants))]


def fill_status(
    obj: Object,
    stored: Object | None,
    view: QuotaView,
    grants: Grants,
    spending: Spending,
    clock: Callable[[], datetime],
) -> None:
    """Sets the server's part of the status of a quota with a total. `stored` is the status before the write.

    `spending` also has the usage. The conditions of controllers stay as they are.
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
    reached: list[NearMetric | BudgetUse] = [*near_budgets(budget, spending, percent), *near_limits]
    set_near_limit(status, stored, reached, percent, clock)


class UsageLedger(NamespaceSpendingLedger):
    """The total of one namespace on a quota, stored as a QuotaUsage.

    It is deleted when nothing is used and nothing granted. What an earlier quota of the same name has
    left behind counts as nothing.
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
    """Returns whether a QuotaUsage belongs to a deleted quota with a selector. `quota` is the present quota of that name, if any."""
    uid = usage.object()["spec"].get("quotaUID")
    return uid is not None and (quota is None or quota.uid != uid)


def usage_status(
    stored: Object | None,
    quota: QuotaView,
    grants: Grants,
    spending: Spending,
    clock: Callable[[], datetime],
) -> Object:
    """Returns the status of a QuotaUsage. `stored` is the one before the write."""
    status: Object = {"used": shown(quota.limits, spending.used)}
    if not quota.scope.has_total:
        _show_limits(status, stored, quota, grants, spending, clock)
    return status


def any_time() -> datetime:
    """Returns a time for conditions that are only compared: if the status is wrong, the time is irrelevant."""
    return datetime.min.replace(tzinfo=UTC)


def shows_limits(usage: Record, quota: QuotaView) -> bool:
    """Returns whether a QuotaUsage's status agrees with its balance and with its quota's present limits."""
    status = usage.object().get("status")
    header = usage.header
    spending = total_spending(header, quota.uid, 0).for_quota(quota.uid)
    return bool(status == usage_status(status, quota, header.grants or {}, spending, any_time))
