"""Formats JSON values and parses scalars as Go does, so that error messages match kube-apiserver's.

A value from a client can be megabytes long, so messages include only its beginning.
"""

from collections.abc import Sequence
from typing import Any, Final

from apis.meta.field_errors import go_quote, show

_MAX_SHOWN: Final = 1024
"""The maximum number of characters in a formatted value."""


def go_value(value: Any) -> str:
    """Formats a value like Go's `%v`, for example `map[a:1 b:[x y]]`."""
    return _cut(_plain(value))


def go_syntax(value: Any) -> str:
    """Formats a value like Go's `%#v`, for example `map[string]interface {}{"a":1}`."""
    return _cut(_syntax(value))


def go_type(value: Any) -> str:
    """Returns the name of the Go type that a JSON value would have, as printed by `%T`."""
    match value:
        case bool():
            return "bool"
        case str():
            return "string"
        case int():
            return "int64"
        case float():
            return "float64"
        case list():
            return "[]interface {}"
        case dict():
            return "map[string]interface {}"
        case _:
            return "<nil>"


def _cut(text: str) -> str:
    return text if len(text) <= _MAX_SHOWN else f"{text[:_MAX_SHOWN]}..."


def _plain(value: Any) -> str:
    match value:
        case None:
            return "<nil>"
        case str():
            return value
        case list():
            return f"[{' '.join(_plain(item) for item in value)}]"
        case dict():
            return f"map[{' '.join(f'{key}:{_plain(value[key])}' for key in sorted(value))}]"
        case _:
            return show(value)


def _syntax(value: Any) -> str:
    match value:
        case None:
            return "interface {}(nil)"
        case str():
            return go_quote(value)
        case list():
            return f"[]interface {{}}{{{', '.join(map(_syntax, value))}}}"
        case dict():
            items = (f"{go_quote(key)}:{_syntax(value[key])}" for key in sorted(value))
            return f"map[string]interface {{}}{{{', '.join(items)}}}"
        case _:
            return show(value)


def strconv_error(function: str, text: str, why: str) -> str:
    return f"strconv.{function}: parsing {go_quote(text)}: {why}"


def parse_uint(text: str) -> int:
    """Parses a 64-bit unsigned integer like Go's `strconv.ParseUint`. Raises ValueError with Go's message."""
    if not (text.isascii() and text.isdigit()):
        raise ValueError(strconv_error("ParseUint", text, "invalid syntax"))
    # Python refuses to convert more than 4300 digits.
    if len(text) > 20 or int(text) >= 2**64:
        raise ValueError(strconv_error("ParseUint", text, "value out of range"))
    return int(text)


def go_quoted(texts: Sequence[str]) -> str:
    """Formats a list of strings like Go's `%q`, for example `["a" "b"]`."""
    return f"[{' '.join(map(go_quote, texts))}]"


def is_true(text: str) -> bool:
    """Returns whether Go's `strconv.ParseBool` would parse the text as true."""
    return text in ("1", "t", "T", "true", "TRUE", "True")


def is_false(text: str) -> bool:
    """Returns whether Go's `strconv.ParseBool` would parse the text as false, without an error."""
    return text in ("0", "f", "F", "false", "FALSE", "False")
