"""Helpers for the JSON format of etcd's gateway.

In this format, keys and values are base64-encoded, int64 fields are strings, and zero values are omitted.
"""

from binascii import a2b_base64, b2a_base64
from collections.abc import Mapping, Sequence
from typing import Any

import orjson

Message = dict[str, Any]
"""A decoded JSON message of etcd's gateway."""

decode = orjson.loads
encode = orjson.dumps
unb64 = a2b_base64
"""Decodes a base64 key or value from a response."""


def b64(data: bytes) -> bytes:
    """Encodes a key or value as base64 for a request."""
    return b2a_base64(data, newline=False)


def number(message: Mapping[str, Any], name: str) -> int:
    """Returns an int64 field of an etcd response, or 0 if the field is absent."""
    return int(message.get(name, 0))


def value_of(kv: Mapping[str, Any]) -> bytes:
    """Returns the decoded value of an etcd key-value pair."""
    return unb64(kv.get("value", ""))


def revision_of(answer: Mapping[str, Any]) -> int:
    """Returns etcd's revision from the header of a response."""
    return number(answer.get("header", {}), "revision")


def range_end(prefix: bytes) -> bytes:
    """Returns the `range_end` that selects all keys with `prefix`. The last byte of `prefix` must be below 0xff."""
    return prefix[:-1] + bytes((prefix[-1] + 1,))


def range_request(key: bytes, **options: object) -> Message:
    """Returns a RangeRequest for one key, or for a range of keys if `options` contains `range_end`."""
    return {"key": b64(key).decode(), **options}


def reads_request(keys: Sequence[bytes], revision: int) -> bytes:
    """Returns a Txn request that reads all `keys` at `revision`, or at the newest revision if it is 0."""
    options = {"revision": str(revision)} if revision else {}
    return encode({"success": [{"request_range": range_request(key, **options)} for key in keys]})
