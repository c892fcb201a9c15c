"""Runs the real registry, quota admission, locks and watch cache on an in-memory etcd."""

import asyncio
from collections.abc import Mapping
from contextlib import AsyncExitStack

from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.register import BY_KIND, QUOTA_REQUEST
from apis.meta.encoding.codec import Decoded
from apis.meta.errors import StatusError, conflict
from apis.meta.storage.record import Record
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import DeleteOptions, WriteOptions
from tests.helpers.in_process.registry_rig import USER
from tests.helpers.in_process.stored_registry import a_registry

WRITE = WriteOptions()


class InMemoryServer:
    """An in-memory server with the same interface as `QuotaSimulator`.

    It runs its own event loop, so its methods are synchronous. Call `close` when you are done.
    """

    def __init__(self) -> None:
        self._loop = asyncio.new_event_loop()
        self._exits = AsyncExitStack()
        self._served, self._backend = self._loop.run_until_complete(self._exits.enter_async_context(a_registry()))

    def close(self) -> None:
        self._loop.run_until_complete(self._exits.aclose())
        self._loop.close()

    @property
    def records(self) -> Mapping[str, Record]:
        """All stored records at the newest revision, including internal ledgers."""
        page = self._loop.run_until_complete(self._backend.range(""))
        return {record.key: record for record in page.records}

    def get(self, key: str) -> Object:
        return self.records[key].object()

    def put(self, obj: Object) -> None:
        """Creates the object, or replaces it if it exists."""
        self._loop.run_until_complete(self._put(obj))

    def delete(self, kind: str, namespace: str, name: str) -> None:
        """Deletes an object. If it would stay terminating, raises a 409 Conflict instead, as the simulator does."""
        resource = BY_KIND[kind]
        for dry_run in (True, False):
            deletion = self._served[resource.plural].delete(USER, namespace, name, DeleteOptions(dry_run=dry_run))
            if not self._loop.run_until_complete(deletion).removed:
                raise conflict(resource, name)

    def put_together(self, objects: list[Object]) -> list[bool]:
        """Creates or replaces all objects concurrently, and returns whether each one was admitted."""

        async def all_of_them() -> list[bool]:
            outcomes = await asyncio.gather(*(self._put(obj) for obj in objects), return_exceptions=True)
            for outcome in outcomes:
                if outcome is not None and not isinstance(outcome, StatusError):
                    raise outcome
            return [outcome is None for outcome in outcomes]

        return self._loop.run_until_complete(all_of_them())

    async def _put(self, obj: Object) -> None:
        resource = BY_KIND[obj["kind"]]
        metadata = obj["metadata"]
        namespace = metadata.get("namespace", "")
        name = metadata["name"]
        rest = self._served[resource.plural]
        key = object_key(resource.plural, namespace, name)
        stored = (await self._backend.read([key]))[1][key].record
        if resource is QUOTA_REQUEST:
            await self._decide(obj, exists=stored is not None)
            return
        if stored is None:
            await rest.create(USER, namespace, Decoded(obj), WRITE)
            return
        version = str(stored.resource_version)
        versioned = obj | {"metadata": metadata | {"resourceVersion": version}}
        await rest.update(USER, namespace, name, Decoded(versioned), WRITE)

    async def _decide(self, request: Object, *, exists: bool) -> None:
        """Stores the status of a QuotaRequest, creating the request if needed.

        If the status is refused, a newly created request is deleted again.
        """
        rest = self._served[QUOTA_REQUEST.plural]
        metadata = request["metadata"]
        place = metadata["namespace"], metadata["name"]
        if not exists:
            await rest.create(USER, place[0], Decoded(dict(request)), WRITE)
        try:
            await rest.patch(
                USER, *place, lambda stored: {**stored, "status": request["status"]}, WRITE, subresource="approval"
            )
        except StatusError:
            if not exists:
                await rest.delete(USER, *place, DeleteOptions())
            raise
