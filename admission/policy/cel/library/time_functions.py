"""Functions for timestamps and durations, with nanosecond precision."""

import re
from collections.abc import Callable, Mapping
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from functools import partial
from typing import Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from admission.policy.cel.datatypes import Duration, Timestamp, int64
from admission.policy.cel.evaluation import parsing
from admission.policy.cel.library.operators import quotient
from admission.policy.cel.library.overloads import Overload
from apis.meta.types.times import format_rfc3339, parse_rfc3339

_SECOND: Final = 10**9
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_YEARS_1_TO_9999: Final = range(-62135596800 * _SECOND, 253402300800 * _SECOND)
_UNITS: Final = {
    "ns": 1,
    **dict.fromkeys(("us", "\N{MICRO SIGN}s", "\N{GREEK SMALL LETTER MU}s"), 10**3),
    "ms": 10**6,
    "s": _SECOND,
    "m": 60 * _SECOND,
    "h": 3600 * _SECOND,
}
_TERM: Final = re.compile(rf"(?=\.?[0-9])([0-9]*+)\.?([0-9]*+)({'|'.join(_UNITS)})")
_DURATION: Final = re.compile(rf"[+-]?(0|({_TERM.pattern})+)")
_FRACTION: Final = re.compile(r"[.,]([0-9]{1,9})")
_OFFSET: Final = re.compile(r"([+-]?)([0-9]{1,2}):([0-9]{2})")
_ZONE_NAME: Final = re.compile(r"[-+\w]{1,32}(/[-+\w]{1,32}){0,2}")


def _duration(nanos: int) -> Duration:
    return Duration(int64(nanos))


def _timestamp(nanos: int) -> Timestamp:
    if not _YEARS_1_TO_9999.start <= nanos < _YEARS_1_TO_9999.stop:
        raise ValueError("timestamp overflow")
    return Timestamp(nanos)


def _parse_duration(text: str) -> Duration:
    if not _DURATION.fullmatch(text):
        raise ValueError(f"type conversion error from 'string' to '{Duration.type_name}'")
    nanos = sum(
        int(whole + fraction) * _UNITS[unit] // 10 ** len(fraction) for whole, fraction, unit in _TERM.findall(text)
    )
    return _duration(-nanos if text.startswith("-") else nanos)


def _parse_timestamp(text: str) -> Timestamp:
    seconds = (parse_rfc3339(text) - _EPOCH) // timedelta(seconds=1)
    fraction = _FRACTION.search(text)
    return _timestamp(seconds * _SECOND + (int(fraction[1].ljust(9, "0")) if fraction else 0))


def _fraction(nanos: int) -> str:
    return f".{nanos % _SECOND:09}".rstrip("0").rstrip(".")


def duration_text(nanos: Duration) -> str:
    return f"{'-' if nanos < 0 else ''}{abs(nanos) // _SECOND}{_fraction(abs(nanos))}s"


def timestamp_text(nanos: Timestamp) -> str:
    return f"{format_rfc3339(_moment(nanos))[:-1]}{_fraction(nanos)}Z"


def _moment(nanos: Timestamp) -> datetime:
    return _EPOCH + timedelta(microseconds=nanos // 1000)


def _zone(name: str) -> tzinfo:
    if match := _OFFSET.fullmatch(name):
        offset = timedelta(hours=int(match[2]), minutes=int(match[3]))
        return timezone(-offset if match[1] == "-" else offset)
    if not _ZONE_NAME.fullmatch(name):
        raise ValueError(f"invalid time zone {name:.100}")
    try:
        return ZoneInfo(name)
    except ZoneInfoNotFoundError, OSError:
        raise ValueError(f"unknown time zone {name}") from None


def _read(field: Callable[[datetime], int], nanos: Timestamp, zone: str = "") -> int:
    return field(_moment(nanos).astimezone(_zone(zone) if zone else UTC))


_FIELDS: Final[Mapping[str, Callable[[datetime], int]]] = {
    ".getFullYear": lambda moment: moment.year,
    ".getMonth": lambda moment: moment.month - 1,
    ".getDate": lambda moment: moment.day,
    ".getDayOfMonth": lambda moment: moment.day - 1,
    ".getDayOfWeek": lambda moment: moment.isoweekday() % 7,
    ".getDayOfYear": lambda moment: moment.timetuple().tm_yday - 1,
    ".getHours": lambda moment: moment.hour,
    ".getMinutes": lambda moment: moment.minute,
    ".getSeconds": lambda moment: moment.second,
    ".getMilliseconds": lambda moment: moment.microsecond // 1000,
}

OVERLOADS: Final = (
    Overload("duration", (str,), _parse_duration, parsing),
    Overload("duration", (Duration,), Duration),
    Overload("timestamp", (str,), _parse_timestamp, parsing),
    Overload("timestamp", (int,), lambda seconds: _timestamp(seconds * _SECOND), 4),
    Overload("timestamp", (Timestamp,), Timestamp),
    Overload("int", (Timestamp,), lambda nanos: nanos // _SECOND),
    Overload("int", (Duration,), int),
    Overload("string", (Duration,), duration_text, 10),
    Overload("string", (Timestamp,), timestamp_text, 30),
    Overload("_+_", (Duration, Duration), lambda a, b: _duration(a + b), 4),
    Overload("_+_", (Timestamp, Duration), lambda a, b: _timestamp(a + b), 4),
    Overload("_+_", (Duration, Timestamp), lambda a, b: _timestamp(a + b), 4),
    Overload("_-_", (Duration, Duration), lambda a, b: _duration(a - b), 4),
    Overload("_-_", (Timestamp, Timestamp), lambda a, b: _duration(a - b), 4),
    Overload("_-_", (Timestamp, Duration), lambda a, b: _timestamp(a - b), 4),
    *(Overload(name, (Timestamp,), partial(_read, get), 20) for name, get in _FIELDS.items()),
    # These cost more because the time zone may have to be loaded.
    *(Overload(name, (Timestamp, str), partial(_read, get), 1500) for name, get in _FIELDS.items()),
    Overload(".getHours", (Duration,), lambda nanos: quotient(nanos, _UNITS["h"]), 3),
    Overload(".getMinutes", (Duration,), lambda nanos: quotient(nanos, _UNITS["m"]), 3),
    Overload(".getSeconds", (Duration,), lambda nanos: quotient(nanos, _UNITS["s"]), 3),
    Overload(".getMilliseconds", (Duration,), lambda nanos: quotient(nanos, _UNITS["ms"]), 3),
)
