"""Verdicts that need no server. tests/integration/quotas/test_enforced.py has the others."""

from datetime import UTC, datetime, timedelta

import pytest

from admission.enforcement.condition import judge
from admission.enforcement.enforced_part import enforced_part
from admission.enforcement.meter_checks import named_clusters
from admission.enforcement.metering import Metering, MeterState, quota_key
from admission.enforcement.verdict import MAX_NAMED, Verdict, combined
from admission.enforcement.volume_checks import volume_metrics
from admission.quota.applied_quotas import applied_spec
from apis.garden.v1beta1.metering.meter import RESOURCE_CLAIMS
from apis.garden.v1beta1.metering.meter_status import MAX_OVERDUE_QUOTAS
from apis.meta.types.times import format_rfc3339
from tests.helpers.extreme_times import EXTREME_TIMES
from tests.helpers.fakes.clock import NOW
from tests.helpers.fakes.meter_states import HUB_UID, a_meter_state, state_in
from tests.helpers.objects.admission_examples import record_of
from tests.helpers.objects.builders import a_core, a_metered_cluster, a_profile, a_quota, an_entry


def test_a_quota_is_not_said_to_be_enforced_while_the_namespaces_are_unknown() -> None:
    meter = a_meter_state()
    metering = Metering({"pods": meter}, has_profiles=False, now=NOW)
    quota = a_quota(scope="shared", metrics={"requests.cpu": "1"}, selects={})

    assert judge(quota, None, metering)[:2] == ("Unknown", "NamespacesUnknown")
    assert judge(quota, {"shop": a_core("Namespace", "shop")}, metering)[:2] == ("True", "Metered")


@pytest.mark.parametrize(
    ("name", "metric", "reason"),
    [
        ("'example.com/gpu.' + object.spec.priorityClassName", "example.com/gpu.high", "NamespacesNotMetered"),
        ("'example.com/gpu.' + object.spec.priorityClassName", "example.com/licenses", "NoMeterNeeded"),
        ("object.metadata.name + '/' + object.kind", "nvidia.com/gpu", "NothingCharges"),
        ("'count/' + object.kind", "count/secrets", "NoMeter"),
    ],
)
def test_a_computed_name_needs_a_metered_namespace_like_any_other(name: str, metric: str, reason: str) -> None:
    charges = [{"metrics": f"{{{name}: 1}}"}]
    selector = {"matchLabels": {"metered": "true"}}
    meter = state_in(a_metered_cluster("east", an_entry()), charges=charges, namespaceSelector=selector)
    metering = Metering({"pods": meter}, has_profiles=False, now=NOW)
    quota = a_quota(scope="shared", metrics={metric: "2"}, selects={})

    assert judge(quota, {"shop": a_core("Namespace", "shop")}, metering).reason == reason


def test_only_clusters_other_than_shoots_can_exclude_a_namespace() -> None:
    east = a_metered_cluster("east", an_entry(excludedNamespaces=["etcd"]))
    shoot = {"namespace": "garden-dev", "name": "dev"}
    meter = state_in(east, a_metered_cluster("dev", an_entry(excludedNamespaces=["shop"]), shootRef=shoot))

    assert meter.excluded == {"etcd", "kube-system"}


@pytest.mark.parametrize(
    ("metrics", "status", "reason"),
    [
        *(
            ([metric], "False", "NothingCharges")
            for metric in ("gpu", "nvidia.com/gpu", "limits.nvidia.com/gpu", "cost")
        ),
        (["secrets"], "False", "NothingCharges"),
        (["configmaps"], "False", "NothingCharges"),
        ([], "False", "NoLimits"),
        (["example.com/licenses"], "True", "NoMeterNeeded"),
    ],
)
def test_a_quota_that_limits_nothing_is_not_enforced(metrics, status, reason) -> None:
    quota = a_quota(scope="shared", selects={})
    quota["spec"]["metrics"] = dict.fromkeys(metrics, "1")
    metering = Metering({}, has_profiles=False, now=NOW)

    assert judge(quota, {}, metering)[:2] == (status, reason)


