"""Which differences between an object and its claim make the usage unknown after a list."""

from unittest.mock import Mock

import pytest

from admission.quota.model.usage import decode
from quotaapi.meter.claims.rule import AdmittedRequest, ClaimState, Version
from quotaapi.meter.inventory.desired_claims import Charges
from quotaapi.meter.pricing.price import Price

CPU = "requests.cpu"
GPU = "requests.nvidia.com/gpu"
POD = {"count/pods": "1", "pods": "1", CPU: "2", "cost": "2"}
CHARGES = Charges("pods", Mock(priced=lambda found, _claim: found))


def an_object(amounts: dict[str, str], uid: str = "same") -> Mock:
    price = Price(decode(amounts))
    return Mock(version=Version(uid, "1"), price=price, amounts=price.charged, covering_pod="")


@pytest.mark.parametrize(
    ("charged", "found", "grown"),
    [
        pytest.param(POD, an_object(POD), set(), id="unchanged"),
        pytest.param(POD, an_object(POD | {CPU: "1"}), set(), id="smaller"),
        pytest.param(POD, an_object(POD | {CPU: "8", "cost": "8"}), {CPU}, id="larger"),
        pytest.param(POD, an_object(POD | {"cost": "8"}), set(), id="a new price"),
        pytest.param(POD, an_object(POD | {GPU: "1"}), set(), id="a new limit or weight"),
        pytest.param(POD, an_object(POD | {GPU: "1"}, "next"), {GPU}, id="another pod of that name"),
        pytest.param({"count/pods": "1"}, an_object(POD), {"pods", CPU}, id="no longer gated"),
    ],
)
def test_only_the_growth_of_the_object_counts(charged: dict[str, str], found: Mock, grown: set[str]) -> None:
    claim = Mock(state=ClaimState(decode(charged), {}, (), uid="same"))

    assert CHARGES.grown_metrics(found, claim, ()) == grown


def test_the_devices_that_a_pod_is_charged_for_are_no_growth_of_its_resource_claim() -> None:
    found = an_object({GPU: "4"})
    found.covering_pod = "pod"
    found.covered.return_value = an_object({GPU: "1"})
    create = AdmittedRequest("1", Version("same", ""), decode({GPU: "1"}), for_pod="pod")

    assert not CHARGES.grown_metrics(found, Mock(state=ClaimState(create.amounts, {}, (create,))), ())
