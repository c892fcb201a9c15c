"""Creates pods in a `MeteredCluster`, and reads whether they count as pending or running."""

from tests.helpers.clients.api import Answer, Object
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.objects.builders import a_pod

STARTED = {"status": {"phase": "Running", "startTime": "2030-01-01T00:00:00Z"}}
GATES = [{"name": "example.com/queue"}]


async def create(metered: MeteredCluster, obj: Object) -> Answer:
    path = f"/api/v1/namespaces/{obj['metadata']['namespace']}/{obj['kind'].lower()}s"
    return await metered.kube.request("POST", path, obj)


def pod(name: str, team: str, cpu: str = "1", **spec: object) -> Object:
    obj = a_pod(name, team, {"cpu": cpu})
    return obj | {"spec": obj["spec"] | spec}


async def states(metered: MeteredCluster, team: str) -> dict[str, str]:
    answer = await metered.api.request("GET", f"namespaces/{team}/quotas/quota/usage?groupBy=object")
    objects = [row["object"] for row in answer.body["items"][0]["rows"]]
    return {obj["objectRef"]["name"]: obj["state"] for obj in objects}
