"""Just after a restore of etcd, meters can't reserve more quota. All other changes to claims go ahead."""

import pytest

from admission.attributes import WriteAttributes
from admission.quota.charged_kind import Cost
from apis.meta.storage.record import NO_HEADER
from apis.meta.values import Object
from quotaapi.quotaserver.restore_guard import GuardedClaimKind
from tests.helpers.objects.admission_examples import creating, updating
from tests.helpers.objects.builders import a_claim, a_metered_claim
from tests.helpers.status_errors import raises_status


def metered(**metrics: str) -> Object:
    claim = a_metered_claim()
    claim["spec"]["metrics"] = metrics
    return claim


def check(write: WriteAttributes, *, has_reloaded: bool = True, exempt: bool = False) -> None:
    kind = GuardedClaimKind(lambda _seconds: has_reloaded)
    assert not kind.objections(write, write.obj, Cost(NO_HEADER, {}, exempt), ())


@pytest.mark.parametrize("write", [creating(metered(cpu="1")), updating(metered(cpu="2"), metered(cpu="1"))])
def test_a_reservation_has_to_wait_after_a_restore(write: WriteAttributes) -> None:
    with raises_status(503, "restored"):
        check(write)
    check(write, has_reloaded=False)


@pytest.mark.parametrize("cpus", ["1", "2"])
def test_a_meter_can_keep_or_lower_a_claim(cpus: str) -> None:
    check(updating(metered(cpu=cpus), metered(cpu="2")))


def test_a_meter_can_report_an_existing_object() -> None:
    check(creating(metered() | {"status": {"observed": {"cpu": "1"}}}), exempt=True)


def test_other_programs_can_reserve_quota() -> None:
    check(creating(a_claim()))
