"""The dependencies of a `Store`, which implements the API verbs for one resource.

The `composition` package assembles them.

Admission is one of these dependencies, so that this package doesn't have to import its implementation.
`mutate` and `validate` run the admission plugins. `final_admission` then checks the quotas and
stores the object.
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
"""Runs the mutating admission plugins. It may modify `attributes.obj` in place, and raises StatusError to refuse."""

Validate = Callable[[Attributes], Awaitable[None]]
"""Runs the validating admission plugins. It modifies nothing, and raises StatusError to refuse."""

ATTEMPTS = 5
"""The maximum number of attempts for a request that keeps conflicting with changes made by other replicas."""


@dataclass(frozen=True, slots=True)
class StoreOptions:
    """The dependencies of one kind's `Store`. `managed_fields` and `applier` are derived from `resource`."""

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
    """A lock for each storage key, so that requests for the same object retry one at a time (see
    `guaranteed_update`).
    """
    managed_fields: ManagedFieldsUpdater = field(init=False)
    applier: Applier = field(init=False)

    def __post_init__(self) -> None:
        managed_fields = ManagedFieldsUpdater(self.resource)
        object.__setattr__(self, "managed_fields", managed_fields)
        object.__setattr__(self, "applier", Applier(self.resource, managed_fields))

    def timestamp(self) -> str:
        """Returns the current time in the format that objects use: RFC 3339, in whole seconds."""
        return format_rfc3339(self.clock())

    def key(self, namespace: str, name: str) -> str:
        return object_key(self.resource.group, self.resource.plural, namespace, name)

    async def newest(self, key: str) -> Record | None:
        known = self.transactor.known(key)
        if known is None:
            known = (await self.transactor.newest((key,)))[key]
        return known.record

    async def is_current(self, key: str, record: Record | None) -> bool:
        """Asks etcd whether `record` is still the latest version of the object.

        Pass None to ask whether the object is still absent.

        Normally, the commit detects that a request was based on an outdated version. A request that is
        refused or changes nothing has no commit, so call this before responding to such a request.
        """
        return await self.transactor.confirm({key: record.mod_revision if record else 0})
