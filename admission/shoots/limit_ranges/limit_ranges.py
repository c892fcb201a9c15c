"""Parses ShootLimitRanges, and finds contradictions between them."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from admission.shoots.prices.price_lists import nanos
from apis.garden.v1beta1.common.amounts import shown_amount
from apis.garden.v1beta1.gardener.shootlimitrange import AMOUNTS, ORDER
from apis.meta.types.units import Nanos
from apis.meta.values import Object

Amounts = Mapping[str, Nanos]
"""Maps metrics to amounts in nanos (10^-9). It is sorted by metric, so that messages always come in the same order."""


@dataclass(frozen=True, slots=True)
class LimitRangeItem:
    """One entry of a ShootLimitRange's `spec.limits`.

    The keys of `amounts` are `min`, `max`, `default`, `defaultRequest` and `maxLimitRequestRatio`.
    """

    type: str
    amounts: Mapping[str, Amounts]


@dataclass(frozen=True, slots=True)
class LimitRange:
    """A parsed ShootLimitRange. `name` is `namespace/name`, as messages show it."""

    name: str
    default_machine_type: str | None
    default_volume_type: str | None
    limits: tuple[LimitRangeItem, ...]

    def amount(self, limit_type: str, name: str, metric: str) -> Nanos | None:
        """Returns one setting for a metric in nanos (10^-9), or None if it isn't set.

        `name` is the setting, such as `min` or `max`. `limit_type` is `Shoot`, `Worker` or `Machine`.
        """
        for limit in self.limits:
            if limit.type == limit_type and metric in limit.amounts[name]:
                return limit.amounts[name][metric]
        return None


def parse_limit_range(obj: Object) -> LimitRange:
    """Parses a ShootLimitRange that has already been validated."""
    spec = obj.get("spec") or {}
    metadata = obj["metadata"]
    return LimitRange(
        name=f"{metadata['namespace']}/{metadata['name']}",
        default_machine_type=spec.get("defaultMachineType"),
        default_volume_type=spec.get("defaultVolumeType"),
        limits=tuple(
            LimitRangeItem(item["type"], {name: _amounts(item.get(name)) for name in AMOUNTS})
            for item in spec.get("limits") or ()
        ),
    )


def by_name(ranges: Iterable[LimitRange]) -> list[LimitRange]:
    """Sorts a namespace's ShootLimitRanges by name. Defaults take precedence in this order, and messages use it too."""
    return sorted(ranges, key=lambda item: item.name)


def contradictions(own: LimitRange, others: Iterable[LimitRange]) -> Iterator[str]:
    """Yields a message for each conflict between the ShootLimitRange `own` and another one in its namespace.

    For example, it is a conflict if one range's `min` is greater than the other's `max`. `ORDER` lists the
    pairs of settings that are compared.
    """
    for other in by_name(others):
        for mine in own.limits:
            for theirs in other.limits:
                if mine.type == theirs.type:
                    for what in _disorder(mine, theirs):
                        yield f"contradicts ShootLimitRange {other.name}: {what}"


def _disorder(mine: LimitRangeItem, theirs: LimitRangeItem) -> Iterator[str]:
    for low, high in ORDER:
        for (lesser, its), (greater, of) in (
            ((mine, "its"), (theirs, "the other's")),
            ((theirs, "the other's"), (mine, "its")),
        ):
            lows = lesser.amounts[low]
            highs = greater.amounts[high]
            for metric in lows:
                if metric in highs and lows[metric] > highs[metric]:
                    least = shown_amount(metric, lows[metric])
                    most = shown_amount(metric, highs[metric])
                    yield (f"{its} {low} of {metric} per {mine.type}, {least}, is greater than {of} {high}, {most}")


def _amounts(amounts: Mapping[str, Any] | None) -> Amounts:
    return {metric: nanos(value) for metric, value in sorted((amounts or {}).items())}
