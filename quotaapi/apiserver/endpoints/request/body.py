"""Decodes request bodies. If a body is invalid, the client gets the same error message as from kube-apiserver."""

from collections.abc import Callable
from functools import partial
from typing import Any, Final

from apis.meta import errors
from apis.meta.encoding import codec
from apis.meta.encoding.codec import Decoded
from apis.meta.encoding.yaml_codec import MAX_ALIASED_BYTES
from apis.meta.schema.structural import ABSENT
from quotaapi.apiserver.endpoints.request.curl_advice import curl_advice
from quotaapi.apiserver.endpoints.request.exchange import Exchange, read_body
from quotaapi.apiserver.endpoints.request.negotiation import MEDIA_TYPES, YAML, body_type
from quotaapi.apiserver.observability.audit.event import Body
from quotaapi.apiserver.offload import LARGE_BYTES

_CONTAINER_BYTES: Final = 16
"""A decoded list or mapping takes as much memory as this many bytes of ordinary JSON do, even if it is empty."""

_SHOWN_BYTES: Final = 30
_TYPE_META: Final = (
    'struct { APIVersion string "json:\\"apiVersion,omitempty\\""; Kind string "json:\\"kind,omitempty\\"" }'
)


async def read_object(exchange: Exchange, kind: str) -> Decoded:
    """Reads and decodes the object in a create or update request. The decoded value is always a mapping.

    Raises a 400, 413 or 415 error if the body is malformed, too large, or of an unsupported media type.
    """
    media_type = body_type(exchange.header("Content-Type"), MEDIA_TYPES)
    data = await read_body(exchange)
    with curl_advice(data):
        return await _decode_object(exchange, kind, media_type, data)


async def _decode_object(exchange: Exchange, kind: str, media_type: str, data: bytes) -> Decoded:
    try:
        decoded = await decode_document(exchange, media_type, data)
    except codec.DecodeError as error:
        raise _unrecognized(kind, f"json parse error: {error}", data) from None
    if isinstance(decoded.value, dict):
        if exchange.audit is not None:
            exchange.audit.set_request(Body(data, media_type == YAML), decoded.value)
        return decoded
    if decoded.value is None:
        why = f"Object 'Kind' is missing in '{_text(data)}' ({_summary(data)})"
        raise errors.unrecognized(kind, why)
    found = codec.json_type(decoded.value)
    why = f"json: cannot unmarshal {found} into Go value of type {_TYPE_META}"
    raise _unrecognized(kind, f"json parse error: {why}", data)


async def decode_document(exchange: Exchange, media_type: str, data: bytes) -> Decoded:
    """Decodes a JSON or YAML body. Raises DecodeError, or a 429 error like `decode`."""
    if media_type.endswith("json"):
        return await decode(exchange, codec.decode_json, data)
    max_aliased_bytes = min(exchange.max_expansion_bytes, MAX_ALIASED_BYTES)
    decoder = partial(codec.decode_yaml, max_aliased_bytes=max_aliased_bytes)
    if b"&" in data:  # Aliases can make a small document large.
        return await exchange.offload.begin(decoding_weight(data), decoder, data)
    return await decode(exchange, decoder, data)


async def decode[T](exchange: Exchange, decoder: Callable[[bytes], T], data: bytes) -> T:
    """Decodes a body, using a thread if that could be slow.

    Raises a 429 error if it needs a thread and the large requests in progress already use too much memory.
    """
    if len(data) < LARGE_BYTES:
        return decoder(data)
    return await exchange.offload.begin(decoding_weight(data), decoder, data)


def decoding_weight(data: bytes) -> int:
    """Returns the size of an ordinary body that takes as much memory as `data` when it is decoded."""
    return max(len(data), _CONTAINER_BYTES * (data.count(b"[") + data.count(b"{")))


async def read_options(exchange: Exchange) -> Any:
    """Returns the decoded body of a delete request, or ABSENT if there is no body.

    Raises a 400, 413 or 415 error if the body is malformed, too large, or of an unsupported media type.
    """
    data = await read_body(exchange)
    if not data:
        return ABSENT
    media_type = body_type(exchange.header("Content-Type"), MEDIA_TYPES)
    try:
        options = (await decode_document(exchange, media_type, data)).value
    except codec.DecodeError as error:
        raise errors.bad_request(f"couldn't get version/kind; json parse error: {error}") from None
    if exchange.audit is not None:
        exchange.audit.set_request(Body(data, media_type == YAML))
    return options


def _unrecognized(kind: str, why: str, data: bytes) -> errors.StatusError:
    return errors.unrecognized(kind, f"couldn't get version/kind; {why} ({_summary(data)})")


def _summary(data: bytes) -> str:
    """Returns the first bytes of a body, for quoting in an error message.

    As in kube-apiserver, they are shown as text if the body looks like JSON, and in hex otherwise.
    """
    if not data:
        return "<empty>"
    shown = data[:_SHOWN_BYTES]
    text = _text(shown) if data[:1] == b"{" else shown.hex()
    return f"{text} ..." if len(data) > _SHOWN_BYTES else text


def _text(data: bytes) -> str:
    return data[:_SHOWN_BYTES].decode(errors="replace")
