"""The server's time while the clock of its node, or that of kube-apiserver, is wrong."""

from datetime import UTC, datetime, timedelta
from email.utils import format_datetime
from unittest.mock import AsyncMock

import pytest

from apis.meta.errors import StatusError
from quotaapi.kube.cluster_clock import ClusterClock
from quotaapi.kube.errors import KubeUnavailable
from quotaapi.kube.kube_api import KubeResponse
from tests.helpers.background import run_during_test
from tests.helpers.fakes.clock import Clock

START = datetime(2026, 1, 1, tzinfo=UTC)
JUMP = 20 * 24 * 3600
RIGHT = (0, 0)


@pytest.mark.parametrize(
    ("offsets", "expected", "disagreements"),
    [
        pytest.param([RIGHT, *[(JUMP, 0)] * 4, RIGHT], [0] * 6, 4, id="the node jumps ahead"),
        pytest.param([RIGHT, *[(-JUMP, 0)] * 4], [0] * 5, 4, id="the node jumps back"),
        pytest.param([RIGHT, *[(0, JUMP)] * 4], [0] * 5, 4, id="kube-apiserver jumps"),
        pytest.param([RIGHT, (JUMP, JUMP)], [0, JUMP], 0, id="both jump"),
        pytest.param([RIGHT, (2, 0), (4, 1)], [0, 2, 4], 0, id="drift"),
        pytest.param([(JUMP, 0), RIGHT], [0, 0], 1, id="the node starts ahead"),
        pytest.param([(-JUMP, 0), RIGHT], [-JUMP, 0], 1, id="the node starts behind"),
    ],
)
def test_the_time_only_follows_a_confirmed_wall_clock(offsets, expected, disagreements, counted) -> None:
    """`offsets` has the errors of the node's and kube-apiserver's clocks in seconds, for every half minute."""
    monotonic = Clock()
    wall = START + timedelta(seconds=offsets[0][0])
    clock = ClusterClock(lambda: wall, monotonic)
    assert clock.check()

    errors = []
    for of_node, of_cluster in offsets:
        monotonic.now += 30
        now = START + timedelta(seconds=monotonic.now)
        wall = now + timedelta(seconds=of_node)
        clock.compare(now + timedelta(seconds=of_cluster), lambda: None)
        errors.append((clock() - now).total_seconds())

    assert errors == expected
    assert counted("quotaapi_clock_disagreements_total") == disagreements
    assert not clock.check()


@pytest.mark.parametrize(
    ("of_node", "of_cluster", "of_store", "expected"),
    [
        pytest.param(0, -600, -15, 0, id="kube-apiserver is behind"),
        pytest.param(-JUMP, 0, -15, 0, id="the node is behind"),
        pytest.param(0, JUMP, -15, 0, id="kube-apiserver is ahead"),
        pytest.param(JUMP, -1, 0, 0, id="the node is ahead, and another replica has just written"),
        pytest.param(-JUMP, -600, -15, -15, id="both are behind"),
        pytest.param(0, 0, JUMP, 0, id="the store is ahead"),
    ],
)
def test_at_startup_the_store_decides_between_the_clocks(of_node, of_cluster, of_store, expected) -> None:
    wall, date, newest = (START + timedelta(seconds=error) for error in (of_node, of_cluster, of_store))
    clock = ClusterClock(lambda: wall, Clock())

    clock.compare(date, lambda: newest)

    assert (clock() - START).total_seconds() == expected


async def test_the_first_change_after_a_sleep_has_the_new_time() -> None:
    now = START
    cluster = AsyncMock()
    cluster.request.side_effect = lambda *_: KubeResponse(200, {}, date=format_datetime(now))
    clock = ClusterClock(lambda: now, Clock())
    run_during_test(clock.run(cluster, lambda: None))
    await clock.settle()

    now += timedelta(hours=8)
    await clock.settle()

    assert clock() == now
    await clock.settle()
    assert cluster.request.call_count == 2


async def test_without_kube_apiserver_only_a_new_server_refuses_changes() -> None:
    wall = START
    cluster = AsyncMock()
    cluster.request.side_effect = KubeUnavailable("down")
    clock = ClusterClock(lambda: wall, Clock())
    run_during_test(clock.run(cluster, lambda: None))
    with pytest.raises(StatusError):
        await clock.settle()

    clock.compare(START, lambda: None)
    wall += timedelta(seconds=JUMP)
    await clock.settle()

    assert clock() == START
