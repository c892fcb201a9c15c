"""Checks a member's connection to its hub, and on the hub, the state of all clusters."""

import shlex
from collections.abc import Iterator, Sequence
from typing import Final

from apis.garden.v1beta1.common.fields import some_names
from apis.garden.v1beta1.metering.member_namespaces import namespaces_condition
from apis.garden.v1beta1.metering.meter_status import is_emergency, is_silent
from apis.garden.v1beta1.metering.meteredcluster import entries_of, is_hub, is_retiring, shoot_of_cluster
from apis.garden.v1beta1.wire.bill import RawGap
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.cli.doctor.findings import NEEDS_WEBHOOK, Finding, error, skipped, warning
from quotaapi.cli.doctor.state import METER, ClusterState
from quotaapi.meter.cluster import hub
from quotaapi.meter.cluster.membership import obstacle

_GUIDE: Final = "docs/tasks/clusters.md"
_REMEDIES: Final = {
    hub.CREDENTIAL_REFUSED: f'See {_GUIDE}, "Join a cluster".',
    hub.UNREACHABLE: "Check the network from this cluster's pods to the hub. "
    "If the hub has a new CA, join again. If its address is wrong, also pass --hub-url to `quotaapi join`.",
    hub.NOT_JOINED: f'See {_GUIDE}, "Join a cluster" and "Remove a member".',
}


def check_hub(state: ClusterState) -> Iterator[Finding]:
    """Yields what a member's meters say about their hub. Only they know whether their network reaches it."""
    if state.hub_faults is None:
        yield skipped("No pod of the meter could be asked.")
        return
    for reason, message in state.hub_faults.items():
        if reason == hub.NOT_READY and (state.probe_error or is_emergency(state.webhook_configuration)):
            yield NEEDS_WEBHOOK
        else:
            remedy = _REMEDIES.get(reason, "Run `quotaapi doctor` against the hub.")
            yield error(reason, f"The meter says that {message}", remedy)


def _own_cluster(state: ClusterState) -> Iterator[Finding]:
    """Yields an error if the hub's own meter can't use its MeteredCluster."""
    name = state.cluster_name
    own = next((cluster for cluster in state.clusters if _name(cluster) == name), None)
    if name and (why := obstacle(own, name, state.cluster_uid)):
        is_missing = own is None and METER in state.workloads and not state.is_manual
        remedy = "Run `helm upgrade` to create it." if is_missing else f"See {_GUIDE}."
        yield error(hub.NOT_JOINED, f"Nothing is metered in this cluster, because {why}", remedy)


def check_clusters(state: ClusterState) -> Iterator[Finding]:
    """Yields the problems that the Meters don't show, because one member must not make them unready."""
    yield from _own_cluster(state)
    others = [cluster for cluster in state.clusters if _name(cluster) != state.cluster_name]
    yield from _silence([cluster for cluster in others if not is_retiring(cluster)])
    if waiting := [_name(cluster) for cluster in others if _awaits_meter(state, cluster)]:
        problem = f"No meter reports for these clusters, so nothing is counted there: {some_names(waiting)}."
        remedy = f"Run `quotaapi doctor` against them, or delete their MeteredClusters. See {_GUIDE}."
        yield warning("NoMeterReports", problem, remedy)
    for cluster in state.clusters:
        match = namespaces_condition(cluster)
        if match.get("status") == "False" and not shoot_of_cluster(cluster):
            problem = f"The cluster {_name(cluster)} reports that {match['message']}"
            yield error(match["reason"], problem, 'See docs/tasks/clusters.md, "Namespace mistakes".')
    yield from _orphaned_accounts(state)
    yield from _orphaned_claims(state)


