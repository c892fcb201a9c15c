"""Computes the `Enforced` condition, which says whether a quota's limits are really enforced.

Only quotas with a selector have this condition.

A quota can only refuse usage that is submitted to it. For pods and other objects in a cluster, that is the
job of a Meter. So for each metric in the quota, this module finds the Meters that can charge it. Each of
those Meters has to exist, be ready, deny requests, and cover the quota's namespaces.

It is usually fine if no Meter charges a metric, because other programs can create claims for any metric. It
is only reported as a problem if the name is clearly meant for objects in a cluster, such as `cpu`,
`nvidia.com/gpu` or `secrets`.

`judge` computes a *verdict*: the condition's status, reason and message. The verdict is used for the Quota,
for its AppliedQuotas, and for the warnings on a create or update. Each caller passes the namespaces to check,
and the verdict mentions no others. It also never repeats text from a Meter's status. That text can name
objects in any namespace, and the verdict's reader might not be allowed to read Meters.

A Meter stops being `Ready` after each edit and while it is still creating the claims for existing objects. To
keep `Enforced` from flapping, a Meter only counts as unready after `UNREADY_GRACE_PERIOD`. If a Meter has
never been ready, the condition is Unknown during the grace period.

If a Meter is only unready because the server refuses some claims, just the quotas that should count those claims
are affected. Their usage is known to be wrong, so they get no grace period. The meter reports a long backlog like
refused claims.
"""

from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from itertools import filterfalse
from typing import Final, NamedTuple

from admission.meter_pricing.charged_metrics import ChargedMetrics, charged_metrics, meter_for
from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.budget import WhenSpent, declared_when_spent, limited_metrics
from apis.garden.v1beta1.common import (
    CANNOT_EVICT,
    METER_ONLY_WARNS,
    NO_LIMITS,
    QUOTA_ONLY_WARNS,
    Action,
    action_of,
    some_names,
)
from apis.garden.v1beta1.meter import DENY, IGNORE, NODES, OBSERVE, PODS, RESOURCE_CLAIMS
from apis.garden.v1beta1.meter_status import (
    EMERGENCY_ANNOTATION,
    EMERGENCY_SWITCH,
    OBSERVING,
    clusters_of,
    excluded_namespaces,
    is_partly_ready,
    is_skipped,
    ready_condition,
    shoot_of_cluster,
)
from apis.garden.v1beta1.metric_names import (
    ACCELERATORS,
    COST,
    DEVICE_CLASS_RESOURCE,
    DEVICES_OF_CLASS,
    canonical_metric,
    is_fixed_name,
)
from apis.garden.v1beta1.quota import QUOTA, Scope, selector_of
from apis.meta.encoding import codec
from apis.meta.types.selectors import LabelSelector
from apis.meta.types.times import parse_rfc3339
from apis.meta.unstructured import dict_at, list_at, text_at
from apis.meta.values import Object

UNREADY_GRACE_PERIOD: Final = timedelta(minutes=2)

_NEVER_METERED: Final = "kube-system"
_NAME_LABEL: Final = "kubernetes.io/metadata.name"
_DEVICE_VENDORS: Final = ("nvidia.com/", "amd.com/", "gpu.intel.com/")
_OBJECT_COUNTS: Final = ("configmaps", "replicationcontrollers", "resourcequotas", "secrets")
_MAX_NAMED: Final = 10
"""The maximum number of problems that a message lists. It also limits the namespaces in a suggested command."""


class Verdict(NamedTuple):
    """The status, reason and message of a quota's `Enforced` condition."""

    status: str
    reason: str
    message: str


