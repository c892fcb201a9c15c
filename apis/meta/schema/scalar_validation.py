"""Validates scalar values: strings, numbers, booleans and quantities. This is used by the `validation` module."""

import re
from collections.abc import Callable
from typing import Any

from apis.meta import field_errors
from apis.meta.field_errors import FieldError
from apis.meta.schema.structural import Boolean, Format, Integer, IntOrString, QuantityText, SchemaNode, String
from apis.meta.types import names, quantity, times

Check = Callable[[Any, str, str, list[FieldError]], None]
"""A function that validates a value and appends any errors to a list.

The value's path is passed in two parts: the parent's path, and the last step (such as `.name` or `[0]`).
"""

MAX_QUANTITY = "1e100"
"""The maximum value of any quantity.

Quantities are added and multiplied, and the results are stored as text. This limit keeps that text short
enough to be parsed again.
"""

_JSON_TYPES: dict[type, str] = {
    str: "string",
    int: "integer",
    float: "number",
    bool: "boolean",
    list: "array",
    dict: "object",
    type(None): "null",
}


def scalar_check(node: SchemaNode) -> Check | None:
    """Builds the validation function for a scalar node. Returns None for other nodes, or if every value is valid."""
    match node:
        case String():
            return _check_string(node)
        case Integer():
            return _check_integer(node)
        case Boolean():
            return _check_boolean
        case QuantityText():
            return _check_quantity(node)
        case IntOrString():
            return _check_int_or_string(node)
        case _:
            return None


def wrong_type(path: str, value: Any, wanted: str) -> FieldError:
    found = _JSON_TYPES.get(type(value), "unknown")
    return field_errors.type_invalid(path, found, f'{path} in body must be of type {wanted}: "{found}"')


def _check_string(node: String) -> Check:
    enum = frozenset(node.enum)
    allowed = sorted(node.enum)
    string_checks = _string_checks(node)

    def check(value: Any, parent: str, step: str, errors: list[FieldError]) -> None:
        if type(value) is str:
            if enum and value not in enum:
                errors.append(field_errors.not_supported(parent + step, value, allowed))
            for check_string in string_checks:
                error = check_string(value, parent, step)
                if error is not None:
                    errors.append(error)
                    if error.type is field_errors.ErrorType.TOO_LONG:
                        break  # matching a pattern against megabytes would block all other threads
            return
        path = parent + step
        errors.append(wrong_type(path, value, "string"))
        if enum and type(value) in (int, float, bool):
            errors.append(field_errors.not_supported(path, value, allowed))

    return check


_StringCheck = Callable[[str, str, str], FieldError | None]


def _string_checks(node: String) -> tuple[_StringCheck, ...]:
    checks: list[_StringCheck] = []
    if node.min_length is not None or node.max_length is not None:
        checks.append(_check_length(node.min_length or 0, node.max_length))
    if node.pattern is not None:
        checks.append(_check_pattern(node.pattern))
    if node.format is not None:
        checks.append(_FORMAT_CHECKS[node.format])
    return tuple(checks)


def _check_length(minimum: int, maximum: int | None) -> _StringCheck:
    def check(value: str, parent: str, step: str) -> FieldError | None:
        if maximum is not None and len(value) > maximum:
            return field_errors.too_long(parent + step, maximum)
        if len(value) < minimum:
            path = parent + step
            detail = f"{path} in body should be at least {minimum} chars long"
            return field_errors.invalid(path, value, detail)
        return None

    return check


def _check_pattern(pattern: str, detail: str | None = None) -> _StringCheck:
    # In Python, `$` also matches before a trailing newline. It doesn't in RE2, which clients use for the
    # pattern.
    search = re.compile(re.sub(r"(?<!\\)\$$", r"\\Z", pattern)).search

    def check(value: str, parent: str, step: str) -> FieldError | None:
        if search(value) is not None:
            return None
        path = parent + step
        return field_errors.invalid(path, value, detail or f"{path} in body should match '{pattern}'")

    return check


