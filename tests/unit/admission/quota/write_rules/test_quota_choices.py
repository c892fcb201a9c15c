"""Which totals and shares belong together on a day that an earlier release recorded, without items or scopes."""

from datetime import UTC, date, datetime

import pytest

from admission.quota.history.bookings import CorrectedMonth
from admission.quota.history.corrected_days import CorrectedDays
from admission.quota.history.month_records import encode_days
from admission.quota.model.books import Day, Owners, OwningQuota
from admission.quota.model.spending import millis_of
from admission.quota.model.views import quota_view
from admission.quota.write_rules.quota_choices import quota_choices
from apis.garden.storage_keys import month_key
from apis.meta.storage.record import NO_HEADER, Record
from apis.meta.types.units import NanoHours
from apis.meta.values import Object
from tests.helpers.objects.builders import a_binding, a_quota

DAY = date(2026, 1, 29)


def binding(*quotas: str, created: str = "2026-01-01", generation: int = 1) -> Object:
    made = a_binding(quotas=quotas)
    made["metadata"] |= {"creationTimestamp": f"{created}T00:00:00Z", "generation": generation}
    return made


def choices(spenders: list[str], bindings: list[Object]) -> dict[str, bool]:
    """Returns whether each choice is certain. All `spenders` have spent the same."""
    records = []
    quotas = {}
    for name in spenders:
        quota = f"garden-trial/{name}"
        quotas[quota] = quota_view("", a_quota(name=name, scope="secret" if "total" in name else "project"))
        day = Day(DAY, {"cost": NanoHours(24)}, Owners((OwningQuota(quota, ""),)))
        for key, body in encode_days(month_key(DAY, f"a/garden-trial.{name}"), [day]).items():
            records.append(Record(key, 1, 0, body, NO_HEADER))
    now = millis_of(datetime(2026, 2, 1, tzinfo=UTC))
    days = CorrectedDays("a", "2026-01", records, CorrectedMonth(), now, Owners(), {})
    found = quota_choices(days, quotas, bindings)
    return {" ".join(choice.bound).replace("garden-trial/", ""): choice.is_certain for choice in found}


def test_two_totals_with_equal_amounts_are_two_accounts() -> None:
    assert choices(["aws-total", "gcp-total"], []) == {"aws-total": True, "gcp-total": True}


def test_unchanged_bindings_say_what_belongs_together() -> None:
    found = choices(["aws-total", "gcp-total", "share"], [binding("aws-total"), binding("gcp-total", "share")])

    assert found == {"aws-total": True, "gcp-total share": True}


@pytest.mark.parametrize(
    "later", [binding("total", "share", generation=2), binding("total", "share", created="2026-01-30")]
)
def test_a_later_binding_proves_nothing(later: Object) -> None:
    assert choices(["total", "share"], [later]) == {"total share": False, "total": False, "share": False}
