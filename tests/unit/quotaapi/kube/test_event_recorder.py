"""Events are created once, in order, and wait while the cluster is away."""

from datetime import UTC, datetime, timedelta

from quotaapi.kube import events as event_recorder
from quotaapi.kube.events import ClusterEvent
from tests.helpers.fakes.event_sink import EventSink
from tests.helpers.waiting import until

NOW = datetime(2026, 5, 1, 12, tzinfo=UTC)


def an_event(name: str = "quota", minutes: int = 50) -> ClusterEvent:
    involved = {"uid": f"uid-{name}", "name": name, "namespace": "ns"}
    until = NOW + timedelta(minutes=minutes)
    return ClusterEvent(involved, "NearLimit", "cpu", NOW, until, warning=True)


def names(cluster: EventSink) -> list[str]:
    return [name for name, _ in cluster.created]


async def test_an_event_is_created_once() -> None:
    cluster = EventSink(NOW)
    recorder = cluster.recorder()

    async with cluster.running(recorder, creating=2):
        for name in ("one", "two", "one"):
            assert recorder.offer(an_event(name))

    assert names(cluster) == ["one", "two"]


async def test_events_can_be_offered_before_the_recorder_runs_and_again_in_the_next_term() -> None:
    cluster = EventSink(NOW)
    recorder = cluster.recorder()

    for created in (1, 2):
        assert recorder.offer(an_event())
        async with cluster.running(recorder, creating=created):
            pass

    assert names(cluster) == ["quota", "quota"]


async def test_events_wait_while_the_cluster_is_away() -> None:
    cluster = EventSink(NOW)
    cluster.away = 7
    recorder = cluster.recorder()

    async with cluster.running(recorder, creating=2):
        recorder.offer(an_event("one"))
        recorder.offer(an_event("two"))

    assert names(cluster) == ["one", "two"]
    assert cluster.pauses == [1, 2, 4, 8, 16, 30, 30]


async def test_an_event_that_is_out_of_date_is_dropped() -> None:
    cluster = EventSink(NOW)
    cluster.away = 5
    recorder = cluster.recorder()

    async with cluster.running(recorder, creating=1):
        recorder.offer(an_event("brief", minutes=0))
        recorder.offer(an_event("old", minutes=0))
        recorder.offer(an_event("new"))

    assert names(cluster) == ["new"]


async def test_a_refused_event_is_not_repeated() -> None:
    cluster = EventSink(NOW)
    cluster.status = 403
    recorder = cluster.recorder()

    async with cluster.running(recorder, creating=1):
        recorder.offer(an_event())

    assert cluster.asked == 1


async def test_recording_waits_for_the_cluster_only_once_while_it_is_away() -> None:
    """Afterwards, the events are created by the queue."""
    cluster = EventSink(NOW)
    recorder = cluster.recorder()
    for _ in range(2):
        await recorder.record(an_event("first"))
    assert names(cluster) == ["first"]

    async with cluster.running(recorder, creating=3):
        cluster.away = 1
        await recorder.record(an_event("one"))
        await recorder.record(an_event("two"))
        assert cluster.asked == 2

    assert names(cluster) == ["first", "one", "two"]


async def test_a_full_queue_takes_the_event_later(monkeypatch) -> None:
    monkeypatch.setattr(event_recorder, "QUEUED_EVENTS", 1)
    cluster = EventSink(NOW)
    recorder = cluster.recorder()

    async with cluster.running(recorder, creating=2):
        assert recorder.offer(an_event("one"))
        assert not recorder.offer(an_event("two"))
        await until(lambda: recorder.offer(an_event("two")))

    assert names(cluster) == ["one", "two"]
