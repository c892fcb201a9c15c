"""Collects what the MeteredClusters report about a Meter, and sums it up in the Meter's status."""

from collections import Counter
from collections.abc import Callable, Iterable, Sequence, Set
from typing import NamedTuple

from apis.garden.v1beta1.metering.meter import WARN
from apis.garden.v1beta1.metering.meter_access import EXPRESSIONS_IGNORED, reads_secrets
from apis.garden.v1beta1.metering.meter_status import (
    MAX_UNCONTROLLED,
    NO_CLUSTER,
    NO_HEARTBEAT,
    ONLY_WARNS,
    SKIPPED,
    complaints,
    derived_ready,
    explains_silence,
    is_ready,
    is_silent,
    is_skipped,
    message_of,
    ready_condition,
)
from apis.garden.v1beta1.metering.meteredcluster import (
    entries_of,
    is_hub,
    is_retiring,
    restriction_of,
    shoot_of_cluster,
)
from apis.meta.unstructured import list_at, text_at
from apis.meta.values import Object, ReadOnlyObject


class ClusterReport(NamedTuple):
    """One cluster's entry for a Meter. `only_warns` is true while the cluster's `spec.action` weakens the Meter.

    `restriction` has the namespaces that the cluster can affect, and is empty if it can affect all of them.
    """

    cluster: str
    entry: Object
    is_hub: bool = False
    is_shoot: bool = False
    only_warns: bool = False
    namespaces: Sequence[Object] = ()
    restriction: Set[str] = frozenset()

    def speaks_for(self, namespace: str) -> bool:
        return not self.restriction or namespace in self.restriction


def reports_for(
    meter: ReadOnlyObject,
    clusters: Iterable[Object],
    hub_uid: str = "",
    charged: Callable[[str], Iterable[str]] = lambda _cluster: (),
) -> list[ClusterReport]:
    """Returns a report for each of the MeteredClusters in which a meter is installed.

    `hub_uid` is the uid of kube-system in the cluster that runs the servers. Without it, no cluster is the hub.
    `charged` returns the namespaces in which a cluster has claims.
    """
    reports = []
    for cluster in clusters:
        if entries_of(cluster) and not is_retiring(cluster):
            entry = _entry_for(meter, entries_of(cluster))
            report = ClusterReport(
                cluster["metadata"]["name"],
                entry,
                is_hub=is_hub(cluster, hub_uid),
                is_shoot=shoot_of_cluster(cluster) is not None,
                only_warns=cluster["spec"]["action"] == WARN or ready_condition(entry).get("reason") == ONLY_WARNS,
                namespaces=list_at(cluster, "status", "namespaces"),
                restriction=restriction_of(cluster, charged),
            )
            reports.append(report)
    return reports


def is_entry_of(meter: ReadOnlyObject, entry: ReadOnlyObject) -> bool:
    """Reports whether an entry describes this Meter, and not another one or an earlier one with the same name."""
    metadata = meter["metadata"]
    return bool(entry["name"] == metadata["name"] and entry.get("uid") in (None, metadata.get("uid")))


def _entry_for(meter: ReadOnlyObject, entries: Sequence[Object]) -> Object:
    """Returns a cluster's entry for a Meter. If it has none yet, it counts as unready, or as silent like the rest."""
    for entry in entries:
        if is_entry_of(meter, entry):
            return entry
    if any(map(_is_heard, entries)):
        return {}
    return {"conditions": max(entries, key=is_silent)["conditions"]}


def _is_heard(entry: Object) -> bool:
    return not is_silent(entry) and not explains_silence(entry)


def excluded_namespaces(reports: Iterable[ClusterReport]) -> frozenset[str]:
    """Returns the namespaces that the meter ignores in at least one cluster, even if the Meter selects them.

    Shoot clusters don't count, because their namespaces have nothing to do with the selectors of quotas.
    """
    return frozenset(
        name
        for report in reports
        for name in list_at(report.entry, "excludedNamespaces")
        if not report.is_shoot and report.speaks_for(name)
    )


