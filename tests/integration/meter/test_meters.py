"""Meters, and the claims that go with them, on a real server."""

from collections.abc import AsyncIterator

import pytest
import yaml

from tests.builders import (
    a_binding,
    a_meter,
    a_metered_claim,
    a_profile,
    a_quota,
    a_shoot,
    an_object,
)
from tests.documented import example
from tests.harness.api import Api, Object
from tests.harness.server import ServerProcess
from tests.waiting import until

LICENSES = "example.com/licenses"
CLAIM = "namespaces/garden-dev/quotaclaims/claim"
MERGE = {"Content-Type": "application/merge-patch+json"}

APPLY = {"Content-Type": "application/apply-patch+yaml"}


async def report(api: Api, cluster: str, ready: str | None, **entry: object) -> Object:
    """Applies a cluster's entry as its meter does, or withdraws it if `ready` is None. Returns the status."""
    condition = {
        "type": "Ready",
        "status": ready,
        "reason": "Reported",
        "message": "still listing",
        "lastTransitionTime": "2030-01-01T00:00:00Z",
    }
    entry = {"name": cluster, "observedGeneration": 1, "conditions": [condition], **entry}
    body = an_object("Meter", name="pods", status={"clusters": [entry] if ready else []})
    answer = await api.request(
        "PATCH", "meters/pods/status", body, headers=APPLY, params={"fieldManager": cluster}
    )
    assert answer.status == 200, answer
    status: Object = answer.body["status"]
    return status


@pytest.fixture(autouse=True)
async def _every_test_leaves_nothing(server: ServerProcess) -> AsyncIterator[None]:
    """Waits for what the controllers remove after the fixture `api` has deleted everything."""
    yield
    protected = ("quotaclaims", "crosssecretbindings", "quotas")
    await until(lambda: not any(names(server, plural) for plural in protected))


def names(server: ServerProcess, plural: str) -> list[str]:
    return [each["metadata"]["name"] for each in server.request("GET", plural).json()["items"]]


async def test_a_meter_is_ready_if_all_clusters_that_report_are(api: Api) -> None:
    created = await api.create(a_meter())
    first = await report(api, "east", "True")
    both = await report(api, "west", "False")
    withdrawn = await report(api, "west", None)

    assert created.body["status"]["conditions"][0]["reason"] == "NoCluster"
    assert first["conditions"][0]["status"] == "True"
    assert [each["name"] for each in both["clusters"]] == ["east", "west"]
    assert both["conditions"][0]["message"] == "not ready in 1 of 2: west: still listing"
    assert withdrawn == first


async def test_the_status_of_a_changed_meter_is_behind_until_every_cluster_follows(
    api: Api,
) -> None:
    """Helm and Flux wait while `status.observedGeneration` differs from `metadata.generation`."""
    await api.create(a_meter())
    for cluster in ("east", "west"):
        await report(api, cluster, "True")

    changed = await api.request("PATCH", "meters/pods", {"spec": {"action": "Warn"}}, headers=MERGE)
    one = await report(api, "east", "True", observedGeneration=2)
    both = await report(api, "west", "True", observedGeneration=2)

    assert changed.body["metadata"]["generation"] == 2
    assert [each["observedGeneration"] for each in (changed.body["status"], one, both)] == [1, 1, 2]


@pytest.mark.usefixtures("verified")
async def test_a_metered_claim_is_charged_and_grows_until_its_meter_is_deleted(
    api: Api, server: ServerProcess
) -> None:
    await api.have(a_quota(metrics={LICENSES: "5"}), a_binding(quotas=["quota"]))
    await api.have(a_meter(), a_metered_claim(), a_metered_claim("other"))
    await api.delete("QuotaClaim", "garden-dev", "claim")

    asked = await api.request("PATCH", CLAIM, {"spec": {"metrics": {LICENSES: 2}}}, headers=MERGE)
    patch = {"status": {"observed": {LICENSES: 7}}}
    await api.request("PATCH", f"{CLAIM}/status", patch, headers=MERGE)

    assert asked.body["status"]["charged"] == {LICENSES: "2"}
    assert await api.used("garden-trial", "quota") == {LICENSES: "8"}
    await api.request("DELETE", "meters/pods")
    await until(lambda: not names(server, "quotaclaims"))
    assert await api.used("garden-trial", "quota") == {LICENSES: "0"}
    assert "there is no Meter of this name" in (await api.create(a_metered_claim())).message


@pytest.mark.usefixtures("verified")
async def test_the_largest_amounts_add_up_in_ledgers_budgets_and_reports(api: Api) -> None:
    largest = 2**63 - 1
    limits = {"cost": "10", "requests.memory": "1Gi"}
    quota = a_quota(metrics=limits, scope="project")
    quota["spec"]["budget"] = {"metrics": limits}
    await api.have(quota, a_binding(quotas=["quota"]), a_meter())
    claims = "claim", "other", "third"
    await api.have(*map(a_metered_claim, claims))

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


