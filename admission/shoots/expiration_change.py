"""The base of the leader's changes to the expiration of a stored shoot."""

from abc import ABC, abstractmethod
from collections.abc import Mapping
from datetime import datetime
from typing import Final

from admission.quota.balances import Balances
from admission.quota.charged_kind import Read
from admission.quota.dependencies import RequiredKeys
from admission.quota.view_cache import ViewCache
from admission.shoots.budget_expiration import Annotations, annotations_of
from admission.shoots.kind import SHOOT_KIND
from apis.garden.storage_keys import split_object_key
from apis.garden.v1beta1.shoot import SHOOT
from apis.meta.fieldmanager.managed_fields_updater import ManagedFieldsUpdater
from apis.meta.storage.record import Record, encode_body
from apis.meta.storage.transaction import Snapshot
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object

MANAGER: Final = "quotaapi"
"""Owns the expirations that the leader sets, in managedFields."""

_MANAGED_FIELDS: Final = ManagedFieldsUpdater(SHOOT)


class ExpirationChange(ABC):
    """Changes the annotations of a shoot to what guarded records call for.

    It stores only what `propose` has returned, since validating admission has seen that. If the records
    call for something else by then, it stores nothing and is `outdated`.
    """

    goes_alone = False

    def __init__(self, record: Record, shoot: Object, views: ViewCache, now: datetime) -> None:
        self.key = record.key
        self.size_bytes = len(record.body)
        self.outdated = False
        self._record = record
        self._shoot = shoot
        _, self._namespace, _ = split_object_key(record.key)
        (self._binding,) = SHOOT_KIND.bindings(shoot)
        self._views = views
        self._now = now
        self._proposed = annotations_of(shoot)
        self._body: bytes | None = None

    @abstractmethod
    def required_keys(self, known: Mapping[str, Snapshot], /) -> RequiredKeys:
        """Returns the keys that `_annotations` reads, as far as `known` tells."""

    @abstractmethod
    def _annotations(self, read: Read) -> Annotations:
        """Returns all annotations that the shoot should have."""

    def propose(self, known: Mapping[str, Snapshot]) -> Object | None:
        """Returns the changed shoot, or None if it stays as it is."""
        old = self._shoot
        self._proposed = self._annotations(lambda key: known[key].record)
        if self._proposed == annotations_of(old):
            return None
        new = {**old, "metadata": {**old["metadata"], "annotations": dict(self._proposed)}}
        if not self._proposed:
            del new["metadata"]["annotations"]
        timestamp = format_rfc3339(self._now)
        if entries := _MANAGED_FIELDS.updated(new, old, manager=MANAGER, timestamp=timestamp):
            new["metadata"]["managedFields"] = entries
        self._body = encode_body(new)
        return new

    def apply(self, balances: Balances, *, enter: bool) -> None:
        balances.read(self.key)
        self.outdated = self._annotations(balances.read) != self._proposed
        if enter and self._body is not None and not self.outdated:
            balances.put(self.key, self._body, self._record.header)
