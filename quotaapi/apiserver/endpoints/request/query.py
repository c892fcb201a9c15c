"""Query parameters and the options of writes, decoded and validated as by kube-apiserver.

Clients know its errors: an invalid number is a 400 with Go's message, a value that is not allowed is a 422 that names
the field.

One difference: a parameter that cannot be parsed is a 400. Go drops it, so that a DELETE with `?labelSelector=a%3Db;x`
would delete the whole collection.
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
    """Returns every parameter with its values. Raises 400 for an invalid one.

    Go's parser drops invalid parameters, but without its selector a request would select everything.
    """
    if not text:
        return EMPTY
    if "%" in text and (bad := _BAD_ESCAPE.search(text)):
        raise errors.bad_request(f'invalid query: invalid URL escape "{bad[0]}"')
    if ";" in text:
        raise errors.bad_request("invalid query: invalid semicolon separator in query")
    try:
        return parse_qs(
            text, keep_blank_values=True, errors="strict", max_num_fields=MAX_PARAMETERS
        )
    except ValueError as error:
        raise errors.bad_request(f"invalid query: {error}") from None


def first(query: Query, name: str) -> str:
    values = query.get(name)
    return values[0] if values else ""


def boolean(query: Query, name: str) -> bool | None:
    """Returns a flag, or None if it is absent. As in kube-apiserver, all but `false` and `0` is true, even ""."""
    values = query.get(name)
    if not values:
        return None
    return values[0].lower() not in ("false", "0")


def integer(query: Query, name: str) -> int | None:
    """Returns a number, or None if it is absent. Raises 400 with the message of Go's strconv, also for ""."""
    values = query.get(name)
    return parse_int(values[0]) if values else None


def parse_int(text: str) -> int:
    digits = text[1:] if text[:1] in ("-", "+") else text
    if not (digits.isascii() and digits.isdigit()):
        raise errors.bad_request(strconv_error("ParseInt", text, "invalid syntax"))
    # Longer ones are out of range, and Python refuses to convert thousands of digits.
    if len(digits) > 40 or not -_INT64 <= int(text) < _INT64:
        raise errors.bad_request(strconv_error("ParseInt", text, "value out of range"))
    return int(text)


def resource_version(text: str) -> int | None:
    """Parses a version. Returns None for "", which means the newest. Raises 400 if it is not a number."""
    if not text:
        return None
    try:
        return parse_uint(text)
    except ValueError as error:
        fault = field_errors.invalid("resourceVersion", text, str(error))
        raise errors.bad_request(f"invalid resource version: {fault}") from None


def get_options(text: str) -> int | None:
    """Returns the resourceVersion of a get. Raises 400."""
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
    """Returns the options of a create.

    Without a fieldManager parameter, the User-Agent names the field manager.
    """
    return _write_options("CreateOptions", text, user_agent)


def update_options(text: str, user_agent: str) -> WriteOptions:
    return _write_options("UpdateOptions", text, user_agent)


def patch_options(text: str, user_agent: str) -> WriteOptions:
    """Returns the options of every patch except an apply."""
    return _write_options("PatchOptions", text, user_agent)


def apply_options(text: str) -> WriteOptions:
    """Returns the options of an apply. It requires fieldManager, and no other patch accepts `force`."""
    return _write_options("PatchOptions", text, "", applies=True)


def dry_run_faults(values: Sequence[str]) -> list[FieldError]:
    """Returns an error for any value but `All`. It may be meant as a dry run, so the write is refused."""
    if all(value == "All" for value in values):
        return []
    return [field_errors.not_supported("dryRun", list(values), ("All",))]


def _manager_faults(manager: str) -> list[FieldError]:
    if len(manager.encode()) > MAX_MANAGER_BYTES:
        # No error for each character, since each would quote the whole name.
        return [field_errors.too_long("fieldManager", MAX_MANAGER_BYTES)]
    faults = []
    at = 0  # in bytes, as Go counts
    for char in manager:
        if not char.isprintable():
            why = f"invalid character U+{ord(char):04X} (at position {at})"
            faults.append(field_errors.invalid("fieldManager", manager, why))
        at += len(char.encode())
    return faults


def refuse(kind: str, faults: Sequence[FieldError]) -> None:
    """Raises 422 if there are faults."""
    if faults:
        raise errors.invalid(kind, "meta.k8s.io", "", faults)