class MeterState:
    """The information about a stored Meter that is needed to compute a quota's `Enforced` condition.

    `unready_since` is the time at which the Meter became unready, or None if it is ready. A Meter is unready
    if any of its clusters is, or if no cluster has reported yet. Shoot clusters are ignored, because they
    come and go, and their meters don't use the Meter's selector.

    `uncounted` maps each namespace with a refused claim to its labels in the metered cluster. `down_since` is like
    `unready_since`, but ignores the clusters in which only these namespaces are affected.

    `excluded` contains the namespaces that the meter ignores in at least one cluster.
    """

    def __init__(self, meter: Object) -> None:
        self.name: str = meter["metadata"]["name"]
        self.spec: Object = meter["spec"]
        self.metrics: ChargedMetrics = charged_metrics(meter)
        self.selector = LabelSelector.of_object(self.spec["namespaceSelector"])
        self.excluded = excluded_namespaces(meter) | {_NEVER_METERED}
        clusters = clusters_of(meter)
        entries = [cluster for cluster in clusters if shoot_of_cluster(cluster) is None]
        own = [ready_condition(entry) for entry in entries]
        self.uses_selector = self.name != NODES and (bool(own) or not clusters)
        self.has_shoots = len(own) < len(clusters)
        self.is_skipped = bool(clusters) and all(map(is_skipped, clusters))
        self.has_observer = any(ready.get("reason") == OBSERVING for ready in own)
        self.has_emergency = any(ready.get("reason") == EMERGENCY_SWITCH for ready in own)
        self.may_evict = all(entry.get("mayEvict") for entry in entries)
        self.uncounted: dict[str, Mapping[str, str]] = {
            namespace["name"]: {**dict_at(namespace, "labels"), _NAME_LABEL: namespace["name"]}
            for entry in entries
            for namespace in list_at(entry, "uncountedNamespaces")
        }
        created = meter["metadata"]["creationTimestamp"]
        overall = ready_condition(meter["status"])
        statuses = entries if clusters else [meter["status"]]
        self.unready_since = _unready_since(statuses, created)
        self.down_since = _unready_since(filterfalse(is_partly_ready, statuses), created)
        self.was_ready = parse_rfc3339(overall["lastTransitionTime"]) > parse_rfc3339(created)

    def always_charges(self, metric: str) -> bool:
        """Returns whether the Meter always charges a metric.

        False means that the metric is only charged while some quota names it.

        Only call this for a metric that the Meter can charge.
        """
        priced = (canonical_metric(price["metric"]) for price in self.spec.get("prices") or ())
        is_built_in = is_fixed_name(metric) or metric.startswith("count/")
        return is_built_in or metric in self.metrics.named or metric in priced


def _unready_since(statuses: Iterable[object], created: str) -> datetime | None:
    behind = (ready for ready in map(ready_condition, statuses) if ready.get("status") != "True")
    times = (text_at(ready, "lastTransitionTime") or created for ready in behind)
    return min(map(parse_rfc3339, times), default=None)


@dataclass(frozen=True, slots=True)
class Metering:
    """A snapshot, taken at the time `now`, of everything that can charge usage to quotas.

    `meters` contains the Meters by name. `has_profiles` is true if a CloudProfile exists, which means that
    Shoots can be charged too.

    To keep stored records small, the meter ignores some metrics if child quotas name too many different ones.
    `ignored` is a function that returns those metrics. It has to read all quotas, so it is only
    called when necessary.

    `uncounted_quotas` maps each namespace with a refused claim to the storage keys of the quotas that select it.
    """

    meters: Mapping[str, MeterState]
    has_profiles: bool
    now: datetime
    ignored: Callable[[], Container[str]] = frozenset
    uncounted_quotas: Mapping[str, Container[str]] = field(default_factory=dict)

    def charging(self, metric: str) -> list[MeterState]:
        """Returns the Meters that can charge a canonical metric."""
        found = [meter for meter in self.meters.values() if metric in meter.metrics]
        devices = self.meters.get(RESOURCE_CLAIMS)
        if (
            devices
            and not devices.is_skipped
            and devices not in found
            and self._includes_gpus(metric)
        ):
            found.append(devices)
        return found

    def _includes_gpus(self, metric: str) -> bool:
        """Reports whether the GPUs of pods count toward a metric. If so, those of ResourceClaims do too."""
        if (pods := self.meters.get(PODS)) is None:
            return False
        if metric == COST:
            return any(price["metric"] in ACCELERATORS for price in list_at(pods.spec, "prices"))
        return metric in ACCELERATORS


