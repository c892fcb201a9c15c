"""Formats times, amounts and other text for display in a terminal or a browser."""

import unicodedata
from collections.abc import Iterable, Mapping
from datetime import UTC, date, datetime, time
from typing import Final

from apis.garden.v1beta1.common.amounts import PlainUnit, readable
from apis.garden.v1beta1.common.fields import (
    METER_ONLY_WARNS,
    NO_LIMITS,
    QUOTA_ONLY_WARNS,
    enforced_condition,
    partly_enforced_condition,
    quota_of,
)
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.common.metric_nouns import metric_title
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.gardener.secretbindings import quotas_of
from apis.garden.v1beta1.quotas.enforcement import enforcement_of, unenforced_text
from apis.garden.v1beta1.quotas.quotarequest import terms_text
from apis.garden.v1beta1.wire.quota import RawAnyQuota
from apis.meta.types.quantity import NANOS
from apis.meta.types.times import parse_rfc3339, time_or_none
from apis.meta.unstructured import dict_at
from apis.meta.values import Object, ReadOnlyObject
from quotaapi.console.text.names import full_name, quota_name_of, worded

END_OF_DAY: Final = time(23, 59, 59)

_INVISIBLE: Final = ("Cc", "Cf", "Cs", "Zl", "Zp")
_HARMLESS: Final = "\n\t\N{ZERO WIDTH NON-JOINER}\N{ZERO WIDTH JOINER}"
"""Control characters that are shown unchanged. Persian, Indic scripts and emoji need the joiners."""
_SPANS: Final = (("years", 365 * 86400), ("days", 86400), ("hours", 3600), ("minutes", 60))


def why_not_enforced(quota: RawAnyQuota) -> str:
    """Returns the reason why a Quota or AppliedQuota isn't enforced, or "" if there is nothing to report.

    The text is meant to follow the quota's name. It starts with "is not enforced:", "is only partly enforced:" or
    "may not be enforced:".
    """
    condition = enforced_condition(quota)
    if condition and condition.get("reason") == NO_LIMITS:
        return ""
    if condition is None or condition["status"] == "True":
        return ""
    return unenforced_text(condition, partly_enforced_condition(quota))


def only_warns(quota: RawAnyQuota) -> bool:
    """Reports whether a quota would be enforced, if an administrator hadn't set it or its Meter to `Warn`."""
    return (enforcement_of(quota) or {}).get("reason") in (METER_ONLY_WARNS, QUOTA_ONLY_WARNS)


def unenforced(quotas: Iterable[RawAnyQuota]) -> list[tuple[str, str]]:
    """Returns a (`namespace/name`, reason) pair for each quota that might not be enforced.

    `quotas` may contain both Quotas and AppliedQuotas.
    """
    found = (
        (quota_name_of(quota) if "quotaRef" in quota["spec"] else full_name(quota), why)
        for quota in quotas
        if (why := why_not_enforced(quota))
    )
    return list(dict.fromkeys(found))


def missing_quotas(bindings: Iterable[Object], quotas: Iterable[RawAnyQuota]) -> list[tuple[str, str]]:
    """Finds the bindings that refer to a nonexistent quota, and returns (binding, quota) pairs.

    A binding lists the quotas that limit a namespace's use of a cloud account. If one of them is missing, the
    binding refuses new usage. Without a warning, users would think that it is unlimited.

    Both names in a pair have the form `namespace/name`. `quotas` must contain the AppliedQuotas of the
    bindings' namespaces, or all Quotas.
    """
    existing = {
        quota_of(quota) if "quotaRef" in quota["spec"] else QuotaRef.to(quota)
        for quota in quotas
        if "namespaceSelector" not in quota["spec"]  # A binding can't use such a Quota, and AppliedQuotas have none.
    }
    return [
        (full_name(binding), str(quota))
        for binding in bindings
        for quota in quotas_of(binding)
        if quota not in existing
    ]


def time_words(moment: datetime) -> str:
    """Formats a time as in `2027-03-31 14:05 UTC`.

    If the time is 23:59:59 UTC (the end of a day), only the date is shown.
    """
    utc = moment.astimezone(UTC)
    return f"{utc:%Y-%m-%d}" if is_end_of_day(utc) else f"{utc:%Y-%m-%d %H:%M} UTC"


def is_end_of_day(moment: datetime) -> bool:
    return moment.astimezone(UTC).time() == END_OF_DAY


def amounts_words(amounts: Mapping[str, str], currency: str = "") -> str:
    """Formats amounts with readable metric names, as in `Cost: 1.50 EUR per hour, CPUs: 18, Memory: 72Gi`."""
    unit = {COST: f" {PlainUnit.of(COST, currency=currency).name}"}
    parts = (
        f"{metric_title(name, amounts)}: {readable(name, text)}{unit.get(name, '')}" for name, text in amounts.items()
    )
    return ", ".join(sorted(parts, key=str.casefold))


def estimate_text(nanos: int, unit: int = NANOS) -> str:
    """Formats a forecast as a whole number, because it is no more precise than that. `unit` is in nanos too."""
    return "<1" if 0 < nanos < unit else f"{(nanos + unit // 2) // unit:,}"


def terms_words(terms: ReadOnlyObject, currency: str = "") -> str:
    """Formats the requested or granted terms of a quota request, as in `gpu: 2, +14d, until 2027-03-31`."""
    named = dict(terms) | {"metrics": worded(dict_at(terms, "metrics"))}
    return with_end(terms_text(named, currency=currency), terms)


def with_end(text: str, terms: ReadOnlyObject) -> str:
    """Appends a quota request's end date to `text`, as in `until 2027-03-31`.

    If `terms` has no end date, `text` is returned unchanged.
    """
    until = f"until {time_words(parse_rfc3339(terms['expirationTime']))}" if "expirationTime" in terms else ""
    return ", ".join(filter(None, (text, until)))


def relative_time(text: str, now: datetime) -> str:
    """Formats an RFC 3339 time as "in 14 days" or "3 hours ago". Other text is returned unchanged."""
    if (moment := time_or_none(text)) is None:
        return text
    seconds = (moment - now).total_seconds()
    for unit, length in _SPANS:
        if abs(seconds) >= 2 * length:
            span = f"{round(abs(seconds) / length)} {unit}"
            return f"in {span}" if seconds > 0 else f"{span} ago"
    return "in a moment" if seconds > 0 else "just now"


def visible(text: str) -> str:
    """Escapes characters that could control a terminal, or hide or reorder text.

    They are replaced with codes like `[U+202E]`.
    """
    if text.isprintable():
        return text
    return "".join(
        f"[U+{ord(char):04X}]" if unicodedata.category(char) in _INVISIBLE and char not in _HARMLESS else char
        for char in text
    )


def one_line(text: str) -> str:
    """Escapes text like `visible`, and turns newlines and tabs into spaces, so that it can't imitate other output."""
    return visible(text).replace("\n", " ").replace("\t", " ")


def day_text(day: date, today: date) -> str:
    """Formats a date as "24 Dec", and adds the year if it isn't the current one."""
    return f"{day.day} {day:%b}" + ("" if day.year == today.year else f" {day.year}")


def with_full_stop(text: str) -> str:
    """Ends a server's warning with a full stop, unless it already ends like a sentence."""
    return text if text.endswith((".", "?", "!")) else f"{text}."
