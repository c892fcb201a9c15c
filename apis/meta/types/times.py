"""Formats and parses RFC 3339 timestamps, and parses Go durations."""

import re
from datetime import UTC, date, datetime, time, timedelta
from functools import lru_cache

# `datetime.fromisoformat` accepts more than RFC 3339 does, such as an offset of 60 minutes or more.
_RFC3339 = re.compile(
    r"[0-9]{4}-[0-9]{2}-[0-9]{2}[Tt](?:[01][0-9]|2[0-3]):[0-9]{2}:[0-9]{2}(?:[.,][0-9]+)?"
    r"(?:[Zz]|[+-][0-9]{2}:[0-5][0-9])"
)

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_SECONDS = len("2006-01-02T15:04:05")


def format_rfc3339(moment: datetime) -> str:
    """Formats a time like metav1.Time, as in `2006-01-02T15:04:05Z`. `moment` must have a time zone."""
    if moment.tzinfo is None:
        raise ValueError("the time has no time zone")
    elapsed = moment - _EPOCH
    return _formatted(elapsed.days, elapsed.seconds)


@lru_cache(maxsize=64)
def _formatted(days: int, seconds: int) -> str:
    """Formats a time given as an offset from the epoch.

    The result is cached, because all requests within one second format the same few timestamps.
    """
    return f"{(_EPOCH + timedelta(days, seconds)).isoformat()[:_SECONDS]}Z"


@lru_cache(maxsize=1024)
def parse_rfc3339(text: str) -> datetime:
    """Parses an RFC 3339 timestamp into a timezone-aware datetime, truncated to microseconds.

    Raises ValueError for other formats, for dates that don't exist, and for years that are out of range in
    UTC.
    """
    if len(text) > 64 or not _RFC3339.fullmatch(text):
        raise ValueError(f"{_shown(text)} is not an RFC 3339 time")
    try:
        moment = datetime.fromisoformat(text.upper())
        moment.astimezone(UTC)
    except (ValueError, OverflowError) as e:
        raise ValueError(f"{_shown(text)} is not an RFC 3339 time: {e}") from e
    return moment


def time_or_none(text: str | None) -> datetime | None:
    """Like `parse_rfc3339`, but returns None if the text is missing or invalid."""
    try:
        return parse_rfc3339(text) if text else None
    except ValueError:
        return None


def month_around(day: date) -> tuple[date, date]:
    """Returns the first day of the month that contains `day`, and the first day of the following month."""
    return day.replace(day=1), date(day.year + day.month // 12, day.month % 12 + 1, 1)


def next_month(moment: datetime) -> datetime:
    """Returns the start of the next calendar month after `moment`, in UTC."""
    return datetime.combine(month_around(moment.astimezone(UTC).date())[1], time(), UTC)


def _shown(text: str) -> str:
    return repr(text if len(text) <= 64 else f"{text[:64]}...")


_UNITS = {"h": 3600.0, "m": 60.0, "s": 1.0, "ms": 1e-3, "us": 1e-6, "µs": 1e-6, "ns": 1e-9}
_MAX_SECONDS = 2**63 / 1e9
"""The upper limit for a Go duration, which counts nanoseconds in an int64."""
_DURATION = re.compile(r"(?:(?:[0-9]++\.?[0-9]*+|\.[0-9]++)(?:h|ms|us|µs|ns|m|s))+")
"""Matches a Go duration. The quantifiers are possessive, because backtracking would take exponential time."""
_PART = re.compile(r"([0-9.]+)([a-zµ]+)")


def parse_duration(text: str) -> float:
    """Parses a non-negative Go duration, such as `1m30s` or `0`, and returns it in seconds. Raises ValueError."""
    if text == "0":
        return 0.0
    if not _DURATION.fullmatch(text):
        raise ValueError(f'time: invalid duration "{text}"')
    seconds = sum(float(number) * _UNITS[unit] for number, unit in _PART.findall(text))
    if seconds >= _MAX_SECONDS:
        raise ValueError(f'time: invalid duration "{text}"')
    return seconds
