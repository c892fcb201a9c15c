"""What a meter tells the server while it is in trouble."""

import asyncio
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from apis.garden.v1beta1.metering.heartbeat import INTERVAL_SECONDS
from apis.garden.v1beta1.metering.meter_status import MAX_UNCOUNTED, is_partly_ready, ready_condition
from apis.garden.v1beta1.metering.meteredcluster import MAX_CONTENT_BYTES
from apis.meta.encoding.codec import encode
from quotaapi.kube.errors import KubeUnavailable
from quotaapi.kube.keys import Key
from quotaapi.meter.inventory.backlog import Backlog
from quotaapi.meter.inventory.changed_keys import Changes
from quotaapi.meter.inventory.comparison import Comparison
from quotaapi.meter.status import reporter
from quotaapi.meter.status.cluster_status import within_size_limit
from quotaapi.meter.status.heartbeats import Heartbeats
from quotaapi.meter.status.object_counts import ObjectCounter
from tests.helpers.background import run_during_test
from tests.helpers.fakes.clock import Clock
from tests.helpers.objects.builders import an_entry


@pytest.fixture(autouse=True)
def no_device_classes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reporter, "gpus_through_dra", lambda _pods: [])


def an_inventory(action: str, backlog: list[Key]) -> Mock:
    inventory = Mock(fault="", repricer=Mock(has_old_prices=False), backlog=Backlog())
    inventory.config = Mock(action=action, enforcement=Mock(is_emergency=False))
    inventory.changes.urgent = set()
    inventory.changes.newly_limited = {}
    inventory.config.meter = {"metadata": {"generation": 1, "uid": "1"}, "spec": {"action": action}}
    inventory.changes.dirty.return_value = backlog
    inventory.claims.values = {}
    inventory.context.quotas = {}
    inventory.context.membership.entry.return_value = {"name": "pods"}
    inventory.context.namespaces.reported_name = lambda namespace: namespace
    inventory.context.labels.return_value = {}
    inventory.context.settings = Mock(shoot=None, reservation_seconds=45, excluded_namespaces=())
    inventory.context.settings.unix_time.return_value = 0
    for key in backlog:
        inventory.backlog.add(key, ["pods"])
    return inventory


@pytest.mark.parametrize(
    ("action", "namespaces", "seconds", "is_confined"),
    [
        ("Deny", 1, 100, True),
        ("Deny", 1000, 100, True),
        ("Deny", 1, 60, False),
        ("Deny", MAX_UNCOUNTED + 1, 100, False),
        ("Observe", 1, 100, False),
    ],
)
async def test_a_long_backlog_is_confined_to_its_namespaces(
    monkeypatch, action, namespaces, seconds, is_confined
) -> None:
    clock = Clock()
    entries = asyncio.Queue[Any]()
    monkeypatch.setattr(reporter, "time", Mock(monotonic=clock))
    monkeypatch.setattr(reporter, "ROUND_SECONDS", 0)
    monkeypatch.setattr(ObjectCounter, "count", AsyncMock(return_value=(1, {}, {})))
    monkeypatch.setattr(reporter.Reporter, "_write", entries.put_nowait)
    backlog = [Key(f"team-{number}", "pod") for number in range(namespaces)]
    reporting = reporter.Reporter(an_inventory(action, backlog), {}, Mock(), ())
    reporting.set_in_force(1, "")

    async with asyncio.TaskGroup() as tasks:
        running = tasks.create_task(reporting.run())
        await entries.get()
        clock.now += seconds
        entry = await entries.get()
        running.cancel()

    assert is_partly_ready(entry) == is_confined
    assert entry["conditions"][0]["reason"] == ("NotCharged" if is_confined else "Charging")
    if is_confined:
        assert entry["uncountedNamespaces"] == [{"name": key.namespace, "labels": {}} for key in sorted(backlog)]


@pytest.mark.parametrize(
    ("metric", "limits_cost", "seconds", "reason"),
    [
        ("cost", False, 100, "Charged"),
        ("cost", False, 60, "Charging"),
        ("cost", True, 100, "Charging"),
        ("pods", False, 100, "Charging"),
    ],
)
def test_a_long_repricing_only_keeps_a_meter_unready_if_a_limit_depends_on_it(
    monkeypatch, metric, limits_cost, seconds, reason
) -> None:
    clock = Clock()
    monkeypatch.setattr(reporter, "time", Mock(monotonic=clock))
    monkeypatch.setattr(Comparison, "cost", lambda *_: {metric: 1})
    inventory = an_inventory("Deny", [])
    inventory.changes = Changes(45)
    inventory.changes.add(Key("team", "pod"), bulk=True)
    inventory.context.quotas = {"quota": Mock(limits_cost=limits_cost)}
    reporting = reporter.Reporter(inventory, {}, Mock(), ())
    reporting.set_in_force(1, "")

    clock.now += seconds

    assert reporting._readiness().reason == reason


