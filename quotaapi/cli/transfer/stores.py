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
    """Writes all data in a store to a file, as of one revision, and returns the number of records.

    Raises EmptyStore, StorageError, Unavailable and OSError. The file then lacks its last line, and can't be imported.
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
    """Writes the records of a checked export to an empty store, and returns the revision at which it is complete.

    Raises CannotLoad, StorageError and TransactionError.
    """
    _, found = await store.read([leader_election.KEY])
    if found[leader_election.KEY].record is not None:
        raise bulk_load.CannotLoad("a server is using it. Stop all servers, and try again")
    return await bulk_load.load(store, _work_items_last(read_records(file)), summary.sha256)


def _work_items_last(records: Iterable[Record]) -> Iterator[Record]:
    """Yields the records, with the pending changes of quota lifetimes last.

    Such a change only applies to Shoots that were stored before it, so the Shoots have to be imported first.
    """
    work_items = []
    for record in records:
        if record.key.startswith(PENDING_LIFETIMES):
            work_items.append(record)
        else:
            yield record
    yield from work_items
