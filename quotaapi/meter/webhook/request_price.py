"""Calculates what a create or update needs to reserve."""

import secrets
from typing import NamedTuple

from admission.meter_pricing.quote import ONLY_WARNS, quote
from admission.quota.model.usage import Usage
from apis.garden.v1beta1.common.metric_names import DEVICES_OF_CLASS
from apis.garden.v1beta1.common.omitted_resources import omitted_resources
from apis.garden.v1beta1.metering.meter import PODS, WARN
from apis.meta.errors import StatusError
from apis.meta.unstructured import at, is_terminating
from apis.meta.values import Object
from quotaapi.kube.errors import Forbidden, KubeError
from quotaapi.kube.keys import Key, key_of
from quotaapi.meter.claims import rule
from quotaapi.meter.cluster.live_reads import read
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.inventory.config import MeterConfig
from quotaapi.meter.inventory.dra import shared_device_metrics
from quotaapi.meter.inventory.evaluator import PricedObject, version_of
from quotaapi.meter.pricing.extended_resources import SCHEDULER
from quotaapi.meter.webhook import refusals


class _Need(NamedTuple):
    """The amounts that a request must reserve, and the metrics in which it would lead to new spending."""

    amounts: Usage
    increased: set[str]


async def price_request(
    inventory: Inventory, config: MeterConfig, new: Object, old: Object | None, user: str, *, shrinks: bool
) -> rule.AdmittedRequest | None:
    """Prices a request, and returns the record to add to the object's claim.

    Returns None if no quota needs to be reserved, for example because an update doesn't increase the
    price. Raises StatusError if the object can't be priced, and KubeError.
    """
    if not await _may_evaluate(inventory, config, new):
        raise refusals.unavailable(f"the meter needs permission to list and watch {inventory.name}")
    evaluator = config.evaluator
    now_seconds = inventory.context.settings.unix_time()
    priced = await evaluator.confirmed(new, now_seconds, trust_cache=True)
    for_pod = priced.covering_pod if user == SCHEDULER and old is None else ""
    if old is None:
        base = rule.Version(version_of(new).uid, "")
        priced = priced.covered() if for_pod else priced
        need = _need_of_create(inventory, new, priced)
    else:
        base = version_of(old)
        claim = inventory.claims.values.get(key_of(old))
        priced = config.node_prices.priced(priced, claim)
        was = config.node_prices.priced(await evaluator.current(old, now_seconds), claim)
        need = await _need_of_update(inventory, config, new, old, priced, was, shrinks=shrinks)
    if need is None:
        return None
    shared = shared_device_metrics(inventory, key_of(new).namespace, new) if PODS in need.increased else set()
    increased = frozenset(need.increased | (shared & inventory.context.limited))
    devices = _devices(config, priced, shared, is_for_pod=bool(for_pod))
    omitted = omitted_resources(new.get("spec") or {}) if old is None and inventory.name == PODS else {}
    request_id = secrets.token_hex(6)
    return rule.AdmittedRequest(request_id, base, need.amounts, increased, for_pod, devices=devices, omitted=omitted)


def _need_of_create(inventory: Inventory, new: Object, priced: PricedObject) -> _Need | None:
    amounts = priced.amounts(inventory.context.limited)
    if isinstance(amounts, str):
        raise _unpriceable(inventory, new, amounts)
    used = set(rule.excess(amounts, {}))
    return _Need(amounts, used) if used else None


async def _need_of_update(
    inventory: Inventory,
    config: MeterConfig,
    new: Object,
    old: Object,
    priced: PricedObject,
    was: PricedObject,
    *,
    shrinks: bool,
) -> _Need | None:
    """Compares the price of `new`, which is `priced`, with the price of `old`, which is `was`."""
    limited = inventory.context.limited
    resumes = was.price.is_paused and not priced.price.is_paused
    before = was.amounts(limited)
    amounts = priced.amounts(limited)
    if isinstance(amounts, str):
        is_tolerated = isinstance(before, str) and (shrinks or _is_harmless(inventory, config, new, old))
        if not is_tolerated:
            raise _unpriceable(inventory, new, amounts)
        if not resumes:
            return None
        amounts = await _last_charge(inventory, config, key_of(new), priced)
    used = set(rule.excess(amounts, {}))
    if not used:
        return None
    if resumes:  # All of the object's spending is new.
        unknown = config.pricer.unknown_metrics(amounts) & limited if priced.problem else set()
        return _Need(amounts, used | unknown)
    if isinstance(before, str):
        # The cached claim may be outdated, so the amounts are reserved even if none of them seems to be new.
        last_charge = await _last_charge(inventory, config, key_of(new), was)
        return _Need(amounts, set(rule.excess(amounts, last_charge)))
    increased = set(rule.excess(amounts, before))
    return _Need(amounts, increased) if increased else None


