"""Records requests in the audit log according to the audit policy."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from http import HTTPStatus
from typing import Final

from aiohttp import web

from apis.meta import metrics, trace
from apis.meta.encoding import codec
from apis.meta.errors import StatusError
from apis.meta.user import UserInfo
from apis.meta.values import Object
from quotaapi.apiserver.endpoints.request.exchange import Exchange, Handler
from quotaapi.apiserver.endpoints.request.request_info import RequestInfo
from quotaapi.apiserver.observability.audit.event import AuditContext, Body, shown_user_agent, source_ips
from quotaapi.apiserver.observability.audit.log import AuditLog
from quotaapi.apiserver.observability.audit.policy import LEVEL_NAMES, Evaluate, Level
from quotaapi.https.addresses import client_address

_NOBODY: Final = UserInfo("")

_CLOSED_EARLY: Final[Object] = {"status": "Success", "message": "Connection closed early"}

_LEVELS = metrics.counter("apiserver_audit_level_total", "Number of API requests, by audit level.", ("level",))


@dataclass(frozen=True, slots=True)
class Audit:
    """A server's audit policy and audit log."""

    evaluate: Evaluate
    log: AuditLog


def with_audit(inner: Handler, audit: Audit) -> Handler:
    """Wraps a handler to audit its requests.

    This must run after authentication, because the policy depends on the user.
    """

    async def handle(exchange: Exchange) -> web.StreamResponse:
        context = _begin(exchange, exchange.user, audit)
        if context is None:
            return await inner(exchange)
        exchange.audit = context
        if (noted := trace.current()) is not None:
            noted.annotations = context.annotations
            noted.records_body = context.keeps_request
            noted.reference = context.reference
        context.received()
        try:
            response = await inner(exchange)
        except StatusError as error:
            _fail(context, error)
            code = error.code
            _when_written(lambda _: _complete(exchange, context, code))
            raise
        except asyncio.CancelledError, ConnectionError:
            _when_written(lambda failure: _complete_unheard(exchange, context, failure))
            raise
        except Exception as fault:
            context.panicked(fault, exchange.clock())
            raise
        _complete(exchange, context, response.status)
        return response

    return handle


def with_failed_authentication_audit(inner: Handler, audit: Audit) -> Handler:
    """Wraps a handler to audit requests that fail authentication. This must run before authentication."""

    async def handle(exchange: Exchange) -> web.StreamResponse:
        try:
            return await inner(exchange)
        except StatusError as error:
            if error.code == HTTPStatus.UNAUTHORIZED:
                context = _begin(exchange, _NOBODY, audit)
                if context is not None:
                    _fail(context, error)
                    context.response_started(error.code, exchange.clock())
            raise

    return handle


def _begin(exchange: Exchange, user: UserInfo, audit: Audit) -> AuditContext | None:
    """Starts the audit record for a request. Returns None if the policy says not to record it."""
    recording = audit.evaluate(user, exchange.info)
    _LEVELS.labels(LEVEL_NAMES[recording.level]).inc()
    if recording.level is Level.NONE:
        return None
    request = exchange.request
    info = exchange.info
    uri = f"{info.path}?{info.query}".removesuffix("?") if exchange.item else request.raw_path
    fields: Object = {"requestURI": uri, "verb": info.verb}
    if addresses := source_ips(request.headers, client_address(request.remote)):
        fields["sourceIPs"] = addresses
    if agent := request.headers.get("User-Agent"):
        fields["userAgent"] = shown_user_agent(agent)
    return AuditContext(
        recording,
        audit.log.add,
        audit_id=exchange.audit_id,
        user=user,
        request=fields,
        reference=_reference(info) if info.resource else None,
        received=exchange.clock(),
    )


def _reference(info: RequestInfo) -> Object:
    """Returns the `objectRef` for an audit event.

    It contains only the fields that can be derived from the request path.
    """
    reference = {"resource": info.resource, "apiGroup": info.group, "apiVersion": info.version}
    if info.namespace:
        reference["namespace"] = info.namespace
    if info.name:
        reference["name"] = info.name
    if info.subresource:
        reference["subresource"] = info.subresource
    return reference


def _when_written(complete: Callable[[Exception | None], None]) -> None:
    """Calls `complete`, which logs the final audit event, once the server has stopped working on the request.

    Usually that is right away. However, a mutating request keeps running after a timeout or a client
    disconnect, and admission can still add audit annotations. In that case, the call is delayed until the
    request ends, so that the event includes those annotations.
    """
    noted = trace.current()
    if noted is not None and noted.writes:
        noted.on_written = complete
    else:
        complete(None)


def _complete(exchange: Exchange, context: AuditContext, code: int) -> None:
    context.completed(code, exchange.clock(), long_running=exchange.info.long_running)


def _complete_unheard(exchange: Exchange, context: AuditContext, failure: Exception | None) -> None:
    """Completes the audit record of a request whose client has disconnected.

    `failure` is the error that the mutating request ended with, if any.
    """
    if isinstance(failure, StatusError):
        _fail(context, failure)
        _complete(exchange, context, failure.code)
    elif failure is not None:
        context.panicked(failure, exchange.clock())
    else:
        context.set_status(_CLOSED_EARLY)
        _complete(exchange, context, exchange.started_status)


def _fail(context: AuditContext, error: StatusError) -> None:
    status = error.status()
    context.set_status(status)
    context.set_response(Body(codec.encode(status)))
