"""The state of one request, and reading its body."""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from datetime import datetime

from aiohttp import HttpVersion11, web

from apis.meta import errors
from apis.meta.user import ANONYMOUS, UserInfo
from quotaapi.apiserver.endpoints.request.request_info import RequestInfo
from quotaapi.apiserver.observability.audit.event import AuditContext
from quotaapi.apiserver.offload import LARGE_BYTES, ThreadOffload
from quotaapi.https.connection import expects_continue

MAX_BODY_BYTES = 3 * 1024 * 1024
"""kube-apiserver's limit."""

BODY_SECONDS = 30.0
"""How long a body may take to arrive. Less than the request timeout, so that the client gets a response."""


@dataclass(frozen=True, slots=True)
class BatchItem:
    """The headers and the body of a request that has come in a batch (`filters.batches`)."""

    headers: Mapping[str, str]
    body: bytes


@dataclass(slots=True)
class Exchange:
    """A request, and the state that filters and handlers share about it.

    `user` is anonymous until authentication has run. `audit` is None if the request is not recorded. `warnings` are
    for a streamed response, whose headers are sent before its handler gets it back. If `item` is set, `request` is
    its batch, and the response must be returned whole instead of being written.
    """

    request: web.BaseRequest
    info: RequestInfo
    audit_id: str
    clock: Callable[[], datetime]
    offload: ThreadOffload
    user: UserInfo = ANONYMOUS
    audit: AuditContext | None = None
    warnings: tuple[str, ...] = ()
    item: BatchItem | None = None

    def header(self, name: str) -> str:
        return (self.item or self.request).headers.get(name, "")


Handler = Callable[[Exchange], Awaitable[web.StreamResponse]]
"""Serves a request. Raises StatusError for every response that is not a success."""


async def read_body(exchange: Exchange) -> bytes:
    """Returns the whole body.

    Raises 413 as soon as it is too long, without reading the rest; 408 if it takes longer than BODY_SECONDS; and
    429 for a large one while too many are being received.
    """
    if exchange.item:
        return exchange.item.body
    request = exchange.request
    if (request.content_length or 0) > MAX_BODY_BYTES:
        raise _too_large()
    if not request.body_exists:
        return b""
    if request.version == HttpVersion11 and expects_continue(request.headers.get("Expect", "")):
        await _invite(request)
    content = request.content
    if content.is_eof() and content.total_bytes <= LARGE_BYTES and content.exception() is None:
        return content.read_nowait()  # arrived with the head, as most do: no timer is needed
    limit = asyncio.timeout(BODY_SECONDS)
    try:
        async with limit:
            return await _read(exchange)
    except web.RequestPayloadError as error:
        raise errors.bad_request(f"malformed request body: {error}") from error
    except TimeoutError:
        if not limit.expired():
            raise
        raise errors.request_timeout(
            f"the request body was not received within {BODY_SECONDS:g}s"
        ) from None


async def _read(exchange: Exchange) -> bytes:
    offload = exchange.offload
    content = exchange.request.content
    chunks: list[bytes] = []
    size = counted = 0
    try:
        while chunk := await content.readany():
            size += len(chunk)
            if size > MAX_BODY_BYTES:
                raise _too_large()
            if size > LARGE_BYTES:
                offload.count_arriving(size - counted)
                counted = size
            chunks.append(chunk)
        return chunks[0] if len(chunks) == 1 else b"".join(chunks)
    finally:
        if counted:
            offload.count_arriving(-counted)


async def _invite(request: web.BaseRequest) -> None:
    """Tells the client to send its body. curl waits for this with bodies of a megabyte and more."""
    await request.writer.write(b"HTTP/1.1 100 Continue\r\n\r\n")
    # aiohttp takes the first bytes written for the start of the response: start counting again.
    request.writer.output_size = 0


def _too_large() -> errors.StatusError:
    return errors.entity_too_large(f"limit is {MAX_BODY_BYTES}")