def judge(quota: Object, namespaces: Mapping[str, Object] | None, metering: Metering) -> Verdict:
    """Computes the `Enforced` condition of a Quota or an AppliedQuota.

    If there are several problems, the first one determines the condition's reason. `namespaces` contains the
    Namespaces to check, by name, or is None if they are currently unknown.
    """
    charging = {metric: metering.charging(metric) for metric in limited_metrics(quota["spec"])}
    if not charging:
        return Verdict(
            "False", NO_LIMITS, "the quota has no limit or budget, so it only tracks usage"
        )
    meters = sorted(
        {meter for group in charging.values() for meter in group}, key=lambda state: state.name
    )
    uncharged = [metric for metric, group in charging.items() if not group]
    found = list(_of_uncharged(uncharged, metering))
    found += _of_ignored(charging, metering)
    for meter in meters:
        found += _of_meter(meter, metering.now)
        found += _of_uncounted(quota, meter, namespaces or {}, metering)
        found += _of_namespaces(meter, namespaces) if meter.uses_selector else ()
    found += _of_excluded(quota, meters, namespaces or {})
    found += _of_eviction(quota, meters, namespaces, metering)
    found += _of_action(quota)
    # A deliberate Warn comes last, so that the reason names any fault that would remain after switching to Deny.
    found.sort(key=lambda verdict: verdict.reason in (METER_ONLY_WARNS, QUOTA_ONLY_WARNS))
    for status in ("False", "Unknown"):
        if worst := [verdict for verdict in found if verdict.status == status][:_MAX_NAMED]:
            return worst[0]._replace(message="; ".join(verdict.message for verdict in worst))
    said = [verdict.message for verdict in found][:_MAX_NAMED]
    if meters:
        names = some_names([meter.name for meter in meters])
        said.insert(0, f"API requests that exceed a limit are refused by these Meters: {names}")
    if uncharged:
        users = "Shoots and QuotaClaims" if metering.has_profiles else "QuotaClaims"
        said.append(f"only {users} are known to count against {some_names(uncharged)}")
    reason = found[0].reason if found else "Metered" if meters else "NoMeterNeeded"
    return Verdict("True", reason, "; ".join(said))


def why_unenforced(
    quota: Object, metric: str, namespaces: Mapping[str, Object] | None, metering: Metering
) -> str:
    """Explains why the Meters might not enforce a quota's limit or budget for `metric`.

    `metric` must be a canonical name. Returns an empty string if the Meters do enforce the limit or budget.
    The quota's `spec.action` isn't considered. `namespaces` contains the Namespaces to check, by name, or is
    None if they are currently unknown.
    """
    if (selector := selector_of(quota)) is None:
        # Such a quota applies through bindings, so only the meters inside Shoots charge it.
        meters = (meter for meter in metering.charging(metric) if meter.has_shoots)
        names = [meter.name for meter in meters if meter.spec["action"] != DENY]
        return f"the action of the Meter {names[0]} is not {DENY}" if names else ""
    spec = {"namespaceSelector": selector, "metrics": {metric: "0"}}
    verdict = judge({"metadata": quota["metadata"], "spec": spec}, namespaces, metering)
    return "" if verdict.status == "True" else verdict.message


def unbilled_warnings(
    namespaces: Mapping[str, Object] | None, billing_labels: Sequence[str], metering: Metering
) -> Iterator[str]:
    """Yields a warning if the Meter pods leaves out Namespaces that have one of the billing labels.

    The warning names those namespaces, so it is only for users who may read reports about the whole cluster.
    """
    meter = metering.meters.get(PODS)
    if meter is None or not meter.uses_selector:
        return
    if namespaces is None:
        yield "the server cannot list the namespaces, so it cannot tell whether all of them are metered"
        return
    labelled = {
        name: namespace
        for name, namespace in namespaces.items()
        if any(text_at(namespace, "metadata", "labels", key) for key in billing_labels)
    }
    for verdict in _of_namespaces(meter, labelled):
        yield f"namespaces with a billing label are not metered, because {verdict.message}"


def correction_of(metric: str, metering: Metering) -> str:
    """Returns advice for a quota that limits `metric`, although no Meter charges that metric.

    For example, the advice for `cpu` is "to limit pods, use requests.cpu". Returns an empty string if claims
    or Shoots can use the metric, because the limit may then be intentional.
    """
    resource = metric.removeprefix("limits.")
    prefix, _, device_class = metric.partition(DEVICE_CLASS_RESOURCE)
    if device_class and prefix in ("", "requests.", "limits."):
        return f"to limit these devices, use {device_class}{DEVICES_OF_CLASS}"
    if metric.startswith(("requests.", "limits.")) and "kubernetes.io/" in metric:
        return "remove this limit, because resources in the domain kubernetes.io are not counted"
    if metric in _OBJECT_COUNTS:
        return f"to limit their number, use count/{metric} and create the Meter {metric}"
    is_device = resource.startswith(_DEVICE_VENDORS) or f"requests.{resource}" in ACCELERATORS
    if is_device or (resource != metric and "/" in resource):
        return f"to limit pods, use requests.{resource}"
    if metering.has_profiles:
        return ""
    if metric in ("cpu", "memory"):
        return f"to limit pods, use requests.{metric}"
    if metric == "gpu":
        return "to limit pods, use a name such as requests.nvidia.com/gpu"
    if metric == COST and PODS in metering.meters:
        return "add prices to the Meter pods with `kubectl edit meter pods`"
    return "create the Meter pods, with prices" if metric == COST else ""


