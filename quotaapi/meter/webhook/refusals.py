"""Builds the errors with which the webhook refuses API requests.

They are written for the object's author, who doesn't know that the object has a claim.
"""

from collections.abc import Iterable, Iterator, Sequence
from datetime import timedelta
from typing import Final

from admission.meter_pricing.price_list import CostPart
from apis.garden.v1beta1.common.amounts import decimal_text
from apis.garden.v1beta1.common.metric_names import CLAIM_COUNT, COST, format_of
from apis.garden.v1beta1.metering.meter import PODS
from apis.garden.v1beta1.quotas.refusal_causes import (
    NOTE,
    OBJECTION,
    WORTH_A_RETRY,
    ExceededLimit,
    ExhaustedBudget,
    OmittedResource,
    Shortage,
    shortages_of,
)
from apis.kubernetes.pods import is_gated
from apis.kubernetes.workloads import Workload
from apis.meta.clock import utc_now
from apis.meta.errors import StatusError
from apis.meta.field_errors import go_quote
from apis.meta.types.quantity import NANOS, text_of
from apis.meta.types.units import ZERO
from apis.meta.unstructured import dict_at, text_at
from apis.meta.values import Object
from quotaapi.kube.events import ClusterEvent, reference_to
from quotaapi.kube.keys import Key, key_of
from quotaapi.meter.claims.client import ClaimRefused
from quotaapi.meter.claims.rule import AdmittedRequest
from quotaapi.meter.cluster.hub import directions
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.inventory.comparison import Comparison
from quotaapi.meter.inventory.config import MeterConfig

_MAX_EVENT_MESSAGE: Final = 1024
_EVENT_LIFETIME: Final = timedelta(minutes=10)


def forbidden(inventory: Inventory, key: Key, why: str, causes: Sequence[Object] = ()) -> StatusError:
    """Returns a 403 error. It always has a cause, so that clients can tell it from the refusals of other webhooks."""
    resource = inventory.resource
    causes = causes or [{"reason": OBJECTION, "message": why}]
    details = {"name": key.name, "group": resource.group, "kind": resource.plural, "causes": causes}
    message = f"{inventory.name} {go_quote(key.name)} is forbidden: {why}"
    return StatusError(403, "Forbidden", message, details={field: value for field, value in details.items() if value})


def unavailable(why: object) -> StatusError:
    """Returns a 503 error for a request whose quotas can't be checked.

    The error deliberately has no Retry-After header, because client-go would then silently try ten times.
    """
    return StatusError(503, "ServiceUnavailable", f"unable to check quotas, please try again: {why}")


def gate_event(meter: str, request: Object, response: Object) -> ClusterEvent | None:
    """Returns an Event that tells a pod's author why the pod's last scheduling gate couldn't be removed.

    Gates are removed by a controller. If the webhook refuses that update, only the controller sees the error,
    so the author needs an Event. Call this for any refused request. Returns None if the request didn't try to
    remove the last gate.
    """
    old = request.get("oldObject")
    if meter != PODS or request.get("dryRun") or not old:
        return None
    if not is_gated(old) or is_gated(request["object"]):
        return None
    now = utc_now()
    message = f"The last scheduling gate cannot be removed: {response['status']['message']}"
    return ClusterEvent(
        reference_to(old),
        "ExceededQuota",
        message[:_MAX_EVENT_MESSAGE],
        happened=now,
        until=now + _EVENT_LIFETIME,
        warning=True,
    )


def too_many_pending(inventory: Inventory, key: Key) -> StatusError:
    settings = inventory.context.settings
    why = (
        f"{settings.max_pending} {inventory.name} were admitted in the namespace "
        f"{go_quote(key.namespace)} but never created, and each one reserves quota for "
        f"{settings.reservation_seconds:g} s: check what else is refusing them, and try again later"
    )
    return _temporary(inventory, key, "too many pending creates", why)


def refused_elsewhere(inventory: Inventory, key: Key, owner: Workload, earlier: str) -> StatusError:
    """Returns the error for an object whose owner has too many pending create requests (see `slow_start`).

    `earlier` is the name of another object of the same owner. The meter admitted that object, but it was
    never stored, so something else must have refused it.
    """
    why = (
        f"{go_quote(earlier)} of the same {owner.kind} {owner.name} was refused by something "
        "else, such as a ResourceQuota or another webhook: look for that error in earlier events. "
        "The next attempt will be checked once that reservation expires, in about "
        f"{inventory.context.settings.reservation_seconds:g} s"
    )
    return _temporary(inventory, key, "too many pending creates", why)


def backlog(inventory: Inventory, key: Key, meter: str) -> StatusError:
    """Returns the error that asks the client to retry, because `meter` is still counting existing objects."""
    why = (
        f"the existing {meter} under this namespace's quotas are still being counted, so the "
        "remaining quota is not known yet: try again shortly"
    )
    return _temporary(inventory, key, "usage unknown", why)


