"""Ranks single objects for `kubectl quota top`.

Each kind of object gets its own table. Objects that aren't running are listed in a separate table.
"""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace

from apis.garden.v1beta1.common.metric_names import COST
from quotaapi.console.model.charged import CLAIM, CLUSTER, ChargedObject, of_usage_row
from quotaapi.console.model.usage_values import UsageRow
from quotaapi.console.plugin.usage.ranking import Consumer, Ranking


def of_objects(rows: Sequence[UsageRow], here: str) -> list[Ranking]:
    """Splits the rows of a report by object into one table per kind, because kinds have different metrics.

    Objects in the namespace `here` are shown without their namespace.
    """
    objects = [of_usage_row(row) for row in rows]
    show_cluster = len({obj.in_cluster for obj in objects if obj.in_cluster}) > 1
    running = defaultdict[str, list[Consumer]](list)
    waiting: list[Consumer] = []
    for row, obj in zip(rows, objects, strict=True):
        table = waiting if obj.not_running else running[obj.kind]
        table.append(replace(_consumer(obj, here, show_cluster), value=row.body))
    rankings = [
        Ranking(kind if kind in (CLUSTER, CLAIM) else "object", running[kind])
        for kind in sorted(running, key=lambda kind: (kind != CLUSTER, kind))
    ]
    if waiting:
        rankings.append(Ranking("object", waiting, title="Not running, and not billed:"))
    return rankings


def _consumer(obj: ChargedObject, here: str, show_cluster: bool) -> Consumer:
    name = obj.name_from(here)
    # Each row is one object, so a column that counts them would say nothing.
    hidden = {"shoots", "pods", "count/pods", "persistentvolumeclaims", "count/persistentvolumeclaims"}
    if obj.kind == CLAIM:
        hidden = set()
    if obj.not_running:
        hidden.add(COST)
    amounts = obj.amounts if obj.not_running else obj.running
    return Consumer(
        name if obj.kind in (CLUSTER, CLAIM) else f"{obj.kind}/{name}",
        {metric: nanos for metric, nanos in amounts.items() if metric not in hidden},
        cells={"Cluster": obj.in_cluster if show_cluster else "", "State": obj.not_running},
    )
