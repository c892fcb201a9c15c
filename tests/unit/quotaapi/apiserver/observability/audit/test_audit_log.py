"""Requests do not depend on the audit log."""

from threading import Event as Signal

import pytest

from apis.meta.encoding.codec import decode_json, encode
from quotaapi.apiserver.observability.audit.event import Body, EventWithBodies
from quotaapi.apiserver.observability.audit.log import AuditLog

LINE = b'{"a":1}\n'
WAIT_SECONDS = 30.0


class Output:
    """Fails while `fault` is set, and blocks until `free` is."""

    def __init__(self) -> None:
        self.written = b""
        self.fault: OSError | None = None
        self.free = Signal()
        self.asked = Signal()
        self.free.set()
        self.closed = False

    def write(self, lines: bytes) -> None:
        self.asked.set()
        assert self.free.wait(WAIT_SECONDS)
        if self.fault is not None:
            raise self.fault
        self.written += lines

    def close(self) -> None:
        self.closed = True


def test_all_events_are_written_before_the_end() -> None:
    output = Output()
    log = AuditLog(output)
    log.start()
    for _ in range(1000):
        log.add(LINE)
    log.close(WAIT_SECONDS)

    assert output.written == LINE * 1000
    assert (log.events, log.dropped, log.failed, output.closed) == (1000, 0, 0, True)


def test_events_that_cannot_be_written_are_counted_and_said_once(caplog) -> None:
    output = Output()
    output.fault = OSError(28, "No space left on device")
    log = AuditLog(output, monotonic=lambda: 1.0)
    log.start()
    for _ in range(2):
        output.asked.clear()
        log.add(LINE)
        assert output.asked.wait(WAIT_SECONDS)
    log.close(WAIT_SECONDS)

    assert (log.events, log.dropped, log.failed) == (2, 0, 2)
    assert caplog.text.count("No space left on device") == 1


def test_a_log_that_blocks_costs_a_bounded_queue(caplog) -> None:
    output = Output()
    output.free.clear()
    log = AuditLog(output, max_queued_bytes=10 * len(LINE))
    log.start()
    for _ in range(25):
        log.add(LINE)
    output.free.set()
    log.close(WAIT_SECONDS)

    assert output.written == LINE * 10
    assert (log.events, log.dropped, log.failed) == (25, 15, 0)
    assert "15 events lost" in caplog.text


@pytest.mark.parametrize("field", ["items", "rows"])
def test_a_client_cannot_suppress_its_event_with_an_unknown_field(field) -> None:
    output = Output()
    body = Body(encode({"metadata": {"managedFields": []}, field: 1}))
    log = AuditLog(output)
    log.start()
    log.add(EventWithBodies(b'{"a":1}\n', {"requestObject": body}, omit_managed_fields=True))
    log.close(WAIT_SECONDS)

    assert decode_json(output.written).value["requestObject"] == {"metadata": {}, field: 1}
