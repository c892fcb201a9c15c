"""Implements get, list and watch. It compiles selectors for the storage reader, and translates storage errors."""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager

from apis.meta import errors
from apis.meta.storage.keys import resource_prefix
from apis.meta.storage.record import Record
from quotaapi.apiserver.registry import interpret, selection
from quotaapi.apiserver.registry.rest import ListQuery
from quotaapi.apiserver.registry.store_options import StoreOptions
from storage.interface import Event, ListOptions, Page, Predicate, Subscription


async def get(store: StoreOptions, namespace: str, name: str, resource_version: int | None) -> Record:
    key = store.key(namespace, name)
    record = await store.reader.get(key, resource_version=resource_version)
    if record is None:
        raise errors.not_found(store.resource, name)
    return record


async def list_page(store: StoreOptions, namespace: str, query: ListQuery) -> Page:
    """Returns a page of the objects that match the query. Storage errors are propagated without translation."""
    predicate = selection.predicate(query)
    key = selection.single_key(store.resource, namespace, query)
    if key is not None:
        return await _list_one(store, key, predicate)
    options = ListOptions(
        query.resource_version, query.match, query.limit, query.continue_token, predicate, query.fields.first_exact()
    )
    return await store.reader.list(_prefix(store, namespace), options)


async def _list_one(store: StoreOptions, key: str, predicate: Predicate | None) -> Page:
    """Serves a list request that can match only one object, by reading that object directly.

    The function first gets etcd's current resourceVersion, and then reads the object. The object might have
    changed in between, so the list gets either etcd's version or the object's, whichever is higher. This way,
    a watch that starts from the list's version neither misses nor repeats an event.
    """
    version = await store.reader.current_version()
    record = await store.reader.get(key, resource_version=version)
    if record is None:
        return Page((), version)
    version = max(version, record.resource_version)
    facts = selection.extract(store.resource)(key, record.object())
    return Page((record,) if predicate is None or predicate(facts) else (), version)


@asynccontextmanager
async def watch(store: StoreOptions, namespace: str, query: ListQuery, since: int) -> AsyncIterator[Subscription]:
    """Opens a watch subscription.

    Storage errors are raised as StatusError, both on opening and while reading events.
    """
    events = store.reader.watch(
        _prefix(store, namespace),
        since,
        selection.predicate(query),
        spec_changes_only=query.spec_changes_only,
        required_field=query.fields.first_exact(),
    )
    try:
        async with events as subscription:
            yield _Translated(subscription)
    except interpret.LOWER_ERRORS as error:
        raise interpret.read_error(error) from error


class _Translated:
    def __init__(self, subscription: Subscription) -> None:
        self._subscription = subscription

    async def next(self, timeout_seconds: float) -> Sequence[Event]:
        try:
            return await self._subscription.next(timeout_seconds)
        except interpret.LOWER_ERRORS as error:
            raise interpret.read_error(error) from error

    async def confirm_history(self) -> bool:
        return await self._subscription.confirm_history()

    @property
    def progress(self) -> int:
        return self._subscription.progress


def _prefix(store: StoreOptions, namespace: str) -> str:
    return resource_prefix(store.resource.group, store.resource.plural, namespace)
