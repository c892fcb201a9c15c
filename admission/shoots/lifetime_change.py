"""Applies a quota's lifetime to existing shoots, by moving their expiration to an earlier time."""

from collections.abc import Mapping, Sequence
from datetime import datetime

from admission.quota.balances import Balances
from admission.quota.charge_targets import ChargeTarget, charge_target
from admission.quota.charged_kind import Read
from admission.quota.dependencies import RequiredKeys
from admission.quota.grants import granted_lifetime
from admission.quota.view_cache import ViewCache
from admission.quota.views import QuotaView
from admission.shoots.budget_expiration import (
    Annotations,
    annotations_of,
    deadlines_of,
    with_expiration,
)
from admission.shoots.expiration_change import ExpirationChange
from admission.shoots.lifetimes import earlier_expiration, regular_expiration_of
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Snapshot
from apis.meta.values import Object


class LifetimeChange(ExpirationChange):
    """A change that gives a stored shoot an earlier expiration if it would outlive what a quota now allows.

    The transaction is conditional on the quota, its grants and the shoot's binding. So a shoot is never
    shortened by a lifetime that has been extended in the meantime, or by a quota that its binding no longer
    refers to.

    When a shoot gets its first expiration, all quotas of its binding are taken into account. Otherwise, if
    two of them got a lifetime at once, `was_extended` would mistake the end of the longer one for a sponsor's
    decision.
    """

    def __init__(
        self,
        record: Record,
        shoot: Object,
        quota: str,
        views: ViewCache,
        *,
        now: datetime,
        not_before: datetime,
    ) -> None:
        """Prepares the change. `shoot` is the decoded `record`, and `quota` is the quota's storage key.

        The new expiration is never earlier than `not_before`.
        """
        super().__init__(record, shoot, views, now)
        self._quota = quota
        self._not_before = not_before

    def required_keys(self, known: Mapping[str, Snapshot], /) -> RequiredKeys:
        keys = frozenset((self._quota, self._binding))
        if missing := keys - known.keys():
            return RequiredKeys(missing=missing)
        quotas = self._quota_keys(known[self._binding].record)
        if missing := frozenset(quotas) - known.keys():
            return RequiredKeys(missing=missing)
        records = filter(None, (known[key].record for key in quotas))
        usages = (self._target(self._views.quota(record)).usage for record in records)
        return RequiredKeys(shared=keys.union(quotas, usages))

    def _annotations(self, read: Read) -> Annotations:
        annotations = annotations_of(self._shoot)
        if (expires := self._expiration(read)) is None:
            return annotations
        return with_expiration(annotations, expires, deadlines_of(annotations))

    def _quota_keys(self, binding: Record | None) -> Sequence[str]:
        """Returns the keys of the quotas whose lifetimes are applied."""
        named = () if binding is None else tuple(self._views.binding(binding).quota_keys)
        if self._quota not in named:
            return ()
        return named if regular_expiration_of(self._shoot) is None else (self._quota,)

    def _expiration(self, read: Read) -> str | None:
        """Returns the earlier expiration that the quotas and the namespace's grants require, or None if the
        current one is fine.
        """
        lifetimes = []
        for quota in filter(None, map(read, self._quota_keys(read(self._binding)))):
            view = self._views.quota(quota)
            usage = read(self._target(view).usage)
            grants = None if usage is None else usage.header.grants
            lifetimes.append(granted_lifetime(view.lifetime, grants or {}))
        shortest = min(filter(None, lifetimes), key=lambda lifetime: lifetime.days, default=None)
        if shortest is None:
            return None
        return earlier_expiration(self._shoot, shortest, self._not_before)

    def _target(self, quota: QuotaView) -> ChargeTarget:
        return charge_target(quota, self._namespace)


class LifetimeApplied:
    """A change that removes the work item for a shortened lifetime, unless the lifetime has been shortened
    again since.
    """

    goes_alone = True
    size_bytes = 0

    def __init__(self, work: Record) -> None:
        self.key = work.key
        self._mod_revision = work.mod_revision

    def required_keys(self, _known: Mapping[str, Snapshot], /) -> RequiredKeys:
        return RequiredKeys(exclusive=frozenset((self.key,)))

    def apply(self, balances: Balances, *, enter: bool) -> None:
        work = balances.read(self.key)
        if enter and work is not None and work.mod_revision == self._mod_revision:
            balances.remove(self.key)


def was_extended(shoot: Object, before: Object | None) -> bool:
    """Returns whether a user has extended the shoot's lifetime since the version `before`, which is None if
    it didn't exist.

    Admission has checked any new or postponed expiration against the current lifetime, so if it exceeds that
    lifetime, a sponsor must have set it. Moving an expiration earlier is not checked, and so proves nothing.
    """
    if before is None or before["metadata"]["uid"] != shoot["metadata"]["uid"]:
        return True
    expires = regular_expiration_of(shoot)
    expired = regular_expiration_of(before)
    return expires is not None and (expired is None or expires > expired)
