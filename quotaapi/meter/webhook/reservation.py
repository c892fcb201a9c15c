"""Stores a reservation in an object's claim, despite conflicts and short outages."""

import asyncio
import math
import random
from collections.abc import Sequence
from typing import Final

from apis.meta.backoff import Backoff
from quotaapi.kube.errors import KubeUnavailable, TooManyRequests
from quotaapi.kube.keys import Key
from quotaapi.meter.claims import rule
from quotaapi.meter.claims.client import Outdated
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.inventory.config import MeterConfig
from quotaapi.meter.workloads.attribution import Attribution

_FIRST_CONFLICT_SECONDS: Final = 0.02
_THROTTLED_SECONDS: Final = 0.2
_FIRST_RESEND_SECONDS: Final = 0.05
_RESENDS: Final = 6
"""The number of retries if the server is unavailable. The pause doubles each time, for a total of three seconds."""


async def record_request(
    inventory: Inventory,
    config: MeterConfig,
    key: Key,
    admitted: rule.AdmittedRequest,
    attribution: Attribution,
    *,
    dry_run: bool = False,
    within_limits: bool = True,
) -> Sequence[str]:
    """Records an admitted request in the object's claim.

    Conflicts are retried until the caller's deadline. If the server is unavailable, it only retries for about
    three seconds. That is enough for a server that is shutting down to be replaced. In a real outage, longer
    retries would only delay every request in the cluster.

    Resending is safe, because every write is a compare-and-swap.
    """
    namespace = await _charged_to(inventory, config, key.namespace)
    claim = inventory.claims.stored_in(namespace, key)
    is_outdated = False
    pauses = Backoff(_FIRST_RESEND_SECONDS, math.inf)
    conflict_pauses = Backoff(_FIRST_CONFLICT_SECONDS, 1, jitter=random.random)
    while True:
        try:
            if is_outdated:
                claim = await config.review_store.get(key, namespace)
            before = claim.state if claim else rule.NOTHING
            after = rule.admit(before, admitted, within_limits=within_limits)
            return await config.review_store.save(key, claim, after, attribution, namespace=namespace, dry_run=dry_run)
        except Outdated:
            if is_outdated:  # Back off, because even a freshly read claim caused a conflict.
                await asyncio.sleep(conflict_pauses.next())
            is_outdated = True
        except TooManyRequests:
            await asyncio.sleep(_THROTTLED_SECONDS)
        except KubeUnavailable as error:
            if pauses.failures == _RESENDS:
                raise
            is_outdated |= error.response_lost
            await asyncio.sleep(pauses.next())


async def _charged_to(inventory: Inventory, config: MeterConfig, namespace: str) -> str:
    """Returns the hub's namespace in which to reserve quota for a request. Raises KubeError."""
    namespaces = inventory.context.namespaces
    if config.scope.selects(namespace, namespaces.labels(namespace), has_claim=False):
        return namespaces.charged_to(namespace)
    # kube-apiserver has called the webhook, so it knows labels that the cache doesn't have yet.
    return await namespaces.read_charged_to(namespace)
