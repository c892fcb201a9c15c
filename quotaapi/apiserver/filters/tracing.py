"""Records a tracing span for each request, including the steps that the request went through."""

from collections.abc import Mapping
from typing import Protocol

from aiohttp import web

from apis.meta import trace
from apis.meta.trace import Trace
from apis.meta.user import MASTERS
from quotaapi.apiserver.auth.interface import Identify
from quotaapi.apiserver.endpoints.request.exchange import Exchange, Handler
from quotaapi.apiserver.endpoints.request.request_info import RequestInfo


class SpanRecorder(Protocol):
    """Records spans. `observability.tracing.spans.Spans` implements this interface.

    The filter can't refer to that class directly, because its module is only imported if
    tracing is configured.
    """

    def record(
        self, name: str, trace: Trace, parent: Mapping[str, str], attributes: Mapping[str, str | int]
    ) -> None: ...

    def close(self, timeout_seconds: float) -> None: ...


def with_tracing(inner: Handler, spans: SpanRecorder, identify: Identify) -> Handler:
    async def handle(exchange: Exchange) -> web.StreamResponse:
        status = 0  # Stays 0 if the client disconnects.
        try:
            response = await inner(exchange)
            status = response.status
        finally:
            if (steps := trace.current()) is not None:
                steps.step("response")
                parent = exchange.request.headers if _is_trusted(exchange, identify) else {}
                spans.record(_name(exchange.info), steps, parent, _attributes(exchange, status))
        return response

    return handle


def _is_trusted(exchange: Exchange, identify: Identify) -> bool:
    """Returns whether to honor the headers that let a client decide whether its request is traced.

    Only kube-apiserver and administrators are trusted. Otherwise, any client could force all of its requests
    to be traced.
    """
    return MASTERS in exchange.user.groups or identify(exchange.request).proxy is not None


def _name(info: RequestInfo) -> str:
    """Returns the span's name, which consists of the method and the path template, as in kube-apiserver."""
    if not info.resource:
        return info.method
    parts = ["", "apis", info.group, info.version]
    parts += ["namespaces", "{:namespace}"] if info.namespace else []
    parts += [info.resource, "{:name}" if info.name else "", info.subresource]
    return f"{info.method} {'/'.join(parts).rstrip('/')}"


def _attributes(exchange: Exchange, status: int) -> Mapping[str, str | int]:
    return {
        "audit-id": exchange.audit_id,
        "http.request.method": exchange.info.method,
        "url.path": exchange.info.path,
        "http.response.status_code": status,
    }
