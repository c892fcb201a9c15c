"""Implements `storage.interface.Backend` for etcd: consistent reads of keys, range reads and watches."""

import asyncio
import secrets
from collections.abc import AsyncGenerator, Collection, Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import replace
from itertools import batched

from apis.meta.coalesced_reads import CoalescedReads
from apis.meta.storage.keys import INTERNAL, UNCACHED
from apis.meta.storage.record import NO_HEADER, Record
from apis.meta.storage.transaction import NoSpace, Snapshot, TransactionError, Unavailable
from storage import versioner
from storage.etcd import records, wire
from storage.etcd.alarms import Alarms
from storage.etcd.base_reader import BaseReader
from storage.etcd.client import Client
from storage.etcd.errors import FutureRevision, Unanswered
from storage.etcd.request_durations import timed
from storage.etcd.store_id import STORE_ID_KEY, StoreIdCheck, store_id_of
from storage.etcd.watch import EtcdWatch, RawRevision, decode_history_event
from storage.interface import Expired, HistoryEvent, HistoryMark, RawEvent, RawPage, TooLargeResourceVersion, WrongStore
from storage.restore_detection import RestoreDetector, SeenWrite

PROGRESS_KEY = INTERNAL + "progress"
_PAGE_KEYS = 500
"""The maximum number of keys per response, which is about 1 MB of ordinary objects.

It is limited because decoding a response blocks the event loop.
"""


def seen_write(key: str, answer: wire.Message) -> SeenWrite:
    """Extracts the revision and write ID of `key` from etcd's response to reading that key."""
    kv = (answer.get("kvs") or [{}])[0]
    return SeenWrite(key, wire.number(kv, "mod_revision"), records.write_id_of(wire.value_of(kv)))


def _id_record(answer: wire.Message) -> Record | None:
    kvs = answer.get("kvs")
    return records.decode(STORE_ID_KEY, 0, wire.value_of(kvs[0])) if kvs else None


