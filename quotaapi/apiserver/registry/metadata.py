"""Canonicalizes an object's metadata, and manages the fields that the server sets.

This module knows which fields exist, their types, and who sets them. Names and labels are validated by
`apis.meta.types.names`.
"""

import random
import uuid
from collections.abc import Callable, Mapping
from datetime import datetime
from itertools import islice
from typing import Any

from apis.meta import field_errors
from apis.meta.encoding import codec
from apis.meta.encoding.codec import json_equal
from apis.meta.field_errors import MAX_ERRORS, FieldError
from apis.meta.schema.near_misses import suggestion
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from apis.meta.values import Object

Metadata = dict[str, Any]

PROPAGATION_FINALIZERS = frozenset({"foregroundDeletion", "orphan"})
_STANDARD_FINALIZERS = PROPAGATION_FINALIZERS | {"kubernetes"}

_SYSTEM = (
    "uid",
    "resourceVersion",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "managedFields",
)
"""Fields that a client cannot set on a new object."""


SUFFIX_LENGTH = 5
_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"
"""The characters used in generated names, as in apimachinery.

Vowels, and digits that look like vowels, are left out so that a name can't accidentally spell a word.
"""

_MAX_BASE = 63 - SUFFIX_LENGTH
"""The maximum length of a generateName prefix, chosen so that the generated name fits in a label value."""

NAME_ATTEMPTS = 8
"""How many names to try for one generateName. Even with a million objects that have the same prefix, all
eight attempts fail for only one create in a thousand.
"""


class MalformedError(ValueError):
    """Raised when a metadata field has the wrong JSON type. The message matches Go's encoding/json."""


def canonicalise(obj: Object) -> list[str]:
    """Replaces the object's metadata with a new dict that contains only its known, non-empty fields.

    Returns the paths of any unknown fields, and raises MalformedError if a field has the wrong type. An empty
    map, list or string is treated as absent. A client that decodes metadata into ObjectMeta would treat it
    the same way.
    """
    given = obj.get("metadata")
    if given is None:
        given = {}
    if not isinstance(given, dict):
        raise MalformedError(mistyped(given, "metadata", "v1.ObjectMeta"))
    canonical: Metadata = {}
    unknown: list[str] = []
    for key, value in given.items():
        read = _READERS.get(key)
        if read is None:
            if len(unknown) < MAX_ERRORS:
                unknown.append(f"metadata.{key}")
        elif value is not None:
            value = read(key, value)
            if value or key == "deletionGracePeriodSeconds":
                canonical[key] = value
    if "ownerReferences" in canonical:
        unknown += _prune_owners(canonical["ownerReferences"])
    obj["metadata"] = canonical
    return unknown


def unknown_field(path: str) -> str:
    """Returns the message about a path from `canonicalise`. It names the field that was probably meant, if any."""
    return f'unknown field "{path}"' + suggestion(path.removeprefix("metadata."), _READERS)


def shallow_copy(obj: Object) -> Object:
    """Returns a shallow copy of an object and its metadata.

    The caller can replace the copy's top-level fields and metadata fields without affecting the original.
    """
    return {**obj, "metadata": dict(obj["metadata"])}


def wipe_system_fields(metadata: Metadata) -> None:
    for key in _SYSTEM:
        metadata.pop(key, None)


def set_managed_fields(metadata: Metadata, entries: list[Object]) -> None:
    if entries:
        metadata["managedFields"] = entries
    else:
        metadata.pop("managedFields", None)


def begin(metadata: Metadata, *, namespace: str, uid: str, now: datetime) -> None:
    """Sets the server-controlled metadata fields on a new object, overriding anything that the client sent."""
    wipe_system_fields(metadata)
    if namespace:
        metadata["namespace"] = namespace
    else:
        metadata.pop("namespace", None)
    metadata["uid"] = uid
    metadata["creationTimestamp"] = format_rfc3339(now)
    metadata["generation"] = 1


def carry_over(new: Metadata, old: Metadata) -> None:
    """Copies the server-controlled metadata fields from the old object to the new one during an update.

    Most of these fields are overwritten, whatever the client sent. However, if the client *changed* the uid,
    deletionTimestamp or grace period, its value is left in place so that `update_errors` can refuse the
    update.
    """
    for key in ("name", "namespace", "creationTimestamp", "generation", "resourceVersion"):
        _keep(new, old, key)
    if "uid" not in new:
        _keep(new, old, "uid")
    if "deletionTimestamp" in old:
        new["deletionTimestamp"] = old["deletionTimestamp"]
    if "deletionGracePeriodSeconds" not in new:
        _keep(new, old, "deletionGracePeriodSeconds")
    # managedFields are recomputed after admission, from the old entries and the ones that the client sent.
    _keep(new, old, "managedFields")


def update_errors(new: Metadata, old: Metadata) -> list[FieldError]:
    """Returns an error for each forbidden change to an object's metadata.

    The name, uid, deletionTimestamp and deletionGracePeriodSeconds must not change, and no finalizer can be
    added to a terminating object.
    """
    found = []
    if "deletionTimestamp" in old:
        stored = frozenset(old.get("finalizers", ()))
        added = [name for name in new.get("finalizers", ()) if name not in stored]
        if added:
            listed = ", ".join(field_errors.go_quote(name) for name in added)
            error = field_errors.forbidden(
                "metadata.finalizers",
                "no new finalizers can be added if the object is being deleted, "
                f"found new finalizers []string{{{listed}}}",
            )
            found.append(error)
    found += [
        field_errors.immutable(f"metadata.{key}", new.get(key))
        for key in ("name", "uid", "deletionTimestamp", "deletionGracePeriodSeconds")
        if new.get(key) != old.get(key)
    ]
    # kube-apiserver reports these errors twice for a custom resource, because both the generic update and the
    # kind's own strategy validate its metadata.
    return found * 2


