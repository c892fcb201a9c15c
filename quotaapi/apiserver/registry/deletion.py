"""Deletes a single object or a collection of objects."""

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
from apis.meta.request_cost import TICKET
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
"""The maximum number of warnings to keep while deleting a collection. A response can't carry this many anyway."""

AT_ONCE = 32
"""How many objects of a collection are deleted concurrently, which lets them share etcd transactions."""


async def delete(
    store: StoreOptions, user: UserInfo, namespace: str, name: str, options: DeleteOptions, *, listed_uid: str = ""
) -> Written:
    """Deletes an object, or marks it as terminating if it has finalizers.

    If the object changes before the deletion is stored, admission runs again. If the request would be refused
    or would change nothing, etcd is first asked to confirm that the cached object is up to date.

    When a collection is deleted, `listed_uid` is the uid that the object had in the list. If the object now
    has a different uid, it is treated as not found.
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
                written = await _commit(store, newest, attributes if same else await removal(newest), options)
            return None if written is None else written.warned(attributes.warnings, attributes.effect_digests)

        return commit

    written = await guaranteed_update(store, namespace, name, admit)
    if written is None:
        raise errors.not_found(resource, name)
    return written


def _removal(resource: Resource, user: UserInfo, old: Object, options: DeleteOptions) -> DeleteAttributes:
    metadata = old["metadata"]
    return DeleteAttributes(
        resource, metadata.get("namespace", ""), metadata["name"], user, old, dry_run=options.dry_run, options=options
    )


async def _commit(
    store: StoreOptions, record: Record, attributes: DeleteAttributes, options: DeleteOptions
) -> Written | None:
    """Removes the object, or marks it as terminating if it has finalizers or is still in use.

    An object such as a quota is in use while other objects refer to it. Only the final admission, the step
    that stores the change, can tell whether that is so. This function therefore first tries the deletion as
    if the object were unused. If that is refused, it marks the object as terminating, with a finalizer that
    says that it is in use.

    Returns None if `record` is no longer the latest version of the object.
    """
    finalizers = finalizers_after(attributes.old["metadata"].get("finalizers", ()), options.propagation)
    if options.release_finalizer:
        finalizers = [finalizer for finalizer in finalizers if finalizer != store.resource.released_finalizer]
    protection = store.resource.in_use_finalizer
    other_finalizers = [finalizer for finalizer in finalizers if finalizer != protection]
    try:
        return await _store(store, record, attributes, other_finalizers)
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


def _check_preconditions(store: StoreOptions, name: str, options: DeleteOptions, record: Record, old: Object) -> None:
    for field, wanted, found in (
        ("uid", options.uid, old["metadata"]["uid"]),
        ("resourceVersion", options.resource_version, str(record.resource_version)),
    ):
        if wanted is not None and wanted != found:
            raise errors.precondition_failed(store.resource, name, field=field, wanted=wanted, found=found)
    if options.condition is not None and not options.condition(old):
        raise errors.conflict(store.resource, name)


def _terminating(store: StoreOptions, old: Object, finalizers: list[str]) -> Object | None:
    """Returns a copy of `old` that is marked as terminating and has the given finalizers.

    If the copy would be identical, returns `old` itself. If there are no finalizers, returns None, which
    means that the object should be removed immediately.
    """
    if not finalizers:
        return None
    new: Object = codec.deep_copy(old)
    new["metadata"]["finalizers"] = finalizers
    mark_terminating(new, store.clock())
    return old if json_equal(new, old) else new


def finalizers_after(finalizers: Sequence[str], propagation: str) -> list[str]:
    """Returns the finalizers that an object should have after a delete request.

    The garbage collector has two finalizers, `orphan` and `foregroundDeletion`. The `propagation` policy
    determines which of them the object gets:

    * `Orphan`: only `orphan`.
    * `Foreground`: only `foregroundDeletion`.
    * `Background`: neither.

    Without a policy, the finalizers are unchanged.
    """
    wanted = {"Orphan": "orphan", "Foreground": "foregroundDeletion"}.get(propagation)
    if not propagation or (wanted in finalizers and len(PROPAGATION_FINALIZERS.intersection(finalizers)) == 1):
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
    store: StoreOptions, user: UserInfo, namespace: str, query: ListQuery, options: DeleteOptions
) -> DeletedPage:
    """Deletes the selected objects, one page at a time. This isn't atomic, and stops at the first error.

    If the client sets `limit`, at most that many objects are deleted, and the response includes a continue
    token.
    """
    deleted: list[Record] = []
    warnings: list[str] = []
    page_query = query
    if not query.limit:
        # Once a limit is set, a resourceVersion without a resourceVersionMatch would mean exactly that
        # version.
        match = query.match or ("NotOlderThan" if query.resource_version else "")
        page_query = replace(query, limit=PAGE_SIZE, match=match)
    version = 0
    while True:
        page = await reading.list_page(store, namespace, page_query)
        version = version or page.resource_version
        async for some in in_parts(page.records, max_records=AT_ONCE):
            await _pace(some)
            with WarningsOnFailure(warnings):
                deleted += await _delete_all(store, user, some, options, warnings)
        if query.limit or not page.continue_token:
            return DeletedPage(deleted, version, page.continue_token, page.remaining, warnings=tuple(warnings))
        page_query = replace(page_query, continue_token=page.continue_token, resource_version=None, match="")


async def _pace(records: Sequence[Record]) -> None:
    """Waits until the user's write rate allows deleting `records`."""
    ticket = TICKET.get()
    ticket.charge(lambda: sum(len(record.body) for record in records))
    await ticket.pace()


async def _delete_all(
    store: StoreOptions, user: UserInfo, records: Sequence[Record], options: DeleteOptions, warnings: list[str]
) -> list[Record]:
    """Deletes the objects concurrently, and returns the records that were deleted.

    The warnings from the deletions are added to `warnings`.

    If one deletion fails, this still waits for all the others before it raises the error.
    """
    outcomes = await asyncio.gather(
        *(_delete_listed(store, user, record, options) for record in records), return_exceptions=True
    )
    new = (text for outcome in outcomes if isinstance(outcome, Written) for text in outcome.warnings)
    warnings[:] = list(dict.fromkeys((*warnings, *new)))[:MAX_WARNINGS]
    for outcome in outcomes:
        if isinstance(outcome, BaseException):
            raise outcome
    return [record for record, done in zip(records, outcomes, strict=True) if done is not None]


async def _delete_listed(store: StoreOptions, user: UserInfo, record: Record, options: DeleteOptions) -> Written | None:
    """Deletes an object that was returned by a list. Returns None if it is already gone.

    A newer object with the same name is left alone.
    """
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
