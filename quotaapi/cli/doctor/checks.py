"""Decides what is wrong with an installation. Each check looks at the cluster's state and yields its findings."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from apis.garden.v1beta1.common import NO_LIMITS, QUOTA_ONLY_WARNS, enforced_condition, some_names
from apis.garden.v1beta1.meter import OBSERVE
from apis.garden.v1beta1.meter_status import (
    EARLIER_WRITES,
    EMERGENCY_ANNOTATION,
    clusters_of,
    excluded_namespaces,
    is_emergency,
    ready_condition,
)
from apis.meta.types.selectors import LabelSelector
from apis.meta.unstructured import dict_at, find_condition, list_at, text_at
from apis.meta.values import Object, ReadOnlyObject
from quotaapi.cli.doctor.dependencies import critical_daemon_sets, dependencies, intercepts
from quotaapi.cli.doctor.state import API_SERVICE, REGISTER_BINDING, ClusterState
from quotaapi.meter.installation.configuration import NAME as WEBHOOK_NAME

_RECOVERY_HINT: Final = 'Then see docs/tasks/troubleshooting.md, "If the namespace was deleted".'
_EXCLUSION_HINT: Final = "Pods in that namespace are then neither limited nor billed."
_SWITCH_HINT: Final = (
    'To admit pods meanwhile, see docs/tasks/troubleshooting.md, "The emergency switch".'
)


class Severity(StrEnum):
    """An error means that quotaapi isn't working. A warning is a risk that you may have accepted."""

    WARNING = "warning"
    ERROR = "error"


@dataclass(frozen=True)
class Finding:
    """A problem and its remedy. `reason` identifies the kind of problem, like the reason of a condition."""

    severity: Severity
    reason: str
    problem: str
    remedy: str


def check_api(state: ClusterState) -> Iterator[Finding]:
    available = find_condition(dict_at(state.api_service, "status"), "Available") or {}
    namespace = state.server_namespace
    if state.api_service is None:
        problem = f"The APIService {API_SERVICE} doesn't exist."
        yield Finding(
            Severity.ERROR,
            "NotRegistered",
            problem,
            "Install the Helm chart, or run `quotaapi register`.",
        )
    elif namespace and namespace not in state.namespaces:
        problem = (
            f"The namespace {namespace} was deleted, but the APIService still points to it. "
            "As long as it does, no namespace in the cluster can finish deleting."
        )
        remedy = f"Run `kubectl delete apiservice {API_SERVICE}`. {_RECOVERY_HINT}"
        yield Finding(Severity.ERROR, "NamespaceDeleted", problem, remedy)
    elif available.get("status") != "True" or state.api_error:
        cause = available.get("message") if available.get("status") == "False" else state.api_error
        remedy = (
            f"Check the servers with `kubectl -n {namespace} get pods` and `kubectl -n {namespace} logs deploy/quotaapi`. "
            "If they are ready, kube-apiserver can't reach their port: check your firewall and NetworkPolicies."
        )
        yield Finding(
            Severity.ERROR,
            "Unavailable",
            f"The API is unavailable: {cause or 'no status yet'}",
            remedy,
        )


def check_registration(state: ClusterState) -> Iterator[Finding]:
    if state.register_binding is not None:
        problem = "The registration Job's service account is still a cluster-admin."
        remedy = f"Unless the Job is running now, run `kubectl delete clusterrolebinding {REGISTER_BINDING}`."
        yield Finding(Severity.WARNING, "BindingLeftBehind", problem, remedy)


def check_webhook(state: ClusterState) -> Iterator[Finding]:
    service = state.meter_service
    if is_emergency(state.webhook_configuration):
        problem = "The emergency switch is on, so pods are admitted regardless of any quota."
        remedy = f"Turn it off with `kubectl annotate validatingwebhookconfiguration {WEBHOOK_NAME} {EMERGENCY_ANNOTATION}-`."
        yield Finding(Severity.ERROR, "EmergencySwitch", problem, remedy)
    elif service and service["namespace"] not in state.namespaces:
        problem = f"The namespace {service['namespace']} was deleted, but kube-apiserver still calls the meter there."
        remedy = (
            f"Run `kubectl delete validatingwebhookconfiguration {WEBHOOK_NAME}`. {_RECOVERY_HINT}"
        )
        yield Finding(Severity.ERROR, "WebhookLeftBehind", problem, remedy)
    elif service and not state.ready_meters:
        remedy = f"Check `kubectl -n {service['namespace']} logs deploy/{service['name']}`. {_SWITCH_HINT}"
        yield Finding(Severity.ERROR, "MeterDown", "No replica of the meter is ready.", remedy)
    elif not state.webhooks and any(meter["spec"]["action"] != OBSERVE for meter in state.meters):
        problem = (
            "The meter hasn't installed its webhook in this cluster, so nothing is refused here."
        )
        remedy = (
            "Set the Helm value meter.enabled=true. If it is set already, check the meter's log."
        )
        yield Finding(Severity.ERROR, "NoWebhook", problem, remedy)


