"""Tests that nothing is billed that never ran.

They run against both the fake and the real kube-apiserver, so they use nothing but the two APIs.
"""

import asyncio
from collections import Counter

import aiohttp

from quotaapi.meter.installation.configuration import CONFIGURATIONS, NAME
from tests.helpers.clients.api import Object
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.meter.pods import GATES, STARTED, create, pod, states
from tests.helpers.network.ports import reserved_port
from tests.helpers.objects.builders import a_core
from tests.helpers.waiting import until


async def spent(metered: MeteredCluster, team: str) -> Object:
    path = f"namespaces/{team}/bills"
    [bill] = (await metered.api.request("GET", path, params={"from": "2000-01-01"})).body["items"]
    return dict(bill["total"]["spent"])


async def webhook_for_pods(metered: MeteredCluster) -> Object:
    webhooks = (await metered.kube.request("GET", f"{CONFIGURATIONS}/{NAME}")).body["webhooks"]
    return dict(next(webhook for webhook in webhooks if webhook["name"].startswith("pods.")))


async def forge_review(metered: MeteredCluster, obj: Object) -> None:
    """Calls the meter as somebody would who has read its webhook configuration."""
    url = (await webhook_for_pods(metered))["clientConfig"]["url"]
    resource = {"group": "", "version": "v1", "resource": "pods"}
    request = {"uid": "1", "resource": resource, "operation": "CREATE", "object": obj}
    review = {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request}
    async with aiohttp.request("POST", url, json=review, ssl=False) as response:
        assert (await response.json())["response"]["allowed"]


async def create_vetoed(metered: MeteredCluster, *pods: Object) -> None:
    """Sends pods that the meter admits, and that another webhook refuses."""
    unreachable = await webhook_for_pods(metered) | {
        "name": "veto.example.com",
        "clientConfig": {"url": f"https://127.0.0.1:{reserved_port(metered)}"},
    }
    veto = {"metadata": {"name": "veto"}, "webhooks": [unreachable]}

    async def is_vetoed() -> bool:
        team = pods[0]["metadata"]["namespace"]
        return "veto" in (await metered.create_pod("probe", team, dry_run=True)).message

    assert (await metered.kube.request("POST", CONFIGURATIONS, veto)).status == 201
    try:
        await until(is_vetoed)
        for vetoed in pods:
            assert "veto" in (await create(metered, vetoed)).message
    finally:
        await metered.kube.request("DELETE", f"{CONFIGURATIONS}/veto")


class TestBilling:
    async def test_only_what_was_seen_to_run_spends(self, metered: MeteredCluster) -> None:
        team = await metered.namespace({"pods": "10"})
        await metered.start_meter("--reservation-timeout=1h")
        await metered.enforce()
        await metered.enforce("persistentvolumeclaims")
        size = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        for obj in (
            pod("unscheduled", team, nodeSelector={"misspelt": "yes"}),
            pod("gated", team, schedulingGates=GATES),
            a_core("PersistentVolumeClaim", "unbound", team, spec=size),
        ):
            assert (await create(metered, obj)).status == 201
        of_cron_job = pod("nightly-29000000-abcde", team, "8")
        job = {"apiVersion": "batch/v1", "kind": "Job", "name": "nightly-29000000", "uid": "1"}
        of_cron_job["metadata"]["ownerReferences"] = [job | {"controller": True}]
        await create_vetoed(metered, pod("typo", team, "2Gi"), of_cron_job)
        await forge_review(metered, pod("forged", team) | STARTED)

        waiting = ("unscheduled", "unbound", "typo", "nightly-29000000-abcde", "forged")
        expected = dict.fromkeys(waiting, "Pending") | {"gated": "Inactive"}
        assert await states(metered, team) == expected
        assert await metered.used(team) == {"pods": "4"}
        assert await spent(metered, team) == {}

        async def becomes(state: Object, patch: Object) -> None:
            async def has_state() -> bool:
                return await states(metered, team) == expected | state

            assert (await metered.patch_pod("unscheduled/status", team, patch)).status == 200
            await until(has_state)

        del expected["unscheduled"]
        await becomes({"unscheduled": "Running"}, STARTED)
        await becomes({}, {"status": {"phase": "Succeeded"}})
        bill = await spent(metered, team)
        assert bill["requests.cpu"] == bill["pods"] == bill["count/pods"] != "0"
        assert "requests.storage" not in bill
        assert await spent(metered, team) == bill

    async def test_removing_the_last_gate_is_the_charged_update(self, metered: MeteredCluster) -> None:
        team = await metered.namespace({"requests.cpu": "2"})
        names = [f"p{n}" for n in range(12)]
        await metered.start_meter()
        await metered.enforce()
        for name in names:
            assert (await create(metered, pod(name, team, schedulingGates=GATES))).status == 201
        assert await metered.used(team) == {"requests.cpu": "0"}

        ungated = {"spec": {"schedulingGates": None}}
        answers = await asyncio.gather(*(metered.patch_pod(name, team, ungated) for name in names))

        assert Counter(answer.status for answer in answers) == {200: 2, 403: 10}
        assert all("exceeded quota" in answer.message for answer in answers if answer.status == 403)
        assert await metered.used(team) == {"requests.cpu": "2"}
        refused = {name for name, answer in zip(names, answers, strict=True) if answer.status == 403}

        async def refused_pods_have_events() -> bool:
            events = await metered.kube.request("GET", f"/api/v1/namespaces/{team}/events")
            reported = [event for event in events.body["items"] if event["reason"] == "ExceededQuota"]
            return {event["involvedObject"]["name"] for event in reported} == refused

        await until(refused_pods_have_events)
