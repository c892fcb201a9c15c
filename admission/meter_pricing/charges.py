"""Evaluates an entry of a Meter's `spec.charges`, and checks the names and amounts that it yields."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Final

from admission.meter_pricing.expression import TOO_EXPENSIVE, FieldExpression, Unpriceable, plain
from admission.meter_pricing.functions import nanos_of_amount, product
from admission.policy.cel.datatypes import type_name
from admission.policy.cel.evaluation import Frame
from admission.quota.model.usage import Usage
from apis.garden.v1beta1.common.fields import metric_hint
from apis.garden.v1beta1.common.metric_names import canonical_metric
from apis.garden.v1beta1.metering.quotaclaim import COUNTED_BY_THE_SERVER
from apis.meta.types.quantity import NANOS, text_of
from apis.meta.types.units import ZERO, Nanos

ITEM: Final = "item"
"""The variable name for the current item of `forEach`, both in expressions and in `Frame.bound`."""

_ENTRY_COST: Final = 40
"""The amount that checking one metric name and its value counts towards the CEL cost limit."""


@dataclass(frozen=True, slots=True)
class Charge:
    """A compiled entry of a Meter's `spec.charges`."""

    for_each: FieldExpression | None
    times: FieldExpression | None
    metrics: FieldExpression

    def add_to(self, usage: Usage, frame: Frame) -> None:
        """Evaluates this entry, and adds the resulting amounts to `usage` under their canonical metric names.

        Raises Unpriceable if the evaluation fails.
        """
        if self.for_each is None:
            self._add_once(usage, frame)
            return
        for position, item in enumerate(_items(self.for_each, frame)):
            frame.bound[ITEM] = item
            try:
                self._add_once(usage, frame)
            except Unpriceable as error:
                if not error.field.startswith("spec.charges"):
                    raise  # Variables and references do not depend on the item.
                problem = f"item {position} of forEach: {error.problem}"
                raise Unpriceable(problem, error.field, error.expression) from None

    def _add_once(self, usage: Usage, frame: Frame) -> None:
        _pay(self.metrics, frame, 1)
        times = NANOS if self.times is None else _times(self.times, frame)
        if not times:
            return
        metrics = plain(self.metrics.evaluate(frame))
        if metrics is None:
            return
        if type(metrics) is not dict:
            problem = f"the result must be a map from metrics to amounts, not {type_name(metrics)}"
            raise self.metrics.error(problem)
        _pay(self.metrics, frame, len(metrics))
        for name, amount in metrics.items():
            if problem := name_problem(name):
                raise self.metrics.error(problem)
            if (amount := plain(amount)) is not None:
                metric = canonical_metric(name) or name
                nanos = Nanos(product(_nanos(self.metrics, metric, amount), times))
                usage[metric] = usage.get(metric, ZERO) + nanos


def name_problem(name: Any) -> str:
    """Checks whether a Meter may charge a metric with this name.

    Returns an empty string if it may, and otherwise an error message.
    """
    if type(name) is not str or canonical_metric(name) is None:
        hint = metric_hint(name) if type(name) is str else ""
        advice = "use a built-in name such as requests.cpu, or a domain-qualified name such as example.com/instances"
        return f"{name!r:.140} is not a metric: {hint or advice}"
    if name in COUNTED_BY_THE_SERVER:
        return f"only the server counts {name}: limit count/<resource>.<group> instead"
    return ""


def _items(for_each: FieldExpression, frame: Frame) -> Iterator[Any]:
    items = plain(for_each.evaluate(frame))
    if type(items) is dict:
        yield from ({"key": key, "value": value} for key, value in items.items())
    elif type(items) is list:
        yield from items
    elif items is not None:
        raise for_each.error(f"the result must be a list or a map, not {type_name(items)}")


def _times(times: FieldExpression, frame: Frame) -> int:
    if (value := plain(times.evaluate(frame))) is None:
        raise times.error("times has no value: set the field, or add `.orValue(1)` in the Meter")
    return _nanos(times, "times", value)


def _nanos(source: FieldExpression, what: str, amount: Any) -> Nanos:
    try:
        nanos = nanos_of_amount(amount)
    except ValueError as error:
        raise source.error(f"{what}: {error}") from None
    if nanos < 0:
        raise source.error(f"{what} must not be negative, but is {text_of(nanos, 'DecimalSI')}")
    return Nanos(nanos)


def _pay(source: FieldExpression, frame: Frame, entries: int) -> None:
    frame.left -= entries * _ENTRY_COST
    if frame.left < 0:
        raise source.error(TOO_EXPENSIVE)