def check_meters(state: ClusterState) -> Iterator[Finding]:
    if state.api_service is None or state.api_error:
        return
    if not state.meters:
        remedy = "Set the Helm values meter.enabled and meter.builtIn. If they are set, check `kubectl logs job/quotaapi-install-meters`."
        yield Finding(
            Severity.WARNING, "NoMeters", "There is no Meter, so pods aren't counted.", remedy
        )
    elif not _metered_namespaces(state, state.meters):
        remedy = "Label a namespace with quota.garden.sapcloud.io/metered=true, or as the selectors in `kubectl get meters -o yaml` require."
        yield Finding(Severity.WARNING, "NoNamespaces", "No namespace is metered.", remedy)
    for meter in state.meters:
        name = meter["metadata"]["name"]
        ready = ready_condition(meter.get("status"))
        if _is_taking_effect(meter):
            problem = f"The Meter {name} was just created or changed, and is still taking effect."
            remedy = (
                f"Wait for it with `kubectl wait --for=condition=Ready meter/{name} --timeout=2m`."
            )
            yield Finding(Severity.WARNING, "MeterTakingEffect", problem, remedy)
        elif ready.get("status") != "True":
            remedy = f"See `kubectl describe meter {name}`."
            if _restricts_clients(state.network_policy):
                remedy += " If the webhook isn't being called, check that meter.clients includes kube-apiserver."
            problem = f"The Meter {name} isn't ready: {ready.get('message', 'no status yet')}"
            yield Finding(Severity.ERROR, "MeterNotReady", problem, remedy)


def check_exclusions(state: ClusterState) -> Iterator[Finding]:
    """Yields a warning if a Meter selects namespaces that were passed to `--exclude-namespace`."""
    excluded = {
        name
        for meter in state.meters
        for name in _selected_namespaces(state, meter) & excluded_namespaces(meter)
    }
    if excluded:
        problem = (
            f"A Meter selects these namespaces, but they are excluded from metering in at least one cluster: {some_names(sorted(excluded))}. "
            "In that cluster, their objects are neither limited nor billed."
        )
        remedy = (
            "If that is intended, remove the label that the Meter selects. "
            "Otherwise, remove --exclude-namespace from the Helm value meter.extraArgs."
        )
        yield Finding(Severity.WARNING, "SelectedButExcluded", problem, remedy)


def check_clients(state: ClusterState) -> Iterator[Finding]:
    if state.ready_meters and not _restricts_clients(state.network_policy):
        problem = "Any pod can connect to the meter, so a tenant could reserve other teams' quota."
        remedy = (
            "Allow only kube-apiserver and Prometheus, with the Helm value meter.clients. "
            'With meter.hostNetwork, use a firewall instead. See docs/tasks/chart.md, "The meter".'
        )
        yield Finding(Severity.WARNING, "OpenToAll", problem, remedy)


def check_dependencies(state: ClusterState) -> Iterator[Finding]:
    blocking = [
        webhook
        for webhook in state.webhooks
        if webhook.get("failurePolicy") == "Fail" and intercepts(webhook, "", "pods")
    ]
    metered = {
        namespace
        for namespace, labels in state.namespaces.items()
        if any(_selects(webhook, labels) for webhook in blocking)
    }
    components = dependencies(state)
    for namespace in sorted(metered & components.keys()):
        problem = (
            f"The namespace {namespace} is metered, but quotaapi depends on {components[namespace]} there. "
            "If both go down, neither can start again."
        )
        remedy = f"Add --exclude-namespace={namespace} to the Helm value meter.extraArgs. {_EXCLUSION_HINT}"
        yield Finding(Severity.ERROR, "CircularDependency", problem, remedy)
    daemon_sets = critical_daemon_sets(state)
    for namespace in sorted((metered & daemon_sets.keys()) - components.keys()):
        problem = (
            f"The namespace {namespace} is metered, and has the node-critical DaemonSet {daemon_sets[namespace]}. "
            "If quotaapi needs that DaemonSet and both go down, neither can start again."
        )
        remedy = (
            "Tenants can create such a DaemonSet too, so check that it is your network or storage plugin. "
            f"Only if it is, add --exclude-namespace={namespace} to the Helm value meter.extraArgs. {_EXCLUSION_HINT}"
        )
        yield Finding(Severity.WARNING, "CriticalDaemonSet", problem, remedy)


def check_deletion_policy(state: ClusterState) -> Iterator[Finding]:
    priced = [meter for meter in state.meters if meter["spec"].get("prices")]
    resources = dict_at(state.policy_binding, "spec", "matchResources")
    if priced and state.policy_binding is None:
        problem = "Meters have prices, but the deletion policy isn't installed. A tenant can keep a pod running without paying for it."
        remedy = 'Set the Helm value meter.deletionPolicy=true. First read docs/reference/security.md, "The deletion policy".'
        yield Finding(Severity.WARNING, "NoDeletionPolicy", problem, remedy)
    elif uncovered := [
        name
        for name in _metered_namespaces(state, priced)
        if not _selects(resources, state.namespaces[name])
    ]:
        problem = f"The deletion policy doesn't apply to these namespaces, which are billed: {some_names(uncovered)}."
        remedy = "Label them with quota.garden.sapcloud.io/metered=true."
        yield Finding(Severity.WARNING, "NotCoveredByPolicy", problem, remedy)


