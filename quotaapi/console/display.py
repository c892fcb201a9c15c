"""Formats limits, times and texts for people, in a terminal or in a browser."""

import unicodedata
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime, time
from typing import Final, Literal

from apis.garden.v1beta1.amounts import in_one_unit
from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.quota import DEFAULT_WARN_AT_PERCENT, ready_condition, selector_of
from apis.garden.v1beta1.quotarequest import terms_text
from apis.garden.v1beta1.secretbindings import quotas_of
from apis.meta.types.quantity import Quantity, nanos_of
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from quotaapi.console.names import full_name, worded

END_OF_DAY: Final = time(23, 59, 59)

_INVISIBLE: Final = ("Cc", "Cf", "Cs", "Zl", "Zp")
_HARMLESS: Final = "\n\t\N{ZERO WIDTH NON-JOINER}\N{ZERO WIDTH JOINER}"
"""Persian, Indic scripts and emoji need the joiners."""
_SPANS: Final = (("years", 365 * 86400), ("days", 86400), ("hours", 3600), ("minutes", 60))


@dataclass(frozen=True, slots=True)
class UsedLimit:
    """A limit and its usage. `hard`, `used` and `left` are formatted in one unit."""

    metric: str
    limit: Quantity
    used_nanos: int
    warn_at: int

    @property
    def left_nanos(self) -> int:
        return max(0, self.limit.nanos - self.used_nanos)

    @property
    def hard(self) -> str:
        return self.texts()[0]

    @property
    def used(self) -> str:
        return self.texts()[1]

    @property
    def left(self) -> str:
        return self.texts()[2]

    @property
    def percent(self) -> int:
        """The usage in per cent, rounded down. Any usage of a limit of 0 counts as 100."""
        most = self.limit.nanos
        return self.used_nanos * 100 // most if most else 100 * (self.used_nanos > 0)

    @property
    def level(self) -> Literal["ok", "near", "full", "over"]:
        if self.used_nanos > self.limit.nanos:
            return "over"
        return "full" if self.percent == 100 else "near" if self.percent >= self.warn_at else "ok"

    def texts(self, *more: int) -> list[str]:
        """Formats the limit, the usage, what is left, and further nanos for the same line."""
        return in_one_unit(self.metric, self.limit, self.used_nanos, self.left_nanos, *more)


def used_limits(status: Object, spec: Object) -> list[UsedLimit]:
    """Returns the limits in a status with `hard` and `used`, sorted by metric. The spec is the quota's."""
    used, warn_at = dict_at(status, "used"), spec.get("warnAtPercent", DEFAULT_WARN_AT_PERCENT)
    return [
        UsedLimit(metric, Quantity.parse(hard), nanos_of(used.get(metric, "0")), warn_at)
        for metric, hard in sorted(dict_at(status, "hard").items())
    ]


def why_not_ready(quota: Object) -> str:
    """Returns why a Quota's selector is not in force in all namespaces, or "" if it is or there is none."""
    condition = ready_condition(quota)
    if selector_of(quota) is None or condition is None or condition["status"] == "True":
        return ""
    return str(condition["message"])


def missing_quotas(bindings: Iterable[Object], applied: Iterable[Object]) -> list[tuple[str, str]]:
    """Returns each binding that waits for a quota, and that quota, both as `namespace/name`.

    The AppliedQuotas must be those of the bindings' namespaces. Such a binding would otherwise seem to be unlimited.
    """
    existing = {quota_of(each) for each in applied}
    return [
        (full_name(binding), "/".join(quota))
        for binding in bindings
        for quota in quotas_of(binding)
        if quota not in existing
    ]


def time_words(moment: datetime) -> str:
    """Formats a time in UTC to the minute, or as a date if it is the end of that day."""
    utc = moment.astimezone(UTC)
    return f"{utc:%Y-%m-%d}" if is_end_of_day(utc) else f"{utc:%Y-%m-%d %H:%M} UTC"


def is_end_of_day(moment: datetime) -> bool:
    return moment.astimezone(UTC).time() == END_OF_DAY


def terms_words(terms: Object) -> str:
    """Formats what is requested or granted: `gpu: 2, +14d, until 2027-03-31`."""
    shown = terms | {"metrics": worded(dict_at(terms, "metrics"))}
    until = f"until {time_words(parse_rfc3339(terms['until']))}" if "until" in terms else ""
    return ", ".join(filter(None, (terms_text(shown), until)))


def relative_time(text: str, now: datetime) -> str:
    """Formats an RFC 3339 time as "in 14 days" or "3 hours ago". Other text is returned unchanged."""
    try:
        seconds = (parse_rfc3339(text) - now).total_seconds()
    except ValueError:
        return text
    for unit, length in _SPANS:
        if abs(seconds) >= 2 * length:
            span = f"{round(abs(seconds) / length)} {unit}"
            return f"in {span}" if seconds > 0 else f"{span} ago"
    return "in a moment" if seconds > 0 else "just now"


def visible(text: str) -> str:
    """Spells out characters that would control a terminal, or hide or reorder text, as in `[U+202E]`."""
    if text.isprintable():
        return text
    return "".join(
        f"[U+{ord(char):04X}]"
        if unicodedata.category(char) in _INVISIBLE and char not in _HARMLESS
        else char
        for char in text
    )
