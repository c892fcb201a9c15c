"""Formats short summary cells for `kubectl get`, so that the default tables fit in a normal terminal.

A quota can have dozens of metrics with long names. So the default columns show only the most important one or
two, and `-o wide` adds the columns that list them all.
"""

from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any, Final

from apis.garden.v1beta1.common.amounts import parsed_nanos
from apis.garden.v1beta1.common.fields import amount_text
from apis.garden.v1beta1.common.metric_names import CLAIM_COUNT, COST, OTHER_ACCELERATORS, counts_as
from apis.garden.v1beta1.common.metric_nouns import amount_phrase
from apis.garden.v1beta1.quotas.budget_use import uses_at
from apis.meta.resource import Column
from apis.meta.unstructured import dict_at, text_at
from apis.meta.values import Object

_MAIN_METRICS: Final = ("gpu", *OTHER_ACCELERATORS, "cpu", "memory", COST)
_SHOWN_AMOUNTS: Final = 2


def main_amounts(amounts: Mapping[str, Any], currency: str = "") -> str:
    """Formats the two most important amounts, for example `8 GPUs, 48 CPUs`.

    Object counts such as `count/pods` are only shown if there are no other metrics.
    """

    def rank(metric: str) -> tuple[int, str]:
        places = (place for place, main in enumerate(_MAIN_METRICS) if counts_as(metric, main))
        return next(places, len(_MAIN_METRICS)), metric

    sized = [name for name in amounts if name != CLAIM_COUNT and not name.startswith("count/")]
    shown = sorted(sized or amounts, key=rank)[:_SHOWN_AMOUNTS]
    return ", ".join(_phrase(name, amount_text(name, amounts[name], currency), currency) for name in shown)


def _phrase(metric: str, amount: str, currency: str) -> str:
    return amount if metric == COST and currency else amount_phrase(metric, amount)


def _highest_usage(obj: Object, now: datetime) -> str | None:
    """Formats the limit or budget that is closest to being used up, for example `6/8 GPUs`.

    `obj` is a Quota, a QuotaUsage or an AppliedQuota.
    """
    currency = text_at(obj, "spec", "currency")
    if fullest := max(_usages(obj, now, currency), key=lambda usage: usage[0], default=None):
        return fullest[1]
    if used := dict_at(obj, "status", "used"):
        return main_amounts(used, currency)
    is_per_namespace = text_at(obj, "spec", "scope") == "project" and "quotaRef" not in dict_at(obj, "spec")
    return "<per namespace>" if is_per_namespace else None


def _usages(obj: Object, now: datetime, currency: str) -> Iterator[tuple[int, str]]:
    """Yields the percentage used and the display text for each budget and each limit."""
    for use in uses_at(dict_at(obj, "status", "budget"), now, currency):
        if use.name == COST:
            yield use.percent, use.amounts("/") + ("" if currency else " spent")
        else:
            yield (use.percent, amount_phrase(use.name, use.amounts("/").removesuffix(" hours"), "hours"))
    used = dict_at(obj, "status", "used")
    for name, hard in sorted(dict_at(obj, "status", "hard").items()):
        amount = used.get(name, "0")
        nanos = parsed_nanos(amount) or 0
        limit = parsed_nanos(hard)
        percent = nanos * 100 // limit if limit else 100 * bool(nanos)
        text = f"{amount_text(name, amount)}/{amount_text(name, hard, currency)}"
        yield percent, _phrase(name, text, currency)


HIGHEST_USAGE_COLUMN: Final = Column(
    "Highest Usage",
    lambda obj, _header: obj,
    as_of=_highest_usage,
    description="The limit or budget with the highest usage. `-o wide` shows all of them.",
)
