"""Copies records between a store and an export file."""

from collections.abc import Iterable, Iterator
from typing import IO

from apis.garden.storage_keys import PENDING_LIFETIMES, SELECTORS
from apis.meta.storage.keys import INTERNAL
from apis.meta.storage.record import Record
from quotaapi.cli.transfer.export_file import ExportWriter, Summary, read_records
from quotaapi.controllers import leader_election
from storage.etcd import bulk_load
from storage.etcd.store import EtcdStore
from storage.paging import read_pages


class EmptyStore(Exception):
    """Raised when the store contains nothing to export."""


def is_exported(key: str) -> bool:
    """Reports whether a key should be exported. Most internal keys aren't, as they only coordinate running servers."""
    return not key.startswith(INTERNAL) or key == SELECTORS or key.startswith(PENDING_LIFETIMES)


async def export_store(store: EtcdStore, file: IO[bytes]) -> int:
    """Writes all data in a store to a file, and returns the number of records. All records are read at the
    same revision.

    Raises EmptyStore, StorageError, Unavailable and OSError. After an error, the file lacks its last line,
    and can't be imported.
    """
    writer = ExportWriter(file)
    async for page in read_pages(store, "", revision=await store.current_revision()):
        for record in page:
            if is_exported(record.key):
                writer.add(record)
    if not writer.records:
        raise EmptyStore(
            "it contains no data. Check that --etcd-prefix is the same as the server's"
        )
    writer.finish()
    return writer.records


async def import_store(store: EtcdStore, file: IO[bytes], summary: Summary) -> int:
    """Imports an export file into an empty store, and returns the store's revision at the end of the import.

    The file must have passed `check_export`. Raises CannotLoad, StorageError and TransactionError.
    """
    _, found = await store.read([leader_election.KEY])
    if found[leader_election.KEY].record is not None:
        raise bulk_load.CannotLoad("a server is using it. Stop all servers, and try again")
    return await bulk_load.load(store, _work_items_last(read_records(file)), summary.sha256)


def _work_items_last(records: Iterable[Record]) -> Iterator[Record]:
    """Yields all records, but moves those under `PENDING_LIFETIMES` to the end.

    Each of those records is a pending change to a quota's lifetime. The change only applies to a Shoot if the
    Shoot was stored first. So the Shoots have to be imported before these records.
    """
    work_items = []
    for record in records:
        if record.key.startswith(PENDING_LIFETIMES):
            work_items.append(record)
        else:
            yield record
    yield from work_items
