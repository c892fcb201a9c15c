"""A pod's author gets an Event if the webhook refuses to let a controller remove the last scheduling gate."""

import pytest

from apis.meta.values import Object
from quotaapi.meter.webhook.refusals import gate_event
from tests.helpers.meter.pods import GATES, pod

GATED = pod("web", "shop", schedulingGates=GATES)
GATED["metadata"] |= {"uid": "1", "resourceVersion": "1"}
UNGATED = pod("web", "shop")
REMOVAL = {"object": UNGATED, "oldObject": GATED}
REFUSAL = {"status": {"message": "exceeded quota"}}


def test_the_event_repeats_the_refusal() -> None:
    event = gate_event("pods", REMOVAL, REFUSAL)

    assert event is not None
    assert event.warning
    assert "exceeded quota" in event.message


@pytest.mark.parametrize(
    ("meter", "difference"),
    [
        ("widgets.example.com", {}),
        ("pods", {"dryRun": True}),
        ("pods", {"oldObject": None}),
        ("pods", {"oldObject": UNGATED}),
        ("pods", {"object": GATED}),
    ],
)
def test_other_refusals_cause_no_event(meter: str, difference: Object) -> None:
    assert gate_event(meter, REMOVAL | difference, REFUSAL) is None
