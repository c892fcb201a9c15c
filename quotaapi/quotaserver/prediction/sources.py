"""The data and settings from which predictions are made."""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple

from admission.quota.model.view_cache import ViewCache
from admission.quota.model.views import QuotaView
from apis.garden.v1beta1.quotas.budget_use import RunsOut
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Unavailable
from quotaapi.apiserver.pacing import Pacer
from quotaapi.quotaserver.prediction.future import Deadline, Deletion, RunningShoot
from quotaapi.quotaserver.prediction.stored_dates import StoredDates
from quotaapi.quotaserver.remembered import Remembered
from storage.interface import Predicate, Reader

type Ledger = tuple[str, str, str]
"""A quota's namespace and name, and the namespace that spends its budget. That is empty for a total."""

_STORED_ENDS_BYTES: Final = 16 * 1024 * 1024

_MAX_AGE: Final = timedelta(minutes=15)
"""A busy server can take two minutes for each survey. An older one means that it is stuck, or its clock has jumped."""


def ledger_of(quota: QuotaView, namespace: str) -> Ledger:
    """Returns the ledger whose budget a namespace spends under a quota."""
    return quota.namespace, quota.name, "" if quota.scope.has_total else namespace


class Prediction(NamedTuple):
    """A namespace's Shoots with their ends, and when each of its shares runs out, by the quota's key."""

    shoots: Sequence[RunningShoot]
    runs_out: Mapping[str, RunsOut]


class Inputs(NamedTuple):
    """What a namespace's prediction was made from: records, and the terms of quotas, both by key."""

    records: dict[str, Record | None]
    terms: dict[str, object]


class Surveyed(NamedTuple):
    """A namespace's prediction, which holds until its `inputs` change, or the first event in it is due."""

    prediction: Prediction
    inputs: Inputs
    until: int
    """In Unix milliseconds."""


@dataclass(slots=True)
class Survey:
    """What `survey.py` last found, at `time`. Whoever holds the `lock` may replace the fields, but changes none."""

    lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    has_been_made: asyncio.Event = field(default_factory=asyncio.Event)
    time: datetime | None = None
    object_count: int = 0
    terms: Mapping[str, object] = field(default_factory=dict)
    """The budget that each total had, by the quota's key."""
    deadlines: Mapping[str, Sequence[Deadline]] = field(default_factory=dict)
    """The deadlines that each total will set, by the quota's key."""
    runs_out: Mapping[Ledger, RunsOut] = field(default_factory=dict)
    namespaces: Mapping[str, Surveyed] = field(default_factory=dict)
    deletions: Mapping[str, Deletion] = field(default_factory=dict)
    """The earlier of each Shoot's stored and predicted end, by the Shoot's key."""
    stored: Mapping[int, StoredDates] = field(default_factory=dict)
    """The dates of the Shoots that expire, by their record's fingerprint. Another thread may read them."""

    def is_current(self, now: datetime) -> bool:
        """Reports whether there is a survey that is recent enough to be used."""
        return self.time is not None and abs(now - self.time) <= _MAX_AGE


@dataclass(frozen=True, slots=True, kw_only=True)
class PredictionSources:
    """What a server's predictions share. `reader` is the watch cache."""

    reader: Reader
    views: ViewCache
    pacer: Pacer
    lifetime_grace: timedelta
    stored_ends: Remembered[Any] = field(default_factory=lambda: Remembered(_STORED_ENDS_BYTES))
    """The dates that `reader.py` remembers."""
    survey: Survey = field(default_factory=Survey)

    def cached(self, prefix: str, predicate: Predicate | None = None) -> Sequence[Record]:
        """Returns the cached records under a key prefix. Raises Unavailable until the cache has been loaded."""
        if (records := self.reader.cached(prefix, predicate=predicate)) is None:
            raise Unavailable("the watch cache has not been loaded")
        return records
