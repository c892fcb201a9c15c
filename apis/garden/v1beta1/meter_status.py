"""The status of a Meter.

One Meter can apply to several clusters, each of which runs the `quotaapi meter` program. The status has one
entry for each cluster. The program writes only its own cluster's entry, using server-side apply on /status
with its own field manager.

The server derives an overall `Ready` condition from these entries. If a meter stops sending heartbeats, the server
also replaces the condition in its entry.
"""

import hashlib
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from apis.garden.v1beta1.claim_owners import Owner, shoot_owner
from apis.garden.v1beta1.metric_names import MAX_NAME_LENGTH
from apis.garden.v1beta1.quotaclaim_fields import CLUSTER_LENGTH
from apis.meta.schema.common_fields import conditions, namespace_name, object_name
from apis.meta.schema.structural import Boolean, Integer, ListOf, ListType, MapOf, String, Struct
from apis.meta.unstructured import at, dict_at, find_condition, list_at, text_at
from apis.meta.values import Object, ReadOnlyObject

READY: Final = "Ready"

SKIPPED: Final = "Skipped"
"""The `Ready` reason for a cluster that is ready because it has nothing that could be metered."""

OBSERVING: Final = "Observing"
"""A reason for a cluster's `Ready` condition. It means that the cluster is ready, but that its meter runs
with `--observe`, which overrides the Meter's action.
"""

EARLIER_WRITES: Final = "EarlierWrites"
"""The `Ready` reason for a cluster whose webhook is active, while API requests that started earlier can still
complete.
"""

NOT_CHARGED: Final = "NotCharged"
"""The `Ready` reason for a cluster whose only problem is that the claims of some objects are refused or overdue."""

EMERGENCY_SWITCH: Final = "EmergencySwitch"
"""The `Ready` reason for a cluster that is not ready because an administrator has turned on its emergency switch."""

NOT_WATCHING: Final = "NotWatching"
VERSION_NOT_SERVED: Final = "VersionNotServed"
WRONG_NAME: Final = "WrongName"
_CANNOT_WATCH: Final = (NOT_WATCHING, VERSION_NOT_SERVED, WRONG_NAME)
"""The `Ready` reasons for a cluster whose meter is running, but cannot see the objects. It sends no heartbeats."""

NO_HEARTBEAT: Final = "NoHeartbeat"
"""The reason why `Ready` and the quotas' `Enforced` are Unknown while a cluster's meter is silent."""

HIBERNATED: Final = "Hibernated"
"""The reason why `Ready` is Unknown for a hibernated Shoot, whose meter isn't expected to run."""

EMERGENCY_ANNOTATION: Final = "quota.garden.sapcloud.io/emergency"
"""The emergency switch. It is an annotation of the meter's webhook configuration (see `is_emergency`)."""

MAX_UNPRICED: Final = 10
"""The maximum number of unpriced objects that are listed in a cluster's status entry."""

MAX_UNPRICED_MESSAGE: Final = 512

MAX_UNCONTROLLED: Final = 20
MAX_CLASS_METRICS: Final = 16

MAX_SHOOT_ENTRY_BYTES: Final = 4096
"""The maximum size of the entry that a Shoot's meter writes, as JSON."""

MAX_UNCOUNTED: Final = 5000
MAX_UNCOUNTED_LABELS: Final = 32
"""The maximum number of `uncountedNamespaces` in a cluster's status entry, and of the labels of each."""

MAX_EXCLUDED: Final = 256
"""The maximum number of namespaces that a meter can exclude. Its status entry lists all of them."""

_NAMED_CLUSTERS: Final = 5
_EPOCH: Final = "1970-01-01T00:00:00Z"

_UNPRICED = Struct(
    doc="An object that cannot be priced.",
    fields={
        "namespace": String(doc="The namespace of the object, if it has one.", max_length=63),
        "name": String(doc="The name of the object.", max_length=253),
        "message": String(doc="The reason why the object cannot be priced.", max_length=MAX_UNPRICED_MESSAGE),
    },
    required=("name", "message"),
)

_UNCONTROLLED = Struct(
    doc="A metric that is in use with neither a limit nor a price.",
    fields={
        "metric": String(doc="The name to use in a quota or a price.", max_length=MAX_NAME_LENGTH),
        "objects": Integer(doc="The number of running objects that use it.", minimum=0),
    },
    required=("metric", "objects"),
)

_UNCOUNTED = Struct(
    doc="A namespace with an object whose claim is refused or overdue.",
    fields={
        "name": namespace_name("The name of the namespace."),
        "labels": MapOf(
            doc="The namespace's labels in this cluster. They show which quotas are affected if "
            "the server's cluster has no such namespace.",
            values=String(doc="The value of the label.", max_length=63),
            max_properties=MAX_UNCOUNTED_LABELS,
        ),
    },
    required=("name",),
)

