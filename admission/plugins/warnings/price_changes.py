"""Shows in a Meter's dry run how its new prices would change the hourly cost of what is running."""

from admission.attributes import Attributes
from admission.cluster_lookups import Rights
from admission.meter_pricing.price_change import PriceChange
from admission.plugins.lookups import AllClaims, MeteredClusters
from apis.garden.v1beta1.common.amounts import money_text
from apis.garden.v1beta1.metering.meter import METER
from apis.garden.v1beta1.reports.bill import BILL
from apis.meta.resource import Resource
from apis.meta.unstructured import list_at


class PriceChangeWarnings:
    """Adds the estimate as a warning. It reveals the whole cluster's cost, so the user must be able to list bills."""

    def __init__(self, claims: AllClaims, clusters: MeteredClusters, rights: Rights, currency: str = "") -> None:
        self._claims = claims
        self._clusters = clusters
        self._rights = rights
        self._currency = currency

    def handles(self, resource: Resource, _operation: str) -> bool:
        return resource is METER

    async def validate(self, attributes: Attributes) -> None:
        old = attributes.old
        if not attributes.dry_run or attributes.obj is None or old is None:
            return
        prices = list_at(attributes.obj, "spec", "prices")
        if prices == list_at(old, "spec", "prices"):
            return
        if not await self._rights.may(attributes.user, "list", BILL.group, BILL.plural, "", ""):
            return
        meters = (await self._clusters.metering()).meters
        change = PriceChange(old, prices, {name: state.spec for name, state in meters.items()})
        async for claim in self._claims.claims():
            change.add(claim)
        if not change.objects:
            return
        before = money_text(change.before, self._currency)
        after = money_text(change.after, self._currency)
        objects = "1 running object" if change.objects == 1 else f"{change.objects:,} running objects"
        cost = f"still cost {after} per hour" if after == before else f"cost {after} per hour instead of {before}"
        attributes.warnings.append(f"at these prices, {objects} would {cost}")
        attributes.warnings.extend(change.warnings())
        attributes.warnings.extend(change.idle.warnings())
