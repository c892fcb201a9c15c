"""A quota that limits a request or limit for CPU or memory refuses the new pods that omit it."""

import pytest

from apis.garden.v1beta1.common.omitted_resources import OMITTED
from apis.garden.v1beta1.metering.claim_increase import INCREASE
from tests.helpers.clients.api import Object
from tests.helpers.facts import mentions
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.meter.pods import GATES, create, pod
from tests.helpers.objects.builders import a_binding, a_core, a_metered_cluster, a_pod, a_profile, a_quota, a_shoot
from tests.helpers.waiting import until

REASON = "ResourceOmitted"


def with_sidecar(name: str, team: str, **spec: object) -> Object:
    """Returns a pod that requests a CPU in total, although its sidecar requests nothing."""
    return pod(name, team, initContainers=[{"name": "proxy", "image": "none", "restartPolicy": "Always"}], **spec)


async def refusals(metered: MeteredCluster, team: str) -> list[Object]:
    async def read() -> list[Object]:
        return (await metered.api.request("GET", "refusals", params={"namespace": team})).body["items"]

    await until(read)
    return await read()


async def test_a_new_pod_is_refused_and_the_refusal_is_reported(metered: MeteredCluster) -> None:
    team = await metered.namespace({"requests.cpu": "0", "requests.ephemeral-storage": "0"})
    await metered.start_meter()
    await metered.enforce()

    for spec in ({}, {"schedulingGates": GATES}):
        refused = await create(metered, with_sidecar("web", team, **spec))

        assert refused.status == 403
        assert "is forbidden: failed quota: quota: must specify requests.cpu for: proxy" in refused.message
        assert mentions(refused.message, f"{team}/quota", "LimitRange")
        # The pod also exceeds the limit, but a tool that waited for quota would wait forever.
        assert "exceeded quota" not in refused.message
    assert await metered.api.items("QuotaClaim", team) == []
    assert (await create(metered, pod("zero", team, "0"))).status == 201

    rows = await refusals(metered, team)
    assert {(row["workload"], row["action"], row["metric"], row["reason"]) for row in rows} == {
        ("Pod/web", "Deny", "requests.cpu", REASON)
    }
    assert not any(row.get("resolved") for row in rows)


async def test_a_refusal_is_resolved_once_the_quota_has_no_such_limit(metered: MeteredCluster) -> None:
    team = await metered.namespace({"limits.memory": "1Gi", "pods": "5"})
    await metered.start_meter()
    await metered.enforce()
    assert (await create(metered, pod("web", team))).status == 403
    assert "resolved" not in (await refusals(metered, team))[0]

    budget = {"period": "Once", "metrics": {"limits.memory": "1000Gi"}}
    spec = {"metrics": {"limits.memory": None}, "budget": budget}
    assert (await metered.api.patch("Quota", team, "quota", {"spec": spec})).status == 200

    async def is_resolved() -> bool:
        return (await refusals(metered, team))[0].get("resolved", False)

    await until(is_resolved)
    assert (await create(metered, pod("web", team))).status == 201


@pytest.mark.parametrize("warner", ["Meter", "quota"])
async def test_a_warning_admits_the_pod_and_is_counted_once(metered: MeteredCluster, warner: str) -> None:
    team = await metered.namespace({"requests.cpu": "10"})
    if warner == "quota":
        await metered.api.patch("Quota", team, "quota", {"spec": {"action": "Warn"}})
    await metered.start_meter()
    await metered.enforce(action="Warn" if warner == "Meter" else "Deny")

    admitted = await create(metered, with_sidecar("web", team))

    assert admitted.status == 201
    (warning,) = admitted.warnings
    assert mentions(warning, f"the {warner}'s action is Warn", "failed quota:", "requests.cpu for: proxy")
    await metered.until_used(team, {"requests.cpu": "1"})
    rows = await refusals(metered, team)
    assert [(row["workload"], row["action"], row["reason"], row["count"]) for row in rows] == [
        ("Pod/web", "Warn", REASON, 1)
    ]


