"""The schema and validation of a Meter's `spec.prices`. `admission.meter_pricing.price_list` computes with them."""

from collections.abc import Iterator
from typing import Final

from apis.garden.v1beta1.amounts import is_size, parsed_nanos
from apis.garden.v1beta1.label_selector import label_errors
from apis.garden.v1beta1.metric_names import COST, canonical_metric
from apis.meta import field_errors
from apis.meta.field_errors import FieldError
from apis.meta.schema.structural import ListOf, MapOf, QuantityText, String, Struct
from apis.meta.types.quantity import coerce
from apis.meta.unstructured import at, dict_at, list_at, text_at
from apis.meta.values import Object

MAX_PRICES: Final = 128
MAX_LABEL_KEYS: Final = 16
"""The most different keys in all `nodeLabels`. The claim of each running pod records a value for each."""

_PRICE = Struct(
    doc="The price of one metric.",
    fields={
        "metric": String(doc="A metric that the Meter charges, such as `requests.cpu`."),
        "perHour": QuantityText(
            doc="What `per` of the metric costs for one hour, such as `0.04`.",
            minimum="0",
            canonical=False,
        ),
        "per": QuantityText(
            doc="The amount of the metric that costs `perHour`, such as `1Gi`. The default is 1.",
            canonical=False,
        ),
        "nodeLabels": MapOf(
            doc="For pods: the labels that a node must have for this price to apply. The last entry of "
            "a metric has none.",
            values=String(doc="The value of the label."),
        ),
    },
    required=("metric", "perHour"),
)

PRICES: Final = ListOf(
    doc="Prices, which add up to the metric `cost`. For each metric, the first entry that matches applies. "
    "A pod is admitted at the highest price that its nodeSelector leaves possible. When it starts, the "
    "labels of its node choose the price.",
    items=_PRICE,
    max_items=MAX_PRICES,
)


def nanos_in(price: Object, field: str) -> int | None:
    """Returns `perHour` or `per` in nanos, or None if it is absent or invalid. Both may be strings or numbers."""
    return parsed_nanos(coerce(at(price, field)))


def price_errors(prices: list[Object], *, of_pods: bool) -> Iterator[FieldError]:
    """Yields the errors in `spec.prices` that its schema does not find."""
    last = {canonical_metric(text_at(each, "metric")): i for i, each in enumerate(prices)}
    for index, price in enumerate(prices):
        path, name = f"spec.prices[{index}]", text_at(price, "metric")
        metric, labels = canonical_metric(name), dict_at(price, "nodeLabels")
        if name and metric in (None, COST):
            detail = "must be a metric other than cost, such as requests.cpu or example.com/seats"
            yield field_errors.invalid(f"{path}.metric", name, detail)
        if (per := nanos_in(price, "per")) is not None and per <= 0:
            yield field_errors.invalid(f"{path}.per", price["per"], "must be greater than 0")
        if labels and not of_pods:
            yield field_errors.forbidden(f"{path}.nodeLabels", "only pods have a node")
        elif labels and last[metric] == index:
            why = f"the last price of {name} must have none: add an entry for all other nodes"
            yield field_errors.forbidden(f"{path}.nodeLabels", why)
        yield from label_errors(f"{path}.nodeLabels", labels)
    if len({key for each in prices for key in dict_at(each, "nodeLabels")}) > MAX_LABEL_KEYS:
        why = f"all nodeLabels together may have at most {MAX_LABEL_KEYS} different keys"
        yield field_errors.forbidden("spec.prices", why)


def price_warnings(spec: Object) -> Iterator[str]:
    """Yields the likely mistakes in the prices of a valid spec."""
    prices = list_at(spec, "prices")
    metrics = [canonical_metric(each["metric"]) for each in prices]
    for index, price in enumerate(prices):
        path, labels = f"spec.prices[{index}]", dict_at(price, "nodeLabels").items()
        if is_size(price["metric"]) and "per" not in price and nanos_in(price, "perHour"):
            yield f"{path}: this is the price of one byte: is `per: 1Gi` missing?"
        for earlier, other in enumerate(prices[:index]):
            is_wider = dict_at(other, "nodeLabels").items() <= labels
            if is_wider and metrics[earlier] == metrics[index]:
                yield f"{path}: never applies, since spec.prices[{earlier}] matches first"
                break
