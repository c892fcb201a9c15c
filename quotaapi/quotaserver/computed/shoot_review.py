"""Reviews a create or update of a shoot: its steps, up to the point where the shoot would be stored.

    create.decode, create.complete        for a new name: decoding, mutating admission, defaults, validation
    update.replacement, update.revised    the same for a name that exists
    store.validate                        validating admission
    ShootReviewer                         the quotas, in place of quota admission, which commits

A refusal by validating admission does not end the review: the quotas are judged all the same. But it is the refusal
that the write would get, so it is reported.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Final

from admission.attributes import Attributes, UpdateAttributes, WriteAttributes
from admission.interface import ObjectWrite
from admission.quota.write_rules.charged_change import Judgement
from admission.shoots.largest_group import ReviewedShoot, WorkerGroup
from admission.shoots.limit_ranges.limits import ShootBounds
from admission.shoots.reviewer import Reviewed, ShootReviewer, quota_figures
from apis.garden.v1beta1.shoot import EXPIRATION
from apis.garden.v1beta1.workers import workers_of
from apis.meta import errors
from apis.meta.encoding import codec
from apis.meta.encoding.codec import Decoded
from apis.meta.errors import StatusError
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import TransactionConflict
from apis.meta.user import UserInfo
from apis.meta.values import Object, valueclass
from quotaapi.apiserver.registry import create, update
from quotaapi.apiserver.registry.request_options import WriteOptions
from quotaapi.apiserver.registry.store_options import ATTEMPTS, StoreOptions
from storage.versioner import list_version

Bounds = Callable[[Attributes, Object], Awaitable[ShootBounds | None]]
"""Returns the ShootLimitRanges that apply to a shoot, like `LimitRanger.bounds`."""

_MAX_PRICED: Final = 10_000
"""The most worker groups that one review prices: a tenth of a second. Every candidate prices the whole shoot."""

_STEP: Final = 100
"""How many worker groups are priced before other tasks get to run: about a millisecond's work."""


@valueclass
class Question:
    """A shoot as the client sent it, and how it would be written. `size` is that of its JSON, in bytes."""

    user: UserInfo
    namespace: str
    shoot: Object
    size: int
    options: WriteOptions

    @property
    def name(self) -> str:
        """The shoot's name; empty if it is missing or malformed."""
        metadata = self.shoot.get("metadata")
        name = metadata.get("name") if isinstance(metadata, dict) else None
        return name if isinstance(name, str) else ""


