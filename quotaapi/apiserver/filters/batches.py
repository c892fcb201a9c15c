"""Serves batches of API requests.

A *batch* is one HTTP request that carries several API requests, which are called its *items*.

Batches are this project's own addition to the Kubernetes API. They let the items share one round
trip through kube-apiserver.

A batch is a POST to `COLLECTION/-/batch`. The `-` takes the place of an object's name, and no real object can
have that name. RBAC sees the POST as a `create` on the `batch` subresource. That permission only lets a user
send a batch, because each item is authorized separately.

Each item is treated as a separate request from the same user, and passes through every filter except
authentication. For example, it has its own timeout and its own audit event. Its audit ID is the batch's ID
followed by the item's index.

There is one difference from an ordinary request. An item is authorized without its object name, so that one
cached decision covers a verb for a whole namespace. The user therefore needs permission for all objects in
that namespace, as with deletecollection.

The items run concurrently, in no particular order, and don't form a transaction. As soon as an item finishes,
its result is sent as one line of the response. Here are a request body and a response line:

    [{"method": "PATCH", "path": "/apis/…/NAME?dryRun=All", "contentType": "…", "body": "{…}"}, …]
    {"index": 0, "code": 200, "warnings": ["299 - …"], "body": {…}}

If no line arrives for an item, the client can't tell whether it was carried out, just as with any request
that gets no response.
"""

import asyncio
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

from aiohttp import web

from apis.meta import errors
from apis.meta.encoding import codec
from apis.meta.request_cost import TICKET
from apis.meta.unstructured import text_at
from apis.meta.values import GroupVersion
from quotaapi.apiserver.endpoints.request import request_info
from quotaapi.apiserver.endpoints.request.body import decode
from quotaapi.apiserver.endpoints.request.exchange import BatchItem, Exchange, Handler, read_body
from quotaapi.apiserver.endpoints.request.negotiation import JSON
from quotaapi.apiserver.endpoints.response import respond
from quotaapi.kube.kube_api import BATCH, MAX_BATCH_ITEMS

_VERBS: Final = ("get", "create", "update", "patch", "delete")


def with_batches(inner: Handler, serve_item: Handler) -> Handler:
    """Wraps a handler so that it also serves batch requests. All other requests are passed on to `inner`.

    `serve_item` is called for each item of a batch. It must return errors as responses rather than raise
    them.
    """

    async def handle(exchange: Exchange) -> web.StreamResponse:
        info = exchange.info
        if (info.subresource, info.name, info.verb) != (BATCH, "-", "create") or not info.valid:
            return await inner(exchange)
        items = [_item(exchange, *numbered) for numbered in enumerate(await _read(exchange))]
        TICKET.get().free_seats()  # The items need them.
        response = web.StreamResponse(headers=respond.headers(exchange, "application/jsonl"))
        async with asyncio.TaskGroup() as tasks:
            running = {tasks.create_task(_answer(serve_item, *numbered)) for numbered in enumerate(items)}
            while running:
                ended, running = await asyncio.wait(running, return_when=asyncio.FIRST_COMPLETED)
                write = response.write if running else response.write_eof
                with suppress(ConnectionError):  # The items continue if the client is gone.
                    await response.prepare(exchange.request)
                    await write(b"".join(task.result() for task in ended))
        return response

    return handle


async def _read(batch: Exchange) -> list[Any]:
    """Reads the items of a batch.

    Raises a 400 error if the batch is invalid, and propagates errors from `read_body`.
    """
    if "dryRun" in batch.request.query:
        raise errors.bad_request("a batch cannot be a dry run, but each of its items can")
    try:
        items = (await decode(batch, codec.decode_json, await read_body(batch))).value
    except codec.DecodeError as error:
        raise errors.bad_request(f"the batch is not JSON: {error}") from None
    if not isinstance(items, list) or not 0 < len(items) <= MAX_BATCH_ITEMS:
        raise errors.bad_request(f"a batch is a list of 1 to {MAX_BATCH_ITEMS} requests")
    return items


def _item(batch: Exchange, index: int, item: Any) -> Exchange:
    """Builds the request for one batch item. Raises a 400 error if the item isn't allowed in this batch."""
    within = batch.info
    served = GroupVersion(within.group, within.version)
    info = request_info.parse(text_at(item, "method"), text_at(item, "path"), served)
    is_inside = info.resource == within.resource and within.namespace in ("", info.namespace)
    if not (is_inside and info.verb in _VERBS and info.subresource in ("", "status")):
        raise errors.bad_request(
            f"item {index} must {', '.join(_VERBS[:-1])} or {_VERBS[-1]} one object of the "
            "batch's collection, or its status; no item was carried out"
        )
    headers = {"Content-Type": text_at(item, "contentType"), "User-Agent": batch.header("User-Agent")}
    own = BatchItem(headers, text_at(item, "body").encode())
    return replace(batch, info=info, audit_id=f"{batch.audit_id}-{index}", audit=None, item=own)


async def _answer(serve_item: Handler, index: int, item: Exchange) -> bytes:
    """Serves an item, and returns its line of the response."""
    try:
        response = await serve_item(item)
    except ConnectionError:  # The server stopped while the change was in progress.
        return b""
    body = response.body if isinstance(response, web.Response) else None
    try:
        TICKET.get().hold(len(body) if isinstance(body, bytes) else 0)
    except errors.StatusError:  # The tenant's unsent responses already take all its memory.
        return b""
    is_json = response.headers["Content-Type"] == JSON
    return b'{"index":%d,"code":%d,"warnings":%b,"body":%b}\n' % (
        index,
        response.status,
        codec.encode(response.headers.getall("Warning", [])),
        body.replace(b"\n", b"") if is_json and isinstance(body, bytes) else b"null",
    )
