"""Finds the reasons, in the members' `status.namespaces`, why a quota doesn't apply as the hub's labels suggest."""

from collections.abc import Collection, Iterator

from admission.enforcement.meter_checks import METERED, named_clusters
from admission.enforcement.metering import Metering, MeterState, quota_key
from admission.enforcement.verdict import Verdict
from apis.garden.v1beta1.metering.member_namespaces import NamespaceReason
from apis.meta.values import Object


def member_namespaces(
    quota: Object, meter: MeterState, namespaces: Collection[str], metering: Metering
) -> Iterator[Verdict]:
    """Yields a verdict for each way in which members' namespaces can exceed a quota. `namespaces` are the hub's."""

    def clusters_with(reason: NamespaceReason) -> set[str]:
        by_namespace = meter.member_findings.get(reason, {})
        return {cluster for name, clusters in by_namespace.items() if name in namespaces for cluster in clusters}

    if bypassing := meter.member_findings.get(NamespaceReason.LABELS_DIFFER, {}).get(quota_key(quota)):
        message = (
            f"a namespace in {named_clusters(bypassing)} has the quota's labels, but doesn't count against it, "
            f"because its namespace on the hub lacks them: {_see(bypassing)}"
        )
        # A member can give its namespace the labels of any quota, and the hub can't tell whether it should have them.
        if metering.able_to_charge(quota_key(quota), namespaces, meter, bypassing):
            yield Verdict("False", NamespaceReason.LABELS_DIFFER.value, message)
        else:
            yield Verdict("True", METERED, message)
    only_in_members = meter.member_findings.get(NamespaceReason.NOT_METERED, {}).get(quota_key(quota), set())
    unmetered = metering.able_to_charge(quota_key(quota), namespaces, meter, only_in_members)
    unmetered |= clusters_with(NamespaceReason.NOT_METERED)
    if unmetered:
        message = f"one of the quota's namespaces is not metered in {named_clusters(unmetered)}: {_see(unmetered)}"
        # These members may charge the namespace. They needn't have claims, because an unmetered namespace gets none.
        yield Verdict("False", "NamespacesNotMetered", message)
    if unlisted := metering.able_to_charge(quota_key(quota), namespaces, meter, meter.with_unlisted_findings):
        message = (
            f"more namespaces in {named_clusters(unlisted)} bypass their quotas than can be listed, "
            f"so this quota may be affected too: {_see(unlisted)}"
        )
        yield Verdict("Unknown", "NamespacesNotMetered", message)
    if failing_open := clusters_with(NamespaceReason.FAILS_OPEN):
        message = f"a namespace in {named_clusters(failing_open)} admits all API requests during an outage"
        yield Verdict("True", NamespaceReason.FAILS_OPEN.value, message)
    if failing_closed := clusters_with(NamespaceReason.FAILS_OPEN_ONLY_ON_HUB):
        message = (
            f"a namespace in {named_clusters(failing_closed)} does not fail open, because only its namespace on the "
            f"hub has that label: {_see(failing_closed)}"
        )
        yield Verdict("True", METERED, message)


def _see(clusters: set[str]) -> str:
    return f"an administrator can run `kubectl describe meteredcluster {min(clusters)}` for details"
