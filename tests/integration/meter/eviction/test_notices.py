"""When the notice before an eviction begins, what cancels or restarts it, and who sees it."""

import asyncio
from datetime import timedelta

import pytest

from apis.meta.types.times import format_rfc3339
from quotaapi.console.plugin.output.view import View
from quotaapi.console.plugin.quotas import overview
from quotaapi.kube.keys import Key
from quotaapi.kube.kube_api import KubeResponse
from quotaapi.meter.eviction import pod_api
from tests.helpers.meter.spent_budget import CPU, GRACE, Relief, Scene, grant, replace_pod
from tests.helpers.objects.builders import a_claim, a_correction
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until


async def correct(scene: Scene) -> None:
    today = scene.meter.clock.now.date().isoformat()
    await scene.api.have(a_correction(scene.team, scene.team, today, {CPU: "-5"}))


async def raise_budget(scene: Scene) -> None:
    await scene.change_quota(budget={"metrics": {CPU: "15"}})


@pytest.mark.parametrize("relief", [grant, correct, raise_budget])
async def test_more_budget_cancels_the_notice(scene: Scene, relief: Relief) -> None:
    await scene.meter.run_for(GRACE - 1)

    await relief(scene)
    await scene.assert_spared(100)

    # Lowering the budget again gives a new, full notice.
    await scene.change_quota(budget={"metrics": {CPU: "1"}})
    await scene.assert_evicted_after_full_notice()
    assert await scene.events(pod_api.NOTICE) == ["web", "web"]


async def test_a_renewal_cancels_the_notice_even_if_the_budget_is_spent_again_at_once(scene: Scene) -> None:
    await scene.change_quota(budget={"metrics": {CPU: "0.1"}})
    scene.meter.pass_time(12 * 3600 - 250)
    await scene.meter.run_for(200)

    scene.meter.pass_time(100)

    await scene.assert_evicted_after_full_notice()


async def test_a_shorter_grace_period_does_not_shorten_a_notice(scene: Scene) -> None:
    await scene.change_quota(budget={"gracePeriod": "10m"})
    await scene.meter.run_for(0)

    await scene.change_quota(budget={"gracePeriod": "5m"})

    await scene.assert_evicted_after_full_notice(600)


async def test_the_notice_begins_only_when_its_event_is_stored(scene: Scene) -> None:
    scene.meter.cluster.refusals["events"] = KubeResponse(403, {})
    await scene.assert_spared()

    scene.meter.cluster.refusals = {}
    await scene.assert_evicted_after_full_notice()


async def test_a_short_outage_does_not_restart_the_notice(scene: Scene) -> None:
    await scene.meter.run_for(0)
    scene.meter.server.is_down = True
    await scene.meter.run_for(100)
    scene.meter.server.is_down = False

    await scene.assert_evicted_after_full_notice(GRACE - 100)


@pytest.mark.parametrize("has_restarted", [True, False])
async def test_a_meter_that_was_down_or_frozen_gives_a_full_notice(scene: Scene, has_restarted: bool) -> None:
    await scene.meter.run_for(GRACE - 1)

    if has_restarted:
        scene.meter.restart()
    scene.meter.pass_time(10 if has_restarted else 121)

    await scene.assert_evicted_after_full_notice()


async def test_a_pod_that_reuses_a_name_gets_its_own_notice(scene: Scene) -> None:
    await scene.meter.run_for(GRACE - 1)
    pods = scene.meter.service.inventories["pods"].objects
    key = Key(scene.team, "web")
    before = pods.values[key].version.uid

    await replace_pod(scene)
    await until(lambda: key in pods.values and pods.values[key].version.uid != before)

    await scene.assert_evicted_after_full_notice()


async def test_clients_and_prometheus_see_the_notice_until_it_is_cancelled(
    scene: Scene, server: ServerProcess, capsys: pytest.CaptureFixture[str]
) -> None:
    await scene.until_claim(lambda claim: claim["running"])
    end = scene.meter.clock.now + timedelta(seconds=GRACE)

    await scene.meter.run_for(0)
    await scene.until_claim(lambda claim: claim["shown"])

    assert await scene.shown() == await scene.shown("AppliedQuota") == [("web", end)]
    exposed = (await asyncio.to_thread(server.request, "GET", "/metrics")).text.splitlines()
    pending = [line for line in exposed if line.startswith("quotaapi_quota_pending_evictions{")]
    assert [(scene.team in line, float(line.split()[-1])) for line in pending] == [(True, 1)]

    await overview.show(scene.session, View(), None)
    assert capsys.readouterr().out.splitlines()[-1].split()[:2] == [scene.team, "web"]

    # Even a replica that has given no notice itself withdraws it.
    scene.meter.restart()
    await grant(scene)
    await scene.meter.run_for(0)
    await scene.until_claim(lambda claim: not claim["shown"])

    assert await scene.shown() == []
    await until(lambda: scene.events(pod_api.CANCELLED))


async def test_a_second_notice_does_not_promise_more_time_than_the_first(scene: Scene) -> None:
    await scene.until_claim(lambda claim: claim["running"])
    end = format_rfc3339(scene.meter.clock.now + timedelta(seconds=GRACE))
    await scene.meter.run_for(0)
    await scene.until_claim(lambda claim: claim["shown"])

    # A new replica can't tell whether the one that gave the first notice is still running.
    scene.meter.restart()
    scene.meter.pass_time(100)
    await scene.meter.run_for(0)

    listed = await scene.metered.kube.request("GET", f"/api/v1/namespaces/{scene.team}/events")
    notices = [event for event in listed.body["items"] if event["reason"] == pod_api.NOTICE]
    assert [end in notice["message"] for notice in notices] == [True, True]
    await scene.assert_evicted_after_full_notice()


async def test_a_namespace_on_a_later_page_of_the_report_gets_a_notice(scene: Scene) -> None:
    first = "a-first-page"
    names = {"key": "kubernetes.io/metadata.name", "operator": "In", "values": [first, scene.team]}
    await scene.api.have(a_claim(metrics={"pods": "1"}, namespace=first, binding=None))
    await scene.change_quota(namespaceSelector={"matchLabels": None, "matchExpressions": [names]})
    await until(lambda: scene.api.items("QuotaUsage", first))
    scene.meter.server.report_rows = 1

    await scene.assert_evicted_after_full_notice()