def _silence(clusters: list[Object]) -> Iterator[Finding]:
    silent = [cluster for cluster in clusters if any(map(is_silent, entries_of(cluster)))]
    if silent:
        problem = (
            f"These clusters send no heartbeats: {some_names(list(map(_name, silent)))}. "
            "Their claims keep counting, and their spending may be wrong."
        )
        remedy = (
            "Run `quotaapi doctor` against each of them. "
            "Only if one is gone for good, retire it with `kubectl delete meteredcluster NAME`."
        )
        # A tenant can break their own Shoot, which says nothing about the installation.
        yield (warning if all(map(shoot_of_cluster, silent)) else error)("ClusterSilent", problem, remedy)


def _awaits_meter(state: ClusterState, cluster: Object) -> bool:
    is_own = is_hub(cluster, state.cluster_uid)
    return bool(state.meters) and not (entries_of(cluster) or is_own or shoot_of_cluster(cluster))


def _orphaned_accounts(state: ClusterState) -> Iterator[Finding]:
    """Yields the members that a restore has lost. Their accounts remain, because Kubernetes stores those."""
    known = set(map(_name, state.clusters))
    for account, name in state.member_accounts.items():
        if name not in known:
            problem = (
                f"The member {name} has the account {account}, but no MeteredCluster. "
                "Nothing is counted there, and by default its pods are refused."
            )
            remedy = (
                f"If you have retired it, run `{state.kubectl} delete serviceaccount {account}`.\n"
                "Otherwise, create the MeteredCluster again. The member keeps its token:"
            )
            command = f"quotaapi join {shlex.quote(name)} --dry-run | kubectl apply -f -"
            yield error("AccountWithoutCluster", problem, remedy, command)


def _orphaned_claims(state: ClusterState) -> Iterator[Finding]:
    if state.claims_error:
        yield skipped(f"The claims can't be listed: {state.claims_error}")
    known = {state.cluster_name, *map(_name, state.clusters)}
    for name in sorted(state.claims_by_cluster.keys() - known):
        problem = (
            f"The cluster {name} has no MeteredCluster, but its claims still count and are billed: "
            f"{state.claims_by_cluster[name]} in all."
        )
        remedy = "If it still runs under that name, join it again. Otherwise, release its claims:"
        kubeconfig = "<(kubectl config view --minify --flatten)"
        command = f"quotaapi meter --uninstall --cluster={shlex.quote(name)} --quota-kubeconfig {kubeconfig}"
        yield error("ClaimsWithoutCluster", problem, remedy, command)


def check_gaps(state: ClusterState) -> Iterator[Finding]:
    """Yields a finding for each cluster with an ongoing gap. Its meter can be ready although its writes fail."""
    if state.bill_error:
        yield skipped(f"It can't be read: {state.bill_error}")
    silent = {_name(cluster) for cluster in state.clusters if any(map(is_silent, entries_of(cluster)))}
    by_cluster: dict[str, list[RawGap]] = {}
    for gap in state.gaps:
        by_cluster.setdefault(gap.get("cluster", ""), []).append(gap)
    if explained := silent & by_cluster.keys():
        yield skipped(f"It has a gap until these clusters send heartbeats again: {some_names(explained)}.")
    for name in sorted(by_cluster.keys() - silent):
        yield _ongoing_gap(name, by_cluster[name])


def _ongoing_gap(cluster: str, gaps: Sequence[RawGap]) -> Finding:
    affected = [gap.get("affectedNamespaces", ()) for gap in gaps]
    where = some_names({name for names in affected for name in names}) if all(affected) else "any namespace"
    problem = (
        f"The meter in the cluster {cluster} hasn't kept its claims up to date since {gaps[0]['startTime']}, "
        f"so the usage and the bill may be wrong for {where}."
    )
    remedy = (
        "That meter's log says why. If a policy or webhook on the hub blocks QuotaClaims, exempt them from it.\n"
        'Afterwards, see docs/tasks/bill.md, "Correct the bill".'
    )
    is_shoot = "namespace" in gaps[0]
    return (warning if is_shoot else error)("OngoingGap", problem, remedy)


def _name(cluster: Object) -> str:
    return text_at(cluster, "metadata", "name")