def _unpriceable(inventory: Inventory, obj: Object, why: str) -> StatusError:
    return refusals.forbidden(inventory, key_of(obj), f"it cannot be priced: {why}")


async def quote_warnings(inventory: Inventory, config: MeterConfig, obj: Object) -> list[str]:
    """Returns the warnings that tell the client the object's charge, and whether the Meter only warns.

    The list is empty if the object can't be priced, or is a finished pod.
    """
    context = inventory.context
    claim = inventory.claims.values.get(key_of(obj))
    try:
        if not await _may_evaluate(inventory, config, obj):
            return []
        found = await config.evaluator.current(obj, context.settings.unix_time())
    except KubeError:
        return []
    amounts = config.node_prices.priced(found, claim).amounts(context.limited)
    if isinstance(amounts, str) or not amounts:
        return []
    return [quote(amounts), ONLY_WARNS] if config.action == WARN else [quote(amounts)]


async def _may_evaluate(inventory: Inventory, config: MeterConfig, obj: Object) -> bool:
    """Reports whether the Meter's expressions may see an object that was sent to the webhook. Raises KubeError.

    They may if the meter could have listed the object itself (see `meter_access`). A working informer proves that.
    Without one, for example while the meter is starting, the cluster is asked.
    """
    if not config.pricer.has_expressions or not inventory.objects.fault:
        return True
    try:
        await read(inventory.context.cluster, inventory.resource, key_of(obj))
    except Forbidden:
        return False
    return True


def _devices(config: MeterConfig, priced: PricedObject, shared: set[str], *, is_for_pod: bool) -> frozenset[str]:
    """Returns the types of device that a request asks for. `shared` has the metrics of a pod's existing claims."""
    devices = config.pricer.device_types(priced.price)
    if is_for_pod and (cover := priced.price.cover):
        # The pod has been admitted with the devices that it is charged for, but it can ask for others too.
        devices -= {metric for metric, nanos in cover.devices.items() if nanos}
    return devices | {metric for metric in shared if metric.endswith(DEVICES_OF_CLASS)}


async def _last_charge(inventory: Inventory, config: MeterConfig, key: Key, priced: PricedObject) -> Usage:
    """Returns the charge of an object that can't be priced, which only its claim remembers. Raises KubeError."""
    context = inventory.context
    claim = inventory.claims.values.get(key)
    if claim is None:  # The cache may not have been filled yet.
        claim = await config.review_store.get(key, context.namespaces.charged_to(key.namespace))
    return config.charges.cost(priced, claim, context.limited)


def _is_harmless(inventory: Inventory, config: MeterConfig, new: Object, old: Object) -> bool:
    """Reports whether an update can be admitted even though the object can't be priced.

    That is the case if the update changes nothing that the charge depends on, or only the metadata or the status,
    or if it ends the object's deletion. Admitting any other update would let the object grow for free.
    """
    changed = {name for name in new.keys() | old.keys() if new.get(name) != old.get(name)}
    if changed <= {"metadata", "status"} or _ends_deletion(new, old):
        return True
    return config.pricer.keeps_charge(new, old, inventory.context.settings.unix_time())


def _ends_deletion(new: Object, old: Object) -> bool:
    """Reports whether an update removes the last finalizer, so that Kubernetes deletes the object instead."""
    is_due = is_terminating(old) and not at(old, "metadata", "deletionGracePeriodSeconds")
    return is_due and not at(new, "metadata", "finalizers")