async def test_a_deleted_shoot_returns_all_that_it_held_and_lets_its_binding_go(
    api: Api, server: ServerProcess
) -> None:
    await api.have(a_profile(), a_quota(), a_binding(quotas=["quota"]), a_meter())
    shoot = (await api.create(a_shoot())).body
    await api.have(a_metered_claim(shoot=shoot))
    ref = {key: shoot["metadata"][key] for key in ("namespace", "name", "uid")}
    await report(api, "west", "True")
    await report(api, "east", "False", shoot=ref)

    await api.delete("CrossSecretBinding", "garden-dev", "binding")
    await api.delete_object(shoot)

    await until(lambda: not names(server, "crosssecretbindings"))
    await until(lambda: "east" not in server.request("GET", "meters/pods").text)
    (meter,) = await api.items("Meter")
    assert meter["status"]["conditions"][0]["status"] == "True"


async def test_a_claim_for_an_earlier_shoot_of_the_same_name_is_refused(api: Api) -> None:
    await api.have(a_profile(), a_binding(), a_meter(), a_shoot())

    earlier = {"metadata": {"name": "shoot", "uid": "earlier"}}
    refused = await api.create(a_metered_claim(shoot=earlier))

    assert refused.status == 422
    assert "no Shoot of this name with the uid earlier" in refused.message


@pytest.mark.parametrize(
    ("metrics", "selects", "warns"),
    [
        ({"cpus": "1"}, {"team": "blue"}, True),
        ({"memory": "1Gi", "pods": "1"}, {"team": "blue"}, True),
        ({"cpu": "1", "requests.memory": "1Gi"}, {"team": "blue"}, False),
        ({"gpu": "1"}, {"team": "blue"}, False),
        ({"cpu": "1"}, None, False),
    ],
)
async def test_a_quota_that_only_seems_to_limit_pods_gets_a_warning(
    api: Api, metrics: dict[str, str], selects: dict[str, str] | None, warns: bool
) -> None:
    before = await api.create(a_quota(scope="project", metrics=metrics, selects=selects))
    meter = await api.create(a_meter(action="Observe"))
    after = await api.create(a_quota(name="b", scope="project", metrics=metrics, selects=selects))

    warned = ["use requests.cpu" in str(answer.warnings) for answer in (before, meter, after)]
    assert warned == [False, warns, warns]


@pytest.mark.parametrize(
    ("metrics", "warning"),
    [
        ("requests.cpu gpu", "use a name such as requests.nvidia.com/gpu"),
        ("nvidia.com/gpu", "to limit pods, use requests.nvidia.com/gpu"),
        ("limits.example.com/fpga", "to limit pods, use requests.example.com/fpga"),
        ("cost", "pods are free: put a price in spec.charges"),
        ("ray.io/storge", "did you mean ray.io/storage?"),
        ("count/raycluster.ray.io", "did you mean count/rayclusters.ray.io?"),
        ("count/jobs.batch", "create the Meter jobs.batch"),
        ("requests.storage", "create the Meter persistentvolumeclaims"),
        ("services.loadbalancers", "create the Meter services"),
        (f"pods limits.cpu gpu requests.nvidia.com/gpu ray.io/gpu count/pods {LICENSES}", ""),
    ],
)
async def test_a_metric_that_is_probably_not_the_intended_one_gets_a_warning(
    api: Api, metrics: str, warning: str
) -> None:
    charges = [{"metrics": "{'ray.io/gpu': 1, 'ray.io/storage': '1Gi'}"}]
    await api.have(a_meter(), a_meter("rayclusters.ray.io", charges=charges))
    limits = dict.fromkeys(metrics.split(), "1")

    created = await api.create(a_quota(scope="project", metrics=limits, selects={"team": "blue"}))

    on_names = [each for each in created.warnings if "spec.metrics: " in each]
    assert [warning in each for each in on_names] == [True] * bool(warning)


async def test_the_quota_of_the_guide_gets_no_warning(api: Api) -> None:
    await api.have(a_meter())

    created = await api.create(yaml.safe_load(example("docs/meter.md", "gpus")))

    assert (created.status, list(created.warnings)) == (201, [])


async def test_the_budget_for_pods_of_the_guide_gets_no_warning_about_metrics(api: Api) -> None:
    meter, quota = yaml.safe_load_all(example("docs/budgets.md", "pods"))
    await api.have(meter)

    created = await api.create(quota)

    assert created.status == 201
    assert all("no CloudProfile has" in warning for warning in created.warnings)


async def test_a_quota_for_pods_without_a_selector_gets_a_warning(api: Api) -> None:
    before = await api.create(a_quota(metrics={"requests.cpu": "1"}))
    await api.have(a_meter())
    after = await api.create(a_quota(name="b", metrics={"requests.cpu": "1"}))

    assert not before.warnings
    assert "create it with a selector" in str(after.warnings)


async def test_tables_show_the_clusters_of_a_meter_and_the_object_of_a_claim(api: Api) -> None:
    claim = a_metered_claim()
    claim["spec"]["objectRef"]["namespace"] = "shop"
    await api.have(a_binding(), a_meter(), claim)
    await report(api, "east", "True", objects=3, unpricedObjects=1)
    await report(api, "west", "True", objects=4, observedGeneration=0)
    accept = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}

    (of_meter,) = (await api.request("GET", "meters", headers=accept)).body["rows"]
    (of_claim,) = (await api.request("GET", CLAIM, headers=accept)).body["rows"]

    assert of_meter["cells"][:5] == ["pods", "Deny", "1/2", 7, 1]
    assert "pods/claim -n shop" in of_claim["cells"]
