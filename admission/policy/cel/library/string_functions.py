"""CEL's string functions, and version 2 of cel-go's strings extension. Positions are counted in code points."""

import math
import operator
import re
from collections.abc import Callable, Mapping
from typing import Any, Final

from admission.policy.cel.datatypes import Duration, Timestamp, TypeValue, UInt, type_name
from admission.policy.cel.evaluation import Frame, copying, iterating, searching
from admission.policy.cel.library.overloads import Overload
from admission.policy.cel.library.time_functions import duration_text, timestamp_text
from apis.meta.field_errors import go_float

_QUOTED: Final = {
    ord(character): f"\\{letter}" for character, letter in zip('\a\b\f\n\r\t\v\\"', 'abfnrtv\\"', strict=True)
}
_CLAUSE: Final = re.compile(r"%(?:\.([0-9]{1,2}))?(.?)")
_TEXTS: Final[Mapping[type, Callable[[Any], str]]] = {
    **dict.fromkeys((str, int, UInt), str),
    type(None): lambda _: "null",
    bool: lambda value: "true" if value else "false",
    float: go_float,
    bytes: bytes.decode,
    Duration: duration_text,
    Timestamp: timestamp_text,
    TypeValue: lambda kind: kind.name,
}
_QUOTED_ITEMS: Final = {str: "{}", bytes: "b{}", Duration: "duration({})", Timestamp: "timestamp({})"}


def _position(text: str, position: int) -> int:
    if not 0 <= position <= len(text):
        raise ValueError(f"index out of range: {position}")
    return position


def _substring(text: str, start: int, end: int) -> str:
    if _position(text, start) > _position(text, end):
        raise ValueError(f"invalid substring range. start: {start}, end: {end}")
    return text[start:end]


def _index_from(text: str, part: str, start: int) -> int:
    return text.find(part, _position(text, min(start, len(text))))


def _last_index_from(text: str, part: str, start: int) -> int:
    if part and start >= len(text):
        return -1
    return text.rfind(part, 0, _position(text, min(start, len(text))) + len(part))


def _replace(frame: Frame, text: str, old: str, new: str, limit: int = -1) -> str:
    frame.charge(2 * searching(text, old))
    frame.charge(copying(text) + text.count(old) * (2 + len(new)) // 8)
    return text.replace(old, new, limit)


def _split(frame: Frame, text: str, separator: str, limit: int = -1) -> list[str]:
    """Splits a string into at most `limit` parts, like Go's SplitN. A negative limit means no limit."""
    frame.charge(2 * searching(text, separator))
    frame.charge(copying(text) + 2 * text.count(separator))
    if limit == 0:
        return []
    if separator:
        return text.split(separator, max(limit - 1, -1))
    return [*text[: limit - 1], text[limit - 1 :]] if 0 < limit < len(text) else list(text)


def _join(frame: Frame, parts: list[Any], separator: str = "") -> str:
    frame.charge(iterating(parts))
    if any(type(part) is not str for part in parts):
        raise ValueError("join: the list must contain only strings")
    frame.charge((sum(map(len, parts)) + len(parts) * len(separator)) // 8)
    return separator.join(parts)


def _quote(text: str) -> str:
    return f'"{text.translate(_QUOTED)}"'


def _format(frame: Frame, template: str, arguments: list[Any]) -> str:
    used = 0

    def substitute(clause: re.Match[str]) -> str:
        nonlocal used
        frame.charge(10)
        if clause[0] == "%%":
            return "%"
        if used == len(arguments):
            raise ValueError(f"index {used} out of range")
        used += 1
        return _clause(frame, clause[2], int(clause[1] or 6), arguments[used - 1])

    return _CLAUSE.sub(substitute, template)


def _clause(frame: Frame, verb: str, precision: int, value: Any) -> str:
    kind = type(value)
    frame.charge(150 if kind is float else 8 * copying(value))
    if verb == "s":
        return _text(frame, value)
    if (verb in ("d", "b", "o", "x", "X") and kind in (int, UInt)) or (verb, kind) == ("b", bool):
        return format(value, verb)
    if verb in ("f", "e") and kind is float:
        return f"{value:,.{precision}{verb}}"
    if verb in ("x", "X") and kind in (str, bytes):
        digits: str = (value.encode() if kind is str else value).hex()
        return digits.upper() if verb == "X" else digits
    raise ValueError(f"error during formatting: %{verb} cannot format a {type_name(value)}")


def _text(frame: Frame, value: Any) -> str:
    if type(value) is list:
        return f"[{_join(frame, [_item_text(frame, item) for item in value], ', ')}]"
    if type(value) is dict:
        entries = [f"{_item_text(frame, key)}:{_item_text(frame, item)}" for key, item in value.items()]
        return f"{{{_join(frame, sorted(entries), ', ')}}}"
    if type(value) not in _TEXTS:
        raise ValueError(f"error during formatting: %s cannot format a {type_name(value)}")
    return _TEXTS[type(value)](value)


def _item_text(frame: Frame, value: Any) -> str:
    """Formats an item of a list or map as a CEL literal."""
    frame.charge(iterating(value) if type(value) in (str, bytes) else 40)
    if type(value) is float and math.isfinite(value):
        return f"{value:f}"
    text = _text(frame, value)
    form = _QUOTED_ITEMS.get(type(value))
    return form.format(_quote(text)) if form else text


def _recoding(text: str) -> int:
    return 4 + len(text) // 8


OVERLOADS: Final = (
    Overload(".contains", (str, str), operator.contains, searching),
    Overload(".startsWith", (str, str), str.startswith, lambda _, part: 2 + len(part) // 32),
    Overload(".endsWith", (str, str), str.endswith, lambda _, part: 2 + len(part) // 32),
    Overload(".charAt", (str, int), lambda text, at: text[_position(text, at) : at + 1], 3),
    Overload(".indexOf", (str, str), str.find, searching),
    Overload(".indexOf", (str, str, int), _index_from, searching),
    Overload(".lastIndexOf", (str, str), str.rfind, searching),
    Overload(".lastIndexOf", (str, str, int), _last_index_from, searching),
    Overload(".lowerAscii", (str,), lambda text: text.encode().lower().decode(), _recoding),
    Overload(".upperAscii", (str,), lambda text: text.encode().upper().decode(), _recoding),
    Overload(".replace", (str, str, str), _replace, metered=True),
    Overload(".replace", (str, str, str, int), _replace, metered=True),
    Overload(".split", (str, str), _split, metered=True),
    Overload(".split", (str, str, int), _split, metered=True),
    Overload(".substring", (str, int), lambda text, at: text[_position(text, at) :], copying),
    Overload(".substring", (str, int, int), _substring, copying),
    Overload(".trim", (str,), str.strip, copying),
    Overload(".join", (list,), _join, metered=True),
    Overload(".join", (list, str), _join, metered=True),
    Overload(".format", (str, list), _format, copying, metered=True),
    Overload("strings.quote", (str,), _quote, iterating),
)
