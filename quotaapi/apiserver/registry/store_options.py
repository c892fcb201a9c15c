"""The dependencies of one resource's verbs, put together by the composition root.

The registry does not import what implements admission: it gets the chain as callables, and the final
admission as the Protocol in `admission.interface`.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from datetime import datetime
from weakref import WeakValueDictionary

from admission.attributes import Attributes, WriteAttributes
from admission.interface import FinalAdmission
from apis.meta.fieldmanager.apply import Applier
from apis.meta.fieldmanager.managed_fields_updater import ManagedFieldsUpdater
from apis.meta.resource import Resource
from apis.meta.storage.keys import object_key
from apis.meta.storage.record import Record
from apis.meta.storage.transactor import Transactor
from apis.meta.types.times import format_rfc3339
from quotaapi.apiserver.offload import ThreadOffload
from storage.interface import Reader

Mutate = Callable[[WriteAttributes], Awaitable[None]]
"""The mutating half of the chain: may change `attributes.obj` in place, raises StatusError."""

Validate = Callable[[Attributes], Awaitable[None]]
"""The validating half: changes nothing, raises StatusError."""

ATTEMPTS = 5
"""How often a write starts over because another replica has written its object first."""


@dataclass(frozen=True, slots=True)
class StoreOptions:
    """The dependencies of one kind's verbs. `managed_fields` and `applier` are derived from the kind."""

    resource: Resource
    reader: Reader
    transactor: Transactor
    mutate: Mutate
    validate: Validate
    final_admission: FinalAdmission
    clock: Callable[[], datetime]
    new_uid: Callable[[], str]
    random_suffix: Callable[[], str]
    offload: ThreadOffload
    for_controllers: bool = False
    retries: WeakValueDictionary[str, asyncio.Lock] = field(default_factory=WeakValueDictionary)
    """By key, the lock held by the write that is starting over (see `guaranteed_update`)."""
    managed_fields: ManagedFieldsUpdater = field(init=False)
    applier: Applier = field(init=False)

    def __post_init__(self) -> None:
        managed_fields = ManagedFieldsUpdater(self.resource)
        object.__setattr__(self, "managed_fields", managed_fields)
        object.__setattr__(self, "applier", Applier(self.resource, managed_fields))

    def timestamp(self) -> str:
        """Returns the time as objects state it: RFC 3339, in whole seconds."""
        return format_rfc3339(self.clock())

    def key(self, namespace: str, name: str) -> str:
        return object_key(self.resource.group, self.resource.plural, namespace, name)

    async def newest(self, key: str) -> Record | None:
        known = self.transactor.known(key)
        if known is None:
            known = (await self.transactor.newest((key,)))[key]
        return known.record

    async def is_current(self, key: str, record: Record | None) -> bool:
        """Asks etcd whether the record is still the stored one, before a refusal or a no-op relies on it."""
        return await self.transactor.confirm({key: record.mod_revision if record else 0})
