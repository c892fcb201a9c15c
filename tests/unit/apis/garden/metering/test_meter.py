"""Meter: which resources can be metered, defaults, warnings, and the condition Ready."""

import pytest

from apis.garden.v1beta1.common.metric_names import canonical_metric
from apis.garden.v1beta1.metering.cluster_reports import ClusterReport, meter_status, reports_for
from apis.garden.v1beta1.metering.meter import METER, count_metric
from apis.meta.storage.record import Header
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_meter, a_metered_claim, a_metered_cluster, an_entry, an_object
from tests.helpers.objects.prepared import faults, settle

OPT_IN = {"matchLabels": {"metered": "true"}}
LONGEST = f"{'r' * 63}.{'g' * 63}.{'h' * 63}.{'i' * 61}"


@pytest.mark.parametrize("name", ["secrets", "jobs.batch", "clusters.postgresql.cnpg.io", LONGEST])
def test_any_resource_can_be_counted(name: str) -> None:
    assert faults(a_meter(name)) == []
    assert canonical_metric(count_metric(name)) == f"count/{name}"


@pytest.mark.parametrize(
    ("meter", "start", "facts"),
    [
        (a_meter("deployments"), "metadata.name: Invalid value", ["<plural>.<group>"]),
        (a_meter("1x.example.com"), "metadata.name: Invalid value", ["<plural>.<group>"]),
        (a_meter("quotaclaims.garden.sapcloud.io"), "metadata.name: Forbidden", ["ResourceQuota"]),
        (a_meter("namespaces"), "metadata.name: Forbidden", ["start"]),
        (a_meter("apiservices.apiregistration.k8s.io"), "metadata.name: Forbidden", ["start"]),
        (a_meter("leases.coordination.k8s.io"), "metadata.name: Forbidden", ["renew"]),
        (a_meter(version="v2"), "spec.version: Unsupported value", ["v2", "v1"]),
        (a_meter("jobs.batch", version="batch/v1"), "spec.version: Invalid value", ["group"]),
        (a_meter("jobs.batch", version=None), "spec.version: Required", []),
        (a_meter(action="Audit"), "spec.action: Unsupported value", ["Deny", "Observe", "Warn"]),
        (a_meter(namespaceSelector=None), "spec.namespaceSelector: Required", []),
        (a_meter(namespaceSelector={"team": "blue"}), "spec.namespaceSelector", ["matchLabels"]),
        (a_meter(prices=[{"metric": "limit.cpu", "perHour": "1"}]), "spec.prices[0].metric", ["limits.cpu"]),
    ],
)
def test_a_meter_that_cannot_work_is_refused(meter: Object, start: str, facts: list[str]) -> None:
    (found,) = faults(meter)

    assert found.startswith(start)
    assert all(mentions(found, fact) for fact in facts)


def test_the_meter_of_nodes_needs_no_field() -> None:
    spec = settle(an_object("Meter", name="nodes", spec={}))["spec"]

    assert spec == {"version": "v1", "action": "Deny", "failurePolicy": "Fail", "namespaceSelector": {}}


@pytest.mark.parametrize(
    ("meter", "facts"),
    [
        (a_meter(), ["spec.namespaceSelector", "all namespaces"]),
        (a_meter("deployments.v1.apps", action="Warn"), ["metadata.name", '"v1.apps"']),
        (a_meter("pods.core", action="Warn"), ["metadata.name", '"core"']),
        (a_meter(action="Warn"), []),
        (a_meter(failurePolicy="Ignore"), []),
        (a_meter(namespaceSelector=OPT_IN), []),
    ],
)
def test_likely_mistakes_get_a_warning(meter: Object, facts: list[str]) -> None:
    warnings = METER.warnings(settle(meter), None)

    assert len(warnings) == (1 if facts else 0)
    assert all(mentions(warning, *facts) for warning in warnings)


@pytest.mark.parametrize(
    ("reasons", "column", "message"),
    [
        (["Skipped"], "1/1 (1 skipped)", "nothing is metered: it is absent"),
        (["Skipped", "Charged"], "2/2 (1 skipped)", "all reporting clusters are ready"),
    ],
)
def test_a_meter_that_is_skipped_says_so(reasons: list[str], column: str, message: str) -> None:
    meter = settle(a_meter())
    ready = {"type": "Ready", "status": "True", "message": "it is absent"}
    reports = [ClusterReport(reason, {"conditions": [ready | {"reason": reason}]}) for reason in reasons]
    meter["metadata"].pop("generation", None)

    meter["status"] = meter_status(meter, reports)

    assert METER.columns[1].cell(meter, Header()) == column
    assert meter["status"]["conditions"][0]["message"] == message


def test_ready_has_the_oldest_generation_and_changes_its_time_only_with_its_status() -> None:
    meter = settle(a_meter())

    def report(*clusters: tuple[int, str]) -> tuple[object, ...]:
        reports = [ClusterReport(time, an_entry(since=time, observedGeneration=number)) for number, time in clusters]
        meter["status"] = meter_status(meter, reports)
        (ready,) = meter["status"]["conditions"]
        assert meter["status"]["observedGeneration"] == ready["observedGeneration"]
        return ready["status"], ready["observedGeneration"], ready["lastTransitionTime"]

    early = "2998-01-01T00:00:00Z"
    late = "2999-01-01T00:00:00Z"
    assert report((3, early)) == ("True", 3, early)
    assert report((3, early), (2, late)) == ("True", 2, early)


@pytest.mark.parametrize(
    ("entry", "is_hub", "ready", "generation"),
    [
        pytest.param(an_entry("NoHeartbeat", observedGeneration=1), False, "True", 2, id="a silent member"),
        pytest.param(an_entry("NoHeartbeat", observedGeneration=1), True, "Unknown", 1, id="a silent hub"),
        pytest.param(an_entry("NoHeartbeat", name="services"), False, "True", 2, id="silent before the Meter existed"),
        pytest.param(an_entry("NotWatching", observedGeneration=1), False, "False", 2, id="silent for a reason"),
        pytest.param(an_entry(name="services"), False, "False", 0, id="has not seen the Meter yet"),
        pytest.param(an_entry(uid="old", observedGeneration=2), False, "False", 0, id="knows an earlier Meter"),
    ],
)
def test_a_meter_waits_for_all_clusters_but_silent_members(entry, is_hub, ready, generation) -> None:
    meter = a_meter()
    west = a_metered_cluster("west", entry)
    west["status"]["clusterUID"] = "hub" if is_hub else "member"
    clusters = [a_metered_cluster("east", an_entry(observedGeneration=2)), west, a_metered_cluster("not-joined")]

    (condition,) = meter_status(meter, reports_for(meter, clusters, "hub"))["conditions"]

    assert (condition["status"], condition["observedGeneration"]) == (ready, generation)
    assert "west" in condition["message"]


@pytest.mark.parametrize("ref", [{"resource": "pods"}, {"cluster": "east"}, {"cluster": "east", "resource": "a/b"}])
def test_a_metered_claim_names_a_cluster_and_a_resource(ref: Object) -> None:
    claim = a_metered_claim()
    claim["spec"]["objectRef"] = ref

    (found,) = faults(claim)

    assert found.startswith("spec.objectRef.")
