"""The meter evicts nothing if it lacks permission, is told not to, or may have outdated information."""

import pytest

from apis.garden.v1beta1.metering.meter_status import EMERGENCY_ANNOTATION
from quotaapi.meter.eviction import pod_api
from quotaapi.meter.installation.configuration import CONFIGURATIONS, NAME
from tests.helpers.meter.evicting_meter import SWITCH_PATH
from tests.helpers.meter.spent_budget import GRACE, Relief, Scene, gauge, grant, replace_pod
from tests.helpers.objects.builders import a_pod
from tests.helpers.waiting import until


async def only_warn(scene: Scene) -> None:
    await scene.change_quota(action="Warn")


async def lengthen_notice(scene: Scene) -> None:
    await scene.change_quota(budget={"gracePeriod": "1h"})


@pytest.mark.parametrize("change", [grant, only_warn, lengthen_notice])
async def test_a_change_after_the_round_has_read_the_budget_still_counts(scene: Scene, change: Relief) -> None:
    # Only the last check reads the emergency switch, just before it reads the budget.
    scene.meter.cluster.before[SWITCH_PATH] = lambda: change(scene)

    await scene.assert_spared(GRACE)

    assert not scene.meter.cluster.before


async def test_a_deleted_quota_evicts_nothing_while_a_finalizer_keeps_it(scene: Scene) -> None:
    """A department admin can add a finalizer without the verb evict."""

    async def set_finalizers(*names: str) -> None:
        patch = {"metadata": {"finalizers": list(names)}}
        answer = await scene.api.patch("Quota", scene.team, "quota", patch)
        assert answer.status == 200, answer

    await set_finalizers("example.com/keep")
    before = scene.meter.cluster.before
    before[SWITCH_PATH] = lambda: scene.api.delete("Quota", scene.team, "quota")

    try:
        await scene.assert_spared(GRACE)
        assert not before
        await until(lambda: not scene.meter.service.context.evicting_quotas())
    finally:
        await set_finalizers()


@pytest.mark.parametrize("right", ["eviction", "pods", "events"])
async def test_a_meter_without_the_right_neither_gives_notice_nor_evicts(scene: Scene, right: str) -> None:
    scene.meter.cluster.denied = {right}
    await scene.assert_spared()
    assert await scene.events(pod_api.NOTICE) == []

    scene.meter.cluster.denied = set()
    await scene.assert_evicted_after_full_notice()


async def test_the_meter_reports_whether_it_has_the_right(scene: Scene) -> None:
    async def reports(may_evict: bool) -> bool:
        entry = await scene.metered.entry()
        return bool(entry) and entry.get("mayEvict", False) == may_evict

    await scene.meter.run_for(0)
    await until(lambda: reports(True))
    scene.meter.cluster.denied = {"eviction"}
    await scene.meter.run_for(0)
    await until(lambda: reports(False))


async def test_nothing_is_evicted_under_a_quota_that_warns(scene: Scene) -> None:
    scene.meter.server.watches_flow.clear()
    await scene.change_quota(action="Warn")
    await scene.assert_spared()

    await scene.change_quota(action="Deny")
    await scene.assert_evicted_after_full_notice()


@pytest.mark.parametrize("obstacle", ["Warn", "Observe", "emergency"])
async def test_nothing_is_evicted_unless_the_meter_denies(scene: Scene, obstacle: str) -> None:
    service = scene.meter.service

    async def switch(action: str) -> None:
        service.set_emergency(action == "emergency")
        await scene.change_meter(action="Deny" if action == "emergency" else action)
        await until(lambda: service.inventories["pods"].config.action == action.replace("emergency", "Observe"))
        await scene.meter.until_cached(scene.team, "web")

    await scene.meter.run_for(GRACE - 1)
    await switch(obstacle)
    await scene.assert_spared()

    await switch("Deny")
    await scene.assert_evicted_after_full_notice()


async def test_nothing_is_evicted_while_the_server_is_unreachable(scene: Scene) -> None:
    await scene.meter.run_for(GRACE - 1)

    scene.meter.server.is_down = True
    await scene.assert_spared()
    assert gauge("unreadable_budgets") == 1

    scene.meter.server.is_down = False
    await scene.assert_evicted_after_full_notice()
    assert gauge("unreadable_budgets") == 0


async def test_nothing_is_evicted_if_the_last_read_of_the_budget_fails(scene: Scene) -> None:
    async def cut() -> None:
        scene.meter.server.is_down = True

    scene.meter.server.before["/appliedquotas"] = cut
    await scene.assert_spared(GRACE)

    scene.meter.server.is_down = False
    await scene.meter.run_for(0)
    assert scene.evicted == {"web"}


@pytest.mark.parametrize("skew_seconds", [61, -61])
async def test_nothing_is_evicted_while_the_clocks_disagree(scene: Scene, skew_seconds: int) -> None:
    scene.meter.skew_seconds = skew_seconds
    await scene.assert_spared()

    scene.meter.skew_seconds = 59
    await scene.assert_evicted_after_full_notice()


async def finish_pod(scene: Scene) -> None:
    await scene.metered.patch_pod("web", scene.team, {"status": {"phase": "Succeeded"}})


async def resize_pod(scene: Scene) -> None:
    spec = a_pod("web", scene.team, {"memory": "1Gi"})["spec"]
    await scene.metered.patch_pod("web", scene.team, {"spec": spec})


async def let_meter_warn(scene: Scene) -> None:
    await scene.change_meter(action="Warn")


async def remove_namespace(scene: Scene) -> None:
    await scene.metered.kube.request("DELETE", f"/api/v1/namespaces/{scene.team}")


async def turn_on_emergency_switch(scene: Scene) -> None:
    metadata = {"name": NAME, "annotations": {EMERGENCY_ANNOTATION: "true"}}
    await scene.metered.kube.request("POST", CONFIGURATIONS, {"metadata": metadata})


@pytest.mark.parametrize(
    "change", [replace_pod, finish_pod, resize_pod, let_meter_warn, remove_namespace, turn_on_emergency_switch]
)
async def test_a_replica_with_stale_caches_evicts_nothing(scene: Scene, change: Relief) -> None:
    await scene.meter.run_for(GRACE - 1)
    scene.meter.cluster.watches_flow.clear()
    scene.meter.server.watches_flow.clear()

    await change(scene)

    await scene.assert_spared(100)


async def test_a_replica_with_stale_caches_evicts_if_nothing_has_changed(scene: Scene) -> None:
    scene.meter.cluster.watches_flow.clear()
    scene.meter.server.watches_flow.clear()

    await scene.assert_evicted_after_full_notice()

    assert SWITCH_PATH in scene.meter.cluster.paths
