"""Deletes one object, or the objects of a collection."""

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime

from admission.attributes import DeleteAttributes
from admission.interface import InUseError, ObjectWrite
from apis.meta import errors
from apis.meta.encoding import codec
from apis.meta.encoding.codec import json_equal
from apis.meta.errors import StatusError
from apis.meta.resource import Resource
from apis.meta.storage.record import Record
from apis.meta.types.times import format_rfc3339
from apis.meta.user import UserInfo
from apis.meta.values import Object
from quotaapi.apiserver.offload import in_parts
from quotaapi.apiserver.registry import interpret, reading, update
from quotaapi.apiserver.registry.guaranteed_update import Commit, RunPlugins, guaranteed_update
from quotaapi.apiserver.registry.metadata import PROPAGATION_FINALIZERS
from quotaapi.apiserver.registry.request_options import DeleteOptions, WarningsOnFailure, Written
from quotaapi.apiserver.registry.rest import DeletedPage, ListQuery
from quotaapi.apiserver.registry.store_options import StoreOptions

PAGE_SIZE = 500
"""How many objects of a collection are read at a time."""

MAX_WARNINGS = 500
"""The most warnings that are kept while a collection is deleted: more than a response has room for."""

AT_ONCE = 32
"""How many objects of a collection are deleted concurrently, so that they share transactions."""


async def delete(
    store: StoreOptions,
    user: UserInfo,
    namespace: str,
    name: str,
    options: DeleteOptions,
    *,
    listed_uid: str = "",
) -> Written:
    """Deletes an object, or marks it as terminating if finalizers keep it.

    As for an update, refusals and no-ops are confirmed with etcd, and a changed object is admitted again. If
    `listed_uid` is given, an object with another uid counts as not found.
    """
    resource = store.resource

    async def removal(record: Record) -> DeleteAttributes:
        old = record.object()
        if listed_uid and old["metadata"]["uid"] != listed_uid:
            raise errors.not_found(resource, name)
        _check_preconditions(store, name, options, record, old)
        return _removal(resource, user, old, options)

    async def admit(record: Record, run: RunPlugins) -> Commit[Written]:
        attributes = await removal(record)
        with WarningsOnFailure(attributes.warnings):
            await run(store.validate, attributes)

        async def commit(newest: Record) -> Written | None:
            same = newest.mod_revision == record.mod_revision
            with WarningsOnFailure(attributes.warnings):
                written = await _commit(
                    store, newest, attributes if same else await removal(newest), options
                )
            return None if written is None else written.warned(attributes.warnings)

        return commit

    written = await guaranteed_update(store, namespace, name, admit)
    if written is None:
        raise errors.not_found(resource, name)
    return written


def _removal(
    resource: Resource, user: UserInfo, old: Object, options: DeleteOptions
) -> DeleteAttributes:
    metadata = old["metadata"]
    return DeleteAttributes(
        resource,
        metadata.get("namespace", ""),
        metadata["name"],
        user,
        old,
        dry_run=options.dry_run,
        options=options,
    )


async def _commit(
    store: StoreOptions, record: Record, attributes: DeleteAttributes, options: DeleteOptions
) -> Written | None:
    """Removes the object, or stores it as terminating. Returns None if the record was outdated.

    Only the final admission can tell whether the object is in use; see `admission.quota.write_rules.protection`.
    """
    finalizers = finalizers_after(
        attributes.old["metadata"].get("finalizers", ()), options.propagation
    )
    if options.release_finalizer:
        finalizers = [f for f in finalizers if f != store.resource.released_finalizer]
    protection = store.resource.in_use_finalizer
    try:
        return await _store(store, record, attributes, [f for f in finalizers if f != protection])
    except InUseError as in_use:
        attributes.warnings.append(in_use.warning)
    return await _store(store, record, attributes, list(dict.fromkeys((*finalizers, protection))))


async def _store(
    store: StoreOptions, record: Record, attributes: DeleteAttributes, finalizers: list[str]
) -> Written | None:
    key = record.key
    size = len(record.body)
    new = await store.offload.run_if_large(size, _terminating, store, attributes.old, finalizers)
    if new is None:
        await store.final_admission.admit(ObjectWrite(attributes, key, record))
        return Written(record.body, record.resource_version, record.header, removed=True)
    if new is attributes.old:
        return Written.of(record) if await store.is_current(key, record) else None
    kept = ObjectWrite(attributes.as_update(new), key, record)
    return update.updated(new, record, await store.final_admission.admit(kept))


