"""Whether TLS handshakes wait for running writes."""

import pytest

from quotaapi.server import handshake_queue
from quotaapi.server.handshake_queue import BURST, HandshakeQueue


@pytest.mark.parametrize(
    ("connecting", "writes_end", "waits"),
    [
        pytest.param(BURST, True, 0, id="a few clients"),
        pytest.param(BURST + 1, True, 3, id="a burst"),
        pytest.param(BURST + 1, False, 1, id="a burst at a busy server"),
    ],
)
async def test_only_a_burst_waits_for_writes_and_only_if_they_end(
    connecting: int, writes_end: bool, waits: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(handshake_queue, "BUSY_SECONDS", 3600)
    waited = []

    async def wait_idle(seconds: float) -> bool:
        waited.append(seconds)
        return writes_end

    queue = HandshakeQueue(wait_idle)
    for _ in range(3):
        await queue.wait(connecting)

    assert len(waited) == waits
