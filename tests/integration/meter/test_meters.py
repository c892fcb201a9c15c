"""Meters, and the claims that go with them, on a real server."""

import re
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import yaml

from apis.garden.v1beta1.common.fields import enforced_condition
from apis.garden.v1beta1.metering.claim_increase import FOR_SERVICE
from tests.helpers.clients.api import Api, Object
from tests.helpers.documented import example
from tests.helpers.facts import mentions
from tests.helpers.meter.cluster_reports import report_entries
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.objects.builders import (
    a_binding,
    a_claim,
    a_meter,
    a_metered_claim,
    a_metered_cluster,
    a_profile,
    a_quota,
    a_shoot,
)
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until

ROOT = Path(__file__).parents[3]
LICENSES = "example.com/licenses"
CLAIM = "namespaces/garden-dev/quotaclaims/claim"
MERGE = {"Content-Type": "application/merge-patch+json"}

APPLY = {"Content-Type": "application/apply-patch+yaml"}


async def report(api: Api, cluster: str, ready: str | None, **entry: object) -> Object:
    """Writes a cluster's entry, or withdraws it if `ready` is None. Returns the Meter's status."""
    condition = {
        "type": "Ready",
        "status": ready,
        "reason": "Reported",
        "message": "still listing",
        "lastTransitionTime": "2030-01-01T00:00:00Z",
    }
    entries = [{"name": "pods", "observedGeneration": 1, "conditions": [condition], **entry}] if ready else []
    return await report_entries(api, cluster, *entries)


@pytest.fixture(autouse=True)
async def _every_test_leaves_nothing(server: ServerProcess) -> AsyncIterator[None]:
    """Waits for what the controllers remove after the fixture `api` has deleted everything."""
    yield
    protected = ("quotaclaims", "crosssecretbindings", "quotas")
    await until(lambda: not any(names(server, plural) for plural in protected))


def names(server: ServerProcess, plural: str) -> list[str]:
    return [obj["metadata"]["name"] for obj in server.request("GET", plural).json()["items"]]


async def test_a_meter_is_ready_if_all_clusters_that_report_are(api: Api) -> None:
    created = await api.create(a_meter())
    first = await report(api, "east", "True")
    both = await report(api, "west", "False")
    withdrawn = await report(api, "west", None)

    assert created.body["status"]["conditions"][0]["reason"] == "NoCluster"
    assert first["conditions"][0]["status"] == "True"
    assert (both["readyClusters"], both["reportingClusters"]) == (1, 2)
    assert both["conditions"][0]["message"] == "cluster west: still listing"
    assert withdrawn == first


async def test_the_status_of_a_changed_meter_is_behind_until_every_cluster_follows(api: Api) -> None:
    """Helm and Flux wait while `status.observedGeneration` differs from `metadata.generation`."""
    await api.create(a_meter())
    for cluster in ("east", "west"):
        await report(api, cluster, "True")

    changed = await api.request("PATCH", "meters/pods", {"spec": {"action": "Warn"}}, headers=MERGE)
    one = await report(api, "east", "True", observedGeneration=2)
    both = await report(api, "west", "True", observedGeneration=2)

    assert changed.body["metadata"]["generation"] == 2
    assert [status["observedGeneration"] for status in (changed.body["status"], one, both)] == [1, 1, 2]


@pytest.mark.usefixtures("verified")
async def test_a_metered_claim_is_charged_and_grows_until_its_meter_is_deleted(api: Api, server: ServerProcess) -> None:
    await api.have(a_quota(metrics={LICENSES: "5"}), a_binding(quotas=["quota"]))
    await api.have(a_meter(), a_metered_cluster(), a_metered_claim(), a_metered_claim("other"))
    await api.delete("QuotaClaim", "garden-dev", "claim")

    asked = await api.request("PATCH", CLAIM, {"spec": {"metrics": {LICENSES: 2}}}, headers=MERGE)
    patch = {"status": {"observed": {LICENSES: 7}}}
    await api.request("PATCH", f"{CLAIM}/status", patch, headers=MERGE)

    assert asked.body["status"]["charged"] == {LICENSES: "2"}
    assert await api.used("garden-trial", "quota") == {LICENSES: "8"}
    await api.request("DELETE", "meters/pods")
    await until(lambda: not names(server, "quotaclaims"))
    assert await api.used("garden-trial", "quota") == {LICENSES: "0"}
    orphan = await api.create(a_metered_claim())
    assert orphan.causes == [("spec.objectRef.resource", "FieldValueNotFound")]


