"""Runs the pure logic of quota admission against a dictionary of records, without a server or etcd."""

import itertools
from collections.abc import Collection
from datetime import UTC, date, datetime
from operator import itemgetter

from admission.charged_kinds import CHARGED_KINDS
from admission.interface import ObjectWrite
from admission.quota.charged_kind import ChargedKinds
from admission.quota.dependencies import Dependencies
from admission.quota.evaluator import change_of
from admission.quota.history.month_records import days_in
from admission.quota.history.spending_history import account_of, books_of
from admission.quota.ledgers.balances import Balances
from admission.quota.ledgers.spending_ledgers import idle_spending_keys
from admission.quota.model.books import Day
from admission.quota.model.selection import QuotaSelector, Resolution, Selection, Selectors
from admission.quota.model.spending import millis_of
from admission.quota.model.view_cache import ViewCache
from admission.quota.write_rules.booking_change import BookingChange
from admission.quota.write_rules.change import Change
from admission.quota.write_rules.charged_change import ChargedChange
from admission.quota.write_rules.day_recording import DayRecording, has_ended_days
from admission.quota.write_rules.namespace_change import NamespaceChange
from admission.quota.write_rules.quota_change import QuotaChange
from apis.garden.storage_keys import (
    DAYS,
    IDLE_SPENDING,
    NAMESPACE_LEDGERS,
    SELECTORS,
    items_key,
    namespace_ledger_key,
    object_key,
    parse_month_key,
    resource_prefix,
)
from apis.garden.v1beta1.register import BY_KIND
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Put, Snapshot
from apis.meta.values import Object
from storage.etcd.txn_merging import TxnLimits
from tests.helpers.fakes.namespaces import FakeNamespaces
from tests.helpers.objects.object_writes import object_write


