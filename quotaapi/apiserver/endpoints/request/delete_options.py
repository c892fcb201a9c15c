"""Reads DeleteOptions from the body or the query string of a DELETE request.

If a request has a body, kube-apiserver takes the options from the body and ignores the query string. This
server also takes them from the body, but still uses the query string in three ways:

* The query string is validated, so that a partly invalid request deletes nothing.
* A dry run can be requested in either place.
* `releaseFinalizer=true` is only read from the query string, because Kubernetes' DeleteOptions has no such
  field. It is this project's own option, which deletes a claim and removes the meter's finalizer from it in
  one request.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from apis.meta import errors, field_errors
from apis.meta.encoding import codec
from apis.meta.field_errors import FieldError
from apis.meta.schema.structural import ABSENT
from quotaapi.apiserver.endpoints.request.query import Query, boolean, dry_run_faults, integer, parse, refuse
from quotaapi.apiserver.registry.request_options import DeleteOptions

_POLICIES: Final = ("Foreground", "Background", "Orphan")
_SEEN_AS_SENT: Final = ("gracePeriodSeconds", "orphanDependents")


def delete_options(text: str, body: Any = ABSENT) -> DeleteOptions:
    """Returns the DeleteOptions from a query string and a decoded body, which may be ABSENT.

    Raises a 400 error if they are malformed, or a 422 error if a value isn't allowed.
    """
    query = parse(text)
    asked = [_of_query(query)]
    if body is not ABSENT:
        asked.append(_of_body(body))
    for options in asked:
        refuse("DeleteOptions", [*_policy_faults(options), *dry_run_faults(options["dryRun"])])
    given = asked[-1]
    policy: str = given["propagationPolicy"] or ""
    if (orphan := given["orphanDependents"]) is not None:
        policy = "Orphan" if orphan else "Background"
    return DeleteOptions(
        dry_run=any(options["dryRun"] for options in asked),
        uid=given["preconditions"].get("uid"),
        resource_version=given["preconditions"].get("resourceVersion"),
        propagation=policy,
        release_finalizer=bool(boolean(query, "releaseFinalizer")),
        sent={name: given[name] for name in _SEEN_AS_SENT if given[name] is not None},
    )


def _policy_faults(given: Mapping[str, Any]) -> list[FieldError]:
    policy = given["propagationPolicy"]
    if policy is None:
        return []
    faults = []
    if given["orphanDependents"] is not None:
        why = "orphanDependents and deletionPropagation cannot be both set"
        faults.append(field_errors.invalid("propagationPolicy", policy, why))
    if policy not in _POLICIES:
        faults.append(field_errors.not_supported("propagationPolicy", policy, (*_POLICIES, "nil")))
    return faults


def _of_query(query: Query) -> dict[str, Any]:
    """Returns the delete options in the query string. An empty precondition is treated as absent."""
    given = {name: values[0] for name, values in query.items()}
    return {
        "dryRun": list(query.get("dryRun", ())),
        "propagationPolicy": given.get("propagationPolicy"),
        "orphanDependents": boolean(query, "orphanDependents"),
        "gracePeriodSeconds": integer(query, "gracePeriodSeconds"),
        "preconditions": {name: given[name] for name in ("uid", "resourceVersion") if given.get(name)},
    }


_TYPES: Final[Mapping[str, tuple[type, str]]] = {
    "gracePeriodSeconds": (int, "int64"),
    "preconditions": (dict, "v1.Preconditions"),
    "orphanDependents": (bool, "bool"),
    "propagationPolicy": (str, "v1.DeletionPropagation"),
    "dryRun": (list, "[]string"),
    "ignoreStoreReadErrorWithClusterBreakingPotential": (bool, "bool"),
}
"""The Python type and the Go type of each field. A null value is treated as absent."""


def _of_body(given: Any) -> dict[str, Any]:
    if given is None:
        given = {}
    if not isinstance(given, dict):
        raise _no_options(f"{codec.json_type(given)} into Go value of type v1.DeleteOptions")
    for key in ("apiVersion", "kind"):
        value = given.get(key)
        if value is not None and not isinstance(value, str):
            raise _no_options(f"{codec.json_type(value)} into Go struct field .{key} of type string")
    if given.get("kind") not in (None, "", "DeleteOptions"):
        raise errors.bad_request("decoded object cannot be converted to DeleteOptions")
    options: dict[str, Any] = {}
    for key, (wanted, go_type) in _TYPES.items():
        value = given.get(key)
        options[key] = value
        if value is not None:
            _check_type(value, wanted, f"DeleteOptions.{key}", go_type)
    options["dryRun"] = _texts(options["dryRun"] or ())
    options["preconditions"] = options["preconditions"] or {}
    for key, go_type in (("uid", "types.UID"), ("resourceVersion", "string")):
        value = options["preconditions"].get(key)
        if value is not None:
            _check_type(value, str, f"Preconditions.preconditions.{key}", go_type)
    return options


def _texts(values: Sequence[Any]) -> list[str]:
    """Checks that the `dryRun` values are strings, and returns them. As in Go, null becomes the empty string."""
    for value in values:
        if value is not None:
            _check_type(value, str, "DeleteOptions.dryRun", "string")
    return [value or "" for value in values]


def _check_type(value: object, wanted: type, where: str, go_type: str) -> None:
    if not isinstance(value, wanted) or (wanted is int and isinstance(value, bool)):
        found = codec.json_type(value)
        raise errors.bad_request(f"json: cannot unmarshal {found} into Go struct field {where} of type {go_type}")


def _no_options(why: str) -> errors.StatusError:
    return errors.bad_request(f"couldn't get version/kind; json parse error: json: cannot unmarshal {why}")
