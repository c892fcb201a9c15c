"""How often a replica writes its cluster's status."""

from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from apis.garden.v1beta1.metering.meteredcluster import entries_of
from quotaapi.meter.settings import MeterSettings
from quotaapi.meter.status import cluster_status
from quotaapi.meter.status.cluster_status import ClusterStatus
from tests.helpers.background import run_during_test
from tests.helpers.fakes.clock import Clock
from tests.helpers.objects.builders import an_entry


async def test_only_a_change_of_readiness_is_always_written_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    clock = Clock.of_event_loop(monkeypatch)
    monkeypatch.setattr(cluster_status, "time", Mock(monotonic=clock))
    stored: Any = {"metadata": {"generation": 1}, "status": {"conditions": [], "meters": [an_entry(name="services")]}}
    context = Mock(settings=MeterSettings("east"), membership=Mock(obj=stored))
    context.server.request = AsyncMock(side_effect=lambda _method, _path, body, **_: stored.update(body))
    status = ClusterStatus(context, {"services": Mock()})
    run_during_test(status.run())

    async def offer(entry: Any) -> None:
        status.offer(entry, entries_of(stored)[0])
        await clock.advance(3)

    # For ten minutes, the count keeps changing, and a replica of another version keeps writing too.
    for count in range(200):
        stored["status"]["version"] = "other"
        await offer(an_entry(name="services", objects=count))
    assert 10 <= context.server.request.call_count <= 35

    unready = an_entry("NotWatching", name="services")
    await offer(unready)
    assert entries_of(stored) == [unready]
