"""Builds HTTP responses. The JSON of a stored object is sent as it is stored, without decoding it."""

from collections.abc import AsyncIterator, Sequence
from typing import Any, Final

from aiohttp import web
from multidict import CIMultiDict

from apis.meta import errors
from apis.meta.encoding import codec
from apis.meta.errors import StatusError
from quotaapi.apiserver.endpoints.request import query
from quotaapi.apiserver.endpoints.request.exchange import Exchange
from quotaapi.apiserver.endpoints.request.negotiation import JSON, YAML, Representation
from quotaapi.apiserver.endpoints.response import streaming
from quotaapi.apiserver.endpoints.response.streaming import MIN_GZIP_BYTES, Bytes, accepts_gzip
from quotaapi.apiserver.observability.audit.event import MAX_OBJECT_BYTES, AuditContext, Body

Headers = CIMultiDict[str]

NO_CACHE: Final = "no-cache, private"
_MAX_WARNING_BYTES: Final = 4096
"""kube-apiserver's limit for all warnings of one response."""
_SHORT_WARNING: Final = 256
"""If the warnings exceed that limit, each one is truncated to this many characters, as in kube-apiserver."""


def headers(exchange: Exchange, content_type: str = JSON) -> Headers:
    """Returns the headers that every response includes.

    The `Server` header replaces aiohttp's default, which would reveal the library and its version.
    """
    return CIMultiDict(
        (
            ("Audit-Id", exchange.audit_id),
            ("Cache-Control", NO_CACHE),
            ("Content-Type", content_type),
            ("Server", "quotaapi"),
        )
    )


def raw(exchange: Exchange, body: bytes, *, status: int = 200, content_type: str = JSON) -> web.Response:
    """Returns a response whose body is already encoded.

    The body should contain at most one object. For anything larger, use `stream`.
    """
    if exchange.audit is not None:
        exchange.audit.set_response(Body(body, content_type == YAML))
    said = headers(exchange, content_type)
    if len(body) >= MIN_GZIP_BYTES:
        said["Vary"] = "Accept-Encoding"
        if accepts_gzip(exchange.header("Accept-Encoding")):
            said["Content-Encoding"] = "gzip"
            body = streaming.gzipped(body)
    return web.Response(status=status, body=body, headers=said)


def text(exchange: Exchange, body: str, *, status: int = 200) -> web.Response:
    """Returns a plain-text response, as used by Go's `http.Error` and by health checks."""
    response = raw(exchange, body.encode(), status=status, content_type="text/plain; charset=utf-8")
    response.headers["X-Content-Type-Options"] = "nosniff"
    return response


def no_such_page(exchange: Exchange) -> web.Response:
    """Returns the 404 for an unknown path, with the message of Go's net/http."""
    exchange.failure_message = "page not found"
    return text(exchange, "404 page not found\n", status=404)


def wants_pretty(exchange: Exchange) -> bool:
    """Returns whether to indent the JSON in the response.

    If there is no `?pretty=` parameter, it is indented for curl, wget and browsers, as in kube-apiserver.
    """
    text = exchange.info.query
    if "pretty" in text and (chosen := query.boolean(query.parse(text), "pretty")) is not None:
        return chosen
    return exchange.header("User-Agent").startswith(("curl", "Wget", "Mozilla/5.0"))


def value(exchange: Exchange, obj: Any, representation: Representation, *, status: int = 200) -> web.Response:
    """Returns a response with a JSON value, in the negotiated media type."""
    if representation.yaml:
        return raw(exchange, codec.encode_yaml(obj), status=status, content_type=YAML)
    encode = codec.encode_pretty if wants_pretty(exchange) else codec.encode
    return raw(exchange, encode(obj), status=status)


def stored(exchange: Exchange, body: bytes, representation: Representation, *, status: int = 200) -> web.Response:
    """Returns a response that contains a stored object.

    `body` is the object, already encoded as JSON. `representation.shape` must be OBJECT.
    """
    if representation.yaml or wants_pretty(exchange):
        return value(exchange, codec.decode_json(body).value, representation, status=status)
    return raw(exchange, body, status=status)


