"""Caches the decoded forms (*views*) of quotas, of bindings, and of each namespace's list of quotas.

A batch reads the same few records for each of its requests, and would otherwise decode them every time.
"""

from collections.abc import Mapping

from admission.parsed_records import bounded_cache
from admission.quota.model.charge_targets import ChargeTargets, targets_of
from admission.quota.model.selection import Selection
from admission.quota.model.views import BindingView, QuotaView, binding_view, quota_view
from apis.meta.storage.bases import encode_base
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Snapshot
from apis.meta.values import Object

_MACHINE_TYPE_BYTES = 160
"""The number of bytes of memory that one name takes in a quota's set of machine types."""


def spec_prefix(record: Record, obj: Object) -> bytes:
    """Returns the start of a record's body, up to the end of its metadata and spec. `obj` is the decoded record.

    Any body that starts with the result has the same metadata and spec. If the status doesn't come last, the result
    is the whole body.
    """
    prefix = encode_base(obj).removesuffix(b"}")
    return prefix if record.body.startswith(prefix) else record.body


class ViewCache:
    """A cache of decoded records by storage key, with at most `size` entries for each type of record.

    An entry is valid as long as the record's body is unchanged, apart from a quota's status. Comparing revisions or
    generations would not be enough, because after an etcd restore they can be assigned to different content.
    """

    def __init__(self, size: int = 1000) -> None:
        self._quotas = bounded_cache(size, _quota_bytes)
        self._bindings = bounded_cache(size, _binding_bytes)
        self._targets = bounded_cache(size, _targets_bytes)
        self._selections = bounded_cache(size, _selection_bytes)

    def quota(self, record: Record) -> QuotaView:
        found = self._quotas.get(record.key)
        if found is None or not record.body.startswith(found[0]):
            obj = record.object()
            found = spec_prefix(record, obj), quota_view(record.key, obj)
            self._quotas[record.key] = found
        return found[1]

    def binding(self, record: Record) -> BindingView:
        found = self._bindings.get(record.key)
        if found is None or found[0] != record.body:
            found = (record.body, binding_view(record))
            self._bindings[record.key] = found
        return found[1]

    def selection(self, ledger: Record) -> Selection:
        found = self._selections.get(ledger.key)
        if found is None or found.body != ledger.body:
            found = Selection.of_record(ledger)
            self._selections[ledger.key] = found
        return found

    def charge_targets(self, record: Record, known: Mapping[str, Snapshot]) -> ChargeTargets | frozenset[str]:
        """Returns the storage keys that are needed to charge an object to the quotas of the binding in `record`.

        `known` contains the records that have been read so far. If it lacks some of the binding's quotas, the
        result is the set of their keys instead. The caller must then read them and call again.
        """
        found = self._targets.get(record.key)
        if found and found[0].body == record.body and self._agree(found[1], known):
            return found[1]
        view = self.binding(record)
        if missing := [key for key in view.quota_keys if key not in known]:
            return frozenset(missing)
        quotas = (known[key].record for key in view.quota_keys)
        targets = targets_of(view, [self.quota(quota) for quota in quotas if quota is not None])
        if not targets.fault:
            self._targets[record.key] = (record, targets)
        return targets

    def _agree(self, cached: ChargeTargets, known: Mapping[str, Snapshot]) -> bool:
        """Returns whether cached charge targets are still valid.

        They can become invalid if one of their quotas is deleted or replaced.

        Only the quotas in `known` are checked. Inside a batch, `known` contains all of them.
        """
        for target in cached.targets:
            if (snapshot := known.get(target.quota)) is not None:
                quota = None if snapshot.record is None else self.quota(snapshot.record)
                if quota is None or quota.selects or quota.scope is not target.scope:
                    return False
        return True


def _quota_bytes(entry: tuple[bytes, QuotaView]) -> int:
    return len(entry[0]) + _MACHINE_TYPE_BYTES * len(entry[1].machine_types or ())


def _binding_bytes(entry: tuple[bytes, BindingView]) -> int:
    return len(entry[0])


def _selection_bytes(selection: Selection) -> int:
    return len(selection.body)


def _targets_bytes(entry: tuple[Record, ChargeTargets]) -> int:
    return len(entry[0].body)