def _of_ignored(
    charging: Mapping[str, Sequence[MeterState]], metering: Metering
) -> Iterator[Verdict]:
    """Yields a problem if the meter ignores some of a quota's metrics.

    This happens when the child quotas of one top-level quota name too many different metrics.
    """
    ignored = [
        metric
        for metric, meters in charging.items()
        if meters
        and not any(meter.always_charges(metric) for meter in meters)
        and metric in metering.ignored()
    ]
    if ignored:
        message = (
            f"the meter ignores {some_names(ignored)}, because the child quotas of one top-level "
            "quota use too many different metrics: ask an administrator to add the ignored "
            "metrics to the top-level quota"
        )
        yield Verdict("False", "TooManyMetrics", message)


def _of_eviction(
    quota: Object,
    charging: Sequence[MeterState],
    namespaces: Mapping[str, Object] | None,
    metering: Metering,
) -> Iterator[Verdict]:
    """Yields the problems that keep the meter from evicting pods for a quota with `whenSpent: Evict`.

    Eviction needs a working Meter named `pods`. If that Meter is in `charging`, the caller has already
    checked it, and only the permission to evict is checked here.
    """
    if declared_when_spent(quota) is not WhenSpent.EVICT:
        return
    if (pods := metering.meters.get(PODS)) is None:
        message = "a spent budget cannot evict pods without the Meter pods: create that Meter"
        yield Verdict("False", "NoMeter", message)
        return
    if pods not in charging:
        yield from _of_meter(pods, metering.now)
        yield from _of_uncounted(quota, pods, namespaces or {}, metering)
        yield from _of_namespaces(pods, namespaces) if pods.uses_selector else ()
    if not pods.may_evict:
        message = (
            "a spent budget refuses new pods but does not evict running ones, because the meter "
            "lacks permission: set the Helm chart's value meter.evict to true"
        )
        yield Verdict("False", CANNOT_EVICT, message)


def _of_action(quota: Object) -> Iterator[Verdict]:
    if action_of(quota) is Action.WARN:
        message = "the quota only warns: to refuse API requests that exceed it, set its spec.action to Deny"
        yield Verdict("False", QUOTA_ONLY_WARNS, message)


def _of_uncharged(metrics: Sequence[str], metering: Metering) -> Iterator[Verdict]:
    """Yields the problems with a quota's uncharged metrics.

    `metrics` contains the metrics that the quota limits, but that no existing Meter can charge. Each problem
    includes advice on fixing it.
    """
    missing: dict[str, list[str]] = {}
    for metric in metrics:
        if name := meter_for(metric):
            missing.setdefault(name, []).append(metric)
        elif correction := correction_of(metric, metering):
            yield Verdict("False", "NothingCharges", f"nothing counts {metric}: {correction}")
    for name, needing in missing.items():
        message = f"no Meter counts {some_names(needing)}: create the Meter {name}"
        yield Verdict(
            "False",
            "NoMeter",
            f"{message} (for examples, see hack/meter-catalog in the quotaapi repository)",
        )


