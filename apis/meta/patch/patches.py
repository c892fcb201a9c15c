"""Parses the bodies of PATCH requests that use JSON merge patch (RFC 7386) or JSON patch (RFC 6902).

A patch is parsed once, but can be applied several times: after a conflict, the server applies it again to the
newest object. So values are copied out of the patch, and changing the result can't change the patch.

The values that a merge patch leaves unchanged are not copied. The result shares them with
the original object.
"""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Final

from apis.meta import errors
from apis.meta.encoding import codec
from apis.meta.patch import json_patch
from apis.meta.values import Object

MAX_OPERATIONS: Final = 10_000
_OPERATION_BYTES: Final = 64
"""The cost of one JSON patch operation, for `Patch.size`. It takes about as long as processing this many
bytes of JSON.
"""


@dataclass(frozen=True, slots=True)
class Patch:
    """A parsed patch.

    `apply` returns the patched object without modifying its argument, or raises StatusError.

    The result isn't necessarily an object, because a patch can produce any JSON value.
    """

    apply: Callable[[Object], Any]
    duplicates: tuple[str, ...] = ()
    """The paths of duplicate fields in the patch itself."""
    size: int = 0
    """An estimate of how expensive `apply` is. It takes about as long as processing this many bytes of JSON."""


def parse_merge_patch(data: bytes) -> Patch:
    """Parses a JSON merge patch. Raises StatusError (400) if it isn't a JSON object."""
    decoded = _decode(data)
    if not isinstance(decoded.value, dict):
        raise _mistyped(decoded.value, "map[string]interface {}")
    changes = decoded.value
    # The result is nested no deeper than the object or the patch, so its depth needs no check.
    return Patch(lambda old: merge(old, detached(changes)), decoded.duplicates, decoded.size)


def merge(target: Any, patch: Any) -> Any:
    """Applies a merge patch as defined in RFC 7386.

    The arguments aren't modified, but the result shares their values.
    """
    if not isinstance(patch, dict):
        return patch
    result = dict(target) if isinstance(target, dict) else {}
    for key, value in patch.items():
        if value is None:
            result.pop(key, None)
        else:
            result[key] = merge(result.get(key), value)
    return result


def parse_json_patch(data: bytes, max_copied_bytes: int = json_patch.MAX_COPIED_BYTES) -> Patch:
    """Parses a JSON patch.

    Raises StatusError with code 400 if it isn't a list of operations, or with code 413 if there are too many.
    An individual operation may still be invalid, or may fail. That causes a 422 later,
    when the patch is applied.
    """
    decoded = _decode(data)
    operations = decoded.value
    if not isinstance(operations, list):
        raise _mistyped(operations, "[]handlers.jsonPatchOp")
    for operation in operations:
        _check_operation(operation)
    if len(operations) > MAX_OPERATIONS:
        raise errors.entity_too_large(
            f"The allowed maximum operations in a JSON patch is {MAX_OPERATIONS}, got {len(operations)}"
        )
    size = decoded.size + _OPERATION_BYTES * len(operations)
    if any(operation.get("op") == "copy" for operation in operations):
        size += max_copied_bytes
    return Patch(lambda old: _apply_operations(old, data, max_copied_bytes), decoded.duplicates, size)


def _check_operation(operation: Any) -> None:
    if not isinstance(operation, dict):
        raise _mistyped(operation, "handlers.jsonPatchOp")
    for name in ("op", "path", "from"):
        value = operation.get(name)
        if value is not None and not isinstance(value, str):
            raise errors.bad_request(
                f"error decoding patch: json: cannot unmarshal {codec.json_type(value)} "
                f"into Go struct field jsonPatchOp.{name} of type string"
            )


def _apply_operations(old: Object, data: bytes, max_copied_bytes: int) -> Any:
    # Operations are applied in place, and later ones may change values that earlier ones added. So both the
    # object and the operations must be copies.
    try:
        patched = json_patch.apply(detached(old), codec.decode_json(data).value, max_copied_bytes)
    except json_patch.OperationError as error:
        raise errors.unprocessable(str(error)) from None
    return detached(patched)


def _decode(data: bytes) -> codec.Decoded:
    try:
        return codec.decode_json(data)
    except codec.DecodeError as e:
        raise errors.bad_request(f"error decoding patch: {e}") from e


def _mistyped(value: Any, wanted: str) -> errors.StatusError:
    return errors.bad_request(
        f"error decoding patch: json: cannot unmarshal {codec.json_type(value)} into Go value of type {wanted}"
    )


def detached(value: Any) -> Any:
    """Returns a deep copy of a value. Raises StatusError (422) if it is nested too deeply."""
    try:
        return codec.deep_copy(value)
    except codec.DecodeError as error:
        raise errors.unprocessable(f"the patched object cannot be stored: {error}") from None