@pytest.mark.parametrize("prefix", ["requests.", "limits."])
def test_a_limit_on_a_resource_in_the_domain_of_kubernetes_is_not_enforced(prefix: str) -> None:
    meters = {"pods": a_meter_state()}
    metering = Metering(meters, has_profiles=False, now=NOW)
    limits = {f"{prefix}kubernetes.io/batch-cpu": "1"}

    verdict = judge(a_quota(scope="shared", metrics=limits, selects={}), {}, metering)

    assert verdict[:2] == ("False", "NothingCharges")
    assert "use requests." not in verdict.message


@pytest.mark.parametrize("prefix", ["", "requests.", "limits."])
def test_a_limit_on_the_resource_name_of_a_device_class_is_not_enforced(prefix: str) -> None:
    meters = {"pods": a_meter_state()}
    metering = Metering(meters, has_profiles=False, now=NOW)
    metric = f"{prefix}deviceclass.resource.kubernetes.io/fpga"

    verdict = judge(a_quota(scope="shared", metrics={metric: "1"}, selects={}), {}, metering)

    assert verdict[:2] == ("False", "NothingCharges")
    assert "fpga.deviceclass.resource.k8s.io/devices" in verdict.message


@pytest.mark.parametrize(
    ("metric", "reason"), [("example.com/licenses", "QuotaOnlyWarns"), ("requests.cpu", "NoMeter")]
)
def test_a_quota_that_only_warns_is_not_enforced_and_still_names_other_faults(metric, reason) -> None:
    quota = a_quota(scope="shared", metrics={metric: "1"}, selects={})
    quota["spec"]["action"] = "Warn"
    metering = Metering({}, has_profiles=False, now=NOW)

    assert judge(quota, {}, metering)[:2] == ("False", reason)


@pytest.mark.parametrize(
    ("rights", "verdict"), [([True, True], ("True", "Metered")), ([True, False], ("False", "CannotEvict"))]
)
def test_a_budget_that_evicts_is_enforced_only_if_the_meter_of_every_cluster_may_evict(rights, verdict) -> None:
    clusters = {
        name: a_metered_cluster(name, an_entry(mayEvict=right)) for name, right in zip("ab", rights, strict=True)
    }
    meters = {"pods": state_in(*clusters.values())}
    metering = Metering(meters, has_profiles=False, now=NOW, clusters_under=lambda *_: clusters.keys())
    quota = a_quota(scope="shared", metrics={"requests.cpu": "1"}, selects={})
    quota["spec"]["budget"] = {"metrics": {"requests.cpu": "10"}}
    assert judge(quota, {}, metering).status == "True"

    quota["spec"]["budget"]["whenSpent"] = "Evict"

    assert judge(quota, {}, metering)[:2] == verdict


@pytest.mark.parametrize(
    ("overdue", "with_claims", "reason"),
    [
        (["sales"], {"west"}, "CannotEvict"),
        (["sales"], {"east"}, "Metered"),
        (["other"], {"west"}, "Metered"),
        ([f"other-{number}" for number in range(MAX_OVERDUE_QUOTAS)], {"west"}, "CannotEvict"),
    ],
)
def test_an_overdue_eviction_only_affects_its_own_quota(overdue, with_claims, reason) -> None:
    late = an_entry(mayEvict=True, overdueEvictions=[{"namespace": "platform", "name": name} for name in overdue])
    meters = {"pods": state_in(a_metered_cluster("east", an_entry(mayEvict=True)), a_metered_cluster("west", late))}
    metering = Metering(meters, has_profiles=False, now=NOW, clusters_under=lambda *_: with_claims)
    quota = a_quota(name="sales", namespace="platform", scope="shared", metrics={"requests.cpu": "1"}, selects={})
    quota["spec"]["budget"] = {"metrics": {"requests.cpu": "10"}, "whenSpent": "Evict"}

    assert judge(quota, {}, metering).reason == reason


