"""Determines which quotas select a namespace, by matching their selectors against its labels.

The resulting list of quotas is called the namespace's *selection*. It is stored in the namespace's ledger.
"""

from collections.abc import Sequence
from dataclasses import replace

from admission.quota.model.selection import Resolution, Selection, Selectors
from admission.quota.model.view_cache import ViewCache
from apis.garden.storage_keys import SELECTORS, namespace_ledger_key, resource_prefix
from apis.garden.v1beta1.quotas.quota import QUOTA, SELECTOR_INDEX
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Unavailable
from apis.meta.storage.transactor import Transactor
from quotaapi.apiserver.admission_sources.namespaces import NamespaceSource
from quotaapi.quotaserver.scan_cache import ScanCache
from storage.interface import Facts, ListOptions, Reader, StorageError


class SelectionResolver:
    """Finds the quotas that select a namespace. Its methods raise StatusError and Unavailable.

    It implements `admission.quota.dependencies.NamespaceResolver`.
    """

    def __init__(
        self,
        reader: Reader,
        transactor: Transactor,
        namespaces: NamespaceSource,
        views: ViewCache,
        scans: ScanCache,
        billing_labels: Sequence[str] = (),
    ) -> None:
        self._reader = reader
        self._transactor = transactor
        self._namespaces = namespaces
        self._views = views
        self.scans = scans
        self._billing_labels = billing_labels
        self._selectors = Selectors(None, (), billing_labels)

    async def for_write(self, namespace: str, *, creates: bool, again: bool) -> Resolution | None:
        stored = await self._stored(namespace)
        if stored is None:
            return await self._resolve(namespace, None)
        if not (again or (creates and await self._is_replaced(stored))):
            return None
        resolution = await self._resolve(namespace, stored)
        if resolution.selection.uid not in ("", stored.uid):
            return resolution
        # The ledger is up to date, but it may be deleted along with its last object before this request is
        # decided.
        return replace(resolution, replaces=None)

    async def resolve(self, namespace: str) -> Resolution:
        """Determines which quotas should currently select a namespace."""
        return await self._resolve(namespace, await self._stored(namespace))

    async def expected(self, namespace: str) -> Selection:
        """Returns the quotas that would apply to the first object in a namespace.

        It uses the namespace's cached labels, so it also works for a namespace that has no ledger yet.
        """
        selectors = await self.selectors()
        found = await self._namespaces.namespace(namespace) if selectors.quotas else None
        return selectors.select(namespace, found, None)

    async def selectors(self) -> Selectors:
        """Returns the newest quota selectors that this replica knows.

        The quotas are only listed again after a change.
        """
        marker = (await self._transactor.newest((SELECTORS,)))[SELECTORS].record
        if marker != self._selectors.marker:
            version = marker.resource_version if marker is not None else None
            options = ListOptions(version, predicate=_has_selector)
            quotas = await self._list(resource_prefix(QUOTA.plural), options)
            if marker != self._selectors.marker:  # Another request may have waited for the same list.
                self._selectors = Selectors(marker, self.scans.selectors(quotas), self._billing_labels)
        return self._selectors

    async def _stored(self, namespace: str) -> Selection | None:
        key = namespace_ledger_key(namespace)
        record = (await self._transactor.newest((key,)))[key].record
        return None if record is None else self._views.selection(record)

    async def _is_replaced(self, stored: Selection) -> bool:
        """Reports whether a namespace seems to have been recreated since its list of quotas was stored.

        It compares the uid in `stored` with the uid of the cached namespace.
        """
        cached = await self._namespaces.namespace(stored.namespace)
        return cached is not None and cached["metadata"].get("uid", "") not in ("", stored.uid)

    async def _resolve(self, name: str, stored: Selection | None) -> Resolution:
        selectors = await self.selectors()
        source = self._namespaces
        look_up = source.live_namespace if selectors.quotas else source.namespace
        namespace = await look_up(name)
        selection = selectors.select(name, namespace, stored)
        return Resolution(selection, stored, selectors.marker, live_namespace=namespace if selectors.quotas else None)

    async def _list(self, prefix: str, options: ListOptions) -> Sequence[Record]:
        try:
            return (await self._reader.list(prefix, options)).records
        except StorageError as error:
            raise Unavailable(f"cannot list {prefix}: {error}") from error


def _has_selector(facts: Facts) -> bool:
    return bool(facts.indexes.get(SELECTOR_INDEX))