class ShootReview:
    """Reviews shoots, with the store options of their kind."""

    def __init__(self, store: StoreOptions, reviewer: ShootReviewer, bounds: Bounds) -> None:
        self._store = store
        self._reviewer = reviewer
        self._bounds = bounds

    async def answer(self, question: Question) -> Object:
        """Returns the status of the QuotaReview.

        Raises StatusError if the write would fail without being refused (429, 5xx), and the transactor's errors.
        """
        store = self._store
        name = question.name
        key = store.key(question.namespace, name)
        for _ in range(ATTEMPTS):
            record = await store.newest(key) if name else None
            status = await self._review(question, key, record)
            if status is not None:
                return status
        raise errors.server_timeout(store.resource, "create", 1)

    async def _review(self, question: Question, key: str, record: Record | None) -> Object | None:
        """Reviews a write that replaces this record. Returns None if the record is outdated."""
        store = self._store
        try:
            attributes = await self._complete(question, record)
        except StatusError as invalid:
            revision, stored = await store.transactor.read((key,))
            if stored[key].mod_revision != (record.mod_revision if record else 0):
                return None
            return review_status(invalid, revision)
        refusal = await self._refusal(attributes)
        write = ObjectWrite(attributes, store.key(question.namespace, attributes.name), None)
        if isinstance(attributes, UpdateAttributes) and record is not None:
            write = update.admitted_write(attributes, record)
        try:
            reviewed = await self._reviewer.review(write)
        except TransactionConflict:
            return None
        status = review_status(refusal or reviewed.refusal, reviewed.revision)
        if expires := attributes.obj["metadata"].get("annotations", {}).get(EXPIRATION):
            status["expires"] = expires
        if reviewed.judgement is not None:
            status["quotas"] = quota_figures(reviewed.judgement)
            if write.attributes.obj is not None:
                status["workers"] = await self._workers(
                    question, attributes, reviewed, reviewed.judgement, refusal
                )
            warnings = [*attributes.warnings, *reviewed.judgement.warnings()]
            if status["allowed"] and warnings:
                status["warnings"] = list(dict.fromkeys(warnings))
        return status

    async def _workers(
        self,
        question: Question,
        attributes: WriteAttributes,
        reviewed: Reviewed,
        judgement: Judgement,
        refusal: StatusError | None,
    ) -> list[Object]:
        """Returns `status.workers`, given the refusal of validating admission if there is one."""
        obj = attributes.obj
        old = attributes.old
        given = enumerate(workers_of(question.shoot))
        shoot = ReviewedShoot(
            obj,
            old,
            refusal is None and reviewed.refusal is None,
            reviewed.change,
            reviewed.balances,
            judgement,
            await self._bounds(attributes, obj),
            {index for index, (_, worker) in given if worker.get("autoScalerMin") is None},
        )

        async def allows(other: Object) -> bool:
            return await self._refusal(replace(attributes, obj=other, warnings=[])) is None

        return await _largest_groups(shoot, allows if refusal else None)

    async def _complete(self, question: Question, record: Record | None) -> WriteAttributes:
        """Returns the shoot as it would be stored, except for managedFields. Raises StatusError if it is invalid."""
        store = self._store
        size = question.size
        options = question.options
        user = question.user
        namespace = question.namespace
        name = question.name
        given = await store.offload.run_if_large(size, codec.deep_copy, question.shoot)
        kind = {"apiVersion": store.resource.api_version, "kind": store.resource.kind}
        body = Decoded({**kind, **given}, size=size)
        if record is None:
            new = await store.offload.run_if_large(
                size, create.decode, store, user, namespace, body, options
            )
            untracked = replace(new.attributes, owners=None)
            created = await create.complete(store, replace(new, attributes=untracked))
            renamed = created.name != untracked.name
            if renamed and await store.newest(store.key(namespace, created.name)) is not None:
                raise errors.already_exists(store.resource, created.name)
            return created
        target = update.Target(user, namespace, name, options, size=size)
        build = await update.replacement(store, target, body)

        def of_newest(stored: Record) -> update.Desired:
            desired = build(stored)
            desired.obj["metadata"].setdefault("resourceVersion", str(stored.resource_version))
            return replace(desired, entries=[])

        try:
            attributes, _ = await update.revised(store, target, of_newest, record, store.mutate)
        except update.OutdatedError:
            raise errors.conflict(store.resource, name) from None
        return attributes

    async def _refusal(self, attributes: Attributes) -> StatusError | None:
        """Returns the refusal of validating admission, if there is one."""
        try:
            await self._store.validate(attributes)
        except StatusError as refusal:
            return refusal
        return None


def review_status(refusal: StatusError | None, revision: int) -> Object:
    """Returns the review's verdict. Raises the refusal if it is really a failure of the server or its storage."""
    version = str(list_version(revision))
    if refusal is None:
        return {"allowed": True, "resourceVersion": version}
    if refusal.code == 429 or refusal.code >= 500:
        raise refusal
    status: Object = {"allowed": False, "reason": refusal.message, "resourceVersion": version}
    if causes := (refusal.details or {}).get("causes"):
        status["causes"] = causes
    return status


async def _largest_groups(
    reviewed: ReviewedShoot,
    allows: Callable[[Object], Awaitable[bool]] | None,
) -> list[Object]:
    """Returns how large each worker group could be. If there are hundreds, the last ones are left out.

    `allows` tells whether validating admission accepts a shoot. It is None if the reviewed shoot is accepted, since
    then only the ShootLimitRanges can refuse another number of machines.
    """
    count = len(workers_of(reviewed.shoot))
    priced = 0
    found: list[Object] = []
    for index in range(count):
        group = WorkerGroup(reviewed, index)
        largest: int | None = None
        for admitted in group.largest():
            largest = admitted
            priced += count
            if priced > _MAX_PRICED:
                return found
            if priced % _STEP < count:
                await asyncio.sleep(0)
        answer: Object = {"name": group.name}
        if largest is not None and (
            group.is_allowed(largest) if allows is None else await allows(group.shoot_with(largest))
        ):
            answer["largestAutoScalerMax"] = largest
        found.append(answer)
    return found
