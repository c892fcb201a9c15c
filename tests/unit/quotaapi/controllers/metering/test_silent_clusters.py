"""Which claims stop spending in a silence, and as of when. Each one costs 1 per minute, from `START` on."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from functools import partial
from typing import Any
from unittest.mock import AsyncMock, Mock, patch

import pytest

from admission.enforcement.gaps import Gap
from admission.enforcement.heartbeats import Progress, Sender
from admission.interface import FencingToken, ObjectWrite
from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.metering.heartbeat import ALL_NAMESPACES
from apis.garden.v1beta1.metering.meter import RESOURCE_CLAIMS
from apis.meta.errors import StatusError
from apis.meta.storage.transaction import NoSpace, Put, Transaction, Unavailable
from quotaapi.apiserver.registry.store import Store
from quotaapi.controllers.manager import FencedAdmission
from quotaapi.controllers.metering import backdating
from quotaapi.controllers.metering.backdating import IMPORTED, SERVED, Backdating
from quotaapi.controllers.metering.silent_clusters import Reachability, due_by, silent_clusters, stop_spending
from quotaapi.controllers.runtime.context import ControllerContext
from quotaapi.controllers.runtime.controller import ALL, Controller
from quotaapi.quotaserver.heartbeat_store import HeartbeatStore
from tests.helpers.fakes.clock import VirtualLoop, loop_time
from tests.helpers.in_process.registry_rig import USER
from tests.helpers.in_process.world import START, World, a_world
from tests.helpers.objects.builders import a_metered_claim, a_metered_cluster, a_quota

EAST = Sender("pods", "east")
WEST = Sender("pods", "west")
UP_TO_DATE = Progress()
COST = {"cost": "60"}
NIGHT = 13 * 60


def minute(number: float) -> datetime:
    return START + timedelta(minutes=number)


async def beat(world: World, sender: Sender = EAST, progress: Progress = UP_TO_DATE) -> None:
    store = HeartbeatStore(world.leader().transactor, world.registry.reader, lambda: world.now)
    await store.renew(a_metered_cluster(sender.cluster), {sender: progress})
    await world.registry.reader.current_version()


async def report_running(world: World, name: str = "web", **status: object) -> None:
    key = object_key("quotaclaims", "garden-dev", name)
    await world.leader().patch(USER, key, lambda claim: claim | {"status": {"running": COST, **status}}, "status")


async def run_object(world: World, name: str, sender: Sender) -> None:
    resource, _, group = sender.meter.partition(".")
    shoot = {"metadata": {"name": "dev", "uid": "uid"}} if sender.namespace else None
    claim = a_metered_claim(name, resource=resource, shoot=shoot)
    del claim["spec"]["secretBindingRef"]
    claim["spec"]["objectRef"] |= {"cluster": sender.cluster, "group": group}
    await world.have(claim)
    await report_running(world, name)
    await beat(world, sender)


async def billed(world: World) -> Decimal:
    return Decimal((await world.bill())["total"]["spent"]["cost"])


def a_leader(world: World) -> Controller:
    return silent_clusters(world.leader(), Reachability(lambda: world.now, lambda: False))


async def run_until(world: World, leader: Controller, minutes: float) -> None:
    while world.now < minute(minutes):
        world.now += timedelta(seconds=30)
        await world.registry.reader.current_version()
        await leader.reconcile(ALL)


def a_server(world: World, minutes: float) -> Backdating:
    """Returns the backdating of a server whose clock stands at this time. The world's clock is that of the ledgers."""

    def context_with(token: Callable[[], FencingToken]) -> ControllerContext:
        options = world.leader().stores["quotaclaims"].options
        claims = Store(replace(options, final_admission=FencedAdmission(options.final_admission, token)))
        return replace(world.leader(), stores={"quotaclaims": claims}, clock=lambda: minute(minutes))

    return Backdating(context_with, lambda past: setattr(world, "now", past))


async def billed_after_a_start(world: World, minutes: float) -> Decimal:
    server = a_server(world, minutes)
    await server.backdate()
    await world.registry.reader.current_version()
    assert not await server.is_needed()
    await server.forbid()
    world.now = minute(minutes)
    return await billed(world)


