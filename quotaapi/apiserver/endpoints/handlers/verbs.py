"""The handlers for get, list, watch, create, update and delete. Patch requests are handled in `patch`."""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, replace

from aiohttp import web

from apis.meta import errors
from apis.meta.api_group import ApiGroup
from apis.meta.encoding import codec
from apis.meta.unstructured import text_at
from quotaapi.apiserver.endpoints.handlers.mutations import Mutations
from quotaapi.apiserver.endpoints.request import query
from quotaapi.apiserver.endpoints.request.body import read_object, read_options
from quotaapi.apiserver.endpoints.request.delete_options import delete_options
from quotaapi.apiserver.endpoints.request.exchange import Exchange
from quotaapi.apiserver.endpoints.request.list_options import list_query
from quotaapi.apiserver.endpoints.request.negotiation import accepted
from quotaapi.apiserver.endpoints.response import respond, transform
from quotaapi.apiserver.endpoints.watch.handler import serve_watch
from quotaapi.apiserver.endpoints.watch.open_watches import OpenWatches
from quotaapi.apiserver.registry.request_options import DeleteOptions
from quotaapi.apiserver.registry.rest import Rest


@dataclass(frozen=True, slots=True)
class Api:
    """The dependencies that all handlers share.

    `rests` maps each resource's plural name to the `Rest` object that implements its API verbs.
    `subresources` maps a name such as `deployments/scale` to the handler for that subresource.
    """

    group: ApiGroup
    rests: Mapping[str, Rest]
    subresources: Mapping[str, Verb]
    mutations: Mutations
    watches: OpenWatches


Verb = Callable[[Api, Rest, Exchange], Awaitable[web.StreamResponse]]


async def get(api: Api, rest: Rest, exchange: Exchange) -> web.StreamResponse:
    info = exchange.info
    representation = accepted(exchange.header("Accept"))
    version = query.get_options(info.query)
    record = await rest.get(info.namespace, info.name, resource_version=version)
    resource = api.group.for_tables(rest.resource)
    return await transform.record_response(exchange, resource, record, representation)


async def list_(api: Api, rest: Rest, exchange: Exchange) -> web.StreamResponse:
    info = exchange.info
    representation = accepted(exchange.header("Accept"))
    transform.check_shape(representation, is_list=True)
    asked = replace(list_query(rest.resource, info.query), user=exchange.user)
    found = await rest.list(info.namespace, asked)
    resource = api.group.for_tables(rest.resource)
    return await transform.list_response(exchange, resource, found, representation)


async def watch(api: Api, rest: Rest, exchange: Exchange) -> web.StreamResponse:
    with api.watches.counted():
        return await serve_watch(api.watches, rest, api.group.for_tables(rest.resource), exchange)


async def create(api: Api, rest: Rest, exchange: Exchange) -> web.StreamResponse:
    info = exchange.info
    representation = accepted(exchange.header("Accept"))
    body = await read_object(exchange, rest.resource.kind)
    options = query.create_options(info.query, exchange.header("User-Agent"))
    if exchange.may_send_status:
        options = replace(options, may_send_status=True)
    transform.check_response(exchange, representation)
    try:
        written = await api.mutations.run(rest.create(exchange.user, info.namespace, body, options))
    except errors.StatusError:
        exchange.refused_name = text_at(body.value, "metadata", "name")
        raise
    return await transform.write_response(exchange, rest.resource, written, representation)


async def update(api: Api, rest: Rest, exchange: Exchange) -> web.StreamResponse:
    info = exchange.info
    representation = accepted(exchange.header("Accept"))
    body = await read_object(exchange, rest.resource.kind)
    options = query.update_options(info.query, exchange.header("User-Agent"))
    transform.check_response(exchange, representation)
    written = await api.mutations.run(
        rest.update(exchange.user, info.namespace, info.name, body, options, subresource=info.subresource)
    )
    return await transform.write_response(exchange, rest.resource, written, representation)


async def delete(api: Api, rest: Rest, exchange: Exchange) -> web.StreamResponse:
    """Deletes an object. Responds with a Status if it is gone, or with the object if finalizers delay its removal."""
    info = exchange.info
    representation = accepted(exchange.header("Accept"))
    options = await _options(exchange)
    transform.check_response(exchange, representation)
    written = await api.mutations.run(rest.delete(exchange.user, info.namespace, info.name, options))
    if not written.removed:
        return await transform.write_response(exchange, rest.resource, written, representation)
    uid = codec.decode_json(written.body).value["metadata"].get("uid", "")
    success = errors.success_status(rest.resource, info.name, uid)
    if exchange.audit is not None:
        exchange.audit.set_status(success)
    written, warnings = transform.split_warnings(exchange, written, representation)
    response = respond.value(exchange, success | warnings, representation)
    transform.add_effects(response, written)
    return response


async def delete_collection(api: Api, rest: Rest, exchange: Exchange) -> web.StreamResponse:
    info = exchange.info
    representation = accepted(exchange.header("Accept"))
    options = await _options(exchange)
    selection = list_query(rest.resource, exchange.info.query)
    transform.check_response(exchange, representation, is_list=True)
    found = await api.mutations.run(rest.delete_collection(exchange.user, info.namespace, selection, options))
    exchange.warnings = found.warnings
    response = await transform.list_response(exchange, rest.resource, found, representation)
    if not response.prepared:
        respond.add_warnings(response, found.warnings)
    return response


async def _options(exchange: Exchange) -> DeleteOptions:
    return delete_options(exchange.info.query, await read_options(exchange))