def check_quotas(state: ClusterState) -> Iterator[Finding]:
    """Yields warnings about quotas that might not be enforced, according to their `Enforced` condition.

    Quotas that only warn, or that have no limits, are skipped. Quotas whose conditions have the same reason
    share one warning. Its remedy is the message from the first quota's condition.
    """
    by_reason: dict[str, dict[str, str]] = {}
    for quota in state.quotas:
        enforced = enforced_condition(quota)
        reason = text_at(enforced, "reason")
        is_in_doubt = text_at(enforced, "status") in ("False", "Unknown")
        if is_in_doubt and reason not in (QUOTA_ONLY_WARNS, NO_LIMITS):
            name = f"{text_at(quota, 'metadata', 'namespace')}/{quota['metadata']['name']}"
            by_reason.setdefault(reason, {})[name] = text_at(enforced, "message")
    for messages in by_reason.values():
        names = sorted(messages)
        problem = f"These quotas may not be enforced: {some_names(names)}."
        remedy = f"For {names[0]}, {messages[names[0]]}."
        if len(names) > 1:
            remedy += " For the others, see `kubectl describe squota -n NAMESPACE NAME`."
        yield Finding(Severity.WARNING, "NotEnforced", problem, remedy)


def check_kueue(state: ClusterState) -> Iterator[Finding]:
    has_budgets = any("budget" in quota["spec"] for quota in state.quotas)
    if state.kueue_error:
        problem = f"Kueue's Workloads can't be checked: {state.kueue_error}"
        remedy = "Check that Kueue is running, and that you may list Workloads."
        yield Finding(Severity.WARNING, "WorkloadsUnreadable", problem, remedy)
    elif state.deactivated is not None and has_budgets and not state.has_kueue_webhook:
        problem = (
            "Kueue doesn't know about the budgets. When one is spent, "
            "that team's jobs will hold capacity that they can't use, and may preempt other teams."
        )
        remedy = "Set the Helm value meter.kueue=true. See docs/tasks/kueue.md."
        yield Finding(Severity.WARNING, "KueueIgnoresBudgets", problem, remedy)
    is_managed = state.has_kueue_webhook and state.webhooks and not any(check_webhook(state))
    if state.deactivated and not is_managed:
        names = some_names(sorted(map(str, state.deactivated)))
        problem = (
            f"The meter has deactivated these Workloads, and may never reactivate them: {names}."
        )
        remedy = 'Run the command in docs/tasks/kueue.md, "Reactivate all Workloads".'
        yield Finding(Severity.ERROR, "WorkloadsLeftInactive", problem, remedy)


CHECKS: Final[Mapping[str, Callable[[ClusterState], Iterable[Finding]]]] = {
    "API": check_api,
    "Registration": check_registration,
    "Webhook": check_webhook,
    "Meters": check_meters,
    "Excluded namespaces": check_exclusions,
    "Access to the meter": check_clients,
    "Dependencies": check_dependencies,
    "Deletion policy": check_deletion_policy,
    "Quotas": check_quotas,
    "Kueue": check_kueue,
}
"""All checks, keyed by the title under which they are printed."""

NEED_THE_API: Final = (
    check_meters,
    check_exclusions,
    check_deletion_policy,
    check_quotas,
    check_kueue,
)
"""These checks can't pass while the API is unavailable."""


def _is_taking_effect(meter: Object) -> bool:
    """Reports whether a Meter is about to become ready.

    That is the case if its webhook is already active, but API requests that started before then
    can still complete.
    """
    conditions = [ready_condition(cluster) for cluster in clusters_of(meter)]
    reasons = {ready.get("reason") for ready in conditions if ready.get("status") != "True"}
    return reasons == {EARLIER_WRITES}


def _selects(owner: ReadOnlyObject, labels: Mapping[str, str]) -> bool:
    return LabelSelector.of_object(dict_at(owner, "namespaceSelector")).matches(labels)


def _selected_namespaces(state: ClusterState, meter: Object) -> set[str]:
    """Returns the namespaces that match a Meter's selector.

    kube-system and the server's own namespace are left out, because they are never metered.
    """
    return {
        name
        for name, labels in state.namespaces.items()
        if name not in ("kube-system", state.server_namespace) and _selects(meter["spec"], labels)
    }


def _metered_namespaces(state: ClusterState, meters: Iterable[Object]) -> list[str]:
    """Returns the namespaces that any of the Meters selects, unless the meter excludes them."""
    metered: set[str] = set()
    for meter in meters:
        metered |= _selected_namespaces(state, meter) - excluded_namespaces(meter)
    return sorted(metered)


def _restricts_clients(policy: Object | None) -> bool:
    return policy is not None and all(
        rule.get("from") for rule in list_at(policy, "spec", "ingress")
    )
