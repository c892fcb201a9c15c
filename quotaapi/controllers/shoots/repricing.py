"""Updates the charges of shoots when the prices in their CloudProfile have changed.

A shoot is checked when its profile's spec changes, when this replica becomes the leader, and every few minutes.
It is only written if its charge or its price list has changed. The new charge is allowed to exceed a quota's
limits, because prices are the operator's decision. A shoot whose machine type or profile no longer exists
keeps its charge.

The writes go through quota admission, like client requests. One transaction updates both the shoots and their
ledgers. So the sums are correct even while some shoots still have the old prices.

Validating admission sees an update that changes no field. If it refuses that update, the shoot keeps its old
charge until a later attempt succeeds.

A shoot that is created during a price change isn't missed. Its transaction only succeeds if the profile
hasn't changed since the shoot was priced. So either the shoot gets the new prices, or it is stored before the
change, and this controller finds it.
"""

from collections.abc import Iterable
from functools import partial
from typing import Final

from admission.shoots.kind import Repricing, profile_key, repriced_header
from apis.garden.storage_keys import split_object_key
from apis.garden.v1beta1.register import CLOUD_PROFILE, SHOOT
from apis.meta import metrics
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Snapshot
from apis.meta.values import Object
from quotaapi.controllers.runtime.context import ControllerContext, controller_user
from quotaapi.controllers.runtime.controller import Controller, Watch, watched_keys
from quotaapi.controllers.shoots.shoot_updates import Proposal, update_shoot
from storage.interface import Event

USER: Final = controller_user("repricing")

_REPRICED = metrics.counter(
    "quotaapi_shoots_repriced_total", "Number of Shoots whose cost was recomputed after a price change."
)


def repricing(context: ControllerContext, interval_seconds: float) -> Controller:
    def shoots_of_profile(event: Event) -> Iterable[str]:
        if not _may_change_prices(event):
            return ()
        _, _, name = split_object_key(event.record.key)
        return (shoot.key for shoot in context.reader.by_index(SHOOT.plural, "profile", name))

    return Controller(
        "repricing",
        partial(_reprice, context),
        [Watch(CLOUD_PROFILE.plural, shoots_of_profile)],
        partial(watched_keys, context, Watch(SHOOT.plural)),
        resync_seconds=interval_seconds,
        longest_retry_seconds=interval_seconds,
    )


def _may_change_prices(event: Event) -> bool:
    """Reports whether an event does more to a profile than to change its metadata."""
    before = event.previous_record
    return before is None or event.facts is None or before.object().get("spec") != event.record.object().get("spec")


async def _reprice(context: ControllerContext, key: str) -> None:
    if (record := await context.get(key)) is None:
        return
    shoot = record.object()
    (profile,) = (await context.transactor.newest([profile_key(shoot)])).values()
    if repriced_header(record, shoot, profile.record) is not None:
        _REPRICED.inc(await update_shoot(context, USER, key, partial(_propose, context)))


async def _propose(context: ControllerContext, _record: Record, shoot: Object) -> Proposal:
    async def commit(record: Record) -> bool:
        change = Repricing(record, shoot, context.views)
        committed = await context.evaluator.admit_change(
            change, path=change.path, seen=Snapshot(record.key, record), fencing_token=context.fencing_token()
        )
        return committed is not None and record.key in committed.records

    return shoot, commit