@pytest.mark.parametrize(("reason", "has_peer"), [("Charged", True), ("NoHeartbeat", False), ("NotWatching", False)])
async def test_a_long_first_list_does_not_hide_whether_another_replica_works(monkeypatch, reason, has_peer) -> None:
    inventory = an_inventory("Deny", [])
    inventory.fault = "/api/v1/pods has not been listed yet"
    inventory.claims.informer.error = None
    inventory.objects = Mock(error=None, forbidden=False, synced=asyncio.Event())
    stored = {"name": "pods", "observedGeneration": 1, "conditions": [{"type": "Ready", "reason": reason}]}
    inventory.context.membership.entry.return_value = stored
    clock = Clock.of_event_loop(monkeypatch)
    monkeypatch.setattr(reporter, "TRUST_READY_SECONDS", 0)
    monkeypatch.setattr(ObjectCounter, "count", AsyncMock(return_value=(1, {}, {})))
    monkeypatch.setattr(reporter.Reporter, "_write", stored.update)
    reporting = reporter.Reporter(inventory, {}, Mock(), ())
    run_during_test(reporting.run())

    for _ in range(3):
        await clock.advance(reporter.ROUND_SECONDS)

    assert reporting.is_catching_up() == has_peer
    assert ready_condition(stored)["reason"] == ("Charged" if has_peer else "NotWatching")


async def test_heartbeats_name_what_works_and_stop_if_the_cluster_is_unreachable(monkeypatch) -> None:
    clock = Clock.of_event_loop(monkeypatch)
    context = Mock(cluster=AsyncMock(), server=AsyncMock())
    context.server.request.side_effect = lambda _method, _path, body: Mock(body=body)
    inventory = an_inventory("Deny", [])
    monkeypatch.setattr(reporter, "find_delays", lambda *_: {})
    reporting = reporter.Reporter(inventory, {}, Mock(), ())
    run_during_test(Heartbeats(context, lambda: {"pods": reporting}).run())

    async def next_heartbeat() -> object:
        context.server.reset_mock()
        await clock.advance(INTERVAL_SECONDS + 1)
        call = context.server.request.call_args
        return call and (call.args[2]["meters"], call.args[2]["delays"])

    assert await next_heartbeat() == (["pods"], [])
    inventory.fault = "cannot read the pods"
    assert await next_heartbeat() == ([], [{"meter": "pods", "namespaces": []}])
    context.cluster.request.side_effect = KubeUnavailable("no response")
    assert await next_heartbeat() is None


def test_the_largest_entries_are_shortened_to_what_the_server_accepts() -> None:
    large = an_entry("NotCharged", uncountedNamespaces=[{"name": "x" * 63}] * MAX_UNCOUNTED)
    small = an_entry("NotCharged", uncountedNamespaces=[{"name": "shop"}])

    entries = within_size_limit([small, large, large, large])

    assert len(encode(entries)) < MAX_CONTENT_BYTES
    assert entries[0] == small
    assert not is_partly_ready(entries[1])


@pytest.mark.parametrize(
    ("is_overdue", "expected"),
    [
        (None, ["listed"]),
        ({Key("platform", "listed"): False, Key("platform", "new"): False}, ["listed"]),
        ({Key("platform", "new"): True}, ["new"]),
        ({}, []),
    ],
)
def test_an_overdue_eviction_stays_listed_until_the_quota_has_no_pods_to_evict(is_overdue, expected) -> None:
    inventory = an_inventory("Deny", [])
    stored = an_entry(overdueEvictions=[{"namespace": "platform", "name": "listed"}])
    inventory.context.membership.entry.return_value = stored
    inventory.context.is_eviction_overdue = is_overdue

    listed = reporter.Reporter(inventory, {}, Mock(), ())._overdue_evictions()

    assert [quota["name"] for quota in listed] == expected


@pytest.mark.parametrize(("rounds", "is_reported"), [(1, False), (2, True)])
async def test_a_backlog_only_makes_a_meter_unready_in_its_second_round(monkeypatch, rounds, is_reported) -> None:
    inventory = an_inventory("Deny", [Key("team", "pod")])
    stored = {"name": "pods", "observedGeneration": 1, "conditions": [{"type": "Ready", "reason": "Charged"}]}
    inventory.context.membership.entry.return_value = stored
    clock = Clock()
    last_round_at = clock.now + rounds * reporter.ROUND_SECONDS

    async def sleep(seconds: float) -> None:
        clock.now += seconds
        if clock.now > last_round_at:
            raise asyncio.CancelledError

    monkeypatch.setattr(reporter, "time", Mock(monotonic=clock))
    monkeypatch.setattr(reporter, "asyncio", Mock(sleep=sleep))
    monkeypatch.setattr(ObjectCounter, "count", AsyncMock(return_value=(1, {}, {})))
    monkeypatch.setattr(reporter.Reporter, "_write", write := Mock())
    reporting = reporter.Reporter(inventory, {}, Mock(), ())
    reporting.set_in_force(1, "")

    with pytest.raises(asyncio.CancelledError):
        await reporting.run()

    assert write.called == is_reported
