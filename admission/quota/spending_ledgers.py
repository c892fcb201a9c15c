"""The part of a ledger that keeps its spending (`spending.py`), and the records that it needs for that."""

from collections.abc import Collection, Sequence
from dataclasses import replace

from admission.quota.history import history_write
from admission.quota.ledgers import HIDDEN, Ledger
from admission.quota.spending import Spending, spending_of
from admission.quota.usage import decode, encode
from admission.quota.views import QuotaView
from apis.garden.storage_keys import idle_spending_key, resource_prefix
from apis.garden.v1beta1.quotausage import QUOTA_USAGE
from apis.meta.storage.record import NO_HEADER, Grants, Header, Record
from apis.meta.storage.transaction import Delete, Put, Write

_USAGES = resource_prefix(QUOTA_USAGE.plural)


def idle_spending_keys(keys: Collection[str]) -> list[str]:
    """Returns the keys that must be read together with the QuotaUsages among `keys`.

    They need no lock of their own, since they are only written under that of their QuotaUsage.
    """
    return [idle_spending_key(key) for key in keys if key.startswith(_USAGES)]


def total_spending(header: Header, uid: str, now_millis: int) -> Spending:
    """Returns the spending in a ledger's header. The spending of a new ledger starts at the time `now_millis`."""
    return spending_of(header) or Spending(uid, now_millis, now_millis, decode(header.charge))


def total_header(spending: Spending, quota: QuotaView, grants: Grants) -> Header:
    """Returns the header of a quota with a total. It has no daily sums, since the projects' ledgers keep them."""
    kept = spending.without_days().trimmed(quota.restricts)
    return Header(charge=encode(spending.used), grants=grants or None, spending=kept.encode())


class SpendingLedger(Ledger):
    """A ledger of the quota with `uid`. Its time `now_millis` is in Unix milliseconds, and not before the stored one.

    However `used` is changed, the time until `now_millis` is spent at the stored rate.
    """

    def __init__(
        self, key: str, record: Record | None, stored: Spending, uid: str, now_millis: int
    ) -> None:
        super().__init__(key, record, dict(stored.used))
        self.now_millis = max(now_millis, stored.at)
        self.grants: Grants = self._header.grants or {}
        self._uid = uid
        self._spending = stored

    @property
    def spending(self) -> Spending:
        """The spending until `now_millis`. Its rate follows from the present `used`."""
        self._spending = self._spending.advanced(self.now_millis)
        return self._spending.for_quota(self._uid).with_used(self.used)


class ProjectLedger(SpendingLedger):
    """The ledger of one project. While it has no QuotaUsage, its spending is in the hidden record `idle`.

    This class only removes the QuotaUsage, as for a quota that is gone.
    """

    def __init__(
        self, key: str, record: Record | None, idle: Record | None, now_millis: int, uid: str = ""
    ) -> None:
        """If `uid` is empty, the quota's uid is taken from the stored spending."""
        holder = record or idle
        stored = total_spending(holder.header if holder else NO_HEADER, uid, now_millis)
        super().__init__(key, record, stored, uid or stored.uid, now_millis)
        self.idle_key = idle_spending_key(key)
        self._idle = idle

    @property
    def is_idle(self) -> bool:
        """Whether there is no QuotaUsage after the write."""
        return True

    @property
    def writes_idle(self) -> bool:
        """Whether the write changes the hidden record."""
        return self._record is not None if self.is_idle else self._idle is not None

    def take_history(self) -> Put | None:
        """Returns the write of the days that have ended, if any. Otherwise they stay in the ledger."""
        self._spending = self._spending.advanced(self.now_millis)
        ended = self._spending.ended
        if not ended or (self.is_idle and self._record is None):
            return None
        self._spending = replace(self._spending, ended=())
        return history_write(self.key, ended)

    def writes(self) -> Sequence[Write]:
        if self._record is None:
            return []
        header = Header(spending=self._idle_spending().encode())
        return [Delete(self.key), Put(self.idle_key, HIDDEN, header)]

    def _idle_spending(self) -> Spending:
        return self.spending.with_used({})
