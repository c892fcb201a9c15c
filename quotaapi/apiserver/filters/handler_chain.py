"""Defines the order in which a request passes through the filters, like kube-apiserver's DefaultBuildHandlerChain."""

import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from datetime import datetime

from aiohttp import web

from apis.meta.api_group import ApiGroup
from quotaapi.apiserver.auth.interface import Authenticator, Authorizer, Identify
from quotaapi.apiserver.endpoints.documents.health import Health
from quotaapi.apiserver.endpoints.request import request_info
from quotaapi.apiserver.endpoints.request.exchange import Exchange, Handler
from quotaapi.apiserver.filters.audit import Audit, with_audit, with_failed_authentication_audit
from quotaapi.apiserver.filters.authentication import with_authentication
from quotaapi.apiserver.filters.authorization import with_authorization
from quotaapi.apiserver.filters.batches import with_batches
from quotaapi.apiserver.filters.http_logging import with_http_logging
from quotaapi.apiserver.filters.long_responses import with_long_responses
from quotaapi.apiserver.filters.panic_recovery import with_panic_recovery
from quotaapi.apiserver.filters.request_limits import (
    InFlightLimit,
    StoredSize,
    with_authorized_request_limits,
    with_request_limits,
)
from quotaapi.apiserver.filters.request_metrics import RequestMetrics, with_request_metrics
from quotaapi.apiserver.filters.timeout import with_timeout
from quotaapi.apiserver.filters.tracing import SpanRecorder, with_tracing
from quotaapi.apiserver.offload import ThreadOffload
from quotaapi.apiserver.tenants.limits import Tenants

WebHandler = Callable[[web.BaseRequest], Awaitable[web.StreamResponse]]

_AUDIT_ID_LENGTH = 64


@dataclass(frozen=True, slots=True)
class Filters:
    """The dependencies and settings of all filters."""

    health: Health
    authenticators: Sequence[Authenticator]
    authorizer: Authorizer
    group: ApiGroup
    request_metrics: RequestMetrics
    reads: InFlightLimit
    writes: InFlightLimit
    tenants: Tenants
    stored_size: StoredSize
    request_timeout_seconds: float
    clock: Callable[[], datetime]
    new_id: Callable[[], str]
    offload: ThreadOffload
    identify: Identify
    on_authenticated: Callable[[web.BaseRequest], None]
    audit: Audit | None = None
    spans: SpanRecorder | None = None
    log_requests: bool = False
    log_writes: bool = False
    routine_subresources: Sequence[str] = ()


def build_handler_chain(filters: Filters, endpoints: Handler) -> WebHandler:
    """Wraps the endpoints in all filters. The filter that is added last sees a request first.

    If a filter has nothing to do once the inner handler returns, it is written as a plain function instead of
    an async one. This saves creating a coroutine for each request.
    """
    handler = endpoints
    served = filters.group.group_version
    resources = {resource.plural: resource for resource in filters.group.resources}
    # Each item of a batch passes through the filters again, skipping authentication.
    handler = with_batches(handler, lambda item: serve_item(item))
    # This is one of the innermost filters, so that writing a long response counts towards the timeout and the
    # request limits.
    handler = with_long_responses(handler)
    handler = with_authorized_request_limits(handler, filters.stored_size)
    # The timeout starts after authorization, because a refused request needs no timer.
    handler = with_timeout(handler, filters.request_timeout_seconds)
    handler = with_authorization(handler, filters.authorizer, resources)
    # The limits begin after authentication, because they depend on the user, and before authorization, because
    # that may need a call to kube-apiserver.
    handler = with_request_limits(
        handler,
        filters.authorizer,
        served,
        reads=filters.reads,
        writes=filters.writes,
        tenants=filters.tenants,
        identify=filters.identify,
    )
    # Auditing runs after authentication, because the policy refers to users, and before the filters that
    # refuse requests.
    if filters.audit is not None:
        handler = with_audit(handler, filters.audit)
    serve_item = _with_outer_filters(handler, filters)
    handler = with_authentication(handler, filters.authenticators, filters.identify, filters.on_authenticated)
    if filters.audit is not None:
        handler = with_failed_authentication_audit(handler, filters.audit)
    # Health checks run before authentication, because probes have no credentials, and before the in-flight
    # limit, because a busy server is still alive.
    handler = _with_healthz(handler, filters.health)
    handler = _with_outer_filters(handler, filters)

    def handle(request: web.BaseRequest) -> Awaitable[web.StreamResponse]:
        audit_id = _audit_id_of_proxy(request) or filters.new_id()
        info = request_info.parse(request.method, request.raw_path, served)
        return handler(Exchange(request, info, audit_id, filters.clock, filters.offload))

    return handle


def _with_outer_filters(handler: Handler, filters: Filters) -> Handler:
    # This wraps all filters that can fail.
    handler = with_panic_recovery(handler)
    # These are outermost, so that errors are counted and logged with the status that the client gets.
    handler = with_request_metrics(handler, filters.request_metrics)
    if filters.spans is not None:
        handler = with_tracing(handler, filters.spans, filters.identify)
    return with_http_logging(
        handler,
        time.monotonic,
        every=filters.log_requests,
        writes=filters.log_writes,
        routine=filters.routine_subresources,
    )


def _audit_id_of_proxy(request: web.BaseRequest) -> str:
    """Returns the audit ID sent by a proxy, if any.

    Reusing it lets the proxy's log be correlated with this server's.
    """
    given = request.headers.get("Audit-Id", "")
    return given if len(given) <= _AUDIT_ID_LENGTH and given.isascii() else ""


def _with_healthz(inner: Handler, health: Health) -> Handler:
    async def serve(exchange: Exchange) -> web.StreamResponse:
        return health.serve(exchange)

    def handle(exchange: Exchange) -> Awaitable[web.StreamResponse]:
        if not exchange.info.resource and health.covers(exchange.info.path):
            return serve(exchange)
        return inner(exchange)

    return handle
