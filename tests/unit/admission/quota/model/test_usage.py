import pytest

from admission.quota.model.usage import add, difference, encode, limits_of, shown
from apis.meta.storage.record import InconsistentRecord
from apis.meta.types.quantity import NANOS
from apis.meta.types.units import Nanos


def test_a_ledger_that_would_fall_below_zero_is_an_error() -> None:
    with pytest.raises(InconsistentRecord, match="cpu"):
        add({"cpu": NANOS}, {"cpu": -2 * NANOS})


def test_difference_leaves_out_what_stays_and_negates_what_goes() -> None:
    delta = difference({"cpu": Nanos(4), "memory": Nanos(1)}, {"cpu": Nanos(4), "memory": Nanos(3), "gpu": Nanos(2)})

    assert delta == {"memory": -2, "gpu": -2}


def test_used_shows_the_metrics_that_the_quota_names_and_no_others() -> None:
    used = {"cpu": 3 * NANOS // 2, "gpu": NANOS}

    assert shown(limits_of({"cpus": "2", "memory": "1Gi"}), used) == {"cpus": "1500m", "memory": "0"}


def test_encoded_charges_are_canonical_and_leave_out_zero() -> None:
    assert encode({"memory": 2**30 * NANOS, "cpu": Nanos(0), "machines": 2 * NANOS}) == {
        "machines": "2",
        "memory": "1Gi",
    }
