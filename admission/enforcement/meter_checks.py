"""Finds the reasons why a Meter doesn't refuse API requests, either anywhere or in some of a quota's namespaces.

Teams see these messages too, but may not read Meters. So each command says that it is for an administrator.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from datetime import datetime
from typing import Final

from admission.enforcement.metering import Metering, MeterState, is_in_grace_period, quota_key
from admission.enforcement.verdict import MAX_NAMED, Verdict
from apis.garden.v1beta1.common.fields import METER_ONLY_OBSERVES, METER_ONLY_WARNS, some_names
from apis.garden.v1beta1.metering.meter import DENY, FAILURE_POLICY_LABEL, IGNORE, OBSERVE
from apis.garden.v1beta1.metering.meter_status import EMERGENCY_ANNOTATION, EMERGENCY_SWITCH, NO_HEARTBEAT
from apis.garden.v1beta1.quotas.quota import selector_of
from apis.garden.v1beta1.quotas.quota_fields import Scope
from apis.kubernetes.namespaces import NAME_LABEL
from apis.meta.encoding import codec
from apis.meta.unstructured import dict_at, text_at
from apis.meta.values import Object

METERED: Final = "Metered"
"""The reason of an `Enforced` condition that is True because Meters refuse what exceeds the quota."""

_SEE_CLUSTERS: Final = "an administrator can run `kubectl get meteredclusters -o wide` for details"


def meter_problems(quota: Object, meter: MeterState, metering: Metering) -> Iterator[Verdict]:
    """Yields the problems that keep a Meter from refusing a quota's requests, regardless of the namespace."""
    silent = metering.silent_clusters(meter)
    troubled = silent | meter.observing | meter.warning | meter.down.keys()
    affecting = metering.affecting(quota, meter, troubled)
    if switched_off := meter.in_emergency & affecting:
        undo = f"kubectl annotate validatingwebhookconfiguration quotaapi-meter {EMERGENCY_ANNOTATION}-"
        message = (
            f"the emergency switch is on in {named_clusters(switched_off)}, so the Meter {meter.name} is not enforced "
            f"there: to turn it off, an administrator can run `{undo}`"
        )
        yield Verdict("False", EMERGENCY_SWITCH, message)
        return
    yield from _weak_actions(meter, affecting)
    if stopped := silent & affecting:
        message = f"no heartbeats arrive from {named_clusters(stopped)} for the Meter {meter.name}: {_SEE_CLUSTERS}"
        yield Verdict("Unknown", NO_HEARTBEAT, message)
    yield from _unreadiness(meter, affecting, metering.now)
    starting = {name for name, since in meter.down.items() if is_in_grace_period(since, metering.now)}
    if elsewhere := troubled - affecting - (starting - meter.in_emergency - meter.warning - silent):
        message = (
            f"the quota may not be enforced in {named_clusters(elsewhere)}, where it has no usage: {_SEE_CLUSTERS}"
        )
        yield Verdict("True", METERED, message)


def named_clusters(names: Set[str]) -> str:
    """Formats the names of some clusters, as in `the clusters east, west`."""
    return f"the {'cluster' if len(names) == 1 else 'clusters'} {some_names(names)}"


def _weak_actions(meter: MeterState, clusters: Set[str]) -> Iterator[Verdict]:
    """Yields the settings, of a Meter or of the given clusters, that admit requests beyond a quota."""
    subject = f"the Meter {meter.name}"
    if meter.is_skipped:
        yield Verdict("False", "MeterSkipped", f"all clusters skip {subject}: {_see_meter(meter)}")
    if meter.spec["action"] != DENY:
        does = "observes" if meter.spec["action"] == OBSERVE else "warns"
        patch = _deny_command("meter", meter.name)
        yield Verdict(
            "False",
            METER_ONLY_OBSERVES if meter.spec["action"] == OBSERVE else METER_ONLY_WARNS,
            f"{subject} only {does}: to enforce the quota, an administrator can run `{patch}`",
        )
    elif observing := meter.observing & clusters:
        message = (
            f"{subject} is only observed in {named_clusters(observing)}: "
            "an administrator can run `quotaapi meter` there without --observe"
        )
        yield Verdict("False", METER_ONLY_OBSERVES, message)
    elif warning := meter.warning & clusters:
        patch = _deny_command("meteredcluster", " ".join(sorted(warning)[:MAX_NAMED]))
        message = (
            f"all Meters only warn in {named_clusters(warning)}: "
            f"to enforce the quota, an administrator can run `{patch}`"
        )
        yield Verdict("False", METER_ONLY_WARNS, message)
    elif meter.spec["failurePolicy"] == IGNORE:
        yield Verdict("True", "FailsOpen", f"{subject} admits all API requests during an outage")


def _unreadiness(meter: MeterState, clusters: Set[str], now: datetime) -> Iterator[Verdict]:
    """Yields a problem if a Meter isn't ready in one of the given clusters, or if no cluster has reported."""
    times = [since for name, since in meter.down.items() if name in clusters]
    if not meter.shared_clusters and meter.down_since is not None:
        times = [meter.down_since]
    if not all(is_in_grace_period(since, now) for since in times):
        yield Verdict("False", "MeterNotReady", f"the Meter {meter.name} is not ready: {_see_meter(meter)}")
    elif times and not meter.was_ready:
        yield Verdict("Unknown", "MeterStarting", f"the Meter {meter.name} is not ready yet: {_see_meter(meter)}")


