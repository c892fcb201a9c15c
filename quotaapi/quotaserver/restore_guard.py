"""Keeps meters from reserving quota for new pods just after etcd was restored.

At that time, a full quota can look empty.

Suppose that a backup is taken, more pods are created, and then the backup is restored. Those pods keep
running, but their claims are lost. The meters repair this as follows:

1. Each replica of the server notices the restore, reloads its cache, and expires the watches that it serves.
2. A meter sees its watch expire, and lists the claims again.
3. The meter refuses new pods until it has recreated the missing claims (`quotaapi.meter.inventory.backlog`).

It can take a few seconds until a meter's watch expires. In the meantime, the meter could reserve quota
through another replica, which has already reloaded its cache.

So after a replica has reloaded its cache, it refuses reservations for long enough that every watch has
expired. It still accepts `status.observed`, with which the meters report the pods that already exist.

A replica can't accept a reservation before it has reloaded either, because its first attempt to store one
reveals the restore.
"""

from collections.abc import Callable, Sequence
from typing import Final

from admission.attributes import Attributes
from admission.claims import ClaimKind
from admission.quota.charged_kind import Cost, Objection
from admission.quota.ledgers.quota_account import QuotaAccount
from admission.quota.model.usage import decode
from apis.garden.v1beta1.metering.claim_owners import is_metered
from apis.garden.v1beta1.metering.quotaclaim import charged_of
from apis.meta import errors
from apis.meta.types.units import ZERO
from apis.meta.values import Object

GUARD_SECONDS: Final = 15.0
"""How long a replica refuses reservations after it has reloaded its cache.

This must be long enough for all other replicas to notice the restore. They try to reach etcd every two
seconds, but an attempt that is in progress may have to time out first.
"""


class GuardedClaimKind(ClaimKind):
    """Charges claims as usual, but refuses a meter's reservations with a 503 shortly after the cache was reloaded."""

    def __init__(self, has_reloaded: Callable[[float], bool]) -> None:
        self._has_reloaded = has_reloaded

    def objections(
        self, attributes: Attributes, claim: Object, cost: Cost, accounts: Sequence[QuotaAccount]
    ) -> Sequence[Objection]:
        if self._has_reloaded(GUARD_SECONDS) and not cost.exempt and _reserves(claim, attributes.old):
            raise errors.service_unavailable(
                "etcd may have been restored from a backup, and the meters need a few seconds to "
                "count the existing objects again"
            )
        return super().objections(attributes, claim, cost, accounts)


def _reserves(claim: Object, old: Object | None) -> bool:
    """Reports whether this request increases an amount that a meter's claim counts against quotas."""
    before = decode(charged_of(old)) if old else {}
    after = decode(charged_of(claim))
    return is_metered(claim) and any(after[metric] > before.get(metric, ZERO) for metric in after)