@pytest.fixture
async def world() -> AsyncIterator[World]:
    async with a_world() as made:
        await made.create_namespace("garden-dev", "")
        await run_object(made, "web", EAST)
        yield made


@pytest.mark.parametrize(("minutes", "cost", "state"), [(9, 9, "Running"), (12, 10, "Unknown")])
async def test_a_pod_stops_spending_after_ten_minutes(world: World, minutes: int, cost: int, state: str) -> None:
    await run_until(world, a_leader(world), minutes)

    assert await billed(world) == cost
    (row,) = (await world.usage("groupBy=object"))["rows"]
    assert row["object"]["state"] == state


@pytest.mark.parametrize(
    ("sender", "cost"),
    [
        (WEST, 10),
        (Sender(RESOURCE_CLAIMS, "east"), 10),
        (Sender("persistentvolumeclaims", "east"), 30),
        (Sender("services", "east"), 30),
        (Sender("pods", "dev", "garden-dev"), 30),
    ],
)
async def test_only_pods_and_devices_outside_shoots_stop(world: World, sender: Sender, cost: int) -> None:
    await run_object(world, "other", sender)

    await run_until(world, a_leader(world), 30)

    assert await billed(world) == 10 + cost


@pytest.mark.parametrize("progress", [Progress(True, {"garden-dev": 3600}), Progress(False, {ALL_NAMESPACES: 3600})])
async def test_delayed_claims_keep_spending(world: World, progress: Progress) -> None:
    leader = a_leader(world)
    for minutes in range(1, 31):
        await run_until(world, leader, minutes)
        await beat(world, progress=progress)

    assert await billed(world) == 30


@pytest.mark.parametrize(("reconnects", "cost"), [(True, "65"), (False, "61.5")])
@pytest.mark.parametrize("is_new_server", [False, True])
async def test_meters_get_time_to_reconnect(world: World, is_new_server: bool, reconnects: bool, cost: str) -> None:
    has_trouble = Mock(return_value=False)
    leader = silent_clusters(world.leader(), Reachability(lambda: world.now, has_trouble))
    if is_new_server:
        world.now = minute(60)
        leader = a_leader(world)
    else:
        has_trouble.return_value = True
        await run_until(world, leader, 60)
        has_trouble.return_value = False

    await run_until(world, leader, 61)
    if reconnects:
        await beat(world)
    await run_until(world, leader, 65)

    assert await billed(world) == Decimal(cost)


@pytest.mark.parametrize(("had_trouble", "cost"), [(False, 10), (True, 11)])
async def test_a_replica_that_takes_over_only_waits_if_it_has_seen_trouble(
    world: World, had_trouble: bool, cost: int
) -> None:
    has_trouble = Mock(return_value=had_trouble)
    reachability = Reachability(lambda: world.now, has_trouble)
    successor = silent_clusters(world.leader(), reachability)
    world.now = minute(9.5)
    reachability.check()
    has_trouble.return_value = False

    await successor.keys()
    await run_until(world, successor, 15)

    assert await billed(world) == cost


async def test_a_claim_that_is_restored_without_a_heartbeat_spends_for_another_ten_minutes(world: World) -> None:
    leader = a_leader(world)
    await run_until(world, leader, 10)
    await report_running(world)
    await run_until(world, leader, 60)

    assert await billed(world) == 20


@pytest.mark.parametrize("sign_of_life", ["heartbeat", "claim"])
async def test_a_meter_that_is_back_just_in_time_keeps_its_claim_running(world: World, sign_of_life: str) -> None:
    world.now = minute(10)
    (last,) = due_by(world.leader(), world.now)

    async def after_the_meter(write) -> Any:
        if sign_of_life == "claim":
            await report_running(world, observed=COST)
        return await write

    if sign_of_life == "heartbeat":
        await beat(world)
    await stop_spending(replace(world.leader(), run_write=after_the_meter), last)

    world.now = minute(15)
    assert await billed(world) == 15


async def test_a_stopped_claim_is_stored_as_if_its_status_had_been_patched(world: World) -> None:
    await run_object(world, "patched", EAST)
    world.now = minute(10)
    await report_running(world, "patched", running={})
    (last,) = due_by(world.leader(), world.now)

    await stop_spending(world.leader(), last)

    claims = world.registry.served["quotaclaims"]
    stopped, patched = [await claims.get("garden-dev", name) for name in ("web", "patched")]
    assert stopped.header == patched.header
    assert stopped.object()["status"] == patched.object()["status"]
    assert stopped.object()["metadata"]["managedFields"] == patched.object()["metadata"]["managedFields"]


