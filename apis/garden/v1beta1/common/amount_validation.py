"""Validates the amounts of metrics."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from apis.garden.v1beta1.common.amounts import decimal_text, is_size, parsed_nanos
from apis.garden.v1beta1.common.metric_names import COST, is_fixed_name, is_integer_metric
from apis.meta import field_errors
from apis.meta.field_errors import FieldError
from apis.meta.field_warnings import field_warning
from apis.meta.types.quantity import NANOS, Quantity

FEWEST_BYTES: Final = 2**20
"""Sizes below this cause a warning. No machine or volume is that small, so a suffix is probably missing."""

_CENT: Final = NANOS // 100


def amount_errors(path: str, metrics: Mapping[str, Any], before: Mapping[str, Any]) -> Iterator[FieldError]:
    """Yields an error for each impossible amount, such as half a pod or a size of less than one byte.

    `before` contains the amounts that are already stored. An amount that hasn't changed is not checked again.
    """
    for name, value in metrics.items():
        nanos = parsed_nanos(value)
        if nanos is None or before.get(name) == value:
            continue
        if is_integer_metric(name) and nanos % NANOS:
            yield field_errors.invalid(f"{path}[{name}]", value, "must be an integer")
        elif is_size(name):
            yield from size_errors(f"{path}[{name}]", value)


def amount_warnings(
    path: str, metrics: Mapping[str, Any], before: Mapping[str, Any], *, is_budget: bool = False
) -> Iterator[str]:
    """Yields a warning for each amount that probably has the wrong suffix, unless it is the same in `before`."""
    for name, value in metrics.items():
        if before.get(name) == value:
            continue
        field = f"{path}[{name}]"
        if is_size(name):
            yield from size_warnings(field, value)
        elif not (nanos := parsed_nanos(value)):
            continue
        elif Quantity.parse(value).format == "BinarySI" and (is_fixed_name(name) or is_integer_metric(name)):
            yield field_warning(
                field, f"{value} means {decimal_text(nanos)}, because {name} is not a size; omit the suffix"
            )
        elif is_budget and name == COST and 0 < nanos < _CENT:
            yield field_warning(
                field, f"a budget of {decimal_text(nanos)} is less than a cent; the suffix m means thousandths"
            )


def size_errors(path: str, value: Any) -> Iterator[FieldError]:
    """Yields an error for a size that is less than one byte, such as 200m.

    Larger sizes may include a fraction of a byte. For example, 12.1Gi is 12992276070.4 bytes.
    """
    nanos = parsed_nanos(value)
    if nanos is not None and 0 < nanos < NANOS:
        detail = "must be 0 or at least one byte (the suffix m means thousandths; use Mi for mebibytes)"
        yield field_errors.invalid(path, value, detail)


def size_warnings(path: str, value: Any) -> Iterator[str]:
    nanos = parsed_nanos(value)
    if nanos is not None and NANOS <= abs(nanos) < FEWEST_BYTES * NANOS:
        yield field_warning(path, f"{value} is less than 1Mi; did you forget a suffix such as Gi?")
