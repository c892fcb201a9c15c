"""Releases the claims whose Meter or Shoot is gone, and removes such a Shoot from the status of Meters.

Every round compares what claims name with what exists. So it also finds what a former leader has left,
and what a meter has written because it had not yet seen the deletion. A round in which nothing is gone
takes time in proportion to the owners, not to their claims.

A Meter can be created again, and its claims are then in use again. So a claim is released only in the
version that it had before etcd confirmed that its owner was absent.
"""

import logging
from collections.abc import Mapping
from functools import partial
from typing import Final

from apis.garden.storage_keys import split_object_key
from apis.garden.v1beta1.claim_owners import METER_FINALIZER, OWNER_INDEX, Owner
from apis.garden.v1beta1.meter_status import clusters_of, shoot_of_cluster
from apis.garden.v1beta1.register import METER, QUOTA_CLAIM
from apis.meta import metrics
from apis.meta.errors import StatusError
from apis.meta.storage.record import Record
from apis.meta.user import UserInfo
from apis.meta.values import Object
from quotaapi.apiserver.offload import in_parts
from quotaapi.apiserver.registry.request_options import DeleteOptions, WriteOptions
from quotaapi.apiserver.registry.rest import Rest
from quotaapi.controllers.controller import UNREADABLE, JobGroup, WriteRunner, job_group, repeat
from storage.interface import Reader

_log = logging.getLogger(__name__)

ROUND_SECONDS: Final = 1.0
USER: Final = UserInfo("system:quotaapi:claim-release", ("system:authenticated",))

_CONCURRENT_CLAIMS: Final = 64
"""Claims that are written at the same time: about one transaction."""

_OPTIONS: Final = WriteOptions(field_manager="quotaapi")

_CLAIMS_RELEASED = metrics.counter(
    "quotaapi_claims_released_total", "QuotaClaims deleted because their Meter or Shoot is gone."
)


class ClaimReleaseController:
    """Releases claims. `rests` maps plurals to stores that write with the leader's fencing token."""

    def __init__(self, reader: Reader, rests: Mapping[str, Rest], run_write: WriteRunner) -> None:
        self._reader = reader
        self._claims = rests[QUOTA_CLAIM.plural]
        self._meters = rests[METER.plural]
        self._run_write = run_write
        # The revision at which each owner was last found, so that it is decoded only if it changes.
        self._found: dict[Owner, int] = {}

    async def run(self) -> None:
        await repeat(self.round, ROUND_SECONDS, "look for claims whose Meter or Shoot is gone")

    async def round(self) -> None:
        owners = {
            Owner.parse(value)
            for kind in (QUOTA_CLAIM, METER)
            for value in self._reader.index_values(kind.plural, OWNER_INDEX)
        }
        self._found = {owner: self._found[owner] for owner in owners & self._found.keys()}
        async with job_group() as jobs:
            for owner in owners:
                if not self._is(owner, await self._reader.get(owner.key, resource_version=0)):
                    await self._clean_up(owner, jobs)

    def _is(self, owner: Owner, record: Record | None) -> bool:
        if record is None:
            return False
        is_known = not owner.uid or self._found.get(owner) == record.mod_revision
        if not is_known and record.object()["metadata"]["uid"] != owner.uid:
            return False
        self._found[owner] = record.mod_revision
        return True

    async def _clean_up(self, owner: Owner, jobs: JobGroup) -> None:
        claims = self._reader.by_index(QUOTA_CLAIM.plural, OWNER_INDEX, str(owner))
        meters = self._reader.by_index(METER.plural, OWNER_INDEX, str(owner))
        if self._is(owner, await self._reader.get(owner.key)):
            return
        async for some in in_parts(claims, max_records=_CONCURRENT_CLAIMS):
            await jobs.run(*(partial(self._release, claim) for claim in some))
        for meter in meters:
            await jobs.run(partial(self._remove_entries, meter, owner))

    async def _release(self, claim: Record) -> None:
        """Deletes a claim, and then removes its finalizer. In the other order, a crash would lose track of it."""
        _, namespace, name = split_object_key(claim.key)
        unchanged = DeleteOptions(resource_version=str(claim.resource_version))
        try:
            deleted = await self._run_write(self._claims.delete(USER, namespace, name, unchanged))
            if not deleted.removed:
                release = partial(_without_finalizer, deleted.resource_version)
                await self._run_write(self._claims.patch(USER, namespace, name, release, _OPTIONS))
        except (StatusError, *UNREADABLE) as error:
            _log_failure(claim, error)
        else:
            _CLAIMS_RELEASED.inc()

    async def _remove_entries(self, meter: Record, shoot: Owner) -> None:
        name, remove = split_object_key(meter.key)[2], partial(_without_cluster, shoot)
        try:
            await self._run_write(
                self._meters.patch(USER, "", name, remove, _OPTIONS, subresource="status")
            )
        except (StatusError, *UNREADABLE) as error:
            _log_failure(meter, error)


def _without_finalizer(resource_version: int, claim: Object) -> Object:
    metadata = claim["metadata"]
    metadata["resourceVersion"] = str(resource_version)
    metadata["finalizers"] = [f for f in metadata.get("finalizers", ()) if f != METER_FINALIZER]
    return claim


def _without_cluster(shoot: Owner, meter: Object) -> Object:
    kept = [each for each in clusters_of(meter) if shoot_of_cluster(each) != shoot]
    meter["status"]["clusters"] = kept
    return meter


def _log_failure(record: Record, error: Exception) -> None:
    # A StatusError is a lost race, an outage, or a refusal that `ControllerRefusals` reports.
    level = logging.DEBUG if isinstance(error, StatusError) else logging.WARNING
    _log.log(level, "cannot release %s yet: %s", record.key, error)
