"""Asks the server how new prices would change the hourly cost of a Meter's running objects."""

from collections.abc import Sequence
from dataclasses import dataclass

from apis.garden.v1beta1.bill import BILL
from apis.garden.v1beta1.metric_names import COST
from apis.meta.encoding import codec
from apis.meta.types.quantity import nanos_of
from apis.meta.values import Object
from quotaapi.console.bills import PRESENT
from quotaapi.console.calls import if_allowed, path_of
from quotaapi.console.reads import BillRead
from quotaapi.console.web.visit import Visit


@dataclass(frozen=True, slots=True)
class CostEstimate:
    """The hourly cost of a Meter's running objects `before` and `after` a price change, in nanos.

    `objects` is the number of objects that the estimate covers.
    """

    objects: int
    before: int
    after: int
    warnings: Sequence[str]


async def estimate(visit: Visit, meter: str, prices: Sequence[Object]) -> CostEstimate | None:
    """Asks the server to estimate the cost under new prices, which must be valid. Returns None if the user
    may not read the whole bill.
    """
    parameters = {
        **PRESENT.parameters,
        "metrics": COST,
        "meter": meter,
        "prices": codec.encode(list(prices)).decode(),
    }
    read = BillRead(visit.visitor, path_of(BILL.plural), tuple(parameters.items()))
    listing = await if_allowed(visit.fetch(read))
    if listing is None:
        return None
    change = listing.items[0]["inUse"]["priceChange"]
    before = nanos_of(change["before"])
    after = nanos_of(change["after"])
    return CostEstimate(change["objects"], before, after, change["warnings"])