@pytest.mark.parametrize(
    ("meter", "metrics", "namespaces", "limited"),
    [
        (a_meter_state(), ["requests.cpu", "count/secrets"], ["shop"], "requests.cpu"),
        (a_meter_state(), ["requests.cpu"], ["shop", "kube-system"], "requests.cpu"),
        (a_meter_state(), ["requests.cpu"], ["kube-system"], ""),
        (a_meter_state(), ["count/secrets"], ["shop"], ""),
        (a_meter_state(), ["requests.cpu"], ["shop"], ""),
        (a_meter_state("Warn"), ["requests.cpu"], ["shop"], ""),
        (a_meter_state("Warn"), ["requests.cpu", "example.com/licenses"], ["shop"], "example.com/licenses"),
        (a_meter_state(reason="EmergencySwitch"), ["requests.cpu"], ["shop"], ""),
    ],
)
def test_a_quota_is_partly_enforced_if_it_has_a_fault_and_still_refuses(meter, metrics, namespaces, limited) -> None:
    metering = Metering({"pods": meter}, has_profiles=False, now=NOW)
    quota = a_quota(scope="shared", metrics=dict.fromkeys(metrics, "1"), selects={})
    selected = {name: a_core("Namespace", name) for name in namespaces}

    def still_limited() -> list[str]:
        condition = enforced_part(quota, judge(quota, selected, metering), selected, metering)
        return [metric for metric in metrics if metric in condition["message"]] if condition else []

    assert still_limited() == limited.split()
    quota["spec"]["action"] = "Warn"
    assert not still_limited()


def test_a_meter_that_only_warns_does_not_hide_another_fault() -> None:
    meter = a_meter_state("Warn")
    metering = Metering({"pods": meter}, has_profiles=False, now=NOW)
    quota = a_quota(scope="shared", metrics={"requests.cpu": "1"}, selects={})

    assert judge(quota, {}, metering).reason == "OnlyWarns"
    assert judge(quota, {"kube-system": {}}, metering).reason == "NamespacesNotMetered"


@pytest.mark.parametrize(("scope", "reason"), [("shared", "ObjectsNotCounted"), ("project", "Metered")])
def test_a_refused_claim_only_concerns_another_namespace_under_a_shared_quota(scope: str, reason: str) -> None:
    meter = a_meter_state(reason="NotCharged", uncountedNamespaces=[{"name": "other"}])
    quota = a_quota(scope=scope, metrics={"requests.cpu": "1"}, selects={})
    applied = {"metadata": {"namespace": "shop"}, "spec": applied_spec(quota)}
    uncounted = {quota_key(quota): {"other"}}
    metering = Metering({"pods": meter}, has_profiles=False, now=NOW, uncounted_by_quota=uncounted)

    assert judge(applied, {"shop": a_core("Namespace", "shop")}, metering).reason == reason


@pytest.mark.parametrize(
    ("reason", "uncounted", "verdict"),
    [
        ("NotCharged", ["other"], ("True", "Metered")),
        ("NotCharged", ["other", "shop"], ("False", "ObjectsNotCounted")),
        ("NotCharged", [], ("False", "MeterNotReady")),
        ("WebhookNotInForce", ["other"], ("False", "MeterNotReady")),
    ],
)
def test_a_refused_claim_spares_the_namespaces_that_are_known_to_be_fine(reason, uncounted, verdict) -> None:
    listed = [{"name": name} for name in uncounted]
    meter = a_meter_state(reason=reason, uncountedNamespaces=listed)
    later = datetime(2026, 1, 2, tzinfo=UTC)
    metering = Metering({"pods": meter}, has_profiles=False, now=later)
    quota = a_quota(scope="shared", metrics={"requests.cpu": "1"}, selects={})

    assert judge(quota, {"shop": a_core("Namespace", "shop")}, metering)[:2] == verdict


@pytest.mark.parametrize(
    ("metric", "cluster_reports", "reason"),
    [
        ("requests.amd.com/gpu", "Charged", "OnlyWarns"),
        ("cost", "Charged", "OnlyWarns"),
        ("requests.cpu", "Charged", "Metered"),
        ("requests.amd.com/gpu", "Skipped", "Metered"),
    ],
)
def test_a_limit_on_gpus_depends_on_resource_claims_if_the_cluster_has_them(metric, cluster_reports, reason) -> None:
    cluster = a_metered_cluster("east", an_entry(), an_entry(cluster_reports, name=RESOURCE_CLAIMS))
    pods = state_in(cluster, prices=[{"metric": "requests.amd.com/gpu", "perHour": "1"}])
    devices = state_in(cluster, name=RESOURCE_CLAIMS, action="Warn")
    meters = {"pods": pods, RESOURCE_CLAIMS: devices}
    quota = a_quota(scope="shared", metrics={metric: "1"}, selects={})

    assert judge(quota, {}, Metering(meters, has_profiles=False, now=NOW)).reason == reason


