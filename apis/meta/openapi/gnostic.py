"""Encodes OpenAPI v2 as protobuf, following gnostic's OpenAPIv2.proto.

Old kubectl versions request only this format.

The encoder supports the fields that `builder` uses, and deliberately rejects all others. kube-apiserver
merges our document into the cluster's document, and encodes the result in the same way. A single unknown
field in our document would make the cluster's whole document unavailable.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

from apis.meta.encoding import codec
from apis.meta.encoding.protobuf import bytes_field, double_field, int_field
from apis.meta.values import Object

MEDIA_TYPE: Final = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf"

Encoder = Callable[[int, Any], bytes]
"""A function that encodes a value as the protobuf field with the given number."""


class UnknownField(ValueError):
    """The OpenAPI document contains a field that can't be represented in gnostic's protobuf schema."""


def encode(document: Object) -> bytes:
    """Encodes an OpenAPI v2 document as protobuf. Raises UnknownField."""
    return _fields("Document", document)


def _string(number: int, value: str) -> bytes:
    return bytes_field(number, value.encode())


def _any(number: int, value: object) -> bytes:
    """Encodes a value as gnostic's Any message, which contains YAML. JSON is used, since it is a subset of YAML."""
    return bytes_field(number, bytes_field(2, codec.encode(value)))


def _message(name: str) -> Encoder:
    return lambda number, value: bytes_field(number, _fields(name, value))


def _each(encoder: Encoder) -> Encoder:
    return lambda number, values: b"".join(encoder(number, value) for value in values)


def _within(*numbers: int, encoder: Encoder) -> Encoder:
    """Returns an encoder that wraps a value in nested single-field messages. `numbers` go from outer to inner."""

    def encode_within(number: int, value: Any) -> bytes:
        *outer, innermost = numbers
        data = encoder(innermost, value)
        for between in reversed(outer):
            data = bytes_field(between, data)
        return bytes_field(number, data)

    return encode_within


def _named(encoder: Encoder) -> Encoder:
    """Returns an encoder that writes a map as repeated name/value pairs."""
    return lambda number, values: b"".join(
        bytes_field(number, _string(1, name) + encoder(2, value)) for name, value in values.items()
    )


def _fields(message: str, value: Object) -> bytes:
    known = _FIELDS[message]
    encoded = []
    for name, content in value.items():
        if name in known:
            number, encoder = known[name]
            encoded.append(encoder(number, content))
        elif name.startswith("x-") and message in _EXTENSIONS:
            encoded.append(_named(_any)(_EXTENSIONS[message], {name: content}))
        else:
            raise UnknownField(f"{message} has no field {name!r} in OpenAPI v2")
    return b"".join(encoded)


def _parameter(number: int, value: Object) -> bytes:
    encoder = _PARAMETERS.get(value["in"])
    if encoder is None:
        raise UnknownField(f"no parameter is in {value['in']!r}")
    return encoder(number, value)


def _schema_or_bool(number: int, value: Object | bool) -> bytes:
    if isinstance(value, bool):
        return bytes_field(number, int_field(2, value))
    return _within(1, encoder=_SCHEMA)(number, value)


_SCHEMA: Final = _message("Schema")
_SCHEMAS: Final = _within(1, encoder=_named(_SCHEMA))
_TEXTS: Final = _each(_string)

_PARAMETERS: Final[Mapping[str, Encoder]] = {
    "body": _within(1, 1, encoder=_message("BodyParameter")),
    "query": _within(1, 2, 3, encoder=_message("QueryParameterSubSchema")),
    "path": _within(1, 2, 4, encoder=_message("PathParameterSubSchema")),
}
"""Maps the location of a parameter to the encoder for its ParametersItem message."""

_FIELDS: Final[Mapping[str, Mapping[str, tuple[int, Encoder]]]] = {
    "Document": {
        "swagger": (1, _string),
        "info": (2, _message("Info")),
        "paths": (8, _within(2, encoder=_named(_message("PathItem")))),
        "definitions": (9, _SCHEMAS),
    },
    "Info": {"title": (1, _string), "version": (2, _string), "description": (3, _string)},
    "PathItem": {
        method: (number, _message("Operation"))
        for number, method in enumerate(("get", "put", "post", "delete", "options", "head", "patch"), start=2)
    },
    "Operation": {
        "tags": (1, _TEXTS),
        "description": (3, _string),
        "operationId": (5, _string),
        "produces": (6, _TEXTS),
        "consumes": (7, _TEXTS),
        "parameters": (8, _each(_parameter)),
        "responses": (9, _within(1, encoder=_named(_within(1, encoder=_message("Response"))))),
        "schemes": (10, _TEXTS),
    },
    "BodyParameter": {
        "description": (1, _string),
        "name": (2, _string),
        "in": (3, _string),
        "required": (4, int_field),
        "schema": (5, _SCHEMA),
    },
    "QueryParameterSubSchema": {
        "required": (1, int_field),
        "in": (2, _string),
        "description": (3, _string),
        "name": (4, _string),
        "type": (6, _string),
    },
    "PathParameterSubSchema": {
        "required": (1, int_field),
        "in": (2, _string),
        "description": (3, _string),
        "name": (4, _string),
        "type": (5, _string),
    },
    "Response": {"description": (1, _string), "schema": (2, _within(1, encoder=_SCHEMA))},
    "Schema": {
        "$ref": (1, _string),
        "format": (2, _string),
        "description": (4, _string),
        "default": (5, _any),
        "maximum": (7, double_field),
        "minimum": (9, double_field),
        "maxLength": (11, int_field),
        "minLength": (12, int_field),
        "pattern": (13, _string),
        "maxItems": (14, int_field),
        "minItems": (15, int_field),
        "maxProperties": (17, int_field),
        "required": (19, _TEXTS),
        "enum": (20, _each(_any)),
        "additionalProperties": (21, _schema_or_bool),
        "type": (22, _within(1, encoder=_string)),
        "items": (23, _within(1, encoder=_SCHEMA)),
        "properties": (25, _SCHEMAS),
    },
}

_EXTENSIONS: Final[Mapping[str, int]] = {"Operation": 13, "Schema": 31}
"""Maps each message name to the number of the field that contains its `x-` extensions."""
