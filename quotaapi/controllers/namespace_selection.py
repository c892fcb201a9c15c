"""Makes the selections of all namespaces follow labels and selectors; see `admission.quota.selection`.

A round compares each namespace's ledger with the cached labels, resolves those that differ, and then sets
the condition `Ready` of the quotas. What fails is tried again in the next round. The controller remembers
only which comparisons it need not repeat, so a new leader starts where the last one stopped.
"""

import asyncio
import logging
from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from admission.interface import FencingToken
from admission.quota.evaluator import QuotaEvaluator
from admission.quota.selection import MAX_QUOTAS, Selection, Selectors
from admission.quota.write_rules import readiness
from admission.quota.write_rules.change import Change
from admission.quota.write_rules.namespace_change import NamespaceChange, NamespaceRemoval
from apis.garden.storage_keys import (
    NAMESPACE_LEDGERS,
    namespace_of_ledger,
    resource_prefix,
    split_object_key,
)
from apis.garden.v1beta1.quota import NOT_READY, QUOTA, READY, SELECTOR_INDEX
from apis.garden.v1beta1.secretbindings import BINDING_PLURALS
from apis.meta.storage.record import Record
from apis.meta.values import Object
from quotaapi.apiserver.admission_sources.namespaces import NamespaceSource
from quotaapi.controllers.controller import FAILURES, UNREADABLE, WriteRunner, repeat
from quotaapi.quotaserver.namespace_resolver import SelectionResolver
from storage.interface import Reader

_log = logging.getLogger(__name__)

ROUND_SECONDS: Final = 0.5
CONCURRENT_NAMESPACES: Final = 32
"""About as many as fit into one transaction."""


class _Seen(NamedTuple):
    """Everything about a namespace that its comparison depends on, besides the selectors.

    `selection` is the body of its ledger, which is decoded only if something has changed.
    """

    namespace: Object | None
    selection: bytes | None
    is_used: bool


class NamespaceSelectionController:
    """Moves the sums of namespaces between quotas, and removes the ledgers of namespaces that are gone."""

    def __init__(
        self,
        reader: Reader,
        evaluator: QuotaEvaluator,
        resolver: SelectionResolver,
        namespaces: NamespaceSource,
        *,
        fencing_token: Callable[[], FencingToken],
        run_write: WriteRunner,
    ) -> None:
        self._reader = reader
        self._evaluator = evaluator
        self._resolver = resolver
        self._namespaces = namespaces
        self._fencing_token = fencing_token
        self._run_write = run_write
        self._selectors: Selectors | None = None
        self._is_settled = False
        self._right: dict[str, _Seen] = {}
        """The namespaces that were found to follow `_selectors`."""
        self._left_out: dict[str, Sequence[str]] = {}
        """By namespace, the keys of the quotas that select it beyond `MAX_QUOTAS`."""

    async def run(self) -> None:
        await repeat(self.round, ROUND_SECONDS, "apply the selectors of quotas")

    async def round(self) -> None:
        """Updates the selections, and then `Ready`. Raises StatusError, TransactionError and StorageError."""
        # In this order: the selectors are not older than the quotas, nor the ledgers than the selectors.
        waiting = self._reader.by_index(QUOTA.plural, SELECTOR_INDEX, NOT_READY)
        selectors = await self._resolver.selectors()
        if selectors is not self._selectors:
            self._selectors, self._is_settled = selectors, False
            self._right, self._left_out = {}, {}
        if self._is_settled and not selectors.quotas:
            return
        seen = self._look(selectors)
        if seen is None:
            return
        self._right = {name: each for name, each in self._right.items() if seen.get(name) == each}
        self._left_out = {
            name: keys for name, keys in self._left_out.items() if name in self._right
        }
        changed = [name for name in seen if name not in self._right]
        behind: set[str] = set()
        for start in range(0, len(changed), CONCURRENT_NAMESPACES):
            async with asyncio.TaskGroup() as tasks:
                for name in changed[start : start + CONCURRENT_NAMESPACES]:
                    tasks.create_task(self._follow(name, seen[name], selectors, behind))
        self._is_settled = len(self._right) == len(seen)
        await self._report(waiting, behind)

    def _look(self, selectors: Selectors) -> Mapping[str, _Seen] | None:
        """Returns all namespaces that exist, have a ledger or have a binding; None if a cache is behind."""
        version = selectors.marker.resource_version if selectors.marker is not None else 0
        records = self._reader.cached(NAMESPACE_LEDGERS, not_older_than=version)
        known = self._namespaces.known_namespaces()
        if records is None or known is None:
            return None
        selections = {namespace_of_ledger(record.key): record.body for record in records}
        used = {namespace_of_ledger(record.key) for record in records if record.header.count}
        for plural in BINDING_PLURALS.values():
            bindings = self._reader.cached(resource_prefix(plural)) or ()
            used.update(split_object_key(binding.key)[1] for binding in bindings)
        return {
            name: _Seen(known.get(name), selections.get(name), name in used)
            for name in {*known, *selections, *used}
        }

    async def _follow(self, name: str, seen: _Seen, selectors: Selectors, behind: set[str]) -> None:
        """Makes one namespace follow the selectors, or else adds the quotas that wait for it to `behind`."""
        namespace = seen.namespace
        waiting = {quota.key for quota in selectors.quotas} if namespace is None else set()
        try:
            stored = None if seen.selection is None else Selection.decode(name, seen.selection)
            if namespace is None and stored is not None and not seen.is_used:
                await self._write(removal := NamespaceRemoval(stored))
                if removal.applied:
                    return
            namespace = namespace or await self._namespaces.namespace(name)
            wanted = selectors.select(name, namespace, stored)
            if namespace is not None and wanted.excess:
                self._left_out[name] = [q.key for q in selectors.matching(namespace)[MAX_QUOTAS:]]
            if wanted == stored or (stored is None and not wanted.quotas):
                self._right[name] = seen
                return
            waiting = {q.key for q in {*wanted.quotas} ^ {*(stored.quotas if stored else ())}}
            change = NamespaceChange(await self._resolver.resolve(name))
            await self._write(change)
            if change.applied:
                return
        except (*FAILURES, *UNREADABLE) as error:
            if not behind:
                _log.warning("cannot update the quotas of namespace %s, retrying: %s", name, error)
        behind |= waiting

    async def _report(self, waiting: Sequence[Record], behind: set[str]) -> None:
        crowded: dict[str, list[str]] = {}
        for namespace, keys in self._left_out.items():
            for key in keys:
                crowded.setdefault(key, []).append(namespace)
        ready = self._reader.by_index(QUOTA.plural, SELECTOR_INDEX, READY) if crowded else ()
        for quota in (*waiting, *(each for each in ready if each.key in crowded)):
            if quota.key in crowded:
                state = readiness.too_many_quotas(crowded[quota.key])
            else:
                state = readiness.PROGRESSING if quota.key in behind else readiness.APPLIED
            if (change := readiness.ReadinessChange(quota, state)).is_needed:
                await self._write(change)

    async def _write(self, change: Change) -> None:
        token = self._fencing_token()
        await self._run_write(self._evaluator.admit_change(change, seen=None, fencing_token=token))
