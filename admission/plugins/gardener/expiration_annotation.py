"""Sets and checks the annotation that says when a shoot expires and is deleted.

The shoot's quotas limit that time in two ways. They can set a maximum lifetime, and a spent budget can make
the shoot expire early.
"""

from collections.abc import Callable, Sequence
from datetime import datetime

from admission.attributes import CreateAttributes, UpdateAttributes, WriteAttributes
from admission.cluster_lookups import Rights
from admission.plugins.lookups import SHOOTS, Lifetimes
from admission.quota.model.views import QuotaLifetime
from admission.shoots.budget_expiration import annotations_of
from admission.shoots.lifetimes import (
    LIFETIMES,
    ExceededLifetime,
    ExpirationDecision,
    on_create,
    on_terminating_update,
    on_update,
    with_deadlines,
)
from apis.garden.v1beta1.gardener.shoot import CREATION_TIME, EXPIRATION, binding_of
from apis.group import GROUP
from apis.meta.field_errors import FieldError
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import is_terminating
from apis.meta.values import Object


class ExpirationAnnotation:
    """Sets and checks a shoot's expiration annotation, by the rules in `admission.shoots.lifetimes`.

    A quota limits how late project members may set the expiration. A later expiration is only accepted from a
    user who may `update` that quota.
    """

    def __init__(self, lifetimes: Lifetimes, rights: Rights, clock: Callable[[], datetime]) -> None:
        self._lifetimes = lifetimes
        self._rights = rights
        self._clock = clock

    async def admit(self, attributes: WriteAttributes) -> None:
        if attributes.resource.plural != SHOOTS or attributes.subresource:
            return
        if isinstance(attributes, CreateAttributes):
            verdict = await self._on_create(attributes)
        elif is_terminating(attributes.old):
            after = annotations_of(attributes.obj)
            before = annotations_of(attributes.old)
            verdict = on_terminating_update(after, before)
        else:
            verdict = await self._on_update(attributes)
        faults = verdict.errors or await self._unsponsored(attributes, verdict.beyond)
        if faults:
            raise attributes.invalid(*faults)
        if verdict.annotations:
            # Build a new dict, because in an update the annotations may be shared with the old object.
            obj = attributes.obj
            obj["metadata"]["annotations"] = {**annotations_of(obj), **verdict.annotations}
        await self._keep_deadlines(attributes)

    async def _keep_deadlines(self, attributes: WriteAttributes) -> None:
        """Preserves a shoot's budget deadlines, which are stored in annotations.

        Only a user who may update the quota can postpone its deadline.
        """
        given = annotations_of(attributes.obj)
        metadata = attributes.obj["metadata"]
        stored = annotations_of(attributes.old) if isinstance(attributes, UpdateAttributes) else {}
        annotations, postponed = with_deadlines(given, stored)
        if faults := await self._unsponsored(attributes, postponed):
            raise attributes.invalid(*faults)
        if annotations == given:
            return
        metadata["annotations"] = annotations
        if not annotations:
            del metadata["annotations"]

    async def _on_create(self, attributes: CreateAttributes) -> ExpirationDecision:
        obj = attributes.obj
        lifetimes = await self._lifetimes_of(obj, attributes.namespace)
        # Quota admission checks that these lifetimes are unchanged when the shoot is stored.
        attributes.relied_on[LIFETIMES] = tuple(lifetimes)
        return on_create(annotations_of(obj), created=self._created(obj), lifetimes=lifetimes)

    async def _on_update(self, attributes: UpdateAttributes) -> ExpirationDecision:
        old = attributes.old
        after = annotations_of(attributes.obj)
        before = annotations_of(old)
        if all(after.get(name) == before.get(name) for name in (EXPIRATION, CREATION_TIME)):
            return ExpirationDecision()
        # The binding reference is immutable, so it is taken from the stored shoot.
        lifetimes = await self._lifetimes_of(old, attributes.namespace)
        attributes.relied_on[LIFETIMES] = tuple(lifetimes)
        return on_update(after, before, created=self._created(old), lifetimes=lifetimes)

    async def _unsponsored(
        self, attributes: WriteAttributes, exceeded: Sequence[ExceededLifetime]
    ) -> tuple[FieldError, ...]:
        for beyond in exceeded:
            if not await self._rights.may(attributes.user, "update", GROUP, "quotas", *beyond.quota):
                return (beyond.refusal,)
        return ()

    async def _lifetimes_of(self, shoot: Object, namespace: str) -> Sequence[QuotaLifetime]:
        """Returns the lifetimes that a shoot's quotas allow.

        The result is empty if the shoot refers to no binding. Validation refuses such a shoot later.
        """
        kind, name = binding_of(shoot)
        if not name:
            return ()
        return await self._lifetimes.lifetimes_of(namespace, kind, name)

    def _created(self, obj: Object) -> datetime:
        """Returns the creation time that the registry has set."""
        stamped = obj["metadata"].get("creationTimestamp")
        return parse_rfc3339(stamped) if stamped else self._clock()
