"""Removes terminating quotas and bindings after their last user; see `admission.quota.write_rules.protection`.

The controller has no state, and reads only the watch cache. Quota admission has the last word on a
removal, and what fails is tried again in the next round.
"""

import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import Final

from admission.charged_kinds import CHARGED_KINDS
from apis.garden.storage_keys import split_object_key
from apis.garden.v1beta1.common import IN_USE, PROTECTED, is_protected
from apis.garden.v1beta1.quota import selector_of
from apis.garden.v1beta1.register import QUOTA, QUOTA_REQUEST
from apis.garden.v1beta1.secretbindings import BINDING_PLURALS
from apis.meta.errors import StatusError
from apis.meta.storage.record import Record
from apis.meta.user import UserInfo
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import WriteOptions
from quotaapi.apiserver.registry.rest import Rest
from quotaapi.controllers.controller import UNREADABLE, WriteRunner, job_group, repeat
from quotaapi.quotaserver.lookups import CacheReferenceIndex
from storage.interface import Reader

_log = logging.getLogger(__name__)

ROUND_SECONDS: Final = 1.0
USER: Final = UserInfo("system:quotaapi:protection", ("system:authenticated",))

_OPTIONS: Final = WriteOptions(field_manager="quotaapi")


class ProtectionController:
    """Removes the finalizer `IN_USE` from objects without users.

    `rests` maps plurals to stores that write with the leader's fencing token. `end_grant` expires a
    granted QuotaRequest, and handles its own errors.
    """

    def __init__(
        self,
        reader: Reader,
        rests: Mapping[str, Rest],
        run_write: WriteRunner,
        end_grant: Callable[[Record], Awaitable[None]],
    ) -> None:
        self._reader = reader
        self._references = CacheReferenceIndex(reader)
        self._rests = rests
        self._run_write = run_write
        self._end_grant = end_grant

    async def run(self) -> None:
        await repeat(self.round, ROUND_SECONDS, "look for terminating quotas and bindings")

    async def round(self) -> None:
        # All of this is read from one state of the cache. If that shows a quota as terminating, it shows
        # all the bindings and grants that the quota will ever have.
        unused = [
            partial(self._release, record.key, self._grants(record.key))
            for plural in (*BINDING_PLURALS.values(), QUOTA.plural)
            for record in self._reader.by_index(plural, PROTECTED, IN_USE)
            if not self._has_users(record)
        ]
        async with job_group() as jobs:
            for release in unused:
                await jobs.run(release)

    def _has_users(self, record: Record) -> bool:
        key = record.key
        plural, namespace, name = split_object_key(key)
        if plural == QUOTA.plural:
            selects = selector_of(record.object()) is not None
            return not selects and bool(self._references.bindings_of(namespace, name, 1))
        return any(self._references.users_of(key, charged, 1) for charged in CHARGED_KINDS)

    def _grants(self, key: str) -> Sequence[Record]:
        plural, namespace, name = split_object_key(key)
        if plural != QUOTA.plural:
            return ()
        return self._reader.by_index(QUOTA_REQUEST.plural, "grantedQuota", f"{namespace}/{name}")

    async def _release(self, key: str, grants: Sequence[Record]) -> None:
        for request in grants:
            await self._end_grant(request)
        plural, namespace, name = split_object_key(key)
        try:
            await self._run_write(
                self._rests[plural].patch(USER, namespace, name, _unprotected, _OPTIONS)
            )
        except StatusError as error:
            # Refusals by admission plugins are reported by `ControllerRefusals`.
            _log.debug("cannot remove %s yet: %s", key, error)
        except UNREADABLE as error:
            _log.warning("cannot remove %s: %s", key, error)


def _unprotected(obj: Object) -> Object:
    if is_protected(obj):
        metadata = obj["metadata"]
        metadata["finalizers"] = [name for name in metadata["finalizers"] if name != IN_USE]
    return obj