def _of_meter(meter: MeterState, now: datetime) -> Iterator[Verdict]:
    """Yields the problems that keep a Meter from refusing requests, regardless of the namespace."""
    subject = f"the Meter {meter.name}"
    see = f"run `kubectl describe meter {meter.name}` for details"
    if meter.has_emergency:
        undo = f"kubectl annotate validatingwebhookconfiguration quotaapi-meter {EMERGENCY_ANNOTATION}-"
        message = (
            f"the emergency switch is on in a cluster, so {subject} is not enforced there: to "
            f"turn it off, run `{undo}`"
        )
        yield Verdict("False", EMERGENCY_SWITCH, message)
        return
    if meter.is_skipped:
        yield Verdict("False", "MeterSkipped", f"all clusters skip {subject}: {see}")
    if meter.spec["action"] != DENY:
        does = "observes" if meter.spec["action"] == OBSERVE else "warns"
        patch = f"""kubectl patch meter {meter.name} --type=merge -p '{{"spec":{{"action":"{DENY}"}}}}'"""
        yield Verdict(
            "False",
            "OnlyObserves" if meter.spec["action"] == OBSERVE else METER_ONLY_WARNS,
            f"{subject} only {does}: to enforce the quota, run `{patch}`",
        )
    elif meter.has_observer:
        message = (
            f"{subject} is only observed in at least one cluster: run `quotaapi meter` there "
            "without --observe"
        )
        yield Verdict("False", "OnlyObserves", message)
    elif meter.spec["failurePolicy"] == IGNORE:
        yield Verdict("True", "FailsOpen", f"{subject} admits all API requests during an outage")
    if meter.down_since is not None and now >= meter.down_since + UNREADY_GRACE_PERIOD:
        yield Verdict("False", "MeterNotReady", f"{subject} is not ready: {see}")
    elif meter.down_since is not None and not meter.was_ready:
        yield Verdict("Unknown", "MeterStarting", f"{subject} is not ready yet: {see}")


def _of_uncounted(
    quota: Object, meter: MeterState, namespaces: Container[str], metering: Metering
) -> Iterator[Verdict]:
    """Yields a problem if the server refuses claims that should count against a Quota or an AppliedQuota."""
    if not meter.uncounted:
        return
    reference = quota["spec"].get("quotaRef")
    named = reference or quota["metadata"]
    key = object_key(QUOTA.plural, named["namespace"], named["name"])
    selected = {name for name in meter.uncounted if key in metering.uncounted_quotas.get(name, ())}
    if reference and quota["spec"]["scope"] == Scope.PROJECT:
        selected &= {quota["metadata"]["namespace"]}
    visible = sorted(name for name in meter.uncounted if name in namespaces)
    if visible or selected:
        where = some_names(visible) if visible else "one of the quota's namespaces"
        message = (
            f"the Meter {meter.name} has not counted some objects in {where}: "
            f"run `kubectl describe meter {meter.name}` for details"
        )
        yield Verdict("False", "ObjectsNotCounted", message)


def _of_namespaces(meter: MeterState, namespaces: Mapping[str, Object] | None) -> Iterator[Verdict]:
    """Yields a problem if a Meter doesn't cover all of the quota's namespaces.

    If `namespaces` is None, this can't be checked, and the verdict is Unknown.
    """
    if namespaces is None:
        yield Verdict("Unknown", "NamespacesUnknown", "the server cannot list the namespaces")
        return
    left_out = sorted(
        name
        for name, namespace in namespaces.items()
        if name not in meter.excluded
        and not meter.selector.matches(dict_at(namespace, "metadata", "labels"))
    )
    if left_out:
        command = f"kubectl edit meter {meter.name}"
        selector = meter.spec["namespaceSelector"]
        labels = [f"{key}={value}" for key, value in dict_at(selector, "matchLabels").items()]
        # The label that contains a namespace's name cannot be changed.
        if not selector.get("matchExpressions") and _NAME_LABEL not in dict_at(
            selector, "matchLabels"
        ):
            words = " ".join((*left_out[:_MAX_NAMED], *labels))
            command = f"kubectl label --overwrite namespace {words}"
        message = f"the Meter {meter.name} does not select {some_names(left_out)}: run `{command}`"
        yield Verdict("False", "NamespacesNotMetered", message)


def _of_excluded(
    quota: Object, meters: Sequence[MeterState], namespaces: Mapping[str, Object]
) -> Iterator[Verdict]:
    """Yields a problem if a quota selects namespaces that the meter ignores, such as kube-system."""
    excluded = {name for meter in meters if meter.uses_selector for name in meter.excluded}
    if selected := sorted(name for name in excluded if name in namespaces):
        message = (
            f"the meter excludes {some_names(selected)} in at least one cluster, so the quota is "
            "not enforced there: if no cluster needs the quota in these namespaces, run "
            f"`{_exclusion(quota, selected[:_MAX_NAMED])}`"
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
    term = {"key": _NAME_LABEL, "operator": "NotIn", "values": list(namespaces)}
    has_terms = bool(selector.get("matchExpressions"))
    end = "/-" if has_terms else ""
    value = term if has_terms else [term]
    patch = [
        {"op": "add", "path": f"/spec/namespaceSelector/matchExpressions{end}", "value": value}
    ]
    return f"kubectl patch {target} --type=json -p '{codec.encode(patch).decode()}'"
