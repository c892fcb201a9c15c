"""Records that this process has written, reused when etcd's watch delivers them. No I/O.

A delivered value with the revision and write ID of a sent one is that value. It is not decoded
again, and its bytes are kept once. A shoot's header is replaced by the instance that all shoots with an
equal header share. The watch is often faster than the answer to the write; such a record is not
kept, since it was delivered already.
"""

from collections import OrderedDict

from apis.transactions.record import Record
from storage.etcd import records

_MAX_RECORDS = 4096
"""Some four full Txns. The watch is rarely further behind, and then values are decoded."""


class SentRecords:
    """By key. Each record is taken once; the oldest are dropped first."""

    def __init__(self) -> None:
        self._records: OrderedDict[str, tuple[bytes, Record]] = OrderedDict()
        self._delivered = 0

    def follow(self, revision: int) -> None:
        """A new watch delivers what comes after `revision`."""
        self._delivered = revision
        self._records = OrderedDict(
            (key, kept) for key, kept in self._records.items() if kept[1].mod_revision > revision
        )

    def keep(self, record: Record, write_id: bytes) -> None:
        """`write_id`: what `records.write_id_of` returns for the stored value."""
        kept = self._records
        kept.pop(record.key, None)
        if record.mod_revision <= self._delivered:
            return
        kept[record.key] = (write_id, record)
        if len(kept) > _MAX_RECORDS:
            kept.popitem(last=False)

    def take(self, key: str, revision: int, write_id: bytes) -> Record | None:
        """The record sent for this event, if it is known."""
        self._delivered = revision
        found = self._records.get(key)
        if found is None or found[1].mod_revision > revision:
            return None
        del self._records[key]
        kept_id, record = found
        if record.mod_revision != revision or kept_id != write_id:
            return None
        if record.header.prices is None:  # the balance of a ledger is rarely shared
            return record
        header = records.interned(record.header)
        return Record(key, revision, record.position, record.body, header)