async def test_no_admission_webhook_is_asked(world: World) -> None:
    webhook = AsyncMock(side_effect=ConnectionError)
    claims = Store(replace(world.leader().stores["quotaclaims"].options, mutate=webhook, validate=webhook))
    leader = silent_clusters(
        replace(world.leader(), stores={"quotaclaims": claims}), Reachability(lambda: world.now, lambda: False)
    )

    await run_until(world, leader, 12)

    assert await billed(world) == 10


async def test_a_hub_that_was_suspended_bills_the_night(world: World) -> None:
    leader = a_leader(world)
    world.now = minute(NIGHT - 0.5)

    await run_until(world, leader, NIGHT + 5)

    assert await billed(world) == NIGHT


@pytest.mark.parametrize(("minutes", "cost"), [(9, 9), (12, 10), (NIGHT, 10)])
async def test_a_starting_server_stops_a_pod_as_of_the_tenth_minute(world: World, minutes: int, cost: int) -> None:
    assert await billed_after_a_start(world, minutes) == cost


@pytest.mark.parametrize("later", [EAST, WEST])
async def test_clusters_that_share_a_ledger_each_stop_at_their_own_time(world: World, later: Sender) -> None:
    await run_object(world, "other", WEST)
    world.now = minute(7)
    await beat(world, later)

    assert await billed_after_a_start(world, NIGHT) == 10 + 17


async def test_nothing_is_backdated_to_before_the_newest_time_in_the_store(world: World) -> None:
    world.now = minute(45)
    await world.have(a_quota())
    await world.registry.reader.current_version()

    assert await billed_after_a_start(world, NIGHT) == 45


@pytest.mark.parametrize(("served", "cost"), [(9.75, "10.25"), (45, "45.5"), (NIGHT, NIGHT)])
async def test_nothing_is_backdated_that_a_server_may_have_shown(world: World, served: float, cost: str) -> None:
    await a_server(world, served).forbid()

    assert await billed_after_a_start(world, NIGHT) == Decimal(cost)


async def test_a_server_that_begins_to_serve_shuts_out_the_one_that_is_backdating(world: World) -> None:
    async def stop_too_late(*arguments) -> None:
        await a_server(world, NIGHT).forbid()
        await stop_spending(*arguments)

    with patch.object(backdating, "stop_spending", stop_too_late), pytest.raises(StatusError):
        await a_server(world, NIGHT).backdate()

    assert await billed_after_a_start(world, NIGHT) == NIGHT


async def test_an_import_is_not_backdated_but_the_night_after_it_is(world: World) -> None:
    await world.leader().transactor.commit(Transaction({}, [Put(SERVED, IMPORTED)]))

    assert await billed_after_a_start(world, 60) == 60
    await beat(world)
    assert await billed_after_a_start(world, NIGHT) == 70


async def test_neither_a_stuck_leader_nor_a_full_etcd_keeps_a_server_from_starting(world: World) -> None:
    server = a_server(world, NIGHT)

    with patch.object(backdating, "MAX_SECONDS", 0.01):
        await server.wait(lambda: False)
    with patch.object(world.leader().transactor, "commit", side_effect=NoSpace("full")):
        await server.forbid()

    assert await server.is_needed()