def _check_date_time(value: str, parent: str, step: str) -> FieldError | None:
    try:
        times.parse_rfc3339(value)
    except ValueError:
        path = parent + step
        detail = f"{path} in body must be of type date-time: {field_errors.show(value)}"
        return field_errors.type_invalid(path, value, detail)
    return None


def _check_name(rule: Callable[[str], list[str]]) -> _StringCheck:
    def check(value: str, parent: str, step: str) -> FieldError | None:
        found = rule(value)
        return field_errors.invalid(parent + step, value, found[0]) if found else None

    return check


_FORMAT_CHECKS: dict[Format, _StringCheck] = {
    Format.DATE_TIME: _check_date_time,
    Format.DNS_LABEL: _check_name(names.dns1123_label),
    Format.DNS_SUBDOMAIN: _check_name(names.dns1123_subdomain),
}


def _check_integer(node: Integer) -> Check:
    minimum = node.minimum
    maximum = node.maximum

    def check(value: Any, parent: str, step: str, errors: list[FieldError]) -> None:
        if type(value) is not int:
            errors.append(wrong_type(parent + step, value, "integer"))
        elif minimum is not None and value < minimum:
            path = parent + step
            detail = f"{path} in body should be greater than or equal to {minimum}"
            errors.append(field_errors.invalid(path, value, detail))
        elif maximum is not None and value > maximum:
            path = parent + step
            detail = f"{path} in body should be less than or equal to {maximum}"
            errors.append(field_errors.invalid(path, value, detail))

    return check


def _check_boolean(value: Any, parent: str, step: str, errors: list[FieldError]) -> None:
    if type(value) is not bool:
        errors.append(wrong_type(parent + step, value, "boolean"))


_SIZE = re.compile(r"([0-9]{1,20}(?:\.[0-9]{1,9})?) ?([KMGTP])(i?)B?", re.IGNORECASE | re.ASCII)


def _quantity_advice(text: str) -> str:
    """Says how to correct an invalid quantity. apimachinery's message only quotes a regular expression."""
    size = _SIZE.fullmatch(text)
    if size is None or text.endswith("m"):
        return "must be a quantity such as 1000, 2.49, 500m or 64Gi, without spaces, commas, a currency or a time unit"
    number = size[1]
    prefix = size[2].upper()
    binary = f'"{number}{prefix}i"'
    decimal = f'"{number}{prefix.replace("K", "k")}"'
    choice = binary if size[3] else f"{binary} (powers of 1024) or {decimal} (powers of 1000)"
    return f"must be a quantity: did you mean {choice}?"


def _check_quantity(node: QuantityText) -> Check:
    minimum = None if node.minimum is None else quantity.nanos_of(node.minimum)
    maximum = quantity.nanos_of(MAX_QUANTITY)

    def check(value: Any, parent: str, step: str, errors: list[FieldError]) -> None:
        text = quantity.coerce(value)
        if text is None:
            error = wrong_type(parent + step, value, "integer,string")
            if value is None and node.instead_of_null:
                error = field_errors.type_invalid(error.field, "null", node.instead_of_null)
            errors.append(error)
            return
        try:
            nanos = quantity.nanos_of(text)
        except ValueError:
            errors.append(field_errors.invalid(parent + step, value, _quantity_advice(text)))
            return
        if minimum is not None and nanos < minimum:
            detail = f"must be greater than or equal to {node.minimum}"
            errors.append(field_errors.invalid(parent + step, value, detail))
        elif nanos > maximum:
            detail = f"must be less than or equal to {MAX_QUANTITY}"
            errors.append(field_errors.invalid(parent + step, value, detail))

    return check


def _check_int_or_string(node: IntOrString) -> Check:
    integer = _check_integer(Integer(minimum=node.minimum))
    text = _check_pattern(node.pattern or "", node.pattern_error)

    def check(value: Any, parent: str, step: str, errors: list[FieldError]) -> None:
        if type(value) is int:
            integer(value, parent, step, errors)
        elif type(value) is str:
            if (error := text(value, parent, step)) is not None:
                errors.append(error)
        else:
            errors.append(wrong_type(parent + step, value, "integer,string"))

    return check