def failure(exchange: Exchange, error: StatusError) -> web.Response:
    """Returns an error response that contains a Status object.

    It is always JSON, regardless of the Accept header, so that errors can always be delivered.
    """
    encode = codec.encode_pretty if wants_pretty_safely(exchange) else codec.encode
    response = raw(exchange, encode(error.status()), status=error.code)
    if error.retry_after_seconds is not None:
        response.headers["Retry-After"] = str(error.retry_after_seconds)
    if error.code == 401:
        response.headers["WWW-Authenticate"] = 'Bearer realm="quotaapi"'
    add_warnings(response, error.warnings)
    return response


def unexpected(exchange: Exchange) -> StatusError:
    """Returns the error to send to the client after an unexpected exception.

    The message includes the request's audit ID, which an administrator can use to find the details in the
    log.
    """
    return errors.internal_error(f"unexpected server error, request {exchange.audit_id}")


def wants_pretty_safely(exchange: Exchange) -> bool:
    """Like `wants_pretty`, but returns False instead of raising if the query string is invalid."""
    try:
        return wants_pretty(exchange)
    except StatusError:
        return False


def add_warnings(response: web.StreamResponse, warnings: Sequence[str]) -> None:
    """Adds the warnings to the response, so that kubectl prints them.

    Each one becomes a Warning header with code 299 (RFC 7234). Warnings beyond the size limit are dropped.
    """
    if not warnings:
        return
    size = 0
    distinct = dict.fromkeys(warnings)
    length = _SHORT_WARNING if sum(map(len, distinct)) > _MAX_WARNING_BYTES else None
    for warning in distinct:
        line = f'299 - "{_quoted(warning[:length])}"'
        size += len(line.encode())
        if size > _MAX_WARNING_BYTES:
            return
        response.headers.add("Warning", line)


def _quoted(warning: str) -> str:
    clean = "".join(char if char.isprintable() else " " for char in warning)
    return clean.replace("\\", "\\\\").replace('"', '\\"')


async def stream(exchange: Exchange, parts: AsyncIterator[Bytes], *, content_type: str = JSON) -> web.StreamResponse:
    """Streams a body of any length, consuming `parts` only as fast as the client reads.

    A short body is sent in one piece instead.
    """
    first: list[Bytes] = []
    size = 0
    while size < MIN_GZIP_BYTES:
        part = await anext(parts, None)
        if part is None:
            return raw(exchange, b"".join(first), content_type=content_type)
        first.append(part)
        size += len(part)
    exchange.check_read()
    parts = streaming.chain(first, parts)
    if exchange.audit is not None and exchange.audit.keeps_response:
        parts = _recorded(exchange.audit, parts, yaml=content_type == YAML)
    response = web.StreamResponse(headers=headers(exchange, content_type))
    response.headers["Vary"] = "Accept-Encoding"
    if accepts_gzip(exchange.header("Accept-Encoding")):
        response.headers["Content-Encoding"] = "gzip"
        parts = streaming.gzipped_parts(parts)
    add_warnings(response, exchange.warnings)
    await response.prepare(exchange.request)
    if exchange.request.method != "HEAD":
        async for part in parts:
            await streaming.write(response, (part,))
        await response.write_eof()
    return response


async def _recorded(audit: AuditContext, parts: AsyncIterator[Bytes], *, yaml: bool) -> AsyncIterator[Bytes]:
    """Yields the chunks of a streamed response unchanged, and saves a copy for the audit event.

    If the response is too large, no copy is saved.
    """
    kept = []
    size = 0
    async for part in parts:
        size += len(part)
        if size <= MAX_OBJECT_BYTES:
            kept.append(part)
        else:
            kept.clear()
        yield part
    if size <= MAX_OBJECT_BYTES:
        audit.set_response(Body(b"".join(kept), yaml))
    else:
        audit.leave_out_response()
