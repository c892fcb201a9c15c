"""Sends request spans to a collector. This is the only module that uses OpenTelemetry."""

from collections.abc import Callable, Mapping
from threading import Thread
from typing import Any, Final

from opentelemetry.exporter.otlp.proto.grpc.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor
from opentelemetry.sdk.trace.sampling import ParentBased, TraceIdRatioBased
from opentelemetry.trace import SpanKind, set_span_in_context
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from apis.meta.trace import Trace
from quotaapi import __version__
from quotaapi.apiserver.observability.tracing.configuration import TracingConfiguration

_NANOS: Final = 1_000_000_000

_MAX_STEPS: Final = 100
"""The maximum number of child spans. A limit is needed because deleting a collection has three steps per object."""


class Spans:
    """Records spans and queues them for a background thread to send.

    The queue is bounded, so spans are lost if the collector is down. `clock_offset` returns Unix time minus
    the monotonic clock, in nanoseconds.
    """

    def __init__(self, configuration: TracingConfiguration, clock_offset: Callable[[], int]) -> None:
        resource = Resource({"service.name": "quotaapi", "service.version": __version__})
        # A request that is part of a recorded trace is recorded, too.
        sampler = ParentBased(TraceIdRatioBased(configuration.ratio))
        self._provider = TracerProvider(sampler, resource, shutdown_on_exit=False)
        # Without pings, gRPC keeps using a connection that has fallen silent. The library's type omits numbers.
        pings: Any = (("grpc.keepalive_time_ms", 30_000),)
        exporter = OTLPSpanExporter(configuration.endpoint, insecure=True, channel_options=pings)
        self._provider.add_span_processor(BatchSpanProcessor(exporter))
        self._tracer = self._provider.get_tracer("quotaapi")
        self._propagator = TraceContextTextMapPropagator()
        self._clock_offset = clock_offset

    def record(self, name: str, trace: Trace, parent: Mapping[str, str], attributes: Mapping[str, str | int]) -> None:
        """Records a span for a finished request, with a child span for each step.

        `trace` is the server's own timing of the request's steps. `parent` contains the W3C trace headers
        that the client sent. It is empty if there are none or the client isn't trusted.
        """
        offset = self._clock_offset()

        def unix(seconds: float) -> int:
            return int(seconds * _NANOS) + offset

        begun = unix(trace.started)
        whole = self._tracer.start_span(
            name, self._propagator.extract(parent), SpanKind.SERVER, attributes=attributes, start_time=begun
        )
        if whole.is_recording():
            inside = set_span_in_context(whole)
            for step, ended in trace.steps[:_MAX_STEPS]:
                span = self._tracer.start_span(step, inside, start_time=begun)
                begun = unix(ended)
                span.end(begun)
        whole.end(unix(trace.steps[-1][1]))

    def close(self, timeout_seconds: float) -> None:
        """Sends the remaining spans, waiting no longer than the timeout."""
        last = Thread(target=self._provider.shutdown, name="last spans", daemon=True)
        last.start()
        last.join(timeout_seconds)