_CLUSTER = Struct(
    doc="The status reported by the meter in one cluster.",
    fields={
        "name": String(
            doc="The name of the cluster, as in `spec.objectRef.cluster` of its claims.",
            min_length=1,
            max_length=CLUSTER_LENGTH,
        ),
        "shoot": Struct(
            doc="The Shoot that this cluster's usage belongs to, if any. The server removes the "
            "entry when that Shoot is deleted.",
            fields={
                "namespace": namespace_name("The namespace of the Shoot."),
                "name": object_name("The name of the Shoot."),
                "uid": String(doc="The uid of the Shoot.", min_length=1, max_length=63),
            },
            required=("namespace", "name", "uid"),
            atomic=True,
        ),
        "observedGeneration": Integer(
            doc="The most recent metadata.generation that this cluster's meter has applied.",
            minimum=0,
        ),
        "conditions": conditions(
            "`Ready` is True if the webhook is active and all existing objects have been counted. "
            "The server sets it to Unknown if the meter's heartbeats stop."
        ),
        "sendsHeartbeats": Boolean(
            doc="True if the server should expect heartbeats for this entry, even before the first one."
        ),
        "mayEvict": Boolean(
            doc="True for the Meter `pods` if the meter has the permissions that `whenSpent: Evict` needs."
        ),
        "deviceClassMetrics": ListOf(
            doc="For the Meter `pods`, the GPU metrics for which the cluster has a DeviceClass. "
            "Limits on them also need the Meter for ResourceClaims.",
            items=String(doc="A metric, such as `requests.nvidia.com/gpu`.", max_length=MAX_NAME_LENGTH),
            max_items=MAX_CLASS_METRICS,
        ),
        "excludedNamespaces": ListOf(
            doc="The namespaces that the meter ignores in this cluster, even if the Meter selects them.",
            items=namespace_name("The name of a namespace."),
            max_items=MAX_EXCLUDED,
        ),
        "uncountedNamespaces": ListOf(
            doc="The namespaces whose quotas are not enforced, because a claim is refused or overdue "
            f"there. If the reason of `Ready` is `{NOT_CHARGED}` and this list is absent, any "
            "namespace may be affected.",
            items=_UNCOUNTED,
            max_items=MAX_UNCOUNTED,
        ),
        "objects": Integer(doc="The number of objects that are metered.", minimum=0),
        "unpricedObjects": Integer(doc="The number of objects that cannot be priced.", minimum=0),
        "unpriced": ListOf(
            doc=f"Up to {MAX_UNPRICED} of the objects that cannot be priced.",
            items=_UNPRICED,
            max_items=MAX_UNPRICED,
        ),
        "uncontrolled": ListOf(
            doc=f"Up to {MAX_UNCONTROLLED} extended resources and device classes that are in use, although no quota "
            "names them and they have no price. Resources that a node offers come first.",
            items=_UNCONTROLLED,
            max_items=MAX_UNCONTROLLED,
        ),
    },
    required=("name",),
)

STATUS = Struct(
    doc="The state of metering in each cluster.",
    fields={
        "clusters": ListOf(
            doc="One entry for each cluster in which a meter runs.",
            items=_CLUSTER,
            semantics=ListType.MAP,
            keys=("name",),
        ),
        "conditions": conditions(
            "`Ready` is True if at least one cluster has reported, and all clusters are ready. "
            "Shoots only count if there is no other cluster. Set by the server."
        ),
        "observedGeneration": Integer(
            doc="The oldest metadata.generation that any cluster has applied. While it is lower "
            "than metadata.generation, `Ready` describes an earlier spec. Set by the server.",
            minimum=0,
        ),
    },
)


def clusters_of(meter: ReadOnlyObject) -> list[Any]:
    return list_at(meter, "status", "clusters")


def excluded_namespaces(meter: ReadOnlyObject) -> frozenset[str]:
    """Returns the namespaces that the meter ignores in at least one cluster, even if this Meter selects them.

    Shoot clusters don't count, because their namespaces have nothing to do with the selectors of quotas.
    """
    clusters = [entry for entry in clusters_of(meter) if shoot_of_cluster(entry) is None]
    return frozenset(name for entry in clusters for name in list_at(entry, "excludedNamespaces"))


def shoot_of_cluster(cluster: object) -> Owner | None:
    ref = at(cluster, "shoot")
    return None if ref is None else shoot_owner(text_at(ref, "namespace"), ref)


def uncontrolled_devices(meters: Iterable[ReadOnlyObject]) -> dict[str, list[str]]:
    """Returns the metrics of the running devices that have neither a limit nor a price, by the name of their Meter.

    Shoots are left out, because their devices are limited and paid for with their machines.
    """
    found = {}
    for meter in meters:
        entries = (entry for entry in clusters_of(meter) if not shoot_of_cluster(entry))
        if metrics := [device["metric"] for entry in entries for device in list_at(entry, "uncontrolled")]:
            found[text_at(meter, "metadata", "name")] = list(dict.fromkeys(metrics))
    return found


def shoot_index(meter: Object) -> tuple[str, ...]:
    return tuple(str(shoot) for cluster in clusters_of(meter) if (shoot := shoot_of_cluster(cluster)))


