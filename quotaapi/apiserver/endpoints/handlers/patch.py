"""Handles PATCH requests for an object or its status. The body's media type determines the type of patch."""

from collections.abc import Callable
from dataclasses import replace
from typing import Final

from aiohttp import web

from apis.meta import errors, field_errors
from apis.meta.encoding import codec
from apis.meta.patch.patches import Patch, parse_json_patch, parse_merge_patch
from apis.meta.patch.strategic_merge import parse_strategic_merge_patch
from apis.meta.resource import Resource
from quotaapi.apiserver.endpoints.handlers.verbs import Api
from quotaapi.apiserver.endpoints.request import query
from quotaapi.apiserver.endpoints.request.body import decode, decode_document
from quotaapi.apiserver.endpoints.request.curl_advice import curl_advice
from quotaapi.apiserver.endpoints.request.exchange import Exchange, read_body
from quotaapi.apiserver.endpoints.request.negotiation import Representation, accepted, body_type
from quotaapi.apiserver.endpoints.response import transform
from quotaapi.apiserver.observability.audit.event import Body
from quotaapi.apiserver.registry.rest import Rest

APPLY: Final = "application/apply-patch+yaml"
JSON_PATCH: Final = "application/json-patch+json"
MERGE_PATCH: Final = "application/merge-patch+json"
STRATEGIC_MERGE_PATCH: Final = "application/strategic-merge-patch+json"

MEDIA_TYPES: Final = (JSON_PATCH, MERGE_PATCH, STRATEGIC_MERGE_PATCH, APPLY)
"""Error messages list the media types in this order."""

_NO_DEFAULT: Final = "none"


async def patch(api: Api, rest: Rest, exchange: Exchange) -> web.StreamResponse:
    media_type = body_type(exchange.header("Content-Type"), MEDIA_TYPES, _NO_DEFAULT)
    representation = accepted(exchange.header("Accept"))
    data = await read_body(exchange)
    if exchange.audit is not None:
        exchange.audit.set_request(Body(data, media_type == APPLY, decoded=False))
    if media_type == APPLY:
        with curl_advice(data):
            return await _apply(api, rest, exchange, representation, data)
    info = exchange.info
    options = query.patch_options(info.query, exchange.header("User-Agent"))
    parse = _parser(media_type, rest.resource, exchange.max_expansion_bytes)
    with curl_advice(data):
        parsed = await decode(exchange, parse, data)
    repeated = [f'duplicate field "{path}"' for path in parsed.duplicates]
    if repeated and options.field_validation == "Strict":
        raise _refused(data, repeated)
    transform.check_response(exchange, representation)
    written = await api.mutations.run(
        rest.patch(
            exchange.user,
            info.namespace,
            info.name,
            parsed.apply,
            options,
            subresource=info.subresource,
            size=parsed.size,
        )
    )
    if repeated and options.field_validation != "Ignore":
        written = written.warned([*repeated, *written.warnings])
    return await transform.write_response(exchange, rest.resource, written, representation)


def _parser(media_type: str, resource: Resource, max_copied_bytes: int) -> Callable[[bytes], Patch]:
    if media_type == JSON_PATCH:
        return lambda data: parse_json_patch(data, max_copied_bytes)
    if media_type == MERGE_PATCH:
        return parse_merge_patch
    return lambda data: parse_strategic_merge_patch(data, resource)


async def _apply(
    api: Api, rest: Rest, exchange: Exchange, representation: Representation, data: bytes
) -> web.StreamResponse:
    info = exchange.info
    options = replace(query.apply_options(info.query), authorize_create=exchange.authorize_create)
    try:
        config = await decode_document(exchange, APPLY, data)
    except codec.DecodeError as error:
        raise errors.bad_request(f"error decoding YAML: {error}") from None
    transform.check_response(exchange, representation)
    written = await api.mutations.run(
        rest.apply(exchange.user, info.namespace, info.name, config, options, subresource=info.subresource)
    )
    return await transform.write_response(exchange, rest.resource, written, representation)


def _refused(data: bytes, faults: list[str]) -> errors.StatusError:
    why = f"strict decoding error: {', '.join(faults)}"
    shown = data.decode(errors="replace")
    return errors.invalid("", "", "", [field_errors.invalid("patch", shown, why)])
