"""Decodes and validates query parameters as kube-apiserver does.

This includes the options of mutating requests.

Clients rely on kube-apiserver's errors, so we use the same ones. An invalid number is a 400 with Go's
message, and a value that isn't allowed is a 422 that names the field.

There is one difference: a parameter that can't be parsed is a 400. Go silently drops such a parameter. If we
did the same, a DELETE with `?labelSelector=a%3Db;x` would delete the whole collection.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Final
from urllib.parse import parse_qs

from apis.meta import errors, field_errors
from apis.meta.field_errors import FieldError
from apis.meta.fieldmanager.managed_fields import MAX_MANAGER_BYTES, default_field_manager
from apis.meta.go_format import parse_uint, strconv_error
from quotaapi.apiserver.endpoints.request.request_info import MAX_PARAMETERS
from quotaapi.apiserver.registry.request_options import WriteOptions

Query = Mapping[str, Sequence[str]]

_FIELD_VALIDATIONS: Final = ("", "Ignore", "Strict", "Warn")
_BAD_ESCAPE: Final = re.compile("%(?![0-9A-Fa-f][0-9A-Fa-f]).{0,2}", re.DOTALL)
_INT64: Final = 2**63

EMPTY: Final[Query] = {}


def parse(text: str) -> Query:
    """Parses a query string into a mapping of parameters to their values.

    Raises a 400 error if a parameter is invalid. Go's parser silently drops such parameters, which is
    dangerous: a request whose selector is dropped would apply to every object.
    """
    if not text:
        return EMPTY
    if "%" in text and (bad := _BAD_ESCAPE.search(text)):
        raise errors.bad_request(f'invalid query: invalid URL escape "{bad[0]}"')
    if ";" in text:
        raise errors.bad_request("invalid query: invalid semicolon separator in query")
    try:
        return parse_qs(text, keep_blank_values=True, errors="strict", max_num_fields=MAX_PARAMETERS)
    except ValueError as error:
        raise errors.bad_request(f"invalid query: {error}") from None


def first(query: Query, name: str) -> str:
    values = query.get(name)
    return values[0] if values else ""


def boolean(query: Query, name: str) -> bool | None:
    """Returns a boolean parameter, or None if it is absent.

    As in kube-apiserver, every value except `false` and `0` is true, including the empty string.
    """
    values = query.get(name)
    if not values:
        return None
    return values[0].lower() not in ("false", "0")


def integer(query: Query, name: str) -> int | None:
    """Returns an integer parameter, or None if it is absent.

    If the value is invalid or empty, raises a 400 error with the same message as Go's strconv.
    """
    values = query.get(name)
    return parse_int(values[0]) if values else None


def parse_int(text: str) -> int:
    digits = text[1:] if text[:1] in ("-", "+") else text
    if not (digits.isascii() and digits.isdigit()):
        raise errors.bad_request(strconv_error("ParseInt", text, "invalid syntax"))
    # Check the length first, because Python refuses to convert thousands of digits. Such numbers are out of
    # range anyway.
    if len(digits) > 40 or not -_INT64 <= int(text) < _INT64:
        raise errors.bad_request(strconv_error("ParseInt", text, "value out of range"))
    return int(text)


def resource_version(text: str) -> int | None:
    """Parses a resourceVersion.

    Returns None for an empty string, which stands for the latest version. Raises a 400 error for any other text that
    isn't a number.
    """
    if not text:
        return None
    try:
        return parse_uint(text)
    except ValueError as error:
        fault = field_errors.invalid("resourceVersion", text, str(error))
        raise errors.bad_request(f"invalid resource version: {fault}") from None


def get_options(text: str) -> int | None:
    """Returns the resourceVersion parameter of a get request. Raises a 400 error if the query string is invalid."""
    return resource_version(first(parse(text), "resourceVersion")) if text else None


def _write_options(kind: str, text: str, user_agent: str, *, applies: bool = False) -> WriteOptions:
    query = parse(text)
    manager = first(query, "fieldManager")
    force = boolean(query, "force")
    faults = []
    if applies and not manager:
        faults.append(field_errors.required("fieldManager", "is required for apply patch"))
    if kind == "PatchOptions" and not applies and force is not None:
        faults.append(field_errors.forbidden("force", "may not be specified for non-apply patch"))
    faults += [*_manager_faults(manager), *dry_run_faults(query.get("dryRun", ()))]
    validation = first(query, "fieldValidation")
    if validation not in _FIELD_VALIDATIONS:
        faults.append(field_errors.not_supported("fieldValidation", validation, _FIELD_VALIDATIONS))
    refuse(kind, faults)
    return WriteOptions(
        dry_run=bool(query.get("dryRun")),
        field_manager=default_field_manager(manager, user_agent),
        field_validation=validation or "Warn",
        force=bool(force),
        sent={"fieldManager": manager, "fieldValidation": validation},
    )


def create_options(text: str, user_agent: str) -> WriteOptions:
    """Parses the options of a create request.

    If there is no fieldManager parameter, the field manager is derived from the User-Agent.
    """
    return _write_options("CreateOptions", text, user_agent)


def update_options(text: str, user_agent: str) -> WriteOptions:
    return _write_options("UpdateOptions", text, user_agent)


def patch_options(text: str, user_agent: str) -> WriteOptions:
    """Parses the options of a patch request other than server-side apply."""
    return _write_options("PatchOptions", text, user_agent)


def apply_options(text: str) -> WriteOptions:
    """Parses the options of a server-side apply.

    Unlike other patches, it requires the `fieldManager` parameter and accepts `force`.
    """
    return _write_options("PatchOptions", text, "", applies=True)


def dry_run_faults(values: Sequence[str]) -> list[FieldError]:
    """Returns an error if `dryRun` has any value other than `All`.

    The client may have intended a dry run, so the request must be refused rather than carried out.
    """
    if all(value == "All" for value in values):
        return []
    return [field_errors.not_supported("dryRun", list(values), ("All",))]


def _manager_faults(manager: str) -> list[FieldError]:
    if len(manager.encode()) > MAX_MANAGER_BYTES:
        # Skip the errors for individual characters, because each of them would quote the whole name.
        return [field_errors.too_long("fieldManager", MAX_MANAGER_BYTES)]
    faults = []
    at = 0  # The position in bytes, as in Go.
    for char in manager:
        if not char.isprintable():
            why = f"invalid character U+{ord(char):04X} (at position {at})"
            faults.append(field_errors.invalid("fieldManager", manager, why))
        at += len(char.encode())
    return faults


def refuse(kind: str, faults: Sequence[FieldError]) -> None:
    """Raises a 422 error that lists the field errors in `faults`, if there are any."""
    if faults:
        raise errors.invalid(kind, "meta.k8s.io", "", faults)