def _check_preconditions(
    store: StoreOptions, name: str, options: DeleteOptions, record: Record, old: Object
) -> None:
    for field, wanted, found in (
        ("uid", options.uid, old["metadata"]["uid"]),
        ("resourceVersion", options.resource_version, str(record.resource_version)),
    ):
        if wanted is not None and wanted != found:
            raise errors.precondition_failed(
                store.resource, name, field=field, wanted=wanted, found=found
            )
    if options.condition is not None and not options.condition(old):
        raise errors.conflict(store.resource, name)


def _terminating(store: StoreOptions, old: Object, finalizers: list[str]) -> Object | None:
    """Returns the object marked as terminating, or `old` itself if that changes nothing.

    Returns None if no finalizer is left, so that the object is removed at once.
    """
    if not finalizers:
        return None
    new: Object = codec.deep_copy(old)
    new["metadata"]["finalizers"] = finalizers
    mark_terminating(new, store.clock())
    return old if json_equal(new, old) else new


def finalizers_after(finalizers: Sequence[str], propagation: str) -> list[str]:
    """Returns the finalizers after a delete. A propagation policy replaces those of the garbage collector."""
    wanted = {"Orphan": "orphan", "Foreground": "foregroundDeletion"}.get(propagation)
    if not propagation or (
        wanted in finalizers and len(PROPAGATION_FINALIZERS.intersection(finalizers)) == 1
    ):
        return list(finalizers)
    others = [name for name in finalizers if name not in PROPAGATION_FINALIZERS]
    return [*others, wanted] if wanted else others


def mark_terminating(obj: Object, now: datetime) -> None:
    """Marks an object as terminating. If it already is, it keeps its deletionTimestamp and generation."""
    metadata = obj["metadata"]
    if "deletionTimestamp" not in metadata:
        metadata["deletionTimestamp"] = format_rfc3339(now)
        metadata["generation"] = metadata.get("generation", 0) + 1
    metadata["deletionGracePeriodSeconds"] = 0


async def delete_collection(
    store: StoreOptions,
    user: UserInfo,
    namespace: str,
    query: ListQuery,
    options: DeleteOptions,
) -> DeletedPage:
    """Deletes the selected objects, page by page. This is not atomic: the first error ends it.

    A client's `limit` bounds how many objects this request deletes; the response then has a continue token.
    """
    deleted: list[Record] = []
    warnings: list[str] = []
    page_query = query
    if not query.limit:
        # With a limit, a version without a match means exactly that version.
        match = query.match or ("NotOlderThan" if query.resource_version else "")
        page_query = replace(query, limit=PAGE_SIZE, match=match)
    version = 0
    while True:
        page = await reading.list_page(store, namespace, page_query)
        version = version or page.resource_version
        async for some in in_parts(page.records, max_records=AT_ONCE):
            with WarningsOnFailure(warnings):
                deleted += await _delete_all(store, user, some, options, warnings)
        if query.limit or not page.continue_token:
            return DeletedPage(
                deleted, version, page.continue_token, page.remaining, warnings=tuple(warnings)
            )
        page_query = replace(
            page_query, continue_token=page.continue_token, resource_version=None, match=""
        )


async def _delete_all(
    store: StoreOptions,
    user: UserInfo,
    records: Sequence[Record],
    options: DeleteOptions,
    warnings: list[str],
) -> list[Record]:
    """Returns the records that it deleted, and adds to `warnings`. Waits for every deletion, even if one fails."""
    outcomes = await asyncio.gather(
        *(_delete_listed(store, user, record, options) for record in records),
        return_exceptions=True,
    )
    new = (text for each in outcomes if isinstance(each, Written) for text in each.warnings)
    warnings[:] = list(dict.fromkeys((*warnings, *new)))[:MAX_WARNINGS]
    for outcome in outcomes:
        if isinstance(outcome, BaseException):
            raise outcome
    return [record for record, done in zip(records, outcomes, strict=True) if done is not None]


async def _delete_listed(
    store: StoreOptions, user: UserInfo, record: Record, options: DeleteOptions
) -> Written | None:
    """Deletes a listed object. Returns None if it is already gone; a newer one of that name is left alone."""
    obj = record.object()
    metadata = obj["metadata"]
    name = metadata["name"]
    namespace = metadata.get("namespace", "")
    try:
        return await delete(store, user, namespace, name, options, listed_uid=metadata["uid"])
    except StatusError as error:
        if error.reason != "NotFound":
            raise
        return None
    except interpret.LOWER_ERRORS as error:
        raise interpret.write_error(error, store.resource, "delete", name) from error
