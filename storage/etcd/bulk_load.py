"""Fills an empty store with records, for `quotaapi import`.

The records don't fit into one etcd transaction, and a partly filled store is inconsistent. A server that
started on it would recount the quotas' usage, and leave out the objects that haven't arrived yet. So the load
first writes a marker whose value is deliberately not a valid record. A server that finds an unreadable value
doesn't become ready and changes nothing. The marker is removed only after the last record has been written.

The marker contains an ID that identifies the data, and the number of records that have been written. Each
transaction updates that number, so an interrupted load can continue where it stopped. Starting from the
beginning would be correct too, but etcd keeps overwritten values, and a large import could then fill it.

At the end, etcd's history is compacted. Otherwise a watch or a verification could read
the inconsistent revisions.
"""

import secrets
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from pathlib import PurePosixPath
from typing import Final

from apis.meta.storage.keys import INTERNAL
from apis.meta.storage.record import Record
from storage.etcd import records, wire
from storage.etcd.store import EtcdStore

MARKER: Final = INTERNAL + "import-has-not-finished"
"""The key that marks an import in progress.

A server that finds it refuses to start and logs the key, so the name is chosen to explain the problem.
"""

_MAX_PUTS: Final = 100
_MAX_BYTES: Final = 512 * 1024
"""The maximum size of one transaction. A record that is larger than this is sent alone.

Together with _MAX_PUTS, it stays well below etcd's default limits of 128 operations and 1.5 MiB.
"""


class CannotLoad(Exception):
    """The records can't be loaded, because the store isn't empty, is inside another one, or is being written to."""


async def load(store: EtcdStore, data: Iterable[Record], data_id: str) -> int:
    """Writes the records in the given order, and returns the first revision at which the store is complete.

    Apart from internal keys, the store must either be empty or contain an interrupted load with the same
    `data_id`, which stands for the same records in the same order. Raises CannotLoad,
    StorageError or TransactionError.
    """
    await _require_no_outer_store(store)
    written = await _begin(store, data_id)
    for batch in _batches(islice(data, written, None)):
        txn_id = secrets.token_hex(8).encode()
        puts = [
            _put(store, key, records.write_id(position, txn_id) + rest) for position, (key, rest) in enumerate(batch)
        ]
        puts.append(_put(store, MARKER, _marker(data_id, written + len(batch))))
        await _commit(store, _has_marker(store, data_id, written), puts)
        written += len(batch)
    remove_marker = {"request_delete_range": {"key": _key(store, MARKER)}}
    await _commit(store, _has_marker(store, data_id, written), [remove_marker])
    revision = await store.write_progress_key()
    await store.compact(revision)
    return revision


async def is_unfinished(store: EtcdStore) -> bool:
    """Returns whether a load is running or was interrupted. It works without a quorum. Raises Unavailable."""
    return bool((await _range(store, {"key": _key(store, MARKER), "serializable": True})).get("kvs"))


def _marker(data_id: str, written: int) -> bytes:
    return f"importing {data_id} {written}".encode()


def _has_marker(store: EtcdStore, data_id: str, written: int) -> wire.Message:
    """Returns an etcd comparison that fails if another load has changed the marker."""
    return {"key": _key(store, MARKER), "target": "VALUE", "value": _text(_marker(data_id, written))}


async def _require_no_outer_store(store: EtcdStore) -> None:
    """Raises CannotLoad if the prefix is below another store's, which would take the new keys for its own."""
    for outer in PurePosixPath(store.prefix.decode()).parents:
        internal = f"{outer}/{INTERNAL}".encode()
        query = {"key": _text(internal), "range_end": _text(wire.range_end(internal)), "limit": "1", "keys_only": True}
        if (await _range(store, query)).get("kvs"):
            raise CannotLoad(f"it is inside the store {outer}. Use a new etcd, or an --etcd-prefix outside {outer}/")


async def _begin(store: EtcdStore, data_id: str) -> int:
    """Starts or resumes a load, and returns the number of records that are already stored."""
    found = await _range(store, {"key": _key(store, MARKER)})
    if found.get("kvs"):
        marker = wire.value_of(found["kvs"][0])
        written = marker.rpartition(b" ")[2]
        if not written.isdigit() or marker != _marker(data_id, int(written)):
            raise CannotLoad(
                "it contains an unfinished import of another file, or by another release. "
                "Run that import again, or start with a new etcd"
            )
        return int(written)
    start = store.prefix
    end = wire.range_end(start)
    internal = store.full_key(INTERNAL)
    for first, last in ((start, internal), (wire.range_end(internal), end)):
        query = {"key": _text(first), "range_end": _text(last), "limit": "1", "keys_only": True}
        if existing := (await _range(store, query)).get("kvs"):
            key = store.relative_key(wire.unb64(existing[0]["key"]))
            raise CannotLoad(
                f"it is not empty: it contains {key}. An import never merges or overwrites data. "
                "Use a new etcd, or another --etcd-prefix"
            )
    is_unchanged = {
        "key": _text(start),
        "range_end": _text(end),
        "target": "MOD",
        "result": "LESS",
        "mod_revision": str(wire.revision_of(found) + 1),
    }
    await _commit(store, is_unchanged, [_put(store, MARKER, _marker(data_id, 0))])
    return 0


def _batches(data: Iterable[Record]) -> Iterator[list[tuple[str, bytes]]]:
    """Splits records into batches that each fit into one transaction.

    Each record becomes a (key, encoded value) pair. The value still lacks its first bytes, the *write ID*,
    which is added when the batch is sent.
    """
    batch: list[tuple[str, bytes]] = []
    size = 0
    for record in data:
        rest = records.rest(record.header, record.body)
        if batch and (len(batch) == _MAX_PUTS or size + len(rest) > _MAX_BYTES):
            yield batch
            batch = []
            size = 0
        batch.append((record.key, rest))
        size += len(rest)
    if batch:
        yield batch


async def _commit(store: EtcdStore, compare: wire.Message, writes: Sequence[wire.Message]) -> None:
    request = wire.encode({"compare": [compare], "success": writes})
    if not (await store.client.call("/kv/txn", request)).get("succeeded"):
        raise CannotLoad("another program is writing to it. Stop that program, and try again")


async def _range(store: EtcdStore, query: wire.Message) -> wire.Message:
    return await store.client.read("/kv/range", wire.encode(query))


def _put(store: EtcdStore, key: str, value: bytes) -> wire.Message:
    return {"request_put": {"key": _key(store, key), "value": _text(value)}}


def _key(store: EtcdStore, key: str) -> str:
    return _text(store.full_key(key))


def _text(data: bytes) -> str:
    return wire.b64(data).decode()
