"""Lets a request wait for the quota of objects that have just ended.

A pipeline creates its next pod as soon as the previous one has finished. The controller only releases that pod's claim
at its next tick, so a full quota would refuse a pod that fits. Releasing sooner is no solution: ends would then be
recorded faster than starts, and the bill would be too low (see `tick`).

**So a refused request waits if ended objects hold all that it lacks,** and then tries again. They can be objects of any
Meter, in any of this cluster's namespaces that share the quota. Every replica sees all ends and releases in its own
watches, so it doesn't matter which one releases a claim. The server still decides every attempt, so a wrong guess can
never exceed a limit.

**Only as many requests wait as that quota fits.** The others are refused at once, so that a full quota doesn't tie up
kube-apiserver. Each replica only counts its own requests.

**Waiting reserves nothing.** The next step of another pipeline can take the quota first. But then that pipeline's
previous step has ended too, so the same rule lets the request wait for it, if there is time left.

**A request is recorded as refused at most once.** While objects are ending, an attempt is *provisional*, which tells
the server not to record a refusal. If there turns out to be nothing to wait for, an ordinary attempt follows at once.
A request that fits therefore still costs a single write.

Asking with a dry run first would need no provisional attempts, but would double the cost of admitting a pod in a busy
cluster.
"""

import asyncio
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final, NamedTuple

from apis.garden.v1beta1.quotas.refusal_causes import ExceededLimit, exceeded_claim_bound, is_claim_bound, shortages_of
from apis.meta.types.units import ZERO, Nanos
from quotaapi.kube.keys import Key
from quotaapi.meter.claims.client import ClaimRefused
from quotaapi.meter.claims.rule import AdmittedRequest
from quotaapi.meter.cluster.context import MeterContext
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.inventory.endings import Ending

RELEASE_SECONDS: Final = 5.0
"""How far into its review a request may wait. That covers the longest tick, and a release during bulk work."""

Attempt = Callable[[AdmittedRequest], Awaitable[Sequence[str]]]
"""Tries to reserve quota for a request. It returns the server's warnings, or raises ClaimRefused."""


class _Account(NamedTuple):
    """The usage that one limit applies to. `namespace` is on the hub, and is empty if the quota is shared."""

    quota: Key
    metric: str
    namespace: str


class ReleaseWaiter:
    """Repeats refused attempts once the quota of ended objects has been released."""

    def __init__(self, context: MeterContext, inventories: Mapping[str, Inventory]) -> None:
        self._context = context
        self._inventories = inventories
        self._wanted = Counter[_Account]()
        """The amounts that the waiting requests ask for, in nanos."""

    async def reserve(
        self, meter: str, key: Key, request: AdmittedRequest, attempt: Attempt, began: float
    ) -> Sequence[str]:
        """Returns or raises the outcome of the last attempt. `began` is the monotonic time of the review's start."""
        deadline = began + RELEASE_SECONDS
        while (sent_at := time.monotonic()) < deadline and self._has_endings(sent_at):
            try:
                return await attempt(replace(request, is_provisional=True))
            except ClaimRefused as refusal:
                if not await self._wait(refusal, key.namespace, self._unreleased(meter, key, sent_at), deadline):
                    break
        return await attempt(request)

    def _has_endings(self, instant: float) -> bool:
        return any(inventory.endings.recent(instant) for inventory in self._inventories.values())

    def _unreleased(self, meter: str, key: Key, sent_at: float) -> list[Ending]:
        """Returns the endings that may still have been charged when an attempt was sent.

        The request's own claim is left out, because the request already reuses its amounts.
        """
        return [
            ending
            for name, inventory in self._inventories.items()
            for ending in inventory.endings.recent(time.monotonic())
            if ending.released_at >= sent_at and (name, ending.key) != (meter, key)
        ]

    async def _wait(self, refusal: ClaimRefused, namespace: str, endings: Sequence[Ending], deadline: float) -> bool:
        """Waits if the endings hold all that a request lacks. Reports whether they do, and were released in time."""
        limits = [shortage for shortage in shortages_of(refusal.causes) if isinstance(shortage, ExceededLimit)]
        if any(map(is_claim_bound, refusal.causes)):
            # This cause has no amounts, so assume that the request only lacks its own claim.
            limits.append(exceeded_claim_bound(requested=1, used=0, limited=0))
        if not limits or len(limits) != len(refusal.causes):
            return False
        awaited: list[Ending] = []
        wanted = Counter[_Account]()
        for limit in limits:
            account = self._account(limit, namespace)
            holders = self._holders(limit, account, endings)
            held = sum((ending.amounts[limit.metric] for ending in holders), ZERO)
            if held < limit.excess + Nanos(self._wanted[account]):
                return False
            wanted[account] = limit.requested
            awaited += holders
        self._wanted += wanted
        try:
            return await _until_released(awaited, deadline)
        finally:
            self._wanted -= wanted

    def _holders(self, limit: ExceededLimit, account: _Account, endings: Sequence[Ending]) -> list[Ending]:
        namespaces = {ending.key.namespace for ending in endings}
        sharing = {namespace for namespace in namespaces if self._account(limit, namespace) == account}
        return [ending for ending in endings if ending.key.namespace in sharing and limit.metric in ending.amounts]

    def _account(self, limit: ExceededLimit, namespace: str) -> _Account:
        quota = Key(*limit.quota)
        is_shared = self._context.shares_quota(quota, namespace)
        return _Account(quota, limit.metric, "" if is_shared else self._context.namespaces.charged_to(namespace))


async def _until_released(endings: Sequence[Ending], deadline: float) -> bool:
    with suppress(TimeoutError):
        async with asyncio.timeout(deadline - time.monotonic()):
            for ending in endings:
                await ending.released.wait()
    return all(ending.released.is_set() for ending in endings)
