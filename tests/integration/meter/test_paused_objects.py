"""A Meter's `pausedIf` stops an object's spending, but not its charge."""

from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.meter.pods import create, states
from tests.helpers.objects.builders import a_core
from tests.helpers.waiting import until

GPU = "requests.nvidia.com/gpu"


async def set_budget(metered: MeteredCluster, team: str, hours: str) -> None:
    patch = {"spec": {"budget": {"metrics": {GPU: hours}}}}
    answer = await metered.api.patch("Quota", team, "quota", patch)
    assert answer.status == 200, answer


async def test_a_paused_object_keeps_its_charge_and_cannot_resume(metered: MeteredCluster) -> None:
    team = await metered.namespace({GPU: "1"})
    await metered.start_meter()
    await metered.enforce("configmaps", charges=[{"metrics": f"{{'{GPU}': 1}}"}], pausedIf="object.type == 'paused'")

    async def change_type(new: str) -> int:
        path = f"/api/v1/namespaces/{team}/configmaps/cluster"
        return (await metered.kube.request("PATCH", path, {"type": new})).status

    async def is_running() -> bool:
        return await states(metered, team) == {"cluster": "Running"}

    async def is_paused() -> bool:
        return await states(metered, team) == {"cluster": "Pending"}

    await create(metered, a_core("ConfigMap", "cluster", team, type="awake"))
    await until(is_running)
    await set_budget(metered, team, "1n")
    assert await change_type("paused") == 200
    await until(is_paused)
    assert await metered.used(team) == {GPU: "1"}
    assert await change_type("awake") == 403

    await set_budget(metered, team, "100")
    assert await change_type("awake") == 200
    await until(is_running)
