"""Prints the result of a review."""

from collections.abc import Iterator, Mapping
from typing import Final

from apis.garden.v1beta1.amounts import PlainUnit, in_one_unit, readable, shown_amount
from apis.garden.v1beta1.refusal_causes import ExceededLimit, shortages_of
from apis.garden.v1beta1.workers import MAX_MACHINES
from apis.meta.types.quantity import Quantity, nanos_of, text_of
from apis.meta.types.times import parse_rfc3339
from apis.meta.values import Object
from quotaapi.console.display import time_words
from quotaapi.console.faults import objections
from quotaapi.console.names import metric_word
from quotaapi.console.plugin.view import Row, View
from quotaapi.console.plugin.words import counted

EXCEEDED_QUOTA: Final = "exceeded quota"
"""Warnings and the refusals of core ResourceQuotas have no causes. Both APIs promise these words instead."""


def print_review(view: View, status: Object) -> None:
    """Prints a QuotaReview's status, which may also have the fields of `verdict.ObjectVerdict`."""
    view.line(_verdict(status))
    for reason in (*_shortages(status), *(it.with_path for it in objections(status))):
        view.line(f"  {reason}", hanging=4)
    for text in status.get("notes", ()):
        view.line(text)
    for warning in status.get("warnings", ()):
        view.line(f"Warning: {warning}")
    for each in status.get("charged", ()):
        view.line(f"\nEach {each['kind']} is charged")
        view.columns(list(_charged_rows(each, status.get("currency", ""))))
    for quota in status.get("quotas", ()):
        if quota["metrics"]:
            view.line(f"\n{quota['namespace']}/{quota['name']}")
            view.columns([_metric_row(*each) for each in quota["metrics"].items()])
    if workers := status.get("workers"):
        view.line("\n".join(["", *map(_largest_size, workers)]))


def _verdict(status: Object) -> str:
    if not status["allowed"]:
        return "It does not fit."
    if any(EXCEEDED_QUOTA in warning for warning in status.get("warnings", ())):
        return "It exceeds a quota, but would be admitted."
    if unchecked := status.get("unchecked"):
        return f"It may not fit: {', '.join(unchecked)} cannot be summed over its replicas."
    if "expires" in status:
        return f"It fits, and would expire on {time_words(parse_rfc3339(status['expires']))}."
    return "It fits."


def _shortages(status: Object) -> Iterator[str]:
    """Yields a sentence for each limit or budget that refuses the object."""
    for each in shortages_of(status.get("causes", ())):
        quota = "/".join(each.quota)
        if isinstance(each, ExceededLimit):
            amounts = {"requested": each.requested, "used": each.used, "hard": each.limited}
            row = _metric_row(each.name, {k: text_of(n, each.format) for k, n in amounts.items()})
            room = f"{quota} has {row['Left']} of {row['Limit']} left"
            yield f"{row['Metric']}: it needs {row['Needs']}, and {room}."
        else:
            yield f"{quota}: {each}"


def _charged_rows(charged: Object, currency: str) -> Iterator[Row]:
    for metric, text in sorted(charged["metrics"].items()):
        unit = PlainUnit.of(metric, currency=currency)
        name = f"{metric} ({unit.name})" if unit.is_money else metric_word(metric)
        row = {"Metric": name, "Amount": readable(metric, text)}
        count = charged["count"]
        yield row | (
            {f"All {count}": shown_amount(metric, nanos_of(text) * count)} if count > 1 else {}
        )


def _metric_row(metric: str, amounts: Mapping[str, str]) -> Row:
    limit = Quantity.parse(amounts["hard"])
    used = nanos_of(amounts["used"])
    nanos = nanos_of(amounts["requested"]), used, max(0, limit.nanos - used)
    texts = in_one_unit(metric, limit, *nanos)
    cells = {"Needs": texts[1], "Used": texts[2], "Limit": texts[0], "Left": texts[3]}
    return {"Metric": metric_word(metric), **cells}


def _largest_size(worker: Object) -> str:
    group = f"The worker group {worker['name']}"
    most = worker.get("largestAutoScalerMax")
    if most is None:
        return f"{group} fits at no size."
    if most == MAX_MACHINES:
        return f"{group} is not limited."
    return f"{group} fits with up to {counted(most, 'machine')}."
