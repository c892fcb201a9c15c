"""A meter's claims name the workload and the labels of their objects."""

from tests.builders import a_pod
from tests.harness.metered_cluster import MeteredCluster
from tests.waiting import until


async def test_groups_follow_owners_and_labels_whatever_tenants_write(
    metered: MeteredCluster,
) -> None:
    team = await metered.namespace({"requests.cpu": "10"})
    await metered.start_meter()
    await metered.enforce(labels=["example.com/team"])
    for name, kind, owner, labels in (
        ("web-1", "ReplicaSet", "web-5d4f", {"pod-template-hash": "5d4f", "example.com/team": "a"}),
        ("web-2", "ReplicaSet", "web-77c8", {"pod-template-hash": "77c8", "example.com/team": "b"}),
        ("odd", "K" * 999, "\x1b/" + "n" * 999, {"private": "yes"}),
    ):
        pod = a_pod(name, team, {"cpu": "1"})
        reference = {
            "apiVersion": "apps/v1",
            "kind": kind,
            "name": owner,
            "uid": name,
            "controller": True,
        }
        pod["metadata"] |= {"labels": labels, "ownerReferences": [reference]}
        answer = await metered.kube.request("POST", f"/api/v1/namespaces/{team}/pods", pod)
        assert answer.status == 201, answer

    async def counts(by: str) -> dict[str, int]:
        path = f"namespaces/{team}/quotas/quota/usage"
        asked = {"groupBy": by}
        report = (await metered.api.request("GET", path, params=asked)).body
        return {group["name"]: group["count"] for group in report["rows"]}

    async def is_relabelled() -> bool:
        return await counts("object-label:example.com/team") == {"": 2, "c": 1}

    for name, value in (("web-1", "c"), ("web-2", None)):
        patch = {"metadata": {"labels": {"example.com/team": value}}}
        assert (await metered.patch_pod(name, team, patch)).status == 200
    await until(is_relabelled)

    assert await counts("workload") == {
        f"{team}/Deployment/web": 2,
        f"{team}/{'K' * 63}/__{'n' * 251}": 1,
    }
    assert await counts("object-label:private") == await counts("creator") == {"": 3}
