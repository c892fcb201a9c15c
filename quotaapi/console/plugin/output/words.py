"""Formats counts and times, parses times, and suggests corrections for misspelled names."""

import re
from collections.abc import Iterable
from datetime import datetime, timedelta
from difflib import get_close_matches
from typing import Final

from apis.meta.types.times import format_rfc3339, parse_rfc3339
from quotaapi.console.text.display import END_OF_DAY, is_end_of_day, relative_time

_AS_PRINTED: Final = re.compile(r"([0-9-]{10})(?:[ T]([0-9]{2}:[0-9]{2})(?: UTC)?)?")


def counted(number: int, noun: str) -> str:
    """Returns a number followed by a noun, in the plural if needed."""
    return f"{number} {noun}{'' if number == 1 else 's'}"


def nearest(word: str, names: Iterable[str]) -> str:
    """Returns the name that the word is probably a misspelling of, or "" if there is none."""
    known = sorted(names)
    # `licenses` is not spelled like `example.com/licenses`, but it surely means that.
    ends = [name for name in known if name.endswith((f"/{word}", f".{word}"))]
    return next(iter(ends or get_close_matches(word.lower(), known, n=1)), "")


def suggestion(word: str, names: Iterable[str]) -> str:
    """Returns a sentence to append to an error about an unknown name.

    The sentence suggests the closest of the `names`. If none is close, it lists them all.
    """
    known = sorted(set(names))
    if found := nearest(word, known):
        return f" Did you mean {found}?"
    return f" Choose from {', '.join(known)}." if known else ""


def parse_time(text: str) -> datetime:
    """Parses a time in RFC 3339 or in the format that the plugin prints.

    A date means the end of that day in UTC.

    Raises ValueError if the text is invalid.
    """
    if found := _AS_PRINTED.fullmatch(text):
        text = f"{found[1]}T{f'{found[2]}:00' if found[2] else END_OF_DAY}Z"
    return parse_rfc3339(text)


def at_most(wanted: datetime, latest: datetime | None) -> datetime:
    """Lets a user enter the last allowed day as a plain date.

    A plain date means the end of that day, which can be a few hours after the `latest` allowed time. In that
    case, this returns `latest`. Any other `wanted` time is returned unchanged, even if it is too late.
    """
    if latest and is_end_of_day(wanted) and timedelta() < wanted - latest < timedelta(days=1):
        return latest
    return wanted


def time_left(moment: datetime, now: datetime) -> str:
    """Formats the time until a moment: `in 5 hours`, `in 14 days`, or `overdue`."""
    return "overdue" if moment < now else relative_time(format_rfc3339(moment), now)
