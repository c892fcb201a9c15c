"""Reads what a Shoot or a claim itself says about its end, for the reports and the alerts."""

from collections.abc import Callable
from datetime import datetime
from typing import NamedTuple

from admission.quota.model.views import QuotaView
from admission.shoots.dates import Deadlines, ShootDates, is_lifted
from admission.shoots.kind import SHOOT_KIND
from apis.garden.v1beta1.gardener.shoot import SHOOT
from apis.garden.v1beta1.reports.usagereport import EndReason
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import is_terminating, text_at
from apis.meta.values import Object
from quotaapi.quotaserver.prediction.future import End


class StoredDates(NamedTuple):
    """An object's dates. `regular` is its expiration without any budget. The last three fields are for a Shoot.

    Unlike `ShootDates`, it doesn't keep the annotations, so it is small enough to be remembered for every object.
    """

    regular: datetime | None
    is_terminating: bool
    deadlines: Deadlines
    binding_key: str = ""
    uid: str = ""

    def end(self, now: datetime, quota_by_key: Callable[[str], QuotaView | None]) -> End | None:
        """Returns the earliest date. A deadline doesn't count if its budget renews first, because that lifts it."""
        end = End(self.regular, EndReason.EXPIRATION) if self.regular else None
        for ref, time in self.deadlines.items():
            if not is_lifted(time, quota_by_key(ref.key), now) and (end is None or time < end.time):
                end = End(time, EndReason.BUDGET_SPENT, ref)
        return end


def stored_dates(obj: Object) -> StoredDates:
    """Reads the dates of a stored Shoot or claim."""
    if obj["kind"] != SHOOT.kind:
        text = text_at(obj, "spec", "expirationTime")
        return StoredDates(parse_rfc3339(text) if text else None, is_terminating(obj), {})
    (binding_key,) = SHOOT_KIND.bindings(obj)
    dates = ShootDates.of(obj)
    return StoredDates(dates.regular, dates.is_terminating, dates.deadlines, binding_key, obj["metadata"]["uid"])
