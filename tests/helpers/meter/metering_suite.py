"""Tests of `quotaapi meter` as a process, between a cluster and a server.

They run against both the fake and the real kube-apiserver, so they use nothing but the two APIs.
"""

import asyncio
from collections import Counter

from quotaapi.meter.installation.configuration import CONFIGURATIONS, NAME
from tests.helpers.facts import mentions
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.meter.pods import STARTED, states
from tests.helpers.network.ports import reserved_port
from tests.helpers.waiting import until


class TestMetering:
    async def test_the_webhook_admits_exactly_what_fits(self, metered: MeteredCluster) -> None:
        team = await metered.namespace({"pods": "3", "requests.cpu": "10"})
        await metered.start_meter()
        await metered.enforce()

        large = await metered.create_pod("large", team, "11", dry_run=True)
        assert large.status == 403
        assert "is forbidden: exceeded quota: quota, requested: requests.cpu=11," in large.message
        assert mentions(large.message, "kubectl quota request")
        assert (await metered.create_pod("small", team, dry_run=True)).status == 201
        assert await metered.api.items("QuotaClaim", team) == []

        answers = await asyncio.gather(*(metered.create_pod(f"p{n}", team) for n in range(12)))

        assert Counter(answer.status for answer in answers) == {201: 3, 403: 9}
        assert await metered.used(team) == {"pods": "3", "requests.cpu": "3"}

    async def test_a_warning_is_recorded_once_and_a_dry_run_is_not(self, metered: MeteredCluster) -> None:
        team = await metered.namespace({"pods": "0"})
        await metered.start_meter()
        await metered.enforce(action="Warn")

        async def recorded() -> list[tuple[str, str, int]]:
            answer = await metered.api.request("GET", "refusals", params={"namespace": team})
            return [(row["workload"], row["action"], row["count"]) for row in answer.body["items"]]

        assert (await metered.create_pod("trial", team, dry_run=True)).status == 201
        assert (await metered.create_pod("web", team)).status == 201

        await until(recorded)
        assert await recorded() == [("Pod/web", "Warn", 1)]

    async def test_the_controller_keeps_usage_equal_to_what_exists(self, metered: MeteredCluster) -> None:
        team = await metered.namespace({"pods": "2", "requests.cpu": "10"})
        for name in ("done", "deleted", "missed"):
            assert (await metered.create_pod(name, team)).status == 201
        meter = await metered.start_meter("--reservation-timeout=1s")
        await metered.enforce()

        # What exists is charged, even beyond the limit.
        await metered.until_reason("Charged")
        await metered.until_used(team, {"pods": "3", "requests.cpu": "3"})
        assert (await metered.entry())["objects"] == 3

        await metered.patch_pod("done/status", team, {"status": {"phase": "Succeeded"}})
        await metered.until_used(team, {"pods": "2", "requests.cpu": "2"})
        await metered.delete_pod("deleted", team)
        await metered.until_used(team, {"pods": "1", "requests.cpu": "1"})

        meter.kill9()
        for name in ("done", "missed"):
            await metered.delete_pod(name, team)
        assert "failed calling webhook" in (await metered.create_pod("unchecked", team)).message
        await asyncio.to_thread(meter.start)
        await metered.until_no_claims(team)

    async def test_finished_pods_have_no_claims_whenever_they_finished(self, metered: MeteredCluster) -> None:
        team = await metered.namespace({"count/pods": "9"})
        assert (await metered.create_pod("early", team)).status == 201
        await metered.finish_pod("early", team)
        meter = await metered.start_meter("--reservation-timeout=1h")
        await metered.enforce()
        for name in ("watched", "missed"):
            assert (await metered.create_pod(name, team)).status == 201
            await metered.patch_pod(f"{name}/status", team, STARTED)

        async def has_released_watched() -> bool:
            return await states(metered, team) == {"missed": "Running"}

        await metered.finish_pod("watched", team, "Failed")
        await until(has_released_watched)

        meter.kill9()
        await metered.finish_pod("missed", team)
        await asyncio.to_thread(meter.start)
        await metered.until_no_claims(team)

    async def test_a_failed_create_reserves_quota_until_the_reservation_ends(self, metered: MeteredCluster) -> None:
        team = await metered.namespace({"pods": "1"})
        await metered.start_meter("--reservation-timeout=1s")
        await metered.enforce()
        path = f"{CONFIGURATIONS}/{NAME}"
        unreachable = (await metered.kube.request("GET", path)).body["webhooks"][0] | {
            "name": "veto.example.com",
            "clientConfig": {"url": f"https://127.0.0.1:{reserved_port(metered)}"},
        }
        veto = {"metadata": {"name": "veto"}, "webhooks": [unreachable]}

        async def is_vetoed() -> bool:
            return "veto" in (await metered.create_pod("web", team, dry_run=True)).message

        assert (await metered.kube.request("POST", CONFIGURATIONS, veto)).status == 201
        try:
            await until(is_vetoed)
            async with metered.api.watch("QuotaClaim", team) as events:
                assert (await metered.create_pod("web", team)).status == 500

                assert (await anext(events))["object"]["status"]["charged"]["pods"] == "1"
            await metered.until_no_claims(team)
        finally:
            await metered.kube.request("DELETE", f"{CONFIGURATIONS}/veto")

    async def test_no_quota_is_reserved_in_a_claim_that_only_the_finalizer_of_another_keeps(
        self, metered: MeteredCluster
    ) -> None:
        team = await metered.namespace({"pods": "1"})
        await metered.start_meter("--reservation-timeout=1s")
        await metered.enforce()
        assert (await metered.create_pod("web", team)).status == 201
        (claim,) = await metered.api.items("QuotaClaim", team)
        name = claim["metadata"]["name"]

        async def set_finalizers(*finalizers: str) -> None:
            patch = {"metadata": {"finalizers": finalizers}}
            assert (await metered.api.patch("QuotaClaim", team, name, patch)).status == 200

        async def is_terminating() -> bool:
            found = await metered.api.get("QuotaClaim", team, name)
            return "deletionTimestamp" in found.body["metadata"]

        await set_finalizers(*claim["metadata"]["finalizers"], "example.com/stay")
        await metered.delete_pod("web", team)
        await until(is_terminating)
        assert await metered.used(team) == {"pods": "0"}

        refused = await metered.create_pod("web", team)
        await set_finalizers()

        assert refused.status == 403
        assert mentions(refused.message, "exceeded quota:", "finalizers", "example.com/stay")
        assert (await metered.create_pod("web", team)).status == 201

    async def test_the_webhook_is_repaired_and_goes_with_the_last_meter(self, metered: MeteredCluster) -> None:
        team = await metered.namespace({"pods": "0"})
        path = f"{CONFIGURATIONS}/{NAME}"
        await metered.start_meter()
        await metered.enforce(action="Warn")

        async def warns() -> bool:
            answer = await metered.create_pod("web", team, dry_run=True)
            assert answer.status == 201, answer
            return "exceeded quota" in "".join(answer.warnings)

        async def is_installed() -> bool:
            return (await metered.kube.request("GET", path)).status == 200

        async def is_removed() -> bool:
            return not await is_installed()

        assert await warns()
        assert (await metered.kube.request("DELETE", path)).status == 200
        await until(is_installed)
        await until(warns)

        assert (await metered.api.request("DELETE", "meters/pods")).status == 200
        await until(is_removed)
