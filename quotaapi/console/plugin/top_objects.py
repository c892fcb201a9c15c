"""Ranks single objects for `kubectl quota top`.

Each kind of object gets its own table. Objects that aren't running are listed in a separate table.
"""

from collections.abc import Sequence
from typing import cast

from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.metric_names import COST, measured
from apis.garden.v1beta1.wire.quota import RawAppliedQuota
from quotaapi.console.bill_values import Amounts, Bill
from quotaapi.console.bills import scope_of
from quotaapi.console.calls import if_allowed
from quotaapi.console.charged import CLAIM, CLUSTER, ChargedObject, nanos_by_metric, of_report_item
from quotaapi.console.headroom import bindings_of
from quotaapi.console.plugin.ranking import NAME, Consumer, Ranking
from quotaapi.console.plugin.scope import charged_here
from quotaapi.console.plugin.session import Session
from quotaapi.console.plugin.view import note
from quotaapi.console.usage_reports import usage_path


async def read_objects(session: Session, bill: Bill, metric: str, limit: int) -> list[Ranking]:
    """Returns rankings of the `limit` largest objects that a bill covers. Raises KubeError."""
    if path := await _report_path(session, bill):
        parameters = {"include": "objects", "limit": str(limit)}
        report = await session.read(
            path, parameters | ({} if metric == NAME else {"sortBy": metric})
        )
        objects = [of_report_item(item) for item in report["objects"]]
        has_more = "continue" in report
    else:
        objects = list(await charged_here(session.within(bill.namespace)) or ())
        has_more = len(objects) > limit
    objects.sort(key=lambda obj: _rank(obj, metric))
    if has_more:
        note(f"Showing the first {limit} objects. Use --limit to see more.")
    return of_objects(objects[:limit], session.namespace)


async def _report_path(session: Session, bill: Bill) -> str:
    """Returns the path of a usage report that covers exactly the same objects as the bill, or "" if there is none."""
    if quota := scope_of(bill).quota:
        return usage_path(*quota, in_namespace=bill.namespace)
    if bill.namespace:
        for applied in (
            cast(
                "list[RawAppliedQuota] | None",
                await if_allowed(session.items("appliedquotas", bill.namespace)),
            )
            or ()
        ):
            if not bindings_of(applied):
                return usage_path(*quota_of(applied), in_namespace=bill.namespace)
    return ""


def _rank(obj: ChargedObject, metric: str) -> tuple[int, int, str]:
    return -measured(_running(obj), metric), -measured(obj.amounts, metric), obj.name_from("")


def _running(obj: ChargedObject) -> Amounts:
    return nanos_by_metric(obj.item["running"]) if "running" in obj.item else obj.amounts


def of_objects(objects: Sequence[ChargedObject], here: str) -> list[Ranking]:
    """Splits sorted objects into one table per kind, because kinds have different metrics.

    Objects in the namespace `here` are shown without their namespace.
    """
    show_cluster = len({obj.in_cluster for obj in objects if obj.in_cluster}) > 1
    running = [obj for obj in objects if not obj.not_running]
    rankings = []
    for kind in sorted({obj.kind for obj in running}, key=lambda kind: (kind != CLUSTER, kind)):
        rows = [_consumer(obj, here, show_cluster) for obj in running if obj.kind == kind]
        rankings.append(Ranking(kind if kind in (CLUSTER, CLAIM) else "object", rows))
    if waiting := [_consumer(obj, here, show_cluster) for obj in objects if obj.not_running]:
        rankings.append(Ranking("object", waiting, title="Not running, and not billed:"))
    return rankings


def _consumer(obj: ChargedObject, here: str, show_cluster: bool) -> Consumer:
    name = obj.name_from(here)
    # Each row is one object, so a column that counts them would say nothing.
    hidden = {
        "shoots",
        "pods",
        "count/pods",
        "persistentvolumeclaims",
        "count/persistentvolumeclaims",
    }
    if obj.kind == CLAIM:
        hidden = set()
    if obj.not_running:
        hidden.add(COST)
    amounts = obj.amounts if obj.not_running else _running(obj)
    return Consumer(
        name if obj.kind in (CLUSTER, CLAIM) else f"{obj.kind}/{name}",
        {metric: nanos for metric, nanos in amounts.items() if metric not in hidden},
        obj.item,
        cells={"Cluster": obj.in_cluster if show_cluster else "", "State": obj.not_running},
    )
