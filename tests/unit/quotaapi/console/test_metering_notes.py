"""What `kubectl quota why` says about a Meter that refuses nothing."""

from apis.garden.v1beta1.meter_status import SKIPPED, derive_ready
from quotaapi.console.plugin.why.metering_notes import metering_note
from tests.builders import a_core, a_meter


def test_a_meter_that_all_clusters_skip_gets_a_note_although_it_is_ready() -> None:
    ready = {"type": "Ready", "status": "True", "reason": SKIPPED, "message": "no such version"}
    meter = a_meter("jobs.batch", action="Deny")
    meter["status"] = {"clusters": [{"name": "east", "conditions": [ready]}]}
    derive_ready(meter)

    note = metering_note("jobs.batch", meter, a_core("Namespace", "shop"))

    assert "nothing is metered: no such version" in note


def test_a_meter_that_denies_is_not_in_force_in_a_cluster_that_only_observes() -> None:
    meter = a_meter("pods", action="Deny")
    meter["spec"]["namespaceSelector"] = {}
    ready = {"type": "Ready", "status": "True", "reason": "Observing", "message": ""}
    meter["status"] = {"clusters": [{"name": "east", "conditions": [ready]}]}
    derive_ready(meter)

    assert "--observe" in metering_note("pods", meter, a_core("Namespace", "shop"))
