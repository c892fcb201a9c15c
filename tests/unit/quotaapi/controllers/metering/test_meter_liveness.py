"""Outages on a fake clock: what the conditions say while they last, and what the bill says afterwards."""

from collections.abc import AsyncIterator
from contextlib import suppress
from datetime import timedelta
from functools import partial
from unittest.mock import patch

import pytest
import pytest_asyncio

from admission.enforcement.condition import judge
from admission.enforcement.heartbeats import Progress, Sender
from admission.quota.history.spending_history import KEPT_DAYS
from admission.quota.model.selection import Selectors
from apis.garden.storage_keys import GAPS, HEARTBEATS, RETIRED_HEARTBEATS, object_key
from apis.garden.v1beta1.metering.heartbeat import ALL_NAMESPACES, INTERVAL_SECONDS
from apis.garden.v1beta1.metering.meter_status import ready_condition
from apis.garden.v1beta1.metering.meteredcluster import entries_of
from apis.meta.errors import StatusError
from apis.meta.storage.transaction import NoSpace, Unavailable
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import DeleteOptions, WriteOptions
from quotaapi.cli.transfer.stores import is_exported
from quotaapi.controllers.billing.history_pruning import history_pruning
from quotaapi.controllers.metering.meter_liveness import meter_liveness
from quotaapi.controllers.metering.meter_summary import meter_summary
from quotaapi.quotaserver.heartbeat_store import HeartbeatCollector, HeartbeatStore
from tests.helpers.facts import mentions
from tests.helpers.in_process.controllers import reconcile_again, reconcile_all
from tests.helpers.in_process.registry_rig import USER
from tests.helpers.in_process.world import START, World, a_world
from tests.helpers.objects.builders import a_binding, a_meter, a_metered_cluster, a_profile, a_quota, a_shoot, an_entry
from tests.helpers.waiting import until

EAST = Sender("pods", "east")
SHOOT = Sender("pods", "dev", "garden-dev")
UP_TO_DATE = Progress()
HEALTHY = ("True", "True")
UNKNOWN = ("Unknown", "Unknown")


def a_gap(start_seconds: int, end_seconds: int | None = None, sender: Sender = EAST) -> Object:
    times = {"startTime": start_seconds, "endTime": end_seconds}
    return {
        "cluster": sender.cluster,
        "meters": [sender.meter],
        **({"namespace": sender.namespace} if sender.namespace else {}),
        **{name: format_rfc3339(START + timedelta(seconds=at)) for name, at in times.items() if at is not None},
    }


async def report(world: World, cluster: str = "east", reason: str = "Charged", **fields: object) -> None:
    """Writes a cluster's entry, or without a `reason` removes it, as uninstalling does."""
    entry = an_entry(reason, since=format_rfc3339(START), sendsHeartbeats=True) | fields
    status = {"status": {"meters": [entry] if reason else []}}
    await world.registry.served["meteredclusters"].patch(
        USER, "", cluster, lambda stored: stored | status, WriteOptions(), subresource="status"
    )


def store_of(world: World) -> HeartbeatStore:
    return HeartbeatStore(world.leader().transactor, world.registry.reader, lambda: world.now)


async def beat(world: World, sender: Sender = EAST, progress: Progress = UP_TO_DATE) -> None:
    cluster = world.registry.backend.records[object_key("meteredclusters", "", sender.cluster)].object()
    await store_of(world).renew(cluster, {sender: progress})


