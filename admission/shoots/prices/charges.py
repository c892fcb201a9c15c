"""Computes the charge of a shoot, assuming that it scales to its maximum size.

The table in `metric_evaluators.py` defines the metrics.

All functions expect valid objects.
"""

from collections.abc import Mapping, Sequence, Set
from typing import Any

from admission.quota.model.line_items import Items, LineItem
from admission.shoots.prices.demand import TypeName, demand_of
from admission.shoots.prices.metric_evaluators import Machine, add_machines, add_shoot
from admission.shoots.prices.price_lists import ProfilePrices, of_record
from admission.shoots.prices.pricing import Pricing
from apis.garden.v1beta1.common.metric_names import format_of
from apis.meta.storage.record import Record
from apis.meta.types.quantity import text_of
from apis.meta.types.units import Nanos
from apis.meta.values import Object, valueclass


@valueclass
class ShootCharge:
    """The amounts that a shoot is charged, and the prices that they were computed from.

    `charge` contains the amounts as quantity strings, and `nanos` contains them as integers. Both omit zero
    amounts.

    `prices` contains the entries of the price list that were used. It is stored with the shoot, and must not
    be modified. `machines` describes one machine from each worker group, in order. `unknown_cost` contains
    the machine and volume types that have no price in money, and `quantities` has the total of each other type.
    """

    charge: dict[str, str]
    nanos: dict[str, Nanos]
    prices: dict[str, Any]
    machines: Sequence[Machine]
    unknown_cost: Set[TypeName]
    quantities: Mapping[LineItem, Nanos]

    def line_items(self, cluster: str) -> Items[Nanos]:
        """Returns the line items for the shoot's machine and volume types. `cluster` is its `NAMESPACE/NAME`."""
        return {
            item._replace(cluster=cluster).encode(): (quantity, Nanos(quantity * item.per_hour // item.per))
            for item, quantity in self.quantities.items()
        }


@valueclass
class ResourceUsage:
    """Usage by metric, in nanos (10^-9).

    `requests` is the usage at autoScalerMin machines, and `limits` is the usage at autoScalerMax.
    """

    requests: Mapping[str, Nanos]
    limits: Mapping[str, Nanos]


@valueclass
class ShootUsage:
    """The usage of a whole shoot, of each of its worker groups, and of a single machine in each group."""

    shoot: ResourceUsage
    workers: tuple[ResourceUsage, ...]
    machines: tuple[ResourceUsage, ...]


def charge(
    shoot: Object, profile: Record | None, stored_prices: Mapping[str, Any] | None = None, *, as_admitted: bool = False
) -> ShootCharge:
    """Computes the amounts that a shoot counts against quotas.

    Prices normally come from `profile`, which is None if the CloudProfile has been deleted.

    An existing shoot also has `stored_prices`, the prices at which it was admitted. It can keep using the
    types that are listed there, even if the profile has since removed them or marked them as not usable. A
    removed type is charged at its stored price. With `as_admitted`, every type that has a stored price is
    charged at that price.

    Raises TypesNotOffered if the shoot uses machine or volume types that aren't available.
    """
    demand = demand_of(shoot)
    pricing = Pricing(demand, _lists(profile), stored_prices, as_admitted=as_admitted)
    totals: dict[str, Nanos] = {}
    for pool, machine in zip(demand.pools, pricing.machines, strict=True):
        add_machines(totals, machine, pool.charged)
    add_shoot(totals, demand)
    nanos = {name: amount for name, amount in totals.items() if amount}
    charged = {name: text_of(amount, format_of(name)) for name, amount in nanos.items()}
    return ShootCharge(charged, nanos, pricing.used, pricing.machines, pricing.unknown_cost, pricing.quantities)


def has_new_prices(prices: Mapping[str, Any], stored_prices: Mapping[str, Any] | None) -> bool:
    """Returns whether any price has changed since a shoot was charged.

    Only the shoot's own machine and volume types are compared. `prices` are the current prices,
    from `ShootCharge.prices`.
    """
    return any(
        stored.get(name, price) != price
        for kind, stored in (stored_prices or {}).items()
        for name, price in prices.get(kind, {}).items()
    )


def requests_and_limits(
    shoot: Object, profile: Record | None, stored_prices: Mapping[str, Any] | None = None
) -> ShootUsage:
    """Returns the usage that ShootLimitRanges check. Prices and errors are handled as in `charge`.

    For a single machine, the request equals the limit. Zero amounts are included, because a minimum also
    applies to them.
    """
    demand = demand_of(shoot)
    pricing = Pricing(demand, _lists(profile), stored_prices)
    requests: dict[str, Nanos] = {}
    limits: dict[str, Nanos] = {}
    workers: list[ResourceUsage] = []
    machines: list[ResourceUsage] = []
    for pool, machine in zip(demand.pools, pricing.machines, strict=True):
        low: dict[str, Nanos] = {}
        high: dict[str, Nanos] = {}
        single: dict[str, Nanos] = {}
        for totals, count in (
            (low, pool.minimum),
            (requests, pool.minimum),
            (high, pool.maximum),
            (limits, pool.maximum),
            (single, 1),
        ):
            add_machines(totals, machine, count)
        workers.append(ResourceUsage(low, high))
        machines.append(ResourceUsage(single, single))
    add_shoot(requests, demand)
    add_shoot(limits, demand)
    return ShootUsage(ResourceUsage(requests, limits), tuple(workers), tuple(machines))


def _lists(profile: Record | None) -> ProfilePrices | None:
    return of_record(profile) if profile is not None else None
