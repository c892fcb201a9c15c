"""Serves several requests that arrive as one, which spares each its way through kube-apiserver.

A batch is a POST to `COLLECTION/-/batch`. No object is named `-`, and RBAC sees the verb create on the subresource
`batch`. That right allows nothing by itself. Each item is a request of the batch's user, and passes every filter but
authentication: it is logged, counted, audited, limited, authorized, timed and admitted alone. Its audit ID is the
batch's, followed by its index.

One thing differs. An item is authorized without its name, so that one cached decision serves a verb in a whole namespace.
Like deletecollection, it thus needs a right to all objects there.

The items run side by side, in no order, and are no transaction. Each is answered as soon as it ends, by one line:

    [{"method": "PATCH", "path": "/apis/…/NAME?dryRun=All", "contentType": "…", "body": "{…}"}, …]
    {"index": 0, "code": 200, "warnings": ["299 - …"], "body": {…}}

An item without a line may or may not have been carried out, like a request without a response.
"""

import asyncio
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

from aiohttp import web

from apis.meta import errors
from apis.meta.encoding import codec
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
    """Serves batches, and passes other requests on. `serve_item` must turn errors into responses."""

    async def handle(exchange: Exchange) -> web.StreamResponse:
        info = exchange.info
        if (info.subresource, info.name, info.verb) != (BATCH, "-", "create") or not info.valid:
            return await inner(exchange)
        items = [_item(exchange, *each) for each in enumerate(await _read(exchange))]
        response = web.StreamResponse(headers=respond.headers(exchange, "application/jsonl"))
        async with asyncio.TaskGroup() as tasks:
            running = {tasks.create_task(_answer(serve_item, *each)) for each in enumerate(items)}
            while running:
                ended, running = await asyncio.wait(running, return_when=asyncio.FIRST_COMPLETED)
                write = response.write if running else response.write_eof
                with suppress(ConnectionError):  # The items go on without their client.
                    await response.prepare(exchange.request)
                    await write(b"".join(task.result() for task in ended))
        return response

    return handle


async def _read(batch: Exchange) -> list[Any]:
    """Returns the items of a batch. Raises 400, and what `read_body` raises."""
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
    """Returns the request that an item stands for. Raises 400 if it does not belong in this batch."""
    within = batch.info
    served = GroupVersion(within.group, within.version)
    info = request_info.parse(text_at(item, "method"), text_at(item, "path"), served)
    is_inside = info.resource == within.resource and within.namespace in ("", info.namespace)
    if not (is_inside and info.verb in _VERBS and info.subresource in ("", "status")):
        raise errors.bad_request(
            f"item {index} must {', '.join(_VERBS[:-1])} or {_VERBS[-1]} one object of the "
            "batch's collection, or its status; no item was carried out"
        )
    headers = {
        "Content-Type": text_at(item, "contentType"),
        "User-Agent": batch.header("User-Agent"),
    }
    own = BatchItem(headers, text_at(item, "body").encode())
    return replace(batch, info=info, audit_id=f"{batch.audit_id}-{index}", audit=None, item=own)


async def _answer(serve_item: Handler, index: int, item: Exchange) -> bytes:
    """Serves an item, and returns its line of the response."""
    try:
        response = await serve_item(item)
    except ConnectionError:  # The server has stopped during the write.
        return b""
    body = response.body if isinstance(response, web.Response) else None
    is_json = response.headers["Content-Type"] == JSON
    return b'{"index":%d,"code":%d,"warnings":%b,"body":%b}\n' % (
        index,
        response.status,
        codec.encode(response.headers.getall("Warning", [])),
        body.replace(b"\n", b"") if is_json and isinstance(body, bytes) else b"null",
    )
