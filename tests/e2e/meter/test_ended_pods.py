"""Pods that have ended keep no other pod out."""

import asyncio

import pytest

from tests.helpers.clients.api import Api, Object
from tests.helpers.kubernetes.metering import Metering, create_pod, pods_in
from tests.helpers.meter.pods import STARTED
from tests.helpers.objects.builders import a_pod
from tests.helpers.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(1800)]

MERGE = {"Content-Type": "application/merge-patch+json"}
WORKERS = 10


async def run_to_completion(api: Api, name: str, namespace: str, *stages: Object) -> None:
    answer = await create_pod(api, a_pod(name, namespace))
    assert answer.status == 201, answer
    for patch in (*stages, {"status": {"phase": "Succeeded"}}):
        answer = await api.request("PATCH", f"{pods_in(namespace)}/{name}/status", patch, headers=MERGE)
        assert answer.status == 200, answer


@pytest.mark.exhaustive
async def test_a_namespace_with_6000_finished_pods_admits_the_next(metering: Metering, api: Api) -> None:
    team = metering.team({"pods": "100"})
    (namespace,) = team.namespaces
    numbers = iter(range(6000))

    async def work() -> None:
        for number in numbers:
            await run_to_completion(api, f"done-{number}", namespace)

    await asyncio.gather(*(work() for _ in range(WORKERS)))
    metering.start("--reservation-timeout=5s")
    metering.enforce(team.meter())
    metering.wait_ready("pods")

    assert (await create_pod(api, a_pod("next", namespace))).status == 201
    assert len(team.claims()) == 1


@pytest.mark.exhaustive
async def test_no_step_of_a_pipeline_is_refused(metering: Metering, api: Api) -> None:
    team = metering.team({"pods": "1"}, namespaces=2)
    home = team.namespaces[0]
    meters = metering.start(replicas=2)
    metering.enforce(team.meter())

    async with api.watch("Quota", home) as events:
        for number in range(100):
            namespace = team.namespaces[number // 2 % 2]
            await run_to_completion(api, f"step-{number}", namespace, STARTED)
            # After a consistent list, kube-apiserver has sent the event. A meter that answers has then read it.
            await api.request("GET", pods_in(namespace), params={"fieldSelector": "status.phase=Running"})
            assert all(meter.is_ready() for meter in meters)
        assert (await create_pod(api, a_pod("last", home))).status == 201

        last_version = team.quota()["metadata"]["resourceVersion"]
        async with asyncio.timeout(60):
            async for event in events:
                assert event["object"]["status"]["used"]["pods"] in ("0", "1")
                if event["object"]["metadata"]["resourceVersion"] == last_version:
                    break

    assert (await create_pod(api, a_pod("one-too-many", home))).status == 403

    async def recorded() -> list[tuple[str, int]]:
        answer = await api.request("GET", f"namespaces/{home}/quotas/{team.name}/refusals")
        return [(row["workload"], row["count"]) for row in answer.body["items"]]

    await until(recorded)
    assert await recorded() == [("Pod/one-too-many", 1)]