@pytest.mark.usefixtures("verified")
async def test_the_largest_amounts_add_up_in_ledgers_budgets_and_reports(api: Api) -> None:
    largest = 2**63 - 1
    limits = {"cost": "10", "requests.memory": "1Gi"}
    quota = a_quota(metrics=limits, scope="project")
    quota["spec"]["budget"] = {"metrics": limits}
    await api.have(quota, a_binding(quotas=["quota"]), a_meter())
    claims = "claim", "other", "third"
    await api.have(a_metered_cluster(), *map(a_metered_claim, claims))

    for name in claims:
        path = f"namespaces/garden-dev/quotaclaims/{name}/status"
        patch = {"status": {"observed": dict.fromkeys(limits, str(largest))}}
        assert (await api.request("PATCH", path, patch, headers=MERGE)).status == 200

    (applied,) = await api.items("AppliedQuota", "garden-dev")
    assert applied["status"]["used"] == dict.fromkeys(limits, str(3 * largest))
    table = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}
    for plural in ("quotas", "quotausages", "quotaclaims", "namespaces/garden-dev/appliedquotas"):
        assert (await api.request("GET", plural, headers=table)).status == 200
    assert (await api.request("GET", "namespaces/garden-trial/quotas/quota/usage")).status == 200
    more = await api.request("PATCH", CLAIM, {"spec": {"metrics": {"cost": 1}}}, headers=MERGE)
    assert more.status == 200


async def test_a_deleted_shoot_returns_all_its_quota_and_lets_its_binding_go(api: Api, server: ServerProcess) -> None:
    await api.have(a_profile(), a_quota(), a_binding(quotas=["quota"]), a_meter())
    shoot = (await api.create(a_shoot())).body
    ref = {key: shoot["metadata"][key] for key in ("namespace", "name")}
    await api.have(a_metered_cluster(shootRef=ref), a_metered_claim(shoot=shoot))
    await report(api, "west", "True")
    await report(api, "east", "False")

    await api.delete("CrossSecretBinding", "garden-dev", "binding")
    await api.delete_object(shoot)

    await until(lambda: not names(server, "crosssecretbindings"))
    await until(lambda: "east" not in server.request("GET", "meters/pods").text)
    (meter,) = await api.items("Meter")
    assert meter["status"]["conditions"][0]["status"] == "True"


async def test_a_deleted_binding_keeps_its_shoot_from_growing_but_admits_the_pods_inside(api: Api) -> None:
    volumes = "persistentvolumeclaims"
    await api.have(a_profile(), a_quota(metrics={"pods": "2"}), a_binding(quotas=["quota"]))
    await api.have(*map(a_meter, ("pods", "nodes", "services", volumes)))
    shoot = (await api.create(a_shoot("shoot", 1))).body
    await api.have(a_metered_cluster(shootRef={"namespace": "garden-dev", "name": "shoot"}))
    await api.delete("CrossSecretBinding", "garden-dev", "binding")

    def inside(name: str, resource: str, metric: str, amount: str = "1") -> Object:
        claim = a_metered_claim(name, resource=resource, shoot=shoot)
        claim["spec"]["metrics"] = {metric: amount}
        return claim

    ephemeral = inside("claim", volumes, "requests.storage", "1Gi")
    ephemeral["metadata"]["annotations"] = {FOR_SERVICE: "first"}
    for claim in (inside("web", "pods", "pods"), inside("worker", "nodes", "nodes.cpu"), ephemeral):
        assert (await api.create(claim)).status == 201
    too_many = await api.create(inside("many", "pods", "pods", "2"))
    assert too_many.causes == [("garden-trial/quota[pods]", "QuotaExceeded")]

    imitation = inside("imitation", "pods", "pods")
    del imitation["spec"]["objectRef"]["cluster"], imitation["metadata"]["finalizers"]
    expansion = {"metadata": {"annotations": {FOR_SERVICE: "second"}}, "spec": {"metrics": {"requests.storage": "2Gi"}}}
    larger = {"spec": a_shoot("shoot", 2)["spec"]}
    for refused in (
        await api.create(imitation),
        await api.create(inside("data", volumes, "requests.storage", "1Gi")),
        await api.create(inside("ingress", "services", "services.loadbalancers")),
        await api.request("PATCH", CLAIM, expansion, headers=MERGE),
        await api.request("PATCH", "namespaces/garden-dev/shoots/shoot", larger, headers=MERGE),
    ):
        assert refused.status == 403
        assert mentions(refused.message, "binding", "being deleted")


