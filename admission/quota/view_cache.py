"""Caches decoded quotas and bindings, and the charge targets that follow from them.

Bindings and project quotas rarely change, and a batch reads the same few for each of its requests.
The caches are plain dictionaries, cleared when full: cachetools.LRUCache takes five times as long for
a lookup, and every create makes a dozen of them.
"""

from collections.abc import Mapping

from admission.parsed_records import MAX_BODY_BYTES
from admission.quota.charge_targets import ChargeTargets, binding_ledger_of, charge_target
from admission.quota.views import BindingView, QuotaView, binding_view, quota_view
from apis.transactions.keys import parse_object_key
from apis.transactions.record import Record
from apis.transactions.transaction import Snapshot

_MACHINE_TYPE_BYTES = 160
"""A decoded name in a quota's set of machine types."""


class ViewCache:
    """`size`: entries kept per kind. All are dropped after MAX_BODY_BYTES have been decoded.

    An entry is valid for one revision and body. The revision alone does not suffice: after a restore
    of etcd it is assigned again, to other content.
    """

    def __init__(self, size: int = 1000) -> None:
        self._size = size
        self._added_bytes = 0
        self._quotas: dict[str, tuple[Record, QuotaView]] = {}
        self._bindings: dict[str, tuple[Record, BindingView]] = {}
        self._charge_targets: dict[str, tuple[Record, ChargeTargets]] = {}
        self._written: dict[str, tuple[bytes, QuotaView]] = {}

    def quota(self, record: Record) -> QuotaView:
        found = self._quotas.get(record.key)
        if found is None or not _is_same(found[0], record):
            if len(self._quotas) >= self._size:
                self._quotas.clear()
                self._written.clear()
            body, view = self._written.get(record.key, _NOTHING_WRITTEN)
            if view is None or body != record.body:
                view = quota_view(record.key, record.object())
                self._count(len(record.body) + _MACHINE_TYPE_BYTES * len(view.machine_types or ()))
            found = self._quotas[record.key] = (record, view)
        return found[1]

    def wrote(self, body: bytes, view: QuotaView) -> None:
        """The quota of `view` is stored as `body` if the batch is committed. Only its balance has
        changed, so the body need not be decoded again."""
        self._written[view.key] = (body, view)

    def binding(self, record: Record) -> BindingView:
        found = self._bindings.get(record.key)
        if found is None or not _is_same(found[0], record):
            self._count(len(record.body))
            if len(self._bindings) >= self._size:
                self._bindings.clear()
            found = self._bindings[record.key] = (record, binding_view(record))
        return found[1]

    def charge_targets(
        self, record: Record, known: Mapping[str, Snapshot]
    ) -> ChargeTargets | frozenset[str]:
        """Where the shoots of a binding are charged, or the keys of quotas that must be read first.

        A quota that does not exist is no target, but its key is guarded. The shoot is then refused.
        """
        found = self._charge_targets.get(record.key)
        if found is not None and _is_same(found[0], record):
            return found[1]
        view = self.binding(record)
        if missing := [key for key in view.quota_keys if key not in known]:
            return frozenset(missing)
        charge_targets, complete = self._find_charge_targets(record, view, known)
        if complete:
            if len(self._charge_targets) >= self._size:
                self._charge_targets.clear()
            self._charge_targets[record.key] = (record, charge_targets)
        return charge_targets

    def _count(self, added_bytes: int) -> None:
        """Start afresh after MAX_BODY_BYTES, since nothing else removes the entries of deleted objects."""
        if self._added_bytes > MAX_BODY_BYTES:
            for entries in (self._quotas, self._written, self._bindings, self._charge_targets):
                entries.clear()
            self._added_bytes = 0
        self._added_bytes += added_bytes

    def _find_charge_targets(
        self, record: Record, view: BindingView, known: Mapping[str, Snapshot]
    ) -> tuple[ChargeTargets, bool]:
        parsed = parse_object_key(record.key)
        if parsed is None:
            raise ValueError(f"not an object's key: {record.key}")
        quotas = [known[key].record for key in view.quota_keys]
        targets = tuple(charge_target(self.quota(q), parsed[1]) for q in quotas if q is not None)
        ledger = binding_ledger_of(record.key)
        exclusive = {ledger, *(s.usage for s in targets), *(s.quota for s in targets if s.secret)}
        shared = ({record.key} | set(view.quota_keys)) - exclusive
        charge_targets = ChargeTargets(ledger, targets, frozenset(exclusive), frozenset(shared))
        return charge_targets, len(targets) == len(quotas)


_NOTHING_WRITTEN: tuple[bytes, QuotaView | None] = (b"", None)


def _is_same(seen: Record, record: Record) -> bool:
    return seen.mod_revision == record.mod_revision and seen.body == record.body
