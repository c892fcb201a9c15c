"""Keeps the parsed form of every quota, for the API requests and controllers that go through many of them.

Parsing a quota takes up to several milliseconds, and department admins decide how many quotas there
are. A request that parsed them all would hold up the event loop, and with it every other team's pods.

An LRU cache doesn't prevent that, because a scan that is larger than the cache evicts each entry before it is used
again. So this cache has one entry for each quota, like the watch cache, and the limits on stored objects bound its
memory too. Quota admission has its own `ViewCache`, which a scan never touches.

**Nothing has to invalidate an entry.** The caller passes the record that it has read, at any revision. The entry is
only used if that record has the same metadata and spec, byte for byte (`spec_prefix`). So a new status costs nothing,
and neither a restore nor a new quota with the same name can be mistaken for the quota that was parsed.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from admission.meter_pricing.limited_metrics import QuotaMetrics, ignored_in, parse_metrics
from admission.quota.model.selection import QuotaSelector
from admission.quota.model.view_cache import ViewCache, spec_prefix
from admission.quota.model.views import QuotaView, quota_view
from apis.garden.storage_keys import resource_prefix
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.quotas.quota import QUOTA
from apis.meta.storage.record import Record
from storage.interface import Reader

_MAX_OTHER_RECORDS: Final = 10_000
"""The maximum number of decoded bindings, and of namespace ledgers. A large cluster needs half as many."""

PRUNE_AFTER: Final = 64
"""The number of new entries after which those of deleted quotas are removed."""

_MAX_MACHINE_TYPES: Final = 100
"""A view with more machine types is left to the LRU cache, because they take many times the memory of their JSON."""


@dataclass(frozen=True, slots=True)
class _ParsedQuota:
    prefix: bytes
    view: QuotaView | None
    selector: QuotaSelector | None
    metrics: QuotaMetrics

    @classmethod
    def of_record(cls, record: Record) -> _ParsedQuota:
        obj = record.object()
        view = quota_view(record.key, obj)
        return cls(
            prefix=spec_prefix(record, obj),
            view=view if len(view.machine_types or ()) <= _MAX_MACHINE_TYPES else None,
            selector=QuotaSelector.of_object(record.key, obj) if view.selects else None,
            metrics=parse_metrics(obj),
        )


class ScanCache(ViewCache):
    """A `ViewCache` that keeps each quota until it is deleted, together with its selector and its metrics' names."""

    def __init__(self, reader: Reader) -> None:
        super().__init__(_MAX_OTHER_RECORDS)
        self._reader = reader
        self._parsed: dict[str, _ParsedQuota] = {}
        self._prune_at = PRUNE_AFTER
        self._metrics: Mapping[str, QuotaMetrics] = {}
        self._ignored: frozenset[str] = frozenset()

    def quota(self, record: Record) -> QuotaView:
        return self._parse(record).view or super().quota(record)

    def selectors(self, quotas: Sequence[Record]) -> list[QuotaSelector]:
        """Returns the selectors of those quotas that have one."""
        return [selector for record in quotas if (selector := self._parse(record).selector)]

    def ignored_metrics(self) -> frozenset[str]:
        """Returns the metrics that a child quota limits, but that the meter doesn't charge."""
        metrics = {record.key: self._parse(record).metrics for record in self._stored()}
        if metrics != self._metrics:
            self._ignored = ignored_in({QuotaRef.of_key(key): named for key, named in metrics.items()})
        self._metrics = metrics
        return self._ignored

    def _parse(self, record: Record) -> _ParsedQuota:
        parsed = self._parsed.get(record.key)
        if parsed is None or not record.body.startswith(parsed.prefix):
            parsed = _ParsedQuota.of_record(record)
            if len(self._parsed) >= self._prune_at:
                self._prune()
            self._parsed[record.key] = parsed
        return parsed

    def _prune(self) -> None:
        stored = {record.key for record in self._stored()}
        self._parsed = {key: parsed for key, parsed in self._parsed.items() if key in stored}
        self._prune_at = len(self._parsed) + PRUNE_AFTER

    def _stored(self) -> Sequence[Record]:
        return self._reader.cached(resource_prefix(QUOTA.plural)) or ()
