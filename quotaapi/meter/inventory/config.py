"""Everything that follows from a Meter's spec, as one immutable value.

A Meter can be edited while a coroutine is waiting. The edit replaces `Inventory.config`, and leaves the old value as
it is. So **an operation takes the config once, and passes it on.** A review then can't check the permission for one
spec's expressions and evaluate another's, or compare two prices from different specs.

An old config is consistent, but no longer watches the objects that its prices refer to. An operation that must not
use old prices, such as lowering a claim, checks `Inventory.has_prices_of` after its last read.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from admission.meter_pricing.keys import ObjectKey
from apis.garden.v1beta1.metering.meter import DENY, PODS, fails_closed, group_and_resource
from apis.garden.v1beta1.wire.meter import RawMeter
from apis.meta.values import Object
from quotaapi.kube.keys import Key
from quotaapi.meter.api_resources import ApiResource
from quotaapi.meter.claims.client import ClaimStore
from quotaapi.meter.cluster.context import MeterContext
from quotaapi.meter.cluster.namespace_scope import Scope
from quotaapi.meter.cluster.nodes import Nodes
from quotaapi.meter.inventory.desired_claims import Charges
from quotaapi.meter.inventory.evaluator import Evaluator
from quotaapi.meter.inventory.node_prices import NodePrices
from quotaapi.meter.pricing.pricer import Pricer


class PriceBasis(NamedTuple):
    """The objects on the server that a Meter's prices depend on. Only ResourceClaims need the Meter `pods` too."""

    meter: RawMeter | None
    shoot: Object | None
    pods: RawMeter | None


class Enforcement(NamedTuple):
    """How a Meter is enforced in this cluster, whose own action and emergency switch can override the spec."""

    action: str
    fails_closed: bool
    is_emergency: bool


@dataclass(frozen=True, slots=True)
class MeterConfig:
    """One version of a Meter, and the components that are built from it.

    `labels` has the label keys to keep for reports. The controller writes claims through `store`, and the webhook
    through `review_store`, so that reviews don't queue behind the controller.
    """

    meter: RawMeter
    basis: PriceBasis
    enforcement: Enforcement
    scope: Scope
    labels: Sequence[str]
    store: ClaimStore
    review_store: ClaimStore
    pricer: Pricer
    nodes: Nodes
    node_prices: NodePrices
    charges: Charges
    evaluator: Evaluator

    @property
    def action(self) -> str:
        return self.enforcement.action

    async def read_basis(self, context: MeterContext) -> PriceBasis:
        """Returns what `basis` would be if no watch were lagging. Raises KubeError."""
        pods = await context.read_meter(PODS) if self.basis.pods else None
        return PriceBasis(await context.read_meter(self.meter["metadata"]["name"]), await context.read_shoot(), pods)


def enforcement_of(meter: RawMeter, context: MeterContext) -> Enforcement:
    """Returns how a Meter should be enforced now."""
    action = context.action_of(meter)
    return Enforcement(action, fails_closed(meter["spec"]) and action == DENY, context.is_emergency)


def resource_of(meter: RawMeter) -> ApiResource:
    """Returns the resource whose objects a Meter counts."""
    group, plural = group_and_resource(meter["metadata"]["name"])
    return ApiResource(group, meter["spec"]["version"], plural)


def build_config(
    meter: RawMeter,
    pods: RawMeter | None,
    context: MeterContext,
    *,
    nodes_changed: Callable[[Callable[[str], bool]], None],
    reference_changed: Callable[[ObjectKey], None],
    pod_version: Callable[[Key], str | None],
) -> MeterConfig:
    """Builds a Meter's config, without starting its informers. The callbacks are for `Nodes` and `Evaluator`."""
    settings = context.settings
    shoot = context.shoot
    resource = resource_of(meter)
    is_member = context.namespaces.is_member
    labels = meter["spec"].get("labels", [])
    pricer = Pricer(
        meter,
        shoot,
        cluster=settings.cluster,
        pods=pods["spec"] if pods else None,
        reads_device_classes=settings.reads_device_classes,
    )
    nodes = Nodes(context.cluster, pricer.prices.keys, nodes_changed)
    node_prices = NodePrices(nodes, pricer, can_move=pricer.name != PODS)
    return MeterConfig(
        meter=meter,
        basis=PriceBasis(meter, shoot, pods),
        enforcement=enforcement_of(meter, context),
        scope=Scope(meter, context),
        labels=labels,
        store=ClaimStore(context.controller_batcher, settings, resource, shoot, is_member=is_member),
        review_store=ClaimStore(context.review_batcher, settings, resource, shoot, is_member=is_member),
        pricer=pricer,
        nodes=nodes,
        node_prices=node_prices,
        charges=Charges(pricer.name, node_prices),
        evaluator=Evaluator(context, pricer, nodes, labels, reference_changed, pod_version),
    )
