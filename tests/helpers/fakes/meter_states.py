"""Builds the state of a Meter without a server."""

from admission.enforcement.metering import MeterState
from apis.garden.v1beta1.metering.cluster_reports import meter_status, reports_for
from apis.meta.values import Object
from tests.helpers.objects.builders import a_meter, a_metered_cluster, an_entry

HUB_UID = "uid-of-the-hub"


def a_member(namespaces: str, /, **status: object) -> Object:
    """Returns the member `west`, which has joined with this value of `--namespaces`. By default, it is ready."""
    cluster = a_metered_cluster("west", an_entry(), namespaces=namespaces.split(","))
    cluster["status"] |= status
    return cluster


def state_in(*clusters: Object, name: str = "pods", **spec: object) -> MeterState:
    """Returns the state of a Meter in these MeteredClusters. By default, it denies, and has a price for CPUs."""
    defaults = {"action": "Deny", "failurePolicy": "Fail", "prices": [{"metric": "requests.cpu", "perHour": "1"}]}
    meter = a_meter(name, **{**defaults, **spec})
    meter["metadata"]["creationTimestamp"] = "2026-01-01T00:00:00Z"
    reports = reports_for(meter, clusters, HUB_UID)
    return MeterState(meter | {"status": meter_status(meter, reports)}, reports)


def a_meter_state(action: str = "Deny", reason: str = "Charged", **entry: object) -> MeterState:
    """Returns the state of the Meter `pods`, for which the only cluster reports `reason` in its Ready condition."""
    return state_in(a_metered_cluster("east", an_entry(reason) | entry), action=action)