def advance_generation(new: Object, old: Object) -> None:
    """Increments the generation if anything outside metadata and status has changed."""
    if not json_equal(_desired(new), _desired(old)):
        new["metadata"]["generation"] = old["metadata"].get("generation", 0) + 1


def finalizer_warnings(new: Metadata, old: Metadata | None = None) -> list[str]:
    """Returns a warning for each new finalizer whose name doesn't start with a domain.

    At most MAX_ERRORS warnings are returned.
    """
    known = set(old.get("finalizers", ())) if old else set()
    warnings = (
        f"metadata.finalizers: {field_errors.go_quote(name)}: prefer a domain-qualified finalizer name "
        "to avoid accidental conflicts with other finalizer writers"
        for name in new.get("finalizers", ())
        if "/" not in name and name not in known and name not in _STANDARD_FINALIZERS
    )
    return list(islice(warnings, MAX_ERRORS))


def mistyped(value: object, field: str, wanted: str) -> str:
    return f"json: cannot unmarshal {codec.json_type(value)} into Go struct field {field} of type {wanted}"


def _keep(new: Metadata, old: Metadata, key: str) -> None:
    if key in old:
        new[key] = old[key]
    else:
        new.pop(key, None)


def _desired(obj: Object) -> Object:
    return {key: value for key, value in obj.items() if key not in ("metadata", "status")}


def _malformed(value: object, key: str, wanted: str) -> MalformedError:
    return MalformedError(mistyped(value, f"ObjectMeta.{key}", wanted))


def _text(key: str, value: object) -> str:
    if not isinstance(value, str):
        raise _malformed(value, key, "string")
    return value


def _integer(key: str, value: object) -> int:
    if not isinstance(value, int) or isinstance(value, bool):
        raise _malformed(value, key, "int64")
    return value


def _time(key: str, value: object) -> str:
    if not isinstance(value, str):
        raise _malformed(value, key, "Time")
    if value:
        try:
            parse_rfc3339(value)
        except ValueError as error:
            raise MalformedError(str(error)) from None
    return value


def _texts_by_key(key: str, value: object) -> dict[str, str]:
    if not isinstance(value, dict):
        raise _malformed(value, key, "map[string]string")
    for item in value.values():
        if not isinstance(item, str):
            break
    else:
        return value
    # null becomes the empty string, as in Go's encoding/json.
    return {name: "" if item is None else _text(key, item) for name, item in value.items()}


def _texts(key: str, value: object) -> list[str]:
    if not isinstance(value, list):
        raise _malformed(value, key, "[]string")
    return ["" if item is None else _text(key, item) for item in value]


_OWNER_FIELDS: Mapping[str, tuple[type, str]] = {
    "apiVersion": (str, "string"),
    "kind": (str, "string"),
    "name": (str, "string"),
    "uid": (str, "string"),
    "controller": (bool, "bool"),
    "blockOwnerDeletion": (bool, "bool"),
}


def _owners(key: str, value: object) -> list[Metadata]:
    if not isinstance(value, list):
        raise _malformed(value, key, "[]v1.OwnerReference")
    owners = []
    for item in value:
        if not isinstance(item, dict):
            raise _malformed(item, key, "v1.OwnerReference")
        for name, (wanted, shown) in _OWNER_FIELDS.items():
            field = item.get(name)
            if field is not None and not isinstance(field, wanted):
                raise _malformed(field, f"{key}.{name}", shown)
        owners.append({name: field for name, field in item.items() if field is not None})
    return owners


def _prune_owners(owners: list[Metadata]) -> list[str]:
    unknown = []
    for at, owner in enumerate(owners):
        for name in owner.keys() - _OWNER_FIELDS.keys():
            del owner[name]
            unknown.append(f"metadata.ownerReferences[{at}].{name}")
    return unknown


def _dropped(_key: str, _value: object) -> None:
    return None


_READERS: Mapping[str, Callable[[str, object], Any]] = {
    "name": _text,
    "generateName": _text,
    "namespace": _text,
    "selfLink": _dropped,
    "uid": _text,
    "resourceVersion": _text,
    "generation": _integer,
    "creationTimestamp": _time,
    "deletionTimestamp": _time,
    "deletionGracePeriodSeconds": _integer,
    "labels": _texts_by_key,
    "annotations": _texts_by_key,
    "ownerReferences": _owners,
    "finalizers": _texts,
    "managedFields": _dropped,
}


def new_uid() -> str:
    return str(uuid.uuid4())


def random_suffix() -> str:
    """Returns five random characters to append to a `generateName` prefix.

    They needn't be unpredictable, because the server simply tries again if the name is taken.
    """
    return "".join(random.choices(_ALPHABET, k=SUFFIX_LENGTH))  # noqa: S311 - see above


def generated_name(base: str, suffix: str) -> str:
    return base[:_MAX_BASE] + suffix
