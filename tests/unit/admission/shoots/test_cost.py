"""What a shoot costs in money."""

import pytest

from admission.shoots.prices.charges import charge
from apis.garden.v1beta1.common.amounts import readable
from apis.meta.storage.record import Record, encode_body
from apis.meta.values import Object
from tests.helpers.objects.builders import a_priced_profile, a_profile, a_shoot, a_worker


def stored(profile: Object) -> Record:
    return Record("profile", 1, 0, encode_body(profile))


def test_without_prices_nothing_about_money_is_charged_or_stored() -> None:
    charged = charge(a_shoot(), stored(a_profile()))

    assert "cost" not in charged.charge
    assert charged.prices == {
        "machines": {"small": {"cpu": "2", "gpu": "0", "memory": "8Gi"}},
        "volumes": {"gp2": "standard"},
    }


def test_a_shoot_keeps_its_prices_if_its_profile_is_gone() -> None:
    shoot = a_shoot(machines=3)
    admitted = charge(shoot, stored(a_priced_profile(small="0.0116", gp2="0.00011")))

    assert admitted.charge["cost"] == "38100u"
    assert charge(shoot, None, admitted.prices) == admitted


def test_naming_a_volume_class_is_never_cheaper_than_naming_one_of_its_types() -> None:
    profile = a_priced_profile(small="0", gp2="3", io1="1")
    volumes = profile["spec"]["aws"]["constraints"]["volumeTypes"]
    volumes[1]["class"] = "standard"
    shoot = a_shoot(workers=[a_worker(volume="standard")])

    assert charge(shoot, stored(profile)).charge["cost"] == "30"
    volumes.insert(0, {"name": "new", "class": "standard"})
    assert charge(shoot, stored(profile)).unknown_cost == {("volumeType", "standard")}


@pytest.mark.parametrize(
    ("quantity", "shown"),
    [
        ("1500m", "1.50"),
        ("1k", "1000.00"),
        ("0", "0.00"),
        ("11600u", "0.0116"),
        ("-250m", "-0.25"),
        ("123456789012n", "~123.46"),
        ("5n", "0.000000005"),
    ],
)
def test_cost_is_shown_as_money(quantity: str, shown: str) -> None:
    assert readable("cost", quantity) == shown