@pytest.mark.parametrize(
    ("metric", "reason"),
    [("requests.amd.com/gpu", "NoMeter"), ("cost", "NoMeter"), ("requests.nvidia.com/gpu", "Metered")],
)
def test_gpus_with_a_device_class_need_the_meter_for_resource_claims(metric, reason) -> None:
    cluster = a_metered_cluster("east", an_entry(deviceClassMetrics=["requests.amd.com/gpu"]))
    pods = state_in(cluster, prices=[{"metric": "requests.amd.com/gpu", "perHour": "1"}])
    metering = Metering({"pods": pods}, has_profiles=False, now=NOW)

    assert judge(a_quota(scope="shared", metrics={metric: "1"}, selects={}), {}, metering).reason == reason


@pytest.mark.parametrize(
    ("reason", "action", "verdict"),
    [
        ("NoHeartbeat", "Deny", ("Unknown", "NoHeartbeat")),
        ("WebhookNotInForce", "Deny", ("False", "MeterNotReady")),
        ("EmergencySwitch", "Deny", ("False", "EmergencySwitch")),
        ("Observing", "Deny", ("False", "OnlyObserves")),
        ("Charged", "Warn", ("False", "OnlyWarns")),
        ("OnlyWarns", "Deny", ("False", "OnlyWarns")),
    ],
)
def test_a_members_trouble_only_affects_the_quotas_under_which_it_has_claims(reason, action, verdict) -> None:
    east = a_metered_cluster("east", an_entry())
    west = a_metered_cluster("west", an_entry(reason), action=action)
    quota = a_quota(scope="shared", metrics={"requests.cpu": "1"}, selects={})

    def judged(meter: MeterState, *with_claims: str) -> Verdict:
        now = datetime(2026, 1, 2, tzinfo=UTC)
        metering = Metering({"pods": meter}, has_profiles=False, now=now, clusters_under=lambda *_: set(with_claims))
        return judge(quota, {}, metering)

    spared = judged(state_in(east, west), "east")
    assert spared[:2] == ("True", "Metered")
    assert "west" in spared.message
    assert judged(state_in(east, west), "west")[:2] == verdict
    assert judged(state_in(west))[:2] == verdict
    west["status"]["clusterUID"] = HUB_UID
    assert judged(state_in(east, west), "east")[:2] == verdict


@pytest.mark.parametrize(
    ("pattern", "hint"),
    [
        ("count/kind{}s.example.com", "hack/meter-catalog"),
        ("requests.kubernetes.io/thing-{}", "remove this limit"),
        ("nvidia.com/card-{}", "use requests.nvidia.com/card-0"),
    ],
)
def test_fifteen_uncounted_metrics_get_each_hint_once_and_none_is_hidden(pattern: str, hint: str) -> None:
    quota = a_quota(scope="shared", metrics={pattern.format(number): "1" for number in range(15)}, selects={})

    message = judge(quota, {}, Metering({}, has_profiles=False, now=NOW)).message

    assert message.count(hint) == 1
    assert "and 5 more" in message


def test_a_condition_counts_the_problems_that_it_does_not_name() -> None:
    problems = [Verdict("False", "First", "a"), *[Verdict("Unknown", "Other", "b")] * (MAX_NAMED + 1)]

    assert combined(problems) == ("False", "First", f"a; {'b; ' * (MAX_NAMED - 1)}and 2 more")