def ready_condition(status: object) -> Mapping[str, Any]:
    """Returns the `Ready` condition, or an empty mapping if there is none.

    `status` is either a Meter's whole status or the entry for one cluster.
    """
    return find_condition(status, READY) or {}


def is_skipped(cluster: object) -> bool:
    return ready_condition(cluster).get("reason") == SKIPPED


def is_silent(cluster: object) -> bool:
    """Returns whether the server has replaced a cluster's condition, because its meter has stopped."""
    return ready_condition(cluster).get("reason") in (NO_HEARTBEAT, HIBERNATED)


def field_manager(cluster: str) -> str:
    """Returns the field manager for a cluster's entry. It has a hash, because the cluster's name can be too long."""
    return f"quotaapi-meter-{hashlib.sha256(cluster.encode()).hexdigest()[:16]}"


def is_partly_ready(cluster: object) -> bool:
    """Returns whether a cluster isn't ready, but only because of its `uncountedNamespaces`."""
    is_listed = bool(list_at(cluster, "uncountedNamespaces"))
    return is_listed and ready_condition(cluster).get("reason") == NOT_CHARGED


def owes_heartbeats(entry: Object) -> bool:
    """Reports whether an entry's meter should be working. One that has never got that far causes no gap."""
    condition = ready_condition(entry)
    if shoot_of_cluster(entry) is None:
        has_worked = condition.get("status") != "False" or is_partly_ready(entry)
    else:
        # A Shoot's administrator can keep its meter from ever becoming ready.
        has_worked = condition.get("reason") not in _CANNOT_WATCH
    return has_worked and bool(entry.get("sendsHeartbeats"))


def explains_silence(entry: object) -> bool:
    """Reports whether an entry's own condition says why its meter sends no heartbeats."""
    reason = ready_condition(entry).get("reason")
    return reason in _CANNOT_WATCH or (reason == NOT_CHARGED and shoot_of_cluster(entry) is not None)


def derive_ready(meter: Object) -> None:
    """Updates a Meter's `status.conditions` and `status.observedGeneration` in place, based on what its
    clusters report.
    """
    status = dict_at(meter, "status")
    clusters = _deciding(clusters_of(meter))
    verdict, reason, message = _verdict(clusters)
    before = ready_condition(status)
    # No clock is available here, so the transition time is the latest one that any cluster reports.
    times = [text_at(ready_condition(cluster), "lastTransitionTime") for cluster in clusters]
    created = text_at(meter, "metadata", "creationTimestamp") or _EPOCH
    since = text_at(before, "lastTransitionTime") or created
    condition: Object = {
        "type": READY,
        "status": verdict,
        "lastTransitionTime": since if before.get("status") == verdict else max((since, *times)),
        "reason": reason,
        "message": message,
    }
    observed = {"observedGeneration": min(map(_generation, clusters))} if clusters else {}
    derived = ("observedGeneration", "conditions")
    others = {field: value for field, value in status.items() if field not in derived}
    meter["status"] = {**others, **observed, "conditions": [condition | observed]}


def _deciding(clusters: Sequence[object]) -> Sequence[object]:
    """Returns the entries that decide the overall status. Helm and Flux wait for it, so a tenant shouldn't block it."""
    ordinary = [cluster for cluster in clusters if shoot_of_cluster(cluster) is None]
    return ordinary or [shoot for shoot in clusters if not is_silent(shoot)] or clusters


def _verdict(clusters: Sequence[object]) -> tuple[str, str, str]:
    """Returns the status, reason and message for a Meter's overall `Ready` condition."""
    if not clusters:
        return "False", "NoCluster", "no meter has reported yet: run `quotaapi meter` for a cluster"
    behind = [cluster for cluster in clusters if ready_condition(cluster).get("status") != "True"]
    if not behind and all(map(is_skipped, clusters)):
        return "True", SKIPPED, f"nothing is metered: {_complaint(clusters[0])}"
    if not behind:
        return "True", "AllClustersReady", "all reporting clusters are ready"
    named = "; ".join(
        f"cluster {text_at(cluster, 'name')[:CLUSTER_LENGTH]}: {_complaint(cluster)}"
        for cluster in behind[:_NAMED_CLUSTERS]
    )
    more = len(behind[_NAMED_CLUSTERS:])
    message = f"{named}; and {more} more" if more else named
    if all(map(is_silent, behind)):
        return "Unknown", NO_HEARTBEAT, message
    return "False", "ClusterNotReady", message


def _complaint(cluster: object) -> str:
    condition = ready_condition(cluster)
    text = text_at(condition, "message") or text_at(condition, "reason") or "no condition"
    return text[:MAX_UNPRICED_MESSAGE]


def _generation(cluster: object) -> int:
    found = at(cluster, "observedGeneration")
    return max(found, 0) if type(found) is int else 0


def is_emergency(configuration: object) -> bool:
    """Reports whether the emergency switch is on in the meter's webhook configuration, which may be None.

    Only the value `true` turns it on, so that no other value can disable quotas by accident.
    """
    return text_at(configuration, "metadata", "annotations", EMERGENCY_ANNOTATION).lower() == "true"