def _see_meter(meter: MeterState) -> str:
    return f"an administrator can run `kubectl describe meter {meter.name}` for details"


def _deny_command(kind: str, names: str) -> str:
    return f"""kubectl patch {kind} {names} --type=merge -p '{{"spec":{{"action":"{DENY}"}}}}'"""


def uncounted_objects(
    quota: Object, meter: MeterState, namespaces: Iterable[str], metering: Metering
) -> Iterator[Verdict]:
    """Yields a problem if the server refuses claims that should count against a Quota or an AppliedQuota."""
    if not meter.uncounted:
        return
    reference = quota["spec"].get("quotaRef")
    selected = meter.uncounted.keys() & metering.uncounted_by_quota.get(quota_key(quota), ())
    if reference and quota["spec"]["scope"] == Scope.PROJECT:
        selected &= {quota["metadata"]["namespace"]}
    visible = sorted(name for name in namespaces if name in meter.uncounted)
    if visible or selected:
        where = some_names(visible) if visible else "one of the quota's namespaces"
        message = f"the Meter {meter.name} has not counted some objects in {where}: {_see_meter(meter)}"
        yield Verdict("False", "ObjectsNotCounted", message)


def unselected_namespaces(meter: MeterState, namespaces: Mapping[str, Object] | None) -> Iterator[Verdict]:
    """Yields a problem if a Meter doesn't cover all of the quota's namespaces.

    If `namespaces` is None, this can't be checked, and the verdict is Unknown.
    """
    if namespaces is None:
        yield Verdict("Unknown", "NamespacesUnknown", "the server cannot list the namespaces")
        return
    left_out = sorted(
        name
        for name, namespace in namespaces.items()
        if name not in meter.excluded and not meter.selector.matches(dict_at(namespace, "metadata", "labels"))
    )
    if left_out:
        command = f"kubectl edit meter {meter.name}"
        selector = meter.spec["namespaceSelector"]
        labels = [f"{key}={value}" for key, value in dict_at(selector, "matchLabels").items()]
        # The label that contains a namespace's name cannot be changed.
        if not selector.get("matchExpressions") and NAME_LABEL not in dict_at(selector, "matchLabels"):
            words = " ".join((*left_out[:MAX_NAMED], *labels))
            command = f"kubectl label --overwrite namespace {words}"
        message = f"the Meter {meter.name} does not select {some_names(left_out)}: an administrator can run `{command}`"
        yield Verdict("False", "NamespacesNotMetered", message)


def fail_open_namespaces(meters: Sequence[MeterState], namespaces: Mapping[str, Object]) -> Iterator[Verdict]:
    """Yields a verdict if some of a quota's namespaces can exceed its limits on the hub during an outage.

    The hub's labels have no such effect in members, which report their own (see `member_checks`).
    """
    names = sorted(
        name
        for name, namespace in namespaces.items()
        if text_at(namespace, "metadata", "labels", FAILURE_POLICY_LABEL) == IGNORE
    )
    hubs = {cluster for meter in meters if meter.uses_selector for cluster in meter.hubs}
    if names and hubs:
        message = f"in {named_clusters(hubs)}, all API requests in {some_names(names)} are admitted during an outage"
        yield Verdict("True", "FailsOpen", message)


def ignored_namespaces(
    quota: Object, meters: Sequence[MeterState], namespaces: Mapping[str, Object]
) -> Iterator[Verdict]:
    """Yields a problem if a quota selects namespaces that the meter ignores, such as kube-system."""
    excluded = {name for meter in meters if meter.uses_selector for name in meter.excluded}
    if selected := sorted(name for name in excluded if name in namespaces):
        message = (
            f"the meter excludes {some_names(selected)} in at least one cluster, so the quota is "
            "not enforced there: if no cluster needs the quota in these namespaces, an administrator can run "
            f"`{_exclusion(quota, selected[:MAX_NAMED])}`"
        )
        yield Verdict("False", "NamespacesNotMetered", message)


def _exclusion(quota: Object, namespaces: Sequence[str]) -> str:
    """Returns a kubectl command that excludes some namespaces from a quota's selector.

    An AppliedQuota doesn't include the selector, so in that case the command is `kubectl edit`.
    """
    named = quota["spec"].get("quotaRef") or quota["metadata"]
    target = f"squota {named['name']} -n {named['namespace']}"
    if (selector := selector_of(quota)) is None:
        return f"kubectl edit {target}"
    term = {"key": NAME_LABEL, "operator": "NotIn", "values": list(namespaces)}
    has_terms = bool(selector.get("matchExpressions"))
    end = "/-" if has_terms else ""
    value = term if has_terms else [term]
    patch = [{"op": "add", "path": f"/spec/namespaceSelector/matchExpressions{end}", "value": value}]
    return f"kubectl patch {target} --type=json -p '{codec.encode(patch).decode()}'"
