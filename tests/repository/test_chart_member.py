"""What the Helm chart renders for a member, and for a hub without a meter."""

import pytest

from quotaapi.cli.register.chart import OWNER
from tests.helpers.facts import mentions
from tests.helpers.server.chart import TRIAL, Object, helm, rendered

HUB = {"url": "https://hub.example.com:7443/prefix", "kubeconfig": "first"}
MEMBER: Object = {
    "hub": HUB,
    "meter": {"cluster": "east", "evict": True, "kueue": True},
    "monitoring": {"enabled": True},
}


def test_a_member_runs_only_the_meter_with_all_its_features() -> None:
    objects = rendered(MEMBER)

    workloads = {name for kind, name in objects if kind in ("Deployment", "StatefulSet", "Job", "CronJob")}
    assert workloads == {"quotaapi-meter"}
    assert {name for kind, name in objects if kind in ("ServiceAccount", "ServiceMonitor")} == {"quotaapi-meter"}
    assert {"ValidatingAdmissionPolicy", "MutatingWebhookConfiguration"} <= {kind for kind, _ in objects}
    roles = {(obj["roleRef"]["kind"], obj["roleRef"]["name"]) for obj in objects.values() if "roleRef" in obj}
    assert ("ClusterRole", "quotaapi:meter-eviction") in roles
    assert roles <= objects.keys()
    assert [group["name"] for group in objects["PrometheusRule", "quotaapi"]["spec"]["groups"]] == ["quotaapi-meter"]
    egress = objects["NetworkPolicy", "quotaapi-meter"]["spec"]["egress"]
    assert 7443 in [port["port"] for rule in egress for port in rule["ports"]]


def test_a_member_lacks_the_role_that_makes_register_refuse() -> None:
    assert ("ClusterRole", OWNER) in rendered({})
    assert ("ClusterRole", OWNER) not in rendered(MEMBER)


def test_a_new_credential_replaces_the_pods() -> None:
    first, second = (
        rendered(MEMBER | {"hub": HUB | {"kubeconfig": text}})["Deployment", "quotaapi-meter"]["spec"]["template"]
        for text in ("first", "second")
    )
    assert first != second


@pytest.mark.parametrize(
    ("values", "named"),
    [
        ({"hub": {"url": HUB["url"]}}, "hub.kubeconfigSecret"),
        ({"hub": HUB | {"kubeconfigSecret": "mine"}}, "hub.kubeconfigSecret"),
        ({"hub": {"kubeconfigSecret": "mine"}}, "hub.url"),
        ({"meter": {}}, "meter.cluster"),
        ({"meter": {"cluster": "east", "action": "Warn"}}, "meter.action"),
        ({"ui": {"enabled": True}}, "ui.enabled"),
    ],
)
def test_values_that_cannot_work_in_a_member_are_refused(values: Object, named: str) -> None:
    assert mentions(helm(MEMBER | values).stderr, named)


def test_a_hub_without_a_meter_installs_the_meters_but_no_cluster_of_its_own() -> None:
    objects = rendered({"meter": {"enabled": False}})

    arguments = objects["Job", "quotaapi-install-meters"]["spec"]["template"]["spec"]["containers"][0]["args"]
    assert "pods" in arguments
    assert not [argument for argument in arguments if argument.endswith("=local")]
    assert ("Deployment", "quotaapi-meter") not in objects


@pytest.mark.parametrize("values", [{}, MEMBER], ids=["hub", "member"])
@pytest.mark.parametrize("groups", [None, [], ["a: b", "123"]])
def test_only_the_reader_groups_are_bound(values: Object, groups: list[str] | None) -> None:
    objects = rendered(values if groups is None else values | {"readerGroups": groups})

    subjects = [subject for obj in objects.values() for subject in obj.get("subjects", ())]
    bound = [subject["name"] for subject in subjects if subject["kind"] == "Group"]
    assert bound == (["system:authenticated"] if groups is None else groups)


@pytest.mark.parametrize("values", [TRIAL, MEMBER], ids=["hub", "member"])
@pytest.mark.parametrize(
    "gke",
    [
        "--kube-version=v1.34.1-gke.1829001",
        # Argo CD passes the cluster's APIs, but only the numbers of its version.
        "--api-versions=networking.gke.io/v1",
        "--api-versions=nodemanagement.gke.io/v1alpha1",
    ],
)
def test_on_gke_the_readers_must_be_named(values: Object, gke: str) -> None:
    assert mentions(helm(values, gke).stderr, "GKE", "readerGroups")
    for groups in ([], ["staff"]):
        assert helm(values | {"readerGroups": groups}, gke).returncode == 0