@pytest.mark.parametrize(
    ("metric", "status", "advice"),
    [
        ("storage.standard", "True", []),
        ("storage.local", "True", []),
        ("storage.gp2", "False", ["storage.standard"]),
        ("storage.typo", "Unknown", ["storage.local", "storage.premium", "storage.standard"]),
    ],
)
def test_a_limit_on_volumes_must_name_a_class_of_some_profile(metric: str, status: str, advice: list[str]) -> None:
    machine = {"name": "small", "cpu": "2", "gpu": "0", "memory": "8Gi", "volumeType": "local", "volumeSize": "20Gi"}
    with_own_volumes = a_profile(name="openstack") | {
        "spec": {"openstack": {"constraints": {"machineTypes": [machine]}}}
    }
    volumes = volume_metrics(map(record_of, (a_profile(), with_own_volumes)))
    metering = Metering({}, has_profiles=True, now=NOW, volumes=lambda: volumes)

    verdict = judge(a_quota(scope="shared", metrics={metric: "1Ti"}, selects={}), {}, metering)

    assert verdict.status == status
    assert all(name in verdict.message for name in advice)


@pytest.mark.parametrize(("others", "status"), [(["standard", "premium"], "True"), (["standard"], "Unknown")])
def test_the_class_basic_is_only_harmless_beside_all_known_classes(others: list[str], status: str) -> None:
    metering = Metering({}, has_profiles=True, now=NOW, volumes=lambda: volume_metrics([record_of(a_profile())]))
    metrics = {f"disk.{name}": "1Ti" for name in ("basic", *others)}

    assert judge(a_quota(scope="shared", metrics=metrics, selects={}), {}, metering).status == status


def test_clusters_are_named_in_the_singular_or_the_plural() -> None:
    assert named_clusters({"east"}) == "the cluster east"
    assert named_clusters({"west", "east"}) == "the clusters east, west"


@pytest.mark.parametrize(
    ("metrics", "advice"), [(["pods", "requests.cpu"], "the Meter pods"), (["pods", "services"], "the Meters pods")]
)
def test_each_missing_meter_is_named_once(metrics: list[str], advice: str) -> None:
    quota = a_quota(scope="shared", metrics=dict.fromkeys(metrics, "1"), selects={})

    assert advice in judge(quota, {}, Metering({}, has_profiles=False, now=NOW)).message


@pytest.mark.parametrize("since", [*EXTREME_TIMES, format_rfc3339(NOW + timedelta(hours=1))])
@pytest.mark.parametrize("other_reason", ["Charged", "Charging"])
def test_a_time_far_from_the_present_gives_an_unready_member_no_grace_period(since: str, other_reason: str) -> None:
    east = a_metered_cluster("east", an_entry(other_reason, since=format_rfc3339(NOW)))
    meters = {"pods": state_in(east, a_metered_cluster("west", an_entry("Charging", since=since)))}
    metering = Metering(meters, has_profiles=False, now=NOW, clusters_under=lambda *_: {"east", "west"})
    quota = a_quota(scope="shared", metrics={"requests.cpu": "1"}, selects={})

    assert judge(quota, {}, metering)[:2] == ("False", "MeterNotReady")


@pytest.mark.parametrize("since", EXTREME_TIMES)
def test_a_member_with_an_extreme_time_is_only_named_by_quotas_without_usage_there(since: str) -> None:
    west = a_metered_cluster("west", an_entry("Charging", since=since))
    metering = Metering({"pods": state_in(a_metered_cluster("east", an_entry()), west)}, has_profiles=False, now=NOW)

    verdict = judge(a_quota(scope="shared", metrics={"requests.cpu": "1"}, selects={}), {}, metering)

    assert verdict.status == "True"
    assert "west" in verdict.message


def test_a_member_whose_clock_is_slightly_ahead_keeps_its_grace_period() -> None:
    ready = a_metered_cluster("east", an_entry())
    west = a_metered_cluster("west", an_entry("Charging", since=format_rfc3339(NOW + timedelta(seconds=30))))
    metering = Metering(
        {"pods": state_in(ready, west)}, has_profiles=False, now=NOW, clusters_under=lambda *_: {"west"}
    )
    quota = a_quota(scope="shared", metrics={"requests.cpu": "1"}, selects={})

    assert judge(quota, {}, metering).reason != "MeterNotReady"
