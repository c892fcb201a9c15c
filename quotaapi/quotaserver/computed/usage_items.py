"""Builds the items in the lists of a UsageReport (`apis.garden.v1beta1.usagereport`).

A sponsor reads them without any right in the projects. So each item names the fields that it reveals.
"""

from collections import Counter
from collections.abc import Collection, Mapping
from datetime import date

from admission.quota.books import Span
from admission.quota.spending import HOUR, Spent
from apis.garden.v1beta1.amounts import decimal_text
from apis.garden.v1beta1.usagereport import revealed
from apis.meta.storage.record import Record
from apis.meta.values import Object


def spans_of(days: Mapping[date, Spent], metrics: Collection[str] | None) -> list[Span]:
    """Joins consecutive days with equal spending. `metrics` are the only ones to keep, unless it is None."""
    spans: list[Span] = []
    for day, everything in days.items():
        spent = everything
        if metrics is not None:
            spent = {name: amount for name, amount in everything.items() if name in metrics}
        if spans and (day - spans[-1].last).days == 1 and spans[-1].daily == spent:
            spans[-1] = Span(spans[-1].first, day, spent)
        elif spent:
            spans.append(Span(day, day, spent))
    return spans


def total_of(spans: list[Span]) -> dict[str, str]:
    """Returns the exact sum of all days, rounded down once."""
    total = Counter[str]()
    for span in spans:
        days = _length(span)
        for metric, amount in span.daily.items():
            total[metric] += amount * days
    return _in_hours(total)


def history_of(spans: list[Span]) -> list[Object]:
    return [
        {"date": span.first.isoformat(), "days": _length(span), "spent": _in_hours(span.daily)}
        for span in spans
    ]


def request_item(record: Record) -> Object:
    return revealed(record.object(), "spec", "status")


def binding_item(record: Record) -> Object:
    return revealed(record.object(), "kind", "secretRef", "quotas")


def _length(span: Span) -> int:
    return (span.last - span.first).days + 1


def _in_hours(spent: Spent) -> dict[str, str]:
    return {metric: decimal_text(spent[metric] // HOUR) for metric in sorted(spent)}