async def run(world: World, seconds: int, *senders: Sender, progress: Progress = UP_TO_DATE) -> None:
    """Lets time pass while the leader works, and while each of the senders tries to send its heartbeats."""
    for _ in range(seconds // INTERVAL_SECONDS):
        world.now += timedelta(seconds=INTERVAL_SECONDS)
        with suppress(Unavailable):
            for sender in senders:
                await beat(world, sender, progress)
            await reconcile_all(meter_liveness, world.leader())


async def stored_meter(world: World) -> Object:
    with suppress(StatusError):
        await reconcile_all(partial(meter_summary, namespaces=world.registry.sources.namespaces), world.leader())
    return (await world.registry.served["meters"].get("", "pods")).object()


async def reasons(world: World, other: str = "dev") -> list[str]:
    clusters = [(await world.registry.served["meteredclusters"].get("", name)).object() for name in ("east", other)]
    return [ready_condition(entry)["reason"] for cluster in clusters for entry in entries_of(cluster)]


async def ready_and_enforced(world: World) -> tuple[str, str]:
    quota = a_quota(scope="shared", metrics={"pods": "1"}, selects={})
    enforced = judge(quota, {}, await world.registry.sources.metered.metering())
    return ready_condition((await stored_meter(world))["status"])["status"], enforced.status


async def gaps(world: World, parameters: str = "", **scope: str) -> list[Object]:
    return list((await world.bill(parameters, **scope)).get("gaps", ()))


@pytest_asyncio.fixture
async def world() -> AsyncIterator[World]:
    async with a_world() as made:
        await made.have(
            a_meter(),
            a_metered_cluster(),
            a_quota(name="sales", namespace="platform", scope="shared", selects={"team": "shop"}),
        )
        await made.create_namespace("shop", "1", team="shop")
        await report(made)
        await beat(made)
        yield made


@pytest_asyncio.fixture
async def with_shoot(world: World) -> None:
    await world.create_namespace("garden-dev", "")
    await world.have(a_profile(), a_quota(), a_binding(quotas=["quota"]), a_shoot("dev"))
    await world.have(a_metered_cluster("dev", shootRef={"namespace": "garden-dev", "name": "dev"}))
    await report(world, "dev")
    await beat(world, SHOOT)


async def test_a_dead_meter_is_unknown_until_it_is_back_and_leaves_a_gap(world: World) -> None:
    await run(world, 90)
    assert await ready_and_enforced(world) == HEALTHY
    assert await gaps(world) == []

    for seconds in (15, 300):
        await run(world, seconds)
        assert await ready_and_enforced(world) == UNKNOWN
        assert await gaps(world) == [a_gap(0)]
    assert mentions((await world.usage())["warnings"][0], "east", format_rfc3339(START))
    metric, _ = HeartbeatCollector(world.registry.reader, lambda: world.now).collect()
    assert [sample.value for sample in metric.samples] == [405]

    await beat(world)
    await report(world)
    await run(world, 120, EAST)
    assert await ready_and_enforced(world) == HEALTHY
    for scope in ({}, {"within": "shop"}, {"quota": "platform/sales"}):
        bill = await world.bill(**scope)
        assert bill["gaps"] == [a_gap(0, 405)]
        assert mentions(" ".join(bill["warnings"]), "pods", "east", format_rfc3339(START), a_gap(0, 405)["endTime"])


async def test_a_stopped_etcd_leaves_a_gap(world: World) -> None:
    await world.registry.backend.go_down()
    await run(world, 120, EAST)
    world.registry.backend.come_up()
    await run(world, 30, EAST)

    assert await gaps(world) == [a_gap(0, 135)]


async def test_a_full_etcd_is_noticed_although_nothing_can_be_written(world: World) -> None:
    with patch.object(world.registry.backend, "write", side_effect=NoSpace):
        await run(world, 120, EAST)
        assert await gaps(world) == [a_gap(0)]
        assert (await ready_and_enforced(world))[1] == "Unknown"
    await beat(world)

    assert await gaps(world) == [a_gap(0, 120)]


async def test_a_restore_leaves_a_gap_that_begins_with_the_backup(world: World) -> None:
    backend = world.registry.backend
    await run(world, 60, EAST)
    backup = backend.revision
    await run(world, 600, EAST)
    await backend.restore(backup)
    await until(lambda: world.registry.reader.cached(HEARTBEATS) == [backend.records[EAST.key]])
    await beat(world)

    assert await gaps(world) == [a_gap(60, 660)]
    assert [is_exported(key) for key in backend.records if key.startswith((GAPS, HEARTBEATS))] == [True, True]


@pytest.mark.parametrize(
    "phases",
    [
        pytest.param([(3600, 2)], id="an idle hour"),
        pytest.param([(60, 2), (300, 1)], id="the loss of one replica"),
        pytest.param([(30, 3), (30, 1), (60, 0), (30, 2)], id="an upgrade with a minute of downtime"),
    ],
)
async def test_normal_operation_leaves_no_gap_and_does_not_touch_the_meter(world: World, phases) -> None:
    before = await stored_meter(world)
    for seconds, replicas in phases:
        commits = world.registry.backend.commits
        await run(world, seconds, *[EAST] * replicas)
        assert world.registry.backend.commits - commits <= seconds // INTERVAL_SECONDS

    assert await gaps(world) == []
    assert await stored_meter(world) == before


async def test_a_gap_is_only_on_the_bills_of_its_days_and_is_pruned_with_them(world: World) -> None:
    world.wait(days=1)
    await report(world, reason="")
    await run(world, 15)
    world.wait(days=5)
    days = [f"from=2026-01-{day}&to=2026-01-{day}" for day in (28, 29, 30, 31)]
    assert [len(await gaps(world, day)) for day in days] == [0, 1, 1, 0]

    pruning = history_pruning(world.leader())
    left = []
    for age in (KEPT_DAYS, KEPT_DAYS + 1, KEPT_DAYS + 2):
        world.now = START + timedelta(age)
        await reconcile_again(pruning, world.leader())
        left.append(
            sum(key.startswith((GAPS, HEARTBEATS, RETIRED_HEARTBEATS)) for key in world.registry.backend.records)
        )
    assert left == [2, 1, 0]


@pytest.mark.parametrize(
    ("entry", "reason", "gap_count"),
    [({}, "NoHeartbeat", 1), ({"sendsHeartbeats": False}, "Charged", 0), ({"reason": "WrongName"}, "WrongName", 0)],
)
async def test_an_entry_without_a_first_heartbeat(world: World, entry, reason, gap_count) -> None:
    await world.have(a_metered_cluster("west"))
    await report(world, "west", **entry)
    await run(world, 120, EAST)

    assert await reasons(world, "west") == ["Charged", reason]
    assert len(await gaps(world)) == gap_count


async def test_a_meter_that_cannot_watch_keeps_its_explanation(world: World) -> None:
    await report(world, reason="NotWatching")
    await run(world, 105)

    assert await ready_and_enforced(world) == ("False", "Unknown")
    assert await gaps(world) == [a_gap(0)]


@pytest.mark.parametrize("has_sent_heartbeats", [True, False])
async def test_a_shoot_with_a_refused_claim_keeps_its_explanation_and_has_a_gap(
    world: World, with_shoot, has_sent_heartbeats: bool
) -> None:
    if not has_sent_heartbeats:
        await store_of(world).forget(SHOOT)
    await report(world, "dev", "NotCharged")
    for _ in range(8):
        await run(world, 15, EAST)
        await beat(world, SHOOT, Progress(delays={ALL_NAMESPACES: 0}))

    assert await reasons(world) == ["Charged", "NotCharged"]
    assert await ready_and_enforced(world) == HEALTHY
    assert await gaps(world) == [a_gap(0 if has_sent_heartbeats else INTERVAL_SECONDS, sender=SHOOT)]


@pytest.mark.parametrize(("reason", "gap_count"), [("WebhookNotInForce", 1), ("Charging", 1), ("WrongName", 0)])
async def test_a_shoot_that_was_never_ready_owes_heartbeats_if_it_can_watch(
    world: World, with_shoot, reason: str, gap_count: int
) -> None:
    await store_of(world).forget(SHOOT)
    await report(world, "dev", reason)
    await run(world, 120, EAST)

    assert len(await gaps(world)) == gap_count


async def test_a_silent_shoot_only_affects_its_entry_and_its_project(world: World, with_shoot) -> None:
    await run(world, 300, EAST)

    assert await reasons(world) == ["Charged", "NoHeartbeat"]
    assert await ready_and_enforced(world) == HEALTHY
    for end in (None, 300):
        for scope in ({}, {"within": "garden-dev"}):
            assert await gaps(world, **scope) == [a_gap(0, end, SHOOT)]
        assert await gaps(world, within="shop") == []
        assert await gaps(world, quota="platform/sales") == []
        assert await gaps(world, "label=team=shop") == []
        await beat(world, SHOOT)


async def test_a_quotas_bill_only_names_shoots_if_it_covers_their_whole_project(world: World, with_shoot) -> None:
    await world.have(
        a_quota(name="other"), a_binding(name="other", quotas=["other"]), a_shoot("other", binding="other")
    )
    await world.relabel("garden-dev", team="shop")
    await run(world, 120, EAST)

    for end in (None, 120):
        gap = a_gap(0, end, SHOOT)
        assert await gaps(world, quota="platform/sales") == [gap]
        del gap["cluster"]
        for sponsor in ("garden-trial/quota", "garden-trial/other"):
            assert await gaps(world, quota=sponsor) == [gap]
        await beat(world, SHOOT)


async def test_removing_an_entry_before_its_silence_is_noticed_leaves_a_gap(world: World, with_shoot) -> None:
    world.wait(hours=1)
    for cluster in ("east", "dev"):
        await report(world, cluster, reason="")
    await run(world, 30)

    assert await gaps(world) == [a_gap(0, 3615), a_gap(0, 3615, SHOOT)]


async def test_hibernation_is_no_gap_but_a_meter_that_does_not_wake_up_is(world: World, with_shoot) -> None:
    async def hibernate(enabled: bool) -> None:
        def change(shoot: Object) -> Object:
            return shoot | {"spec": shoot["spec"] | {"hibernation": {"enabled": enabled}}}

        await world.registry.served["shoots"].patch(USER, "garden-dev", "dev", change, WriteOptions())

    await hibernate(True)
    await run(world, 300, EAST)
    assert await reasons(world) == ["Charged", "Hibernated"]
    assert await gaps(world) == []

    await hibernate(False)
    await run(world, 120, EAST)
    assert await gaps(world) == [a_gap(315, None, SHOOT)]


async def test_a_shoots_gap_stays_on_the_bill_of_a_team_that_its_project_has_left(world: World, with_shoot) -> None:
    await world.relabel("garden-dev", team="blue")
    await run(world, 120, EAST)
    await beat(world, SHOOT)
    world.wait(days=2)
    await world.relabel("garden-dev", team="red")

    assert a_gap(0, 120, SHOOT) in await gaps(world, "label=team=blue")


def a_gap_in(namespaces: list[str], start_seconds: int, end_seconds: int | None = None) -> Object:
    return a_gap(start_seconds, end_seconds) | {"affectedNamespaces": namespaces}


@pytest.mark.parametrize("is_watching", [True, False], ids=["failing writes", "a broken Meter"])
async def test_a_delay_is_only_on_the_reports_of_its_namespaces(world: World, is_watching: bool) -> None:
    await world.create_namespace("bystander", "1")
    await run(world, 120, EAST, progress=Progress(is_watching, {"shop": 0, "lab": 0}))

    assert await ready_and_enforced(world) == (HEALTHY if is_watching else UNKNOWN)
    (warning,) = (await world.usage(within="shop"))["warnings"]
    assert mentions(warning, "pods", "shop")
    assert "lab" not in warning
    assert not (await world.usage(within="bystander"))["warnings"]
    for end in (None, 120):
        assert await gaps(world) == [a_gap_in(["lab", "shop"], 0, end)]
        for scope in ({"within": "shop"}, {"quota": "platform/sales"}):
            assert await gaps(world, **scope) == [a_gap_in(["shop"], 0, end)]
        assert await gaps(world, within="bystander") == []
        _, delay = HeartbeatCollector(world.registry.reader, lambda: world.now).collect()
        assert [sample.value for sample in delay.samples] == [0 if end else 120]
        await beat(world)


@pytest.mark.parametrize("seconds", [0, 60, 600])
async def test_one_working_replica_is_enough(world: World, seconds: int) -> None:
    for _ in range(10):
        await run(world, 15, EAST, progress=Progress(False, {"shop": seconds}))
        await beat(world)

    assert await gaps(world) == []


async def test_a_gap_begins_when_the_watch_died_and_not_when_that_was_noticed(world: World) -> None:
    await run(world, 45, EAST)
    await run(world, 45, EAST, progress=Progress(False, {"shop": 60}))
    await run(world, 15, EAST)

    assert await gaps(world) == [a_gap_in(["shop"], 0, 105)]


async def test_short_troubles_of_different_kinds_add_up(world: World) -> None:
    await run(world, 30, EAST, progress=Progress(delays={"shop": 0}))
    await run(world, 30)
    await run(world, 30, EAST, progress=Progress(False, {ALL_NAMESPACES: 0}))
    await run(world, 60, EAST, progress=Progress(delays={"shop": 0, "lab": 0}))

    assert await gaps(world) == [a_gap_in(["shop"], 0), a_gap_in(["lab"], 30)]


async def test_a_cluster_without_a_known_uid_has_a_gap_as_soon_as_it_is_created_again(world: World) -> None:
    await world.registry.served["meteredclusters"].delete(USER, "", "east", DeleteOptions(release_finalizer=True))
    await run(world, 300)
    assert await gaps(world) == []

    await world.have(a_metered_cluster())
    assert await gaps(world) == [a_gap(0)]


async def test_only_changed_namespaces_are_matched_again_while_a_backlog_shrinks(world: World) -> None:
    async def uncounted_in_sales(**teams: str) -> set[str]:
        namespaces = [{"name": name, "labels": {"team": team}} for name, team in teams.items()]
        await report(world, reason="NotCharged", uncountedNamespaces=namespaces)
        metering = await world.registry.sources.metered.metering()
        return set(metering.uncounted_by_quota[object_key("quotas", "platform", "sales")])

    assert await uncounted_in_sales(counted="shop", waiting="shop", moved="lab") == {"counted", "waiting"}

    with patch.object(Selectors, "matching", autospec=True, side_effect=Selectors.matching) as matching:
        assert await uncounted_in_sales(waiting="shop", moved="shop") == {"waiting", "moved"}

    assert matching.call_count == 1