def _temporary(inventory: Inventory, key: Key, summary: str, why: str) -> StatusError:
    """Returns a 403 error for a refusal that is only temporary. The docs have a heading for each `summary`."""
    return forbidden(inventory, key, f"{WORTH_A_RETRY} {summary}: {why}")


def explained(
    inventory: Inventory,
    config: MeterConfig,
    obj: Object,
    request: AdmittedRequest,
    refusal: ClaimRefused,
    inventories: Iterable[Inventory],
) -> StatusError:
    """Converts the server's refusal of a claim into the error for the object's author.

    Other pending requests may have reserved the quota that the object needs. If that is the only obstacle,
    the error says so.
    """
    key = key_of(obj)
    shortages = shortages_of(refusal.causes)
    if any(isinstance(shortage, OmittedResource) for shortage in shortages):  # No advice about amounts would help.
        return forbidden(inventory, key, str(refusal), refusal.causes)
    notes = list(_notes(inventory, config, obj, request, shortages))
    why = "; ".join([str(refusal), *notes])
    others = tuple(inventories)
    pending = [shortage for shortage in shortages if _is_pending(shortage, inventory, key, others)]
    if pending and len(pending) == len(refusal.causes):
        why += (
            "; this would fit without the quota that is reserved for other recent API requests: "
            f"if they fail, it is released within {inventory.context.settings.reservation_seconds:g} s"
        )
    if shortages:
        why += directions(inventory.context, key.namespace)
    return forbidden(inventory, key, why, [*refusal.causes, *({"reason": NOTE, "message": note} for note in notes)])


def _notes(
    inventory: Inventory, config: MeterConfig, obj: Object, request: AdmittedRequest, shortages: Sequence[Shortage]
) -> Iterator[str]:
    """Yields the reasons for a refusal that only the meter knows."""
    if request.budget_note and any(isinstance(shortage, ExhaustedBudget) for shortage in shortages):
        yield request.budget_note
    claim = inventory.claims.values.get(key_of(obj))
    node = claim.state.node if claim else None
    has_node_price = node is not None and node.pod_uid == text_at(obj, "metadata", "uid")
    if not has_node_price and (of_cost := [shortage for shortage in shortages if shortage.metric == COST]):
        yield from _assumed_prices(inventory, config, obj, request, of_cost)


def _assumed_prices(
    inventory: Inventory, config: MeterConfig, obj: Object, request: AdmittedRequest, of_cost: Sequence[Shortage]
) -> Iterator[str]:
    """Yields a sentence about the prices in an object's cost that would be lower on some nodes, if there are any."""
    prices = config.pricer.prices
    selector = dict_at(obj, "spec", "nodeSelector")
    # A spent budget refuses any cost, so only a price of 0 would help.
    is_spent = any(isinstance(shortage, ExhaustedBudget) for shortage in of_cost)
    assumed = []
    labels: set[str] = set()
    for part in prices.parts(request.amounts, prices.highest(selector)):
        possible = prices.possible(part.metric, selector)
        lowest = min(price.rate for price in possible)
        if lowest < part.price.rate and not (is_spent and lowest):
            assumed.append(_price_text(part, of_cost[0].currency))
            labels.update(label for price in possible for label in price.node_labels if label not in selector)
    if not assumed:
        return
    text = f"until it runs on a node, its {COST} assumes the highest price ({', '.join(assumed)})"
    if inventory.name == PODS:
        text += f": for a lower one, put {' or '.join(sorted(labels))} in its nodeSelector, because affinity is ignored"
    yield text


def _price_text(part: CostPart, currency: str) -> str:
    """Returns text such as `0.005 EUR an hour for requests.memory=1Gi`."""
    money = f"{decimal_text(part.price.per_hour, is_money=True)} {currency}".rstrip()
    return f"{money} an hour for {part.metric}={text_of(part.price.per, format_of(part.metric))}"


def _is_pending(shortage: Shortage, own: Inventory, own_key: Key, inventories: Sequence[Inventory]) -> bool:
    """Reports whether a request exceeds a limit only because of other requests' reservations.

    Only the reservations in this cluster are considered.
    """
    if not isinstance(shortage, ExceededLimit):
        return False
    quota = Key(*shortage.quota)
    metric = shortage.metric
    lacking = shortage.excess
    namespaces = {own.charged_in(own_key): True}
    for inventory in inventories:
        comparison = Comparison(inventory)
        for key in inventory.changes.urgent:
            if (inventory, key) == (own, own_key) or not comparison.is_waiting(key):
                continue
            namespace = inventory.charged_in(key)
            if namespace not in namespaces:
                namespaces[namespace] = own.context.shares_quota(quota, key.namespace)
            if namespaces[namespace]:
                is_create = key not in inventory.objects.values
                lacking -= (comparison.surplus(key) | {CLAIM_COUNT: NANOS if is_create else ZERO}).get(metric, ZERO)
    return lacking <= 0
