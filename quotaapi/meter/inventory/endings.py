"""Remembers the quota that is still charged for objects that have just ended, so that reviews can wait for it."""

import asyncio
import math
from collections import OrderedDict
from collections.abc import Collection, Container
from dataclasses import dataclass, field
from typing import Final

from admission.quota.model.usage import Usage
from apis.garden.v1beta1.common.metric_names import CLAIM_COUNT
from apis.meta.types.quantity import NANOS
from quotaapi.kube.keys import Key
from quotaapi.meter.claims import rule

KEPT_SECONDS: Final = 5.0
"""How long an end is remembered. If its quota hasn't been released by then, it isn't worth waiting for."""


def releasable(claim: rule.ClaimState, ended_uids: Container[str], present: Usage) -> Usage:
    """Returns the amounts that a claim is only charged because of objects that have ended.

    The name may be in use again. `present` is the usage of the object that has it now, if there is one.
    """
    if not any(uid in ended_uids for uid in claim.uids):
        return {}
    others = (request.amounts for request in claim.requests if not (request.base and request.base.uid in ended_uids))
    if needed := rule.maximum(present, *others):
        return rule.excess(claim.charged, needed)
    return claim.charged | {CLAIM_COUNT: NANOS}


@dataclass(slots=True)
class Ending:
    """An object that has finished or been deleted, and the amounts that the release of its claim frees."""

    key: Key
    amounts: Usage
    ended_at: float
    released_at: float = math.inf
    released: asyncio.Event = field(default_factory=asyncio.Event)


class Endings:
    """The recent endings of one Meter's objects, as this replica has seen them. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._recent: OrderedDict[Key, Ending] = OrderedDict()

    def update(self, key: Key, amounts: Usage, instant: float) -> None:
        """Records a claim's `releasable` amounts. Call it whenever the claim or its object changes."""
        self._expire(instant)
        ending = self._recent.get(key)
        if ending is None or ending.released.is_set():
            if amounts:
                self._recent[key] = Ending(key, amounts, instant)
                self._recent.move_to_end(key)
        elif amounts:
            ending.amounts = amounts
        else:
            ending.released_at = instant
            ending.released.set()

    def recent(self, instant: float) -> Collection[Ending]:
        """Returns the endings of the last `KEPT_SECONDS`, including those that have been released."""
        self._expire(instant)
        return self._recent.values()

    def _expire(self, instant: float) -> None:
        while self._recent and next(iter(self._recent.values())).ended_at < instant - KEPT_SECONDS:
            self._recent.popitem(last=False)
