"""Ledgers, which are the stored running sums that an admission batch reads and writes.

This module contains the base class, the ledger for a namespace's total, and the ledgers that count the
objects that refer to a binding or a quota. The ledgers of quotas are in `quota_ledgers.py`.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import date

from admission.quota.model.books import Books, Owners
from admission.quota.model.line_items import add_items, add_within_bounds, decode_items, encode_items
from admission.quota.model.selection import Selection
from admission.quota.model.usage import Usage, decode, encode
from admission.quota.model.view_cache import ViewCache
from apis.meta.storage.record import NO_HEADER, Header, InconsistentRecord, Record
from apis.meta.storage.transaction import Delete, Put, Write
from apis.meta.types.units import Nanos

HIDDEN = b"{}"
"""The empty body that is stored for a ledger that is not an API object."""


class Ledger(ABC):
    """A stored running sum of charges. The batch writes it back if `touched` is set.

    `prepared` marks a modification that isn't worth a transaction of its own. Such a ledger is only written
    if the batch stores something else as well, so a refused request or a dry run never causes a transaction.
    """

    def __init__(self, key: str, record: Record | None, used: Usage | None = None) -> None:
        """Initializes the ledger from its stored record.

        The usage is decoded from the record unless `used` is given.
        """
        self.key = key
        self.touched = False
        self.prepared = False
        self._record = record
        self._header = record.header if record is not None else NO_HEADER
        self.used: Usage = decode(self._header.charge) if used is None else used

    @abstractmethod
    def writes(self) -> Sequence[Write]:
        """Returns the etcd writes that store the ledger. A new ledger that is still empty needs none."""


class CountLedger(Ledger):
    """An internal ledger that counts objects and sums their charges.

    For example, a binding's ledger counts the objects that depend on the binding.

    Its record is deleted when the count reaches zero.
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
    """The ledger of a namespace.

    It stores the namespace's total charges and daily spending, and lists the quotas that select the namespace.

    `selection` lists those quotas, and is None until they have been looked up. `books` contains the daily
    spending. When the ledger is loaded, the spending up to `now_millis` (Unix milliseconds) is added to
    `books`. This happens before the batch changes the usage or the list of quotas, so those changes only
    affect later spending. `items` is the sum of the objects' line items.

    The ledger is deleted once nothing is charged in the namespace, no quota selects it, and all its days have
    been moved to the history. The ledger of a reused name stays while the namespace exists, for the bill's gaps.
    """

    def __init__(self, key: str, record: Record | None, views: ViewCache, now_millis: int) -> None:
        super().__init__(key, record)
        self.selection: Selection | None = None if record is None else views.selection(record)
        owners = Owners() if self.selection is None else self.selection.owners
        self.items = decode_items(self._header.items, Nanos)
        books = Books(now_millis, {}, owners)
        if self._header.books is not None:
            books = Books.decode(self._header.books, dict(self.used), owners, dict(self.items))
        self.books = books.advanced(now_millis)

    @property
    def now_millis(self) -> int:
        """The timestamp of this write in Unix milliseconds.

        It is never earlier than the ledger's previous timestamp.
        """
        return self.books.at

    def replace_items(self, old: Header, new: Header) -> Header:
        """Replaces the line items in an object's `old` header by those in its `new` one.

        Returns the header to store with the object, which has only the items that the ledger had space for.
        """
        if old.items == new.items:
            return new
        self.touched = True
        add_items(self.items, decode_items(old.items, Nanos), -1)
        wanted = decode_items(new.items, Nanos)
        added = add_within_bounds(self.items, wanted)
        return new if added == wanted else replace(new, items=encode_items(added))

    def trim_books(self, is_named: Callable[[str], bool]) -> None:
        """Drops unused metrics from today's spending if there are too many, to keep the stored record small.

        Call it after `used` has changed. A name is never dropped if `is_named` returns true for it.
        """
        self.books = self.books.trimmed(self.used, is_named)

    def pin_owners(self) -> None:
        """Makes the current day keep its quotas and billing labels, even if the namespace moves."""
        self.books = replace(self.books, pinned=self.books.owners_today)
        self.touched = True

    def forget_days_until(self, last: date, now_millis: int) -> None:
        """Advances the books to `now_millis`, and removes the completed days up to and including `last`.

        The same transaction must add those days to the history.
        """
        self.books = self.books.advanced(now_millis).without_days_until(last)
        self.touched = True

    def writes(self) -> Sequence[Write]:
        selection = self.selection
        if selection is None or (self.books.is_empty and not (self.count or selection.quotas or selection.is_reused)):
            return [Delete(self.key)] if self._record is not None else []
        header = Header(
            encode(self.used) or None, self.count, books=self.books.encode(), items=encode_items(self.items) or None
        )
        return [Put(self.key, selection.body, header)]
