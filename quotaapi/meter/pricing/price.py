"""The price of one object, and how its cost follows from a Meter's rates."""

from collections.abc import Container
from dataclasses import dataclass, field, replace
from typing import Final

from admission.meter_pricing.expression import Unpriceable
from admission.meter_pricing.keys import ObjectKey
from admission.meter_pricing.pod_resources import LARGEST
from admission.meter_pricing.price_list import CostPart, MeterPrices, Rates
from admission.quota.model.usage import Usage, difference
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.metering.quotaclaim_fields import MAX_CLAIMED_METRICS
from apis.meta.types.units import ZERO, Nanos
from quotaapi.meter.pricing.built_in import NOTHING_UNPAID, Unpaid
from quotaapi.meter.pricing.extended_resources import Cover

NO_NAMES: Final[frozenset[str]] = frozenset()
NO_KEYS: Final[frozenset[ObjectKey]] = frozenset()


@dataclass(frozen=True, slots=True)
class Price:
    """The amounts that an object is charged and billed for.

    `usage` counts against limits, and assumes the worst case. It maps metric names (never aliases) to amounts
    in nanos (billionths of a unit), and contains no zeros. `running` counts against budgets, and is empty
    unless the object is running. An absurdly large amount is capped at `LARGEST` in `usage`, and left
    out of `running`.

    `dynamic` contains the metrics whose names the object's author can choose, such as extended resources.
    `read` contains the keys of the other objects that the price depends on, including missing ones.
    `changes_at` is the Unix time at which the price expires, if there is one.

    `node` names the node of a running pod or of allocated devices. It is only set if prices depend on node labels.
    `own_cost` is the portion of the metric `cost` that comes from the Meter's expressions, and `parts` make up the
    rest of the running cost.

    For a ResourceClaim, `cover` describes the devices that were left out because a pod is charged for them. If that
    isn't proven yet, nothing is left out, and `if_covered` is the price that applies once the cover is accepted.
    `served` pairs the metric of each of its DeviceClasses with that of the class's extended resource.
    """

    usage: Usage
    dynamic: frozenset[str] = NO_NAMES
    read: frozenset[ObjectKey] = NO_KEYS
    changes_at: float | None = None
    running: Usage = field(default_factory=dict)
    node: str = ""
    own_cost: Nanos = ZERO
    parts: tuple[CostPart, ...] = ()
    cover: Cover | None = None
    if_covered: Price | None = None
    is_paused: bool = False
    unpaid: Unpaid = NOTHING_UNPAID
    served: tuple[tuple[str, str], ...] = ()

    def charged(self, limited: Container[str]) -> Usage:
        """Returns the amounts that count against limits.

        If the object's author chose a metric's name, that metric is only included if a quota limits it.
        `limited` contains the canonical names of the metrics that quotas limit.

        Raises Unpriceable if there are too many metrics for one claim.
        """
        usage = self.counted(limited)
        if len(usage) > MAX_CLAIMED_METRICS:
            problem = f"it uses {len(usage)} metrics, but the maximum is {MAX_CLAIMED_METRICS}"
            raise Unpriceable(problem, read=self.read)
        return usage

    def counted(self, limited: Container[str]) -> Usage:
        """Returns the amounts that count against limits. Unlike `charged`, it doesn't check the number of metrics."""
        return {
            metric: nanos for metric, nanos in self.usage.items() if metric not in self.dynamic or metric in limited
        }

    def spends(self, limited: Container[str]) -> Usage:
        """Returns the amounts that count against budgets.

        If the object's author chose a metric's name, that metric is only included if it is in `limited`.
        """
        return {
            metric: nanos for metric, nanos in self.running.items() if metric not in self.dynamic or metric in limited
        }


def at_rates(price: Price, prices: MeterPrices, rates: Rates) -> Price:
    """Returns the price with `cost` recalculated at the given rates, both in `usage` and in `running`."""
    spent, parts = _running_cost(price, prices, rates)
    running = _with_cost(price.running, spent)
    # An object can get more than it asked for, such as a larger volume. A limit on `cost` has to see that.
    charged = max(spent, price.own_cost + prices.cost(_less(price.usage, price.unpaid.charged), rates))
    usage = _with_cost(price.usage, min(charged, LARGEST))
    return replace(price, usage=usage, running=usage if running == usage else running, parts=parts)


def _less(usage: Usage, unpaid: Usage) -> Usage:
    return difference(usage, unpaid) if unpaid else usage


def _with_cost(usage: Usage, cost: Nanos) -> Usage:
    others = {metric: nanos for metric, nanos in usage.items() if metric != COST}
    return others | {COST: cost} if cost else others


def _running_cost(price: Price, prices: MeterPrices, rates: Rates) -> tuple[Nanos, tuple[CostPart, ...]]:
    """Returns the hourly cost that an object spends, and its parts that have a listed price.

    The largest parts are left out if that is needed to keep the cost below `LARGEST`. If the whole cost were
    dropped, one absurd resource request would make all the others free.
    """
    if not price.running:
        return ZERO, ()
    own_cost = price.own_cost if price.own_cost < LARGEST else ZERO
    parts = prices.parts(_less(price.running, price.unpaid.running), rates)
    while (cost := own_cost + sum((part.cost for part in parts), ZERO)) >= LARGEST:
        parts.remove(max(parts, key=lambda part: part.cost))
    # An absurd price could be too long for the claim, which must not be refused. The bill shows it as `Other`.
    return cost, tuple(part for part in parts if max(part.price.per, part.price.per_hour) < LARGEST)
