"""A minimal implementation of the Protocol Buffers wire format, and of Kubernetes' envelope around it.

The server needs very little protobuf. Old versions of kubectl request OpenAPI v2 in this format, and new
versions use it to send access reviews. Callers declare the fields of their own messages. The format is
described at https://protobuf.dev/programming-guides/encoding/.
"""

import struct
from collections.abc import Iterator, Mapping
from typing import Any, Final, Union

MEDIA_TYPE: Final = "application/vnd.kubernetes.protobuf"

Fields = Mapping[int, tuple[str, Union["Fields", None]]]
"""The declaration of a protobuf message, as a map from field number to (JSON name, type).

The type is None for a string, or another `Fields` for a nested message.
"""

_MAGIC: Final = b"k8s\x00"
_TYPE_META: Final[Fields] = {1: ("apiVersion", None), 2: ("kind", None)}

_VARINT = 0
_FIXED64 = 1
_BYTES = 2
_FIXED32 = 5
_MAX_VARINT_BYTES: Final = 10


def bytes_field(number: int, data: bytes) -> bytes:
    """Encodes a length-delimited field, which contains bytes, a string or a nested message."""
    return _varint(number << 3 | _BYTES) + _varint(len(data)) + data


def int_field(number: int, value: int) -> bytes:
    """Encodes an int64 or bool field."""
    return _varint(number << 3 | _VARINT) + _varint(value)


def double_field(number: int, value: float) -> bytes:
    return _varint(number << 3 | _FIXED64) + struct.pack("<d", value)


def _varint(value: int) -> bytes:
    out = bytearray()
    value &= (1 << 64) - 1  # negative numbers take ten bytes, as two's complement
    while value > 0x7F:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    out.append(value)
    return bytes(out)


def decode_object(data: bytes, declared: Fields) -> dict[str, Any]:
    """Decodes a Kubernetes object from protobuf, and returns its `apiVersion`, `kind` and `declared` fields.

    The data starts with four magic bytes, followed by a `runtime.Unknown` message. That message has the type
    in field 1 and the object in field 2. Raises ValueError.
    """
    if not data.startswith(_MAGIC):
        raise ValueError("provided data does not appear to be a protobuf message")
    envelope = dict(_members(data[len(_MAGIC) :]))
    return _message(envelope.get(1, b""), _TYPE_META) | _message(envelope.get(2, b""), declared)


def _message(data: bytes, declared: Fields) -> dict[str, Any]:
    """Decodes the `declared` fields of a message. Empty strings are omitted, as with Go's `omitempty`.

    It only recurses into declared fields, so a deeply nested message can't exhaust the stack.
    """
    found: dict[str, Any] = {}
    for number, value in _members(data):
        if number not in declared:
            continue
        name, below = declared[number]
        if below is not None:
            found[name] = _message(value, below)
        elif value:
            found[name] = value.decode()  # UnicodeDecodeError is a ValueError
    return found


def _members(data: bytes) -> Iterator[tuple[int, bytes]]:
    """Yields the field number and contents of every length-delimited field, and skips all other fields."""
    at = 0
    while at < len(data):
        tag, at = _read_varint(data, at)
        kind = tag & 7
        if kind == _BYTES:
            length, at = _read_varint(data, at)
            yield tag >> 3, data[at : at + length]
            at += length
        elif kind == _VARINT:
            _, at = _read_varint(data, at)
        elif kind in (_FIXED64, _FIXED32):
            at += 8 if kind == _FIXED64 else 4
        else:
            raise ValueError(f"proto: illegal wireType {kind}")
    if at > len(data):
        raise ValueError("unexpected EOF")


def _read_varint(data: bytes, at: int) -> tuple[int, int]:
    """Reads the varint at offset `at`, and returns its value and the offset of the next byte."""
    value = 0
    for shift, byte in enumerate(data[at : at + _MAX_VARINT_BYTES]):
        value |= (byte & 0x7F) << (7 * shift)
        if byte < 0x80:
            return value, at + shift + 1
    raise ValueError("unexpected EOF")