async def test_a_pod_from_before_the_limit_is_counted_and_can_change(metered: MeteredCluster) -> None:
    team = await metered.namespace({"pods": "10"})
    assert (await create(metered, with_sidecar("unseen", team))).status == 201
    await metered.start_meter()
    await metered.enforce()
    assert (await create(metered, with_sidecar("queued", team, schedulingGates=GATES))).status == 201
    await metered.api.patch("Quota", team, "quota", {"spec": {"metrics": {"requests.cpu": "10"}}})
    await metered.until_used(team, {"pods": "1", "requests.cpu": "1"})

    assert (await metered.patch_pod("queued", team, {"spec": {"schedulingGates": None}})).status == 200
    resize = {"spec": {"containers": pod("unseen", team, "2")["spec"]["containers"]}}
    assert (await metered.patch_pod("unseen/resize", team, resize)).status == 200

    await metered.until_used(team, {"pods": "2", "requests.cpu": "3"})
    for name in ("queued", "unseen"):
        await metered.delete_pod(name, team)
    await metered.until_used(team, {"pods": "0", "requests.cpu": "0"})


async def test_each_pod_of_the_same_name_is_judged_on_its_own(metered: MeteredCluster) -> None:
    team = await metered.namespace({"pods": "10"})
    await metered.start_meter()
    await metered.enforce()
    assert (await create(metered, a_pod("web", team))).status == 201
    await metered.api.patch("Quota", team, "quota", {"spec": {"metrics": {"requests.cpu": "10"}}})

    # Both requests reuse the claim of the first pod. The fake cluster only notices the name after admission.
    assert (await create(metered, a_pod("web", team))).status == 403
    assert (await create(metered, pod("web", team))).status == 409


async def test_an_earlier_meter_can_reuse_the_claim_of_such_a_pod(metered: MeteredCluster) -> None:
    """It leaves the annotation as it is, and its own pod may have all requests."""
    team = await metered.namespace({"pods": "10"})
    await metered.start_meter()
    await metered.enforce()
    assert (await create(metered, a_pod("web", team))).status == 201
    await metered.api.patch("Quota", team, "quota", {"spec": {"metrics": {"requests.cpu": "10"}}})
    (claim,) = await metered.api.items("QuotaClaim", team)

    patch = {"metadata": {"annotations": {INCREASE: "next:requests.cpu"}}, "spec": {"metrics": {"requests.cpu": "1"}}}

    assert (await metered.api.patch("QuotaClaim", team, claim["metadata"]["name"], patch)).status == 200


async def test_the_quota_of_a_shoots_binding_refuses_a_pod_inside(metered: MeteredCluster) -> None:
    team = await metered.namespace({"pods": "10"})
    cluster = a_metered_cluster("inside", shootRef={"namespace": team, "name": "shoot"})
    await metered.kube.request("POST", "/api/v1/namespaces", a_core("Namespace", "kube-node-lease"))
    await metered.api.have(
        a_profile(), a_quota(metrics={"requests.cpu": "10"}), a_binding(namespace=team, quotas=["quota"])
    )
    await metered.api.have(a_shoot(namespace=team), cluster)
    await metered.start_meter("--cluster=inside")
    await metered.enforce()

    refused = await create(metered, with_sidecar("web", team))

    assert refused.status == 403
    assert mentions(refused.message, "failed quota:", "garden-trial/quota", "requests.cpu for: proxy")
    assert (await create(metered, pod("web", team))).status == 201


async def test_an_earlier_server_sees_no_difference_but_an_annotation(metered: MeteredCluster) -> None:
    """It would refuse an unknown field or metric, and ignores an unknown annotation."""
    team = await metered.namespace({"pods": "10"})
    await metered.start_meter()
    await metered.enforce()
    complete = pod("complete", team, resources={"requests": {"cpu": "1"}})
    for obj in (complete, with_sidecar("omitting", team)):
        assert (await create(metered, obj)).status == 201

    claims = {claim["spec"].pop("objectRef")["name"]: claim for claim in await metered.api.items("QuotaClaim", team)}

    assert claims["omitting"]["spec"] == claims["complete"]["spec"]
    ours, theirs = (set(claims[name]["metadata"]["annotations"]) for name in ("omitting", "complete"))
    assert ours ^ theirs == {OMITTED}