@dataclass
class Morning:
    """A start after a night, in virtual time. The pods are `east-0`, `east-1` and so on, and `west`.

    East was last heard at `START`, and west seven minutes later. `outage` has the seconds in which etcd is away.
    """

    pods_in_east: int = 1
    seconds_per_pod: float = 0
    outage: range = range(0)
    unwritable: Collection[str] = ()

    def run(self) -> tuple[Decimal, float]:
        """Returns the bill, and the seconds that the start has taken."""
        with asyncio.Runner(loop_factory=VirtualLoop) as runner:
            return runner.run(self._run())

    async def _run(self) -> tuple[Decimal, float]:
        async with a_world() as world:
            await world.create_namespace("garden-dev", "")
            for number in range(self.pods_in_east):
                await run_object(world, f"east-{number}", EAST)
            await run_object(world, "west", WEST)
            world.now = minute(7)
            await beat(world, WEST)
            seconds = await self._start(world)
            world.now = minute(NIGHT)
            return await billed(world), seconds

    async def _start(self, world: World) -> float:
        began = loop_time()
        cpu = asyncio.Lock()
        admit = FencedAdmission.admit

        def is_away() -> bool:
            return int(loop_time() - began) in self.outage

        async def ask_etcd(request: Callable[..., Awaitable[Any]], *arguments: object) -> Any:
            if is_away():
                raise Unavailable("etcd is away")
            return await request(*arguments)

        async def write_slowly(admission: FencedAdmission, write: ObjectWrite) -> None:
            async with cpu:
                await asyncio.sleep(self.seconds_per_pod)
                if write.attributes.name in self.unwritable:
                    raise ValueError("this claim is damaged")
                await ask_etcd(admit, admission, write)

        server = a_server(world, NIGHT)
        reader = world.registry.reader
        with (
            patch.object(FencedAdmission, "admit", write_slowly),
            patch.object(reader, "current_version", partial(ask_etcd, reader.current_version)),
        ):
            async with asyncio.TaskGroup() as tasks:
                leading = tasks.create_task(server.lead(AsyncMock()))
                await server.wait(is_away)
                leading.cancel()
        await server.forbid()
        return loop_time() - began


@pytest.mark.parametrize(
    "morning",
    [
        Morning(outage=range(70)),
        Morning(outage=range(700)),
        Morning(pods_in_east=10, seconds_per_pod=50),
        Morning(pods_in_east=5, seconds_per_pod=10, outage=range(15, 25)),
        Morning(pods_in_east=5, seconds_per_pod=10, outage=range(15, 55)),
    ],
    ids=["outage", "long outage", "many pods", "one failed write", "outage between two clusters"],
)
def test_a_morning_bills_every_pod_until_ten_minutes_after_its_heartbeat(morning: Morning) -> None:
    cost, _ = morning.run()

    assert cost == morning.pods_in_east * 10 + 17


def test_a_start_with_a_claim_that_cannot_be_written_ends_and_stops_all_others() -> None:
    cost, seconds = Morning(pods_in_east=3, unwritable={"east-0"}).run()

    assert cost == NIGHT + 10 + 10 + 17
    assert round(seconds / 60) == 1


def test_a_start_that_is_still_making_progress_ends_after_ten_minutes() -> None:
    cost, seconds = Morning(pods_in_east=12, seconds_per_pod=55).run()

    assert cost == 10 * 10 + 3 * NIGHT
    assert round(seconds / 60) == 10


async def test_servers_write_nothing_while_no_claim_is_about_to_stop(world: World) -> None:
    await a_server(world, 9).forbid()
    await run_until(world, a_leader(world), 11)
    await a_server(world, NIGHT).forbid()

    assert SERVED not in world.registry.backend.records


@pytest.mark.parametrize(
    ("gap", "is_said"),
    [
        (Gap("", "east", START, minute(12), ("pods", "services")), True),
        (Gap("", "east", START), True),
        (Gap("", "east", START, minute(9), ("pods",)), False),
        (Gap("", "east", START, minute(12), ("services",)), False),
        (Gap("garden-dev", "dev", START, minute(12), ("pods",)), False),
    ],
)
def test_a_gap_says_when_pods_may_have_stopped_spending(gap: Gap, is_said: bool) -> None:
    assert ("too high or too low" in gap.warning()) == is_said


def test_a_jump_only_restarts_the_timer_that_has_a_longest_gap_and_a_correction_ends_it() -> None:
    start = datetime(2030, 1, 1, tzinfo=UTC)
    times = [start]
    plain = Reachability(lambda: times[-1], lambda: False)
    uptime = Reachability(lambda: times[-1], lambda: False, timedelta(minutes=1))

    def check_at(seconds: int) -> tuple[float, float]:
        times.append(start + timedelta(seconds=seconds))
        return plain.check().total_seconds(), uptime.check().total_seconds()

    assert [check_at(seconds) for seconds in (60, 9000, 9010, 70, 80)] == [
        (60, 60),
        (9000, 0),
        (9010, 10),
        (70, 0),
        (80, 10),
    ]