async def test_a_claim_for_an_earlier_shoot_of_the_same_name_is_refused(api: Api) -> None:
    await api.have(a_profile(), a_binding(), a_meter(), a_shoot())
    await api.have(a_metered_cluster(shootRef={"namespace": "garden-dev", "name": "shoot"}))

    earlier = {"metadata": {"name": "shoot", "uid": "earlier"}}
    refused = await api.create(a_metered_claim(shoot=earlier))

    assert refused.status == 422
    assert refused.causes == [("spec.shootRef", "FieldValueNotFound")]
    assert mentions(refused.message, "uid", "earlier")


async def warnings_of(api: Api, *metrics: str) -> list[str]:
    quota = a_quota(scope="project", metrics=dict.fromkeys(metrics, "5Gi"), selects={})
    created = await api.create(quota, dry_run=True)
    assert created.status == 201, created
    texts = (warning.removeprefix("299 - ").strip('"') for warning in created.warnings)
    return [text for text in texts if "Meter counts" in text or "enforced" in text]


async def test_cpu_beside_the_storage_of_a_resource_quota_is_said_to_limit_no_pod(api: Api) -> None:
    await api.have(a_meter(), a_meter("persistentvolumeclaims"))
    [without_profile] = await warnings_of(api, "cpu", "requests.storage")
    await api.have(a_profile())
    [with_profile] = await warnings_of(api, "cpu", "requests.storage")

    assert mentions(without_profile, "not enforced", "cpu", "requests.cpu")
    # Shoots can use the limit, so it is enforced, although perhaps not as intended.
    assert mentions(with_profile, "spec.metrics", "cpu", "requests.cpu")
    assert not mentions(with_profile, "not enforced")
    assert await warnings_of(api, "cpu", "requests.cpu") == []


async def test_a_quota_for_shoots_gets_no_advice_on_pods(api: Api) -> None:
    await api.have(a_profile())

    assert await warnings_of(api, "cpu", "memory", "gpu", "cost") == []


async def test_a_quota_for_kubevirt_gets_no_warning(api: Api) -> None:
    catalog = yaml.safe_load_all((ROOT / "hack/meter-catalog/kubevirt.yaml").read_text())
    await api.have(a_meter(), *(obj for obj in catalog if obj["kind"] == "Meter"))

    assert await warnings_of(api, "cpu", "memory", "gpu", "kubevirt.io/storage") == []


async def test_requests_that_a_meter_charges_through_pod_resources_get_no_warning(api: Api) -> None:
    before = await warnings_of(api, "requests.cpu")
    charges = [{"metrics": "podResources(object.spec.template.spec)"}]
    await api.have(a_meter("jobs.batch", charges=charges))

    assert mentions(str(before), "requests.cpu", "create", "Meter pods")
    assert await warnings_of(api, "requests.cpu") == []


@pytest.mark.parametrize(
    ("metrics", "advice"),
    [
        ("requests.cpu gpu", "requests.nvidia.com/gpu"),
        ("nvidia.com/gpu", "requests.nvidia.com/gpu"),
        ("limits.example.com/fpga", "requests.example.com/fpga"),
        ("cost", "kubectl edit meter pods"),
        ("ray.io/storge", "ray.io/storage"),
        ("count/raycluster.ray.io", "count/rayclusters.ray.io"),
        ("count/jobs.batch", "Meter jobs.batch"),
        ("requests.storage", "Meter persistentvolumeclaims"),
        ("services.loadbalancers", "Meter services"),
        (f"pods limits.cpu requests.nvidia.com/gpu ray.io/gpu count/pods {LICENSES}", ""),
    ],
)
async def test_a_metric_that_is_probably_not_the_intended_one_gets_a_warning(
    api: Api, metrics: str, advice: str
) -> None:
    charges = [{"metrics": "{'ray.io/gpu': 1, 'ray.io/storage': '1Gi'}"}]
    await api.have(a_meter(), a_meter("rayclusters.ray.io", charges=charges))

    found = await warnings_of(api, *metrics.split())

    assert mentions(str(found), advice) if advice else not found


async def test_the_quota_of_the_guide_gets_no_warning(api: Api) -> None:
    await api.have(a_meter())

    created = await api.create(yaml.safe_load(example("docs/tasks/quotas.md", "gpus")))

    assert (created.status, list(created.warnings)) == (201, [])


