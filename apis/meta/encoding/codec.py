"""Decodes and encodes API objects. JSON is handled here, and YAML is delegated to `yaml_codec`.

Request bodies are decoded with orjson, which fails to report three kinds of error. There is a quick check for
each of them, which costs a few microseconds for an ordinary body. If a check finds something, the standard
library decodes the body again. That is slow but exact.

* *Duplicate fields*, of which orjson keeps only one. To detect them, the decoded value is encoded again. Each
  field has a colon, so if one was dropped, the result contains fewer colons than the body. A body that
  contains `\\u003a`, the escape sequence for a colon, is always decoded again.
* *Integers that don't fit in 64 bits*, which orjson turns into floats. These contain at least
  19 consecutive digits.
* *Nesting that orjson can decode but not encode.* This is detected by encoding the value.
"""

import json  # noqa: TID251 - for the exact pass; orjson has no hooks for pairs and integers
import re
import sys
from collections import Counter
from itertools import islice
from typing import Any

import orjson

from apis.meta.encoding.common import (
    INT_MAX,
    INT_MIN,
    MAX_DEPTH,
    MAX_PATH,
    MAX_REPORTED_DUPLICATES,
    Decoded,
    DecodeError,
    out_of_range,
    shrink_to_fit,
    too_deep,
)
from apis.meta.encoding.yaml_codec import MAX_ALIASED_BYTES, compose, compose_all, serialise

__all__ = [
    "MAX_DEPTH",
    "DecodeError",
    "Decoded",
    "decode_json",
    "decode_leniently",
    "decode_quickly",
    "decode_yaml",
    "decode_yaml_stream",
    "deep_copy",
    "encode",
    "encode_line",
    "encode_pretty",
    "encode_sorted",
    "encode_yaml",
    "json_type",
]

_ENCODABLE_DEPTH = 254
"""The maximum nesting depth that orjson can encode. A unit test verifies this number."""

_WRAPPING = _ENCODABLE_DEPTH - MAX_DEPTH
"""The number of lists that a value is wrapped in to check its depth.

orjson then fails to encode the result exactly if the value is nested deeper than MAX_DEPTH.
"""

_INDENTED_DEPTH = 20
"""Values that are nested deeper than this aren't indented, because that could make them 200 times as large."""

_MAX_SIZE_FACTOR = 4
_SHORT_BYTES = 64 * 1024
"""Small output is always indented. Above this size, it is only indented if that makes it at most
_MAX_SIZE_FACTOR times as large.
"""

_WHITESPACE = b" \t\r\n"
_DIGITS = bytes.maketrans(b"123456789", b"000000000")
_LONG_NUMBER = b"0" * 19

_KEPT_DEPTH = 64
_STRING_OR_BRACKET = re.compile(rb'"(?:[^"\\]++|\\.)*+"?|[][{}]')


def decode_json(data: bytes) -> Decoded:
    """Decodes one JSON document. Raises DecodeError, with the same message as Go's decoder where possible."""
    try:
        value = _loads(data)
    except orjson.JSONDecodeError as e:
        raise DecodeError(_go_message(e)) from e
    encoded = _encode_bounded(value)
    if encoded[_WRAPPING:-_WRAPPING] == data.rstrip():
        # This is compact JSON, as Go clients send it, so nothing was dropped.
        return Decoded(value, size=len(data))
    if data.count(b":") != encoded.count(b":") or b"\\u003" in data or _LONG_NUMBER in data.translate(_DIGITS):
        return Decoded(value, _decode_exactly(data), len(data))
    return Decoded(value, size=len(data))


def decode_quickly(data: bytes) -> Any:
    """Decodes JSON without looking for duplicate keys or repairing anything. Raises DecodeError."""
    try:
        value = _loads(data)
    except orjson.JSONDecodeError as e:
        raise DecodeError(_go_message(e)) from e
    _encode_bounded(value)
    return value


def decode_leniently(data: bytes) -> Any:
    """Decodes JSON from kube-apiserver leniently, so that one unusual object doesn't make a list unreadable.

    kube-apiserver accepts values that our usual decoder, orjson, rejects. This function replaces them:

    * A number that doesn't fit in 64 bits becomes a finite float.
    * Invalid Unicode becomes a replacement character.
    * If the document is nested deeper than MAX_DEPTH, its deepest parts become null.

    Raises DecodeError if the data still can't be decoded.
    """
    try:
        return decode_quickly(data)
    except DecodeError:
        text = _shallow(data).decode(errors="replace")
    try:
        value = json.loads(text, parse_int=_finite, parse_float=_finite)
    except ValueError as error:
        raise DecodeError(str(error)) from error
    # Encoding replaces the lone surrogates that result from escapes such as \ud800.
    return decode_quickly(json.dumps(value, ensure_ascii=False).encode(errors="replace"))


