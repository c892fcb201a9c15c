"""Lets controllers update a shoot, for example to give it a new charge or expiration.

Unlike a client, a controller doesn't submit the updated shoot. It describes a change, and quota admission
computes the result. Validating admission still checks the update first, before any lock is taken.
"""

from collections.abc import Awaitable, Callable
from typing import Final

from admission.attributes import UpdateAttributes
from admission.shoots.expiration_change import ExpirationChange
from apis.garden.storage_keys import split_object_key
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Snapshot
from apis.meta.user import UserInfo
from apis.meta.values import Object
from quotaapi.apiserver.registry.guaranteed_update import Commit, RunPlugins, guaranteed_update
from quotaapi.controllers.runtime.context import WRITE_OPTIONS, ControllerContext, controller_user

LIFETIME_USER: Final = controller_user("lifetime")

Proposal = tuple[Object | None, Commit[bool]]
"""A proposed update of a shoot, as a pair of the updated shoot and a function that commits it.

The first item is None if the shoot doesn't seem to need a change. The function returns whether it wrote
anything.
"""


async def update_shoot(
    context: ControllerContext, user: UserInfo, key: str, propose: Callable[[Record, Object], Awaitable[Proposal]]
) -> bool:
    """Updates a shoot, and returns whether anything was written.

    `propose` is called with the shoot's latest record and its decoded object, and returns the update to make.
    """
    plural, namespace, name = split_object_key(key)
    shoots = context.stores[plural].options

    async def admit(record: Record, run: RunPlugins) -> Commit[bool]:
        old = record.object()
        new, commit = await propose(record, old)
        if new is not None:
            attributes = UpdateAttributes(shoots.resource, namespace, name, user, new, old, options=WRITE_OPTIONS)
            await run(shoots.validate, attributes)
        return commit

    return bool(await context.run_write(guaranteed_update(shoots, namespace, name, admit)))


async def propose_expiration(context: ControllerContext, change: ExpirationChange) -> Proposal:
    """Returns the proposed update for a change to a shoot's expiration.

    It first reads the records that the change depends on.
    """
    known: dict[str, Snapshot] = {}
    while missing := change.required_keys(known).missing:
        known |= await context.transactor.newest(missing)
    known |= await context.transactor.newest(change.required_keys(known).shared - known.keys())

    async def commit(newest: Record) -> bool | None:
        committed = await context.evaluator.admit_change(
            change, seen=Snapshot(newest.key, newest), fencing_token=context.fencing_token()
        )
        return None if change.outdated else committed is not None

    return change.propose(known), commit
