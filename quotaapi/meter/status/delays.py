"""Finds the hub's namespaces in which a Meter's claims are not following their objects.

It doesn't look for failures, but for claims that are still out of sync. So it makes no difference whether
a write fails, is refused, hangs or waits in a queue. `admission.enforcement.heartbeats` turns long delays into gaps.
"""

import time
from collections.abc import Container, Iterable
from typing import Final

from apis.garden.v1beta1.metering.heartbeat import ALL_NAMESPACES, MAX_DELAYED
from quotaapi.kube.api_client import WATCH_GRACE_SECONDS
from quotaapi.kube.informer import WATCH_SECONDS
from quotaapi.kube.keys import Key
from quotaapi.meter.inventory.cache import Inventory

_ORDINARY_SECONDS: Final = 10
"""A younger change is no delay, because a busy namespace always has some."""


def find_delays(inventory: Inventory, refused: Container[Key]) -> dict[str, int]:
    """Maps each delayed namespace, or `ALL_NAMESPACES`, to the number of seconds for which it has been delayed."""
    instant = time.monotonic()
    objects = inventory.objects
    if objects.fault or instant - objects.heard_at > WATCH_SECONDS + WATCH_GRACE_SECONDS:
        starts = dict.fromkeys(_metered_namespaces(inventory), objects.heard_at)
    elif inventory.fault:
        starts = dict.fromkeys(_metered_namespaces(inventory), instant)
    else:
        starts = _oldest_changes(inventory, refused, instant)
    if len(starts) > MAX_DELAYED:
        starts = {ALL_NAMESPACES: max(starts.values())}
    return {name: int(instant - start) for name, start in starts.items()}


def _metered_namespaces(inventory: Inventory) -> Iterable[str]:
    namespaces = inventory.context.namespaces
    if inventory.context.settings.shoot or any(informer.fault for informer in namespaces.informers):
        return [ALL_NAMESPACES]
    selected = (name for name in namespaces.names() if inventory.is_selected(Key(name, "")))
    return {*map(namespaces.reported_name, selected), *(claim.namespace for claim in inventory.claims.values.values())}


def _oldest_changes(inventory: Inventory, refused: Container[Key], instant: float) -> dict[str, float]:
    # A difference that the first list has found may be of any age, so a restart doesn't interrupt a gap.
    cutoff = max(instant - _ORDINARY_SECONDS, inventory.dispatcher.first_listed_at)
    starts: dict[str, float] = {}
    seen: set[str] = set()
    for key, start in inventory.changes.out_of_sync.items():  # The oldest come first.
        if start > cutoff and key not in refused:
            continue
        for claim in inventory.claims.of(key):
            starts.setdefault(claim.namespace, start)
        if key.namespace not in seen:
            seen.add(key.namespace)
            if inventory.is_selected(key):
                starts.setdefault(inventory.context.namespaces.reported_name(key.namespace), start)
    return starts