class QuotaSimulator:
    """Simulates quota admission one write at a time.

    It checks that every transaction has the right guards and locks.
    """

    def __init__(self, kinds: ChargedKinds = CHARGED_KINDS) -> None:
        self._kinds = kinds
        self.records: dict[str, Record] = {}
        self.revision = 1
        self.now = datetime(2026, 1, 1, tzinfo=UTC)
        self.namespaces = FakeNamespaces()
        self._views = ViewCache()
        self._uids = itertools.count()
        self.dependencies = Dependencies(self, self, self._now, lambda: f"uid-{next(self._uids)}")

    def _now(self) -> datetime:
        return self.now

    # -- reference index ------------------------------------------------------------------

    def users_of(self, binding_key: str, plural: str, limit: int) -> list[str]:
        del binding_key, plural, limit
        return ["ns/some-shoot"]

    def bindings_of(self, namespace: str, name: str, limit: int) -> list[str]:
        del namespace, name, limit
        return ["ns/some-binding"]

    def grants_of(self, namespace: str, name: str, limit: int) -> list[str]:
        del namespace, name, limit
        return []

    def usages_of(self, namespace: str, name: str, limit: int) -> list[str]:
        found = [
            key
            for key, record in self.records.items()
            if key.startswith("garden.sapcloud.io/quotausages/")
            and record.object()["spec"]["quotaRef"] == {"namespace": namespace, "name": name}
        ]
        return found[:limit]

    async def catch_up(self) -> None:
        return

    # -- namespaces -------------------------------------------------------------------------

    async def for_write(self, namespace: str, *, creates: bool, again: bool) -> Resolution | None:
        del creates, again
        return self.resolution(namespace)

    async def selectors(self) -> Selectors:
        return self._selectors()

    def _selectors(self) -> Selectors:
        quotas = [r for key, r in self.records.items() if key.startswith(resource_prefix("quotas"))]
        selectors = [
            QuotaSelector.of_object(quota.key, quota.object()) for quota in quotas if self._views.quota(quota).selects
        ]
        return Selectors(self.records.get(SELECTORS), selectors, ("team",))

    def resolution(self, name: str) -> Resolution:
        ledger = self.records.get(namespace_ledger_key(name))
        marker = self.records.get(SELECTORS)
        stored = Selection.of_record(ledger) if ledger is not None else None
        selection = self._selectors().select(name, self.namespaces.cluster.get(name), stored)
        return Resolution(selection, stored, marker)

    def follow(self, namespace: str) -> None:
        """Updates the stored list of quotas that select a namespace, as the leader does."""
        self.commit(NamespaceChange(self.resolution(namespace)))

    def record_days(self) -> None:
        """Moves the spending of all completed days from the ledgers to the history, as the leader does."""
        now_millis = millis_of(self.now)
        prefixes = (NAMESPACE_LEDGERS, resource_prefix("quotausages"), IDLE_SPENDING)
        for key in [key for key in self.records if key.startswith(prefixes)]:
            while key in self.records and has_ended_days(self.records[key], now_millis):
                self.commit(DayRecording(key, now_millis))

    def days(self, account: str) -> list[Day]:
        """Returns an account's daily spending up to now, from both the history and the account's ledger."""
        found = [
            day
            for key, record in sorted(self.records.items())
            if key.startswith(DAYS) and parse_month_key(key)[1] == account
            for day in days_in(record, self.records.get(items_key(key)))
        ]
        found.sort(key=lambda day: day.date)
        for key, record in self.records.items():
            if (books := books_of(record)) is not None and account_of(key) == account:
                found += books.advanced(millis_of(self.now)).days(date.min, date.max)
        return found

    # -- writes -----------------------------------------------------------------------------

    def key_of(self, obj: Object) -> str:
        resource = BY_KIND[obj["kind"]]
        metadata = obj["metadata"]
        return object_key(resource.plural, metadata.get("namespace", ""), metadata["name"])

    def snapshot(self, key: str) -> Snapshot:
        return Snapshot(key, self.records.get(key))

    def snapshots(self, keys: Collection[str]) -> dict[str, Snapshot]:
        """Returns the snapshots that a batch reads after it has locked `keys`."""
        return {key: self.snapshot(key) for key in (*keys, *idle_spending_keys(keys))}

    def get(self, key: str) -> Object:
        return self.records[key].object()

    def charge(self, key: str) -> dict[str, str]:
        record = self.records.get(key)
        return dict(record.header.charge or {}) if record is not None else {}

    def write(self, key: str, obj: Object | None, *, dry_run: bool = False) -> ObjectWrite:
        return object_write(key, obj, self.records.get(key), dry_run=dry_run)

    def change(self, write: ObjectWrite) -> Change:
        change = change_of(write, self._kinds, self._views, self)
        if isinstance(change, ChargedChange):
            resolution = self.resolution(change.path.namespace)
            if change.path.creates or resolution.replaces is None:
                change.path.resolution = resolution
        if isinstance(change, QuotaChange) and change.move is not None:
            change.move.selectors = self._selectors()
        if isinstance(change, BookingChange) and write.attributes.obj:
            self._look_up(change, write.attributes.obj["spec"])
        return change

    def _look_up(self, change: BookingChange, wanted: Object) -> None:
        if "undoes" in wanted:
            if (original := self.records.get(resource_prefix("corrections") + wanted["undoes"])) is None:
                return
            wanted = original.object()["spec"]
        namespace, when = itemgetter("namespace", "date")(wanted)
        prefixes = (DAYS, IDLE_SPENDING, resource_prefix("quotausages"))
        bound = [record for key, record in self.records.items() if key.startswith(prefixes) and f"/{namespace}/" in key]
        corrections = (record for key, record in self.records.items() if key.startswith(resource_prefix("corrections")))
        earlier = [
            record
            for record in corrections
            if (spec := record.object()["spec"])["namespace"] == namespace
            and spec["date"].startswith(when[: len("YYYY-MM")])
        ]
        change.use(bound, earlier, millis_of(self.now))

    def put(self, obj: Object, *, dry_run: bool = False) -> None:
        """Creates or replaces an object. Raises StatusError if it is refused."""
        self.run(self.write(self.key_of(obj), obj, dry_run=dry_run))

    def delete(self, kind: str, namespace: str, name: str) -> None:
        key = object_key(BY_KIND[kind].plural, namespace, name)
        self.run(self.write(key, None))

    def run(self, requested: ObjectWrite) -> None:
        self.commit(self.change(requested), dry_run=requested.attributes.dry_run)

    def commit(self, change: Change, *, dry_run: bool = False) -> None:
        known: dict[str, Snapshot] = {}
        required_keys = change.required_keys(known)
        while required_keys.missing:
            known.update((key, self.snapshot(key)) for key in required_keys.missing)
            required_keys = change.required_keys(known)
        balances = Balances(self.snapshots((*required_keys.keys, change.key)), self._views, self.dependencies)
        change.apply(balances, enter=not dry_run)
        transaction = balances.transaction()
        if transaction is None:
            return
        assert len(transaction.guards) <= TxnLimits().guards, "the transaction is too large"
        written = [write.key for write in transaction.writes]
        assert len(written) == len(set(written)), "a key is written twice"
        assert set(written) <= set(transaction.guards), "a written key is not guarded"
        locked = {*required_keys.exclusive, *idle_spending_keys(required_keys.exclusive), change.key}
        assert set(written) <= locked, "a key is written without a lock"
        for key, mod_revision in transaction.guards.items():
            assert self.snapshot(key).mod_revision == mod_revision
        self.revision += 1
        for position, write in enumerate(transaction.writes):
            if isinstance(write, Put):
                self.records[write.key] = Record(write.key, self.revision, position, write.body, write.header)
            else:
                del self.records[write.key]