def uncontrolled_devices(meters: Iterable[ReadOnlyObject], clusters: Sequence[Object]) -> dict[str, list[str]]:
    """Returns the metrics of the running devices that have neither a limit nor a price, by the name of their Meter.

    Shoots are left out, because their devices are limited and paid for with their machines.
    """
    found = {}
    for meter in meters:
        entries = (report.entry for report in reports_for(meter, clusters) if not report.is_shoot)
        if metrics := [device["metric"] for entry in entries for device in list_at(entry, "uncontrolled")]:
            found[text_at(meter, "metadata", "name")] = list(dict.fromkeys(metrics))
    return found


def meter_status(meter: Object, reports: Sequence[ClusterReport]) -> Object:
    """Returns the status that a Meter should have."""
    if not reports:
        return {"conditions": [derived_ready(meter, NO_CLUSTER, ())]}
    deciding = _deciding(reports)
    # A member that sends no heartbeats may have died since it said why.
    following = [report for report in deciding if report.is_hub or _is_heard(report.entry)] or deciding
    observed = {"observedGeneration": min(report.entry.get("observedGeneration", 0) for report in following)}
    status, reason, message = _verdict(deciding, reports)
    if reads_secrets(meter["metadata"]["name"], meter.get("spec")):
        message += f"; {EXPRESSIONS_IGNORED}"
    condition = derived_ready(meter, (status, reason, message), (report.entry for report in deciding))
    return {"conditions": [condition | observed], **observed, **_counts(meter, [report.entry for report in reports])}


def _deciding(reports: Sequence[ClusterReport]) -> Sequence[ClusterReport]:
    """Returns the reports that decide `Ready`. Helm and Flux wait for it, so no Shoot or lost member may block it."""
    candidates = [report for report in reports if not report.is_shoot] or reports
    return [report for report in candidates if report.is_hub or not is_silent(report.entry)] or candidates


def _verdict(deciding: Sequence[ClusterReport], reports: Sequence[ClusterReport]) -> tuple[str, str, str]:
    """Returns the status, reason and message for a Meter's `Ready` condition."""
    if behind := {report.cluster: report.entry for report in deciding if not is_ready(report.entry)}:
        if all(map(is_silent, behind.values())):
            return "Unknown", NO_HEARTBEAT, complaints("cluster", behind)
        return "False", "ClusterNotReady", complaints("cluster", behind)
    members = (report for report in reports if not report.is_shoot)
    if silent := {report.cluster: report.entry for report in members if is_silent(report.entry)}:
        return "True", "SomeClustersSilent", f"all clusters are ready, except for {complaints('cluster', silent)}"
    if all(is_skipped(report.entry) for report in deciding):
        return "True", SKIPPED, f"nothing is metered: {message_of(deciding[0].entry)}"
    return "True", "AllClustersReady", "all reporting clusters are ready"


def _counts(meter: Object, entries: Sequence[Object]) -> Object:
    generation = meter["metadata"].get("generation")
    uncontrolled: Counter[str] = Counter()
    for entry in entries:
        uncontrolled.update({used["metric"]: used["objects"] for used in list_at(entry, "uncontrolled")})
    counts: Object = {
        "reportingClusters": len(entries),
        "readyClusters": sum(is_ready(entry) and entry.get("observedGeneration") == generation for entry in entries),
        "skippedClusters": sum(map(is_skipped, entries)),
        "objects": _total(entry.get("objects", 0) for entry in entries),
        "unpricedObjects": _total(entry.get("unpricedObjects", 0) for entry in entries),
    }
    if metrics := list(uncontrolled)[:MAX_UNCONTROLLED]:
        counts["uncontrolled"] = [{"metric": metric, "objects": _total([uncontrolled[metric]])} for metric in metrics]
    return counts


def _total(counts: Iterable[int]) -> int:
    """Adds up counts. The sum is capped, so that an absurd report can't make the Meter's status invalid."""
    return min(sum(counts), 2**31 - 1)