async def test_the_budget_for_pods_of_the_guide_gets_no_warning_about_shoots_or_meters(api: Api) -> None:
    meter, quota = yaml.safe_load_all(example("docs/tasks/budgets.md", "pods"))
    await api.have(meter)

    created = await api.create(quota)

    assert created.status == 201
    assert not re.search("CloudProfile|Shoot|Meter", str(created.warnings))


@pytest.mark.parametrize(
    ("metrics", "has_profile", "warns"),
    [("cpu requests.storage", True, True), ("cpu", False, True), ("cpu nodes.cpu", True, False)],
)
async def test_a_copied_resource_quota_is_told_that_it_needs_a_selector(
    api: Api, metrics: str, *, has_profile: bool, warns: bool
) -> None:
    await api.have(a_meter(), *([a_profile()] if has_profile else []))

    limits = dict.fromkeys(metrics.split(), "5Gi")

    created = await api.create(a_quota(scope="project", metrics=limits))

    assert ("spec.namespaceSelector: " in str(created.warnings)) is warns


@pytest.mark.parametrize(
    "quota",
    [
        a_quota(scope="secret", metrics={"cpu": "9", "disk.standard": "1Ti"}),
        a_quota(scope="secret", metrics={"cpu": "9"}),
        a_quota(scope="project", metrics={"cpu": "9", "disk.standard": "1Ti"}),
        a_quota(scope="project", metrics={"cpu": "9"}, days=14),
        a_quota(scope="shared", metrics={"cpu": "9", "shoots": "2"}, selects={"team": "a"}),
    ],
)
async def test_a_quota_for_shoots_gets_no_advice_about_pods_before_the_first_profile(api: Api, quota: Object) -> None:
    await api.have(a_meter())

    created = await api.create(quota)

    assert created.status == 201
    assert not created.warnings


async def test_a_quota_for_pods_without_a_selector_gets_a_warning(api: Api) -> None:
    before = await api.create(a_quota(scope="project", metrics={"requests.cpu": "1"}))
    await api.have(a_meter())
    after = await api.create(a_quota(name="b", metrics={"requests.cpu": "1"}))

    assert not before.warnings
    assert "spec.namespaceSelector: " in str(after.warnings)


@pytest.mark.slow
async def test_an_edit_of_a_meter_does_not_disturb_the_condition_enforced(api: Api, metered: MeteredCluster) -> None:
    async def condition() -> Object:
        return enforced_condition((await api.get("Quota", team, "quota")).body) or {}

    async def has_reason(reason: str) -> bool:
        return bool((await condition())["reason"] == reason)

    async def has_observed(generation: int) -> bool:
        return (await metered.entry()).get("observedGeneration") == generation

    team = await metered.namespace({"pods": "2"})
    await metered.start_meter("--reservation-timeout=2s")
    await metered.enforce()
    await until(lambda: has_reason("Metered"))
    before = (await api.get("Quota", team, "quota")).body

    patch = {"spec": {"charges": [{"metrics": "{'example.com/seats': 1}"}]}}
    edited = await api.request("PATCH", "meters/pods", patch, headers=MERGE)
    await until(lambda: has_observed(edited.body["metadata"]["generation"]))
    await metered.until_reason("Charged")

    # Even the resourceVersion is the same.
    assert (await api.get("Quota", team, "quota")).body == before


async def test_a_meter_reports_the_namespaces_that_it_excludes(metered: MeteredCluster) -> None:
    await metered.start_meter("--exclude-namespace=etcd")
    await metered.enforce()

    assert {"etcd", "kube-system"} <= set((await metered.entry())["excludedNamespaces"])


async def test_a_meter_that_overrides_the_action_says_so(metered: MeteredCluster) -> None:
    await metered.start_meter("--observe")
    await metered.api.have(a_meter(namespaceSelector={"matchLabels": {"selects": "nothing"}}))

    await metered.until_reason("Observing")


async def test_tables_show_the_clusters_of_a_meter_and_the_object_of_a_claim(api: Api) -> None:
    claim = a_claim(objectRef={"resource": "pods", "namespace": "shop", "name": "claim"})
    await api.have(a_binding(), a_meter(), claim)
    await report(api, "east", "True", objects=3, unpricedObjects=1)
    await report(api, "west", "True", objects=4, observedGeneration=0)
    accept = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}

    (of_meter,) = (await api.request("GET", "meters", headers=accept)).body["rows"]
    (of_claim,) = (await api.request("GET", CLAIM, headers=accept)).body["rows"]

    assert of_meter["cells"][:5] == ["pods", "Deny", "1/2", 7, 1]
    assert "pods/claim -n shop" in of_claim["cells"]