class EtcdStore:
    """Provides access to the keys under `prefix` in etcd.

    Keys in arguments and results are relative to the prefix.

    The methods that implement `storage.interface.Backend` are documented there.
    """

    def __init__(
        self, client: Client, *, prefix: str = "/registry", progress_seconds: float = 10.0, max_operations: int = 128
    ) -> None:
        self.client = client
        self.prefix = prefix.rstrip("/").encode() + b"/"
        self._progress_seconds = progress_seconds
        self._max_operations = max_operations
        self._revision_reads = CoalescedReads(self._read_revision)
        self._bases = BaseReader(self._read_at)
        self.cluster_id = ""
        """The ID of the etcd cluster that responded most recently. It is empty before the first response."""
        self.newest_revision = 0
        """The highest revision seen in any response from the current etcd cluster."""
        self.alarms = Alarms(client)
        self.restores = RestoreDetector()
        self.id_check = StoreIdCheck()
        self._last_delivered = 0
        """The revision of the last event that `events` has delivered. It is reset to 0 whenever a new watch starts."""

    def full_key(self, key: str) -> bytes:
        return self.prefix + key.encode()

    def relative_key(self, full: bytes) -> str:
        return full[len(self.prefix) :].decode()

    def observe(self, answer: wire.Message) -> int:
        """Records the cluster ID and revision from the header of an etcd response, and returns the revision."""
        header = answer.get("header", {})
        revision = wire.number(header, "revision")
        cluster = str(header.get("cluster_id", "0"))
        if cluster != self.cluster_id:
            self.cluster_id = cluster
            self.newest_revision = revision
        elif revision > self.newest_revision:
            self.newest_revision = revision
        return revision

    async def read(self, keys: Collection[str]) -> tuple[int, dict[str, Snapshot]]:
        return await self._read_at(keys, 0)

    async def read_past(self, keys: Collection[str], revision: int) -> Sequence[Record]:
        try:
            _, found = await self._read_at(keys, revision)
        except FutureRevision as error:
            raise Expired(f"etcd is no longer at revision {revision}") from error
        return [snapshot.record for snapshot in found.values() if snapshot.record is not None]

    async def _read_at(self, keys: Collection[str], revision: int) -> tuple[int, dict[str, Snapshot]]:
        wanted = list(keys)
        found: dict[str, Snapshot] = {}
        for part in batched(wanted, self._max_operations, strict=False):
            newest, ranges = await self.ranges(part, revision)
            revision = revision or newest
            found |= await self.snapshots(dict(zip(part, ranges, strict=True)), revision)
        if not wanted:
            revision = await self.current_revision()
        return revision, found

    async def ranges(self, keys: Sequence[str], revision: int = 0) -> tuple[int, Sequence[wire.Message]]:
        """Reads several keys in one request, and returns etcd's revision and the raw response for each key.

        All keys are read at `revision`, or at the newest revision if it is 0. They must fit into one Txn.
        Raises Unavailable.
        """
        await self.confirm_id()
        answer, found = await timed("get", keys, self._read_keys(keys, revision))
        return self.observe(answer), found

    async def _read_keys(self, keys: Sequence[str], revision: int) -> tuple[wire.Message, Sequence[wire.Message]]:
        request = wire.reads_request([self.full_key(key) for key in keys], revision)
        try:
            answer = await self.client.read("/kv/txn", request)
        except NoSpace:
            # An etcd whose database exceeds its quota refuses even a Txn that only reads.
            first = await self._get(keys[0], revision)
            revision = revision or wire.revision_of(first)
            return first, [first, *[await self._get(key, revision) for key in keys[1:]]]
        return answer, [response["response_range"] for response in answer["responses"]]

    async def _get(self, key: str, revision: int = 0, **options: object) -> wire.Message:
        """Sends a RangeRequest that starts at `key`. A `revision` of 0 means the newest revision."""
        request = wire.range_request(self.full_key(key), revision=str(revision), **options)
        return await self.client.read("/kv/range", wire.encode(request))

    async def snapshots(self, answers: Mapping[str, wire.Message], revision: int) -> dict[str, Snapshot]:
        """Decodes etcd's responses to reading single keys at `revision`. Raises Unavailable or StorageError."""
        kvs = [kv for answer in answers.values() for kv in answer.get("kvs", ())]
        found = {record.key: record for record in await self._records(kvs, revision)}
        return {key: Snapshot(key, found.get(key)) for key in answers}

    async def _records(
        self, kvs: Sequence[wire.Message], revision: int, *, is_cached: bool = False
    ) -> Sequence[Record]:
        """Decodes key-value pairs that etcd had at `revision`.

        It also remembers which writes stored the values, to detect a later restore of etcd.
        """
        decoded = []
        writes = []
        for kv in kvs:
            key = self.relative_key(wire.unb64(kv["key"]))
            mod_revision = wire.number(kv, "mod_revision")
            value = wire.value_of(kv)
            decoded.append(records.decode(key, mod_revision, value))
            # Uncached keys are always read from etcd, so remembering their write IDs would only evict useful
            # ones.
            if is_cached or not key.startswith(UNCACHED):
                writes.append(SeenWrite(key, mod_revision, records.write_id_of(value)))
        whole = await self._bases.complete(decoded, revision)
        for write in writes:
            self.restores.learn(write, is_cached=is_cached)
        return whole

    async def range(
        self, prefix: str, *, start_after: str = "", end_before: str = "", limit: int = 0, revision: int = 0
    ) -> RawPage:
        first = start_after + "\0" if start_after else prefix
        end = wire.range_end(self.full_key(prefix))
        if end_before:
            end = min(end, self.full_key(end_before))
        total = -1
        at = revision
        if not prefix and not start_after:
            self.restores.forget_cached()
        result: list[Record] = []
        more = True
        while more and not (limit and len(result) >= limit):
            most = min(_PAGE_KEYS, limit - len(result)) if limit else _PAGE_KEYS
            reading = self._range(first, end, most, at)
            answer = await timed("list", (prefix,), reading)
            at = at or self.observe(answer)
            total = wire.number(answer, "count") if total < 0 else total
            more = answer.get("more", False)
            result += await self._records(answer.get("kvs", ()), at, is_cached=not prefix)
            if result:
                first = result[-1].key + "\0"
        return RawPage(result, at, more, total)

    async def _range(self, first: str, end: bytes, limit: int, revision: int) -> wire.Message:
        await self.confirm_id()
        try:
            range_end = wire.b64(end).decode()
            return await self._get(first, revision, range_end=range_end, limit=str(limit))
        except FutureRevision as error:
            newest = await self.current_revision()
            raise TooLargeResourceVersion(versioner.list_version(revision), versioner.list_version(newest)) from error

    async def current_revision(self) -> int:
        return await self._revision_reads.read()

    async def _read_revision(self, _keys: Collection[str]) -> int:
        newest = self.newest_revision
        try:
            answer = await timed("get", (STORE_ID_KEY,), self._get(STORE_ID_KEY))
        except Unavailable, asyncio.CancelledError:  # A caller's timeout cancels the read.
            self.id_check.doubt()
            raise
        revision = self.observe(answer)
        if revision < newest:  # only after a restore, which the caller detects
            self.newest_revision = revision
        try:
            await self.id_check.check(_id_record(answer))
        except WrongStore:
            self.restores.on_restore()
            raise
        return revision

    async def confirm_id(self) -> None:
        """Checks the store's ID if it is in doubt. Raises WrongStore or Unavailable."""
        if self.id_check.is_due:
            await self.current_revision()

    async def read_id(self) -> str:
        """Returns the store's ID, or an empty string if no server has accepted this store. Raises Unavailable."""
        return store_id_of(_id_record(await self._get(STORE_ID_KEY)))

    async def create_id(self) -> str:
        """Gives the store an ID unless it has one, and returns the ID. Raises TransactionError."""
        put = self._put_request(STORE_ID_KEY, wire.encode({"id": secrets.token_hex(8)}))
        is_absent = {"key": put["key"], "target": "MOD", "mod_revision": "0"}
        await self._write("/kv/txn", {"compare": [is_absent], "success": [{"request_put": put}]})
        return await self.read_id()

    async def check_not_compacted(self, revision: int) -> None:
        try:
            await self._get(PROGRESS_KEY, revision, keys_only=True)
        except FutureRevision as error:
            raise Expired(f"etcd is no longer at revision {revision}") from error

    def history_mark(self) -> HistoryMark | None:
        return self.restores.mark()

    async def check_not_restored(self, mark: HistoryMark | None = None) -> None:
        await self.restores.check_history(self._write_id_at)
        if mark is not None:
            await self.restores.check_mark(mark, self._write_id_in)

    async def confirm_history(self) -> bool:
        return await self.restores.confirm_history(self._write_id_at)

    async def _write_id_in(self, revision: int) -> bytes:
        """Returns the ID of a write in `revision`, or empty bytes if it has none. Raises Expired or Unavailable."""
        if revision > await self.current_revision():
            return b""
        async with aclosing(self.raw_events(revision - 1)) as revisions:
            first, events = await anext(revisions)
        puts = [event["kv"] for event in events if event.get("type") != "DELETE"]
        return records.write_id_of(wire.value_of(puts[0])) if puts and first == revision else b""

    async def compact(self, revision: int, *, wait_seconds: float | None = None) -> bool:
        """Deletes etcd's history before `revision`. Returns False if it had already been compacted.

        etcd frees the space in the background. Pass `wait_seconds` to wait for that. Raises Unavailable.
        """
        request = wire.encode({"revision": str(revision), "physical": wait_seconds is not None})
        try:
            await self.client.call("/kv/compaction", request, timeout_seconds=wait_seconds)
        except Expired:
            return False
        except Unanswered as error:
            raise Unavailable(str(error)) from error
        return True

    async def events(self, after_revision: int) -> AsyncGenerator[tuple[int, Sequence[RawEvent]]]:
        await self.restores.check_resume(after_revision, self._write_id_at)
        self._last_delivered = 0
        async with aclosing(self.raw_events(after_revision)) as revisions:
            async for revision, raw in revisions:
                yield revision, await self._events(raw, revision)

    async def _events(self, raw: Sequence[wire.Message], revision: int) -> list[RawEvent]:
        puts = [event["kv"] for event in raw if event.get("type") != "DELETE"]
        stored = iter(await self._records(puts, revision, is_cached=True))
        events = []
        for index, event in enumerate(raw):
            if event.get("type") == "DELETE":
                key = self.relative_key(wire.unb64(event["kv"]["key"]))
                events.append(RawEvent(key, None, revision, index))
            else:
                record = next(stored)
                events.append(RawEvent(record.key, record, revision, record.position))
            if events[-1].key == STORE_ID_KEY:
                # If somebody has deleted the whole prefix, watchers must not see that as deleted objects.
                await self.id_check.check(events[-1].record)
        if events:
            self._last_delivered = revision
        return events

    async def history(
        self, after_revision: int, until_revision: int
    ) -> AsyncGenerator[tuple[int, Sequence[HistoryEvent]]]:
        if self._last_delivered <= until_revision:
            # No later event under the prefix is known. If only other tenants have written since, the watch
            # would never report reaching `until_revision`, so cause an event. A full etcd refuses this write,
            # in which case `EtcdWatch` deals with the silence.
            with suppress(TransactionError):
                await self.write_progress_key()
        async with aclosing(self.raw_events(after_revision, previous=True)) as revisions:
            is_checked = False
            async for revision, raw in revisions:
                if not is_checked:
                    # This is checked after opening the stream, because any later restore would end the
                    # stream.
                    await self.restores.check_history(self._write_id_at)
                    is_checked = True
                yield (revision, [await self._history_event(event, revision, index) for index, event in enumerate(raw)])

    async def _history_event(self, raw: wire.Message, revision: int, index: int) -> HistoryEvent:
        decoded = decode_history_event(self.relative_key, raw, index)
        event = decoded.event
        before = decoded.before
        if event.record is not None:
            (record,) = await self._bases.complete([event.record], revision)
            event = replace(event, record=record)
        if before is not None:
            (before,) = await self._bases.complete([before], revision - 1)
        return HistoryEvent(event, before)

    async def _write_id_at(self, key: str, revision: int) -> bytes:
        """Returns the ID of the write that gave `key` the value that it had at `revision`.

        The result is empty if the key or the revision doesn't exist. Raises Expired if the revision
        has been compacted.
        """
        try:
            return seen_write(key, await self._get(key, revision)).write_id
        except FutureRevision:
            return b""

    async def raw_events(self, after_revision: int, *, previous: bool = False) -> AsyncGenerator[RawRevision]:
        """Like `events`, but yields the events undecoded.

        If `previous` is set, each event includes the key's previous value.
        """
        cluster_id = self.cluster_id
        request = {
            "key": wire.b64(self.prefix).decode(),
            "range_end": wire.b64(wire.range_end(self.prefix)).decode(),
            "start_revision": str(after_revision + 1),
            "progress_notify": True,
            "fragment": True,
            "prev_kv": previous,
        }
        body = wire.encode({"create_request": request})
        async with self.client.stream("/watch", body) as stream:
            watch = EtcdWatch(self, stream, after_revision, self._progress_seconds)
            await watch.opened(cluster_id)
            while True:
                for revision in await watch.next():
                    yield revision

    async def write_progress_key(self) -> int:
        """Writes a dummy key, so that every live watch receives an event.

        Returns the revision of the write. Raises Unavailable.
        """
        return await self.put(PROGRESS_KEY, b"{}")

    async def put(self, key: str, body: bytes) -> int:
        """Writes an internal key unconditionally, and returns its revision. Raises Unavailable."""
        return await self._write("/kv/put", self._put_request(key, body))

    def _put_request(self, key: str, body: bytes) -> wire.Message:
        value = records.write_id(0, records.new_txn_id()) + records.rest(NO_HEADER, body)
        return {"key": wire.b64(self.full_key(key)).decode(), "value": wire.b64(value).decode()}

    async def _write(self, method: str, request: wire.Message) -> int:
        try:
            return self.observe(await self.client.call(method, wire.encode(request)))
        except Unanswered as error:
            raise Unavailable(str(error)) from error