def _shallow(data: bytes) -> bytes:
    """Limits the nesting of a JSON document by replacing the lists and objects at depth `_KEPT_DEPTH` with null."""
    kept = []
    depth = 0
    start = 0
    for token in _STRING_OR_BRACKET.finditer(data):
        if token[0] in (b"[", b"{") and (depth := depth + 1) == _KEPT_DEPTH:
            kept.append(data[start : token.start()])
            start = len(data)  # in case it is never closed
        elif token[0] in (b"]", b"}") and (depth := depth - 1) == _KEPT_DEPTH - 1:
            start = token.end()
    return b"null".join([*kept, data[start:]])


def _finite(number: str) -> float:
    if len(number) <= 20 and number.lstrip("-").isdigit():
        return int(number)
    return max(-sys.float_info.max, min(float(number), sys.float_info.max))


def decode_yaml(data: bytes, max_aliased_bytes: int = MAX_ALIASED_BYTES) -> Decoded:
    """Decodes one YAML document. Input that is also valid JSON goes to the JSON decoder, which is faster."""
    if data.lstrip(_WHITESPACE).startswith(b"{"):
        try:
            return decode_json(data)
        except DecodeError:
            pass  # a YAML flow mapping, or an error that the YAML parser will report
    value, duplicates = compose(data, max_aliased_bytes)
    return Decoded(value, duplicates, len(_encode_bounded(value)))


def decode_yaml_stream(data: bytes) -> list[Decoded]:
    """Decodes one JSON document, or any number of YAML documents. An empty document decodes to None."""
    try:
        return [decode_json(data)]
    except DecodeError:
        return [Decoded(value, duplicates) for value, duplicates in compose_all(data)]


def has_several_documents(data: bytes) -> bool:
    """Reports whether a YAML stream begins with two valid documents. It doesn't read any further."""
    try:
        return len(list(islice(compose_all(data), 2))) > 1
    except DecodeError:
        return False


def encode(obj: Any) -> bytes:
    return shrink_to_fit(orjson.dumps(obj))


def encode_line(obj: Any) -> bytes:
    """Encodes a value as JSON with a trailing newline. Datetimes are supported, and UTC is written as `Z`."""
    return shrink_to_fit(orjson.dumps(obj, option=orjson.OPT_APPEND_NEWLINE | orjson.OPT_UTC_Z))


def encode_sorted(obj: Any) -> bytes:
    """Encodes a value as JSON with sorted keys, so that equal objects produce identical bytes."""
    return shrink_to_fit(orjson.dumps(obj, option=orjson.OPT_SORT_KEYS))


def json_equal(one: Any, other: Any) -> bool:
    """Returns whether two values represent the same JSON, ignoring the order of keys.

    Unlike `==`, this distinguishes between `1`, `1.0` and `true`, and between `0.0` and `-0.0`.
    """
    return bool(one == other) and encode_sorted(one) == encode_sorted(other)


def encode_pretty(obj: Any) -> bytes:
    """Encodes a value as indented JSON, for `?pretty=true`.

    If indenting would make it too large, it is left compact.
    """
    try:
        _encode_bounded(obj, _ENCODABLE_DEPTH - _INDENTED_DEPTH)
    except DecodeError:
        return encode_line(obj)
    text = orjson.dumps(obj, option=orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE)
    return encode_line(obj) if _has_grown_too_much(text, obj) else shrink_to_fit(text)


def deep_copy(value: Any) -> Any:
    """Returns a deep copy of a JSON value, about four times faster than `copy.deepcopy`.

    Raises DecodeError if the value is nested deeper than MAX_DEPTH.
    """
    nested = orjson.loads(_encode_bounded(value))
    for _ in range(_WRAPPING):
        (nested,) = nested
    return nested


def encode_yaml(obj: Any) -> bytes:
    """Encodes a value as block-style YAML.

    If indenting would make it too large, nested values use the compact flow style.
    """
    text = serialise(obj, _INDENTED_DEPTH)
    return serialise(obj, 1) if _has_grown_too_much(text, obj) else text


def _has_grown_too_much(text: bytes, obj: Any) -> bool:
    return len(text) > _SHORT_BYTES and len(text) > _MAX_SIZE_FACTOR * len(encode(obj))


