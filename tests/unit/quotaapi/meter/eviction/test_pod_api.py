"""The Events that tell a team about evictions."""

from datetime import UTC, datetime

import pytest

from quotaapi.kube.keys import Key
from quotaapi.meter.eviction.pod_api import CANCELLED, EVICTED, NOTICE, pod_event


@pytest.mark.parametrize(("reason", "event_type"), [(NOTICE, "Warning"), (EVICTED, "Warning"), (CANCELLED, "Normal")])
def test_every_event_but_a_cancellation_is_a_warning(reason: str, event_type: str) -> None:
    now = datetime.now(UTC)

    assert pod_event(Key("shop", "web"), "uid", reason, "A message.", now).body(now)["type"] == event_type
