"""The stored balances that a batch reads and writes: their base class, and those of namespaces and references.

`quota_ledgers.py` has those of quotas.
"""

from abc import ABC, abstractmethod
from collections.abc import Sequence

from admission.quota.selection import Selection
from admission.quota.usage import Usage, decode, encode
from admission.quota.view_cache import ViewCache
from apis.meta.storage.record import NO_HEADER, Header, InconsistentRecord, Record
from apis.meta.storage.transaction import Delete, Put, Write

HIDDEN = b"{}"
"""The body of a ledger that is no API object."""


class Ledger(ABC):
    """A stored balance. The batch writes it if it is `touched`.

    If it is only `prepared`, it is written together with whatever else the batch stores. So a request that
    is refused, or a dry run, causes no transaction.
    """

    def __init__(self, key: str, record: Record | None, used: Usage | None = None) -> None:
        """Decodes the record's charge, unless the caller passes it as `used`."""
        self.key = key
        self.touched = False
        self.prepared = False
        self._record = record
        self._header = record.header if record is not None else NO_HEADER
        self.used: Usage = decode(self._header.charge) if used is None else used

    @abstractmethod
    def writes(self) -> Sequence[Write]:
        """Returns the writes that store the balance; none if it is zero and nothing is stored."""


class CountLedger(Ledger):
    """A hidden record with the number of objects that refer to another, and the sum of their charges.

    It is deleted when the number is zero.
    """

    def __init__(self, key: str, record: Record | None) -> None:
        super().__init__(key, record)
        self.count = self._header.count or 0

    def add_count(self, step: int) -> None:
        self.count += step
        self.touched = self.touched or bool(step)
        if self.count < 0:
            raise InconsistentRecord(f"ledger {self.key} would fall below zero")

    def writes(self) -> Sequence[Write]:
        if not self.count:
            return [Delete(self.key)] if self._record is not None else []
        return [Put(self.key, HIDDEN, Header(charge=encode(self.used) or None, count=self.count))]


class NamespaceLedger(CountLedger):
    """The sum of all charges in a namespace, and its `selection`, which is None until it is resolved.

    It is deleted when nothing is charged in the namespace and no quota selects it.
    """

    def __init__(self, key: str, record: Record | None, views: ViewCache) -> None:
        super().__init__(key, record)
        self.selection: Selection | None = None if record is None else views.selection(record)

    def writes(self) -> Sequence[Write]:
        if self.selection is None or not (self.count or self.selection.quotas):
            return [Delete(self.key)] if self._record is not None else []
        header = Header(charge=encode(self.used) or None, count=self.count)
        return [Put(self.key, self.selection.body, header)]
