"""The stored balances that a batch reads and writes: their base class, and those of namespaces and references.

`quota_ledgers.py` has those of quotas.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from datetime import date

from admission.quota.books import Books, Owners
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
            raise InconsistentRecord(f"ledger {self.key} would become negative")

    def writes(self) -> Sequence[Write]:
        if not self.count:
            return [Delete(self.key)] if self._record is not None else []
        return [Put(self.key, HIDDEN, Header(charge=encode(self.used) or None, count=self.count))]


class NamespaceLedger(CountLedger):
    """The sum of all charges in a namespace, its `books`, and its `selection`, which is None until it is resolved.

    The books are advanced to `now_millis`, in Unix milliseconds, under the stored usage and selection. Later changes of
    either apply from that time on. The ledger is deleted when nothing is charged in the namespace, no quota selects it,
    and all its days are in the history.
    """

    def __init__(self, key: str, record: Record | None, views: ViewCache, now_millis: int) -> None:
        super().__init__(key, record)
        self.selection: Selection | None = None if record is None else views.selection(record)
        owners = Owners() if self.selection is None else self.selection.owners
        books = Books(now_millis, {}, owners)
        if self._header.books is not None:
            books = Books.decode(self._header.books, dict(self.used), owners).advanced(now_millis)
        self.books = books

    @property
    def now_millis(self) -> int:
        """The time of the write, which is never before that of the previous one."""
        return self.books.at

    def trim_books(self, is_named: Callable[[str], bool]) -> None:
        """Bounds the number of metric names in the books, after a change of `used`. Names that `is_named` are kept."""
        self.books = self.books.trimmed(self.used, is_named)

    def forget_days_until(self, last: date, now_millis: int) -> None:
        """Removes days that have ended by `now_millis` from the books. The same transaction must add them to the history."""
        self.books = self.books.advanced(now_millis).without_days_until(last)
        self.touched = True

    def writes(self) -> Sequence[Write]:
        selection = self.selection
        if selection is None or (self.books.is_empty and not (self.count or selection.quotas)):
            return [Delete(self.key)] if self._record is not None else []
        header = Header(encode(self.used) or None, self.count, books=self.books.encode())
        return [Put(self.key, selection.body, header)]
