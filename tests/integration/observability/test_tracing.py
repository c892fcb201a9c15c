"""Traces of a real server, received by a small OpenTelemetry collector."""

import asyncio
import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from queue import Queue
from typing import Any

import pytest

from tests.helpers.clients.api import Api
from tests.helpers.network.ports import reserved_port
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.server.process import ServerProcess

grpc = pytest.importorskip("grpc")
collector = pytest.importorskip("opentelemetry.proto.collector.trace.v1.trace_service_pb2_grpc")
messages = pytest.importorskip("opentelemetry.proto.collector.trace.v1.trace_service_pb2")

TRACE = "0af7651916cd43dd8448eb211c80319c"
CALLER = "b7ad6b7169203331"
WAIT_SECONDS = 60


class Collector:
    """Receives OTLP over gRPC. `spans` has every span."""

    def __init__(self) -> None:
        self.spans: Queue[Any] = Queue()
        self.endpoint = f"127.0.0.1:{reserved_port()}"
        self.server = grpc.server(ThreadPoolExecutor(1))
        collector.add_TraceServiceServicer_to_server(self, self.server)
        self.server.add_insecure_port(self.endpoint)

    def Export(self, request: Any, _context: object) -> Any:  # noqa: N802 -- the service's
        for resource in request.resource_spans:
            for scope in resource.scope_spans:
                for span in scope.spans:
                    self.spans.put(span)
        return messages.ExportTraceServiceResponse()


@pytest.fixture
def received() -> Iterator[Collector]:
    running = Collector()
    running.server.start()
    yield running
    running.server.stop(None).wait()


def traced(directory: Path, text: str) -> ServerProcess:
    configuration = directory / "tracing.yaml"
    configuration.write_text(f"apiVersion: apiserver.config.k8s.io/v1\nkind: TracingConfiguration\n{text}")
    flags = ("--tracing-config-file", str(configuration))
    return ServerProcess(directory / "data", arguments=flags)


async def test_a_create_continues_the_trace_of_its_caller(tmp_path, received) -> None:
    with traced(tmp_path, f"endpoint: {received.endpoint}") as server:
        async with server.client() as session:
            await Api(session).have(a_profile(), a_quota(), a_binding(quotas=["quota"]))
            session.headers["traceparent"] = f"00-{TRACE}-{CALLER}-01"
            await Api(session).have(a_shoot())
        await asyncio.to_thread(server.stop)

    spans = list(received.spans.queue)
    assert {span.trace_id.hex() for span in spans} == {TRACE}
    (whole,) = (span for span in spans if span.parent_span_id.hex() == CALLER)
    assert whole.name == ("POST /apis/garden.sapcloud.io/v1beta1/namespaces/{:namespace}/shoots")
    steps = sorted(
        (span for span in spans if span.parent_span_id == whole.span_id), key=lambda span: span.start_time_unix_nano
    )
    assert [step.name for step in steps] == [
        "filters",
        "decoding",
        "admission",
        "wait for the batch",
        "transaction",
        "response",
    ]
    times = [time for step in steps for time in (step.start_time_unix_nano, step.end_time_unix_nano)]
    assert times == sorted(times)
    assert (times[0], times[-1]) == (whole.start_time_unix_nano, whole.end_time_unix_nano)


def test_without_a_caller_a_part_of_the_requests_is_traced(tmp_path, received) -> None:
    text = f"endpoint: {received.endpoint}\nsamplingRatePerMillion: 1000000"
    with traced(tmp_path, text) as server:
        server.request("GET", "/version", headers={"Audit-Id": "mine"})
        server.stop()

    names = {
        (span.name, attribute.value.string_value)
        for span in received.spans.queue
        for attribute in span.attributes
        if attribute.key == "audit-id"
    }
    assert ("GET", "mine") in names


@pytest.mark.slow
def test_a_server_without_its_collector_serves_and_stops(tmp_path) -> None:
    text = f"endpoint: 127.0.0.1:{reserved_port()}\nsamplingRatePerMillion: 1000000"
    with traced(tmp_path, text) as server:
        assert server.request("GET", "/version").status_code == 200
        assert server.stop() == 0


def test_a_wrong_configuration_ends_the_start_with_the_reason(tmp_path) -> None:
    server = traced(tmp_path, "samplingRatePerMillion: 1000001")
    with pytest.raises(AssertionError, match="is not ready"):
        server.start()

    assert re.search(r"--tracing-config-file .+ samplingRatePerMillion: Invalid value", server.log())