def json_type(value: Any) -> str:
    """Returns the name that Go's JSON decoder uses for a value's type, as in `cannot unmarshal array into ...`."""
    names = {dict: "object", list: "array", str: "string", bool: "bool", type(None): "null"}
    return names.get(type(value), "number")


def _loads(data: bytes) -> Any:
    try:
        return orjson.loads(data)
    except orjson.JSONDecodeError as e:
        if "allocate memory" not in e.msg:
            raise
    # If a document starts with indentation, orjson sizes its buffer for only a few values per byte. Without
    # that whitespace, it allocates enough for compact JSON.
    data = data.lstrip(_WHITESPACE)
    return orjson.loads(data[:1] + data[1:].lstrip(_WHITESPACE))


def _encode_bounded(value: Any, wrapping: int = _WRAPPING) -> bytes:
    """Encodes a value as JSON, and raises DecodeError if it is nested too deeply.

    orjson's own depth limit is fixed at `_ENCODABLE_DEPTH`. To enforce a lower one, the value is first
    wrapped in `wrapping` nested lists. These lists are included in the result.
    """
    wrapped = value
    for _ in range(wrapping):
        wrapped = [wrapped]
    try:
        return orjson.dumps(wrapped)
    except orjson.JSONEncodeError as e:
        raise too_deep() from e


def _decode_exactly(data: bytes) -> tuple[str, ...]:
    """Decodes JSON again with the standard library, and returns the paths of any duplicate fields.

    Raises DecodeError for integers that don't fit in 64 bits.
    """
    repeated: dict[int, list[str]] = {}
    keep: list[dict[str, Any]] = []  # keeps the objects alive, so that their ids stay unique

    def pairs(items: list[tuple[str, Any]]) -> dict[str, Any]:
        obj = dict(items)
        if len(obj) != len(items):
            counts = Counter(key for key, _ in items)
            repeated[id(obj)] = [key for key, count in counts.items() if count > 1]
            keep.append(obj)
        return obj

    value = json.loads(data, object_pairs_hook=pairs, parse_int=_parse_int)
    return tuple(_paths(value, repeated)) if repeated else ()


def _parse_int(digits: str) -> int:
    if len(digits) > 20 or not INT_MIN <= int(digits) <= INT_MAX:
        raise out_of_range(digits)
    return int(digits)


def _paths(value: Any, repeated: dict[int, list[str]]) -> list[str]:
    found: list[str] = []

    def walk(node: Any, path: str) -> None:
        if len(found) >= MAX_REPORTED_DUPLICATES:
            return
        if isinstance(node, dict):
            prefix = f"{path}." if path else ""
            found.extend(f"{prefix}{name}" for name in repeated.get(id(node), ()))
            for key, child in node.items():
                walk(child, f"{prefix}{key}"[:MAX_PATH])
        elif isinstance(node, list):
            for index, child in enumerate(node):
                walk(child, f"{path}[{index}]")

    walk(value, "")
    return found[:MAX_REPORTED_DUPLICATES]


_EXPECTATIONS = (
    ("unexpected content after document", "after top-level value"),
    ("expected a JSON value", "looking for beginning of value"),
    ("expected a string key", "looking for beginning of object key string"),
    ("expected ':' after key", "after object key"),
    ("expected ',' or '}'", "after object key:value pair"),
    ("expected ',' or ']'", "after array element"),
    ("control character in string", "in string literal"),
)


def _go_message(error: orjson.JSONDecodeError) -> str:
    if error.msg.startswith(("unexpected end of data", "input data is empty", "Input is a zero")):
        return "unexpected end of JSON input"
    if error.msg.startswith("depth limit exceeded"):
        return str(too_deep())
    rest = error.doc[error.pos :]
    if error.msg.startswith("trailing comma"):
        rest = rest[1:].lstrip(" \t\r\n")
        where = "value" if rest.startswith("]") else "object key string"
        return f"invalid character '{rest[:1]}' looking for beginning of {where}"
    for words, where in _EXPECTATIONS:
        if words in error.msg and rest:
            return f"invalid character {_go_character(rest[0])} {where}"
    return f"{error.msg} at offset {error.pos}"


def _go_character(char: str) -> str:
    if char == "'":
        return "'\\''"
    if char.isprintable():
        return f"'{char}'"
    code = ord(char)
    if char in "\n\r\t":
        return {"\n": "'\\n'", "\r": "'\\r'", "\t": "'\\t'"}[char]
    return f"'\\x{code:02x}'" if code < 0x80 else f"'\\u{code:04x}'"
