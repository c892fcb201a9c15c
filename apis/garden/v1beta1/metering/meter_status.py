"""The state of a Meter, both in one cluster and overall.

One Meter can apply to several clusters, each of which runs the `quotaapi meter` program. The program writes one
*entry* for each Meter into the status of its MeteredCluster. If it stops sending heartbeats, the server replaces the
conditions in its entries.

The Meter's own status only sums up these entries. The server writes it (see `cluster_reports`).
"""

from collections.abc import Iterable, Mapping
from itertools import islice
from typing import Any, Final

from apis.garden.v1beta1.common.fields import quota_reference
from apis.garden.v1beta1.common.metric_names import MAX_NAME_LENGTH
from apis.meta.abridging import abridged
from apis.meta.schema.common_fields import conditions, namespace_name, object_name
from apis.meta.schema.structural import Boolean, Integer, ListOf, MapOf, String, Struct
from apis.meta.unstructured import at, find_condition, list_at, text_at
from apis.meta.values import Object, ReadOnlyObject

READY: Final = "Ready"

SKIPPED: Final = "Skipped"
"""The `Ready` reason for a cluster that is ready because it has nothing that could be metered."""

OBSERVING: Final = "Observing"
"""A reason for a cluster's `Ready` condition. It means that the cluster is ready, but that its meter runs
with `--observe`, which overrides the Meter's action.
"""

ONLY_WARNS: Final = "OnlyWarns"
"""The `Ready` reason for a cluster that is ready, but whose `spec.action` weakens the Meter's action to `Warn`."""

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
"""The `Ready` reasons for a cluster whose meter is running, but cannot see the objects. It counts as silent."""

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
MAX_OVERDUE_QUOTAS: Final = 200

MAX_UNCOUNTED: Final = 5000
MAX_UNCOUNTED_LABELS: Final = 32
"""The maximum number of `uncountedNamespaces` in a cluster's status entry, and of the labels of each."""

MAX_EXCLUDED: Final = 256
"""The maximum number of namespaces that a meter can exclude. Its status entry lists all of them."""

_MAX_NAMED: Final = 5
_EPOCH: Final = "1970-01-01T00:00:00Z"

_UNPRICED = Struct(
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
    fields={
        "name": namespace_name("The name of the namespace on the hub."),
        "labels": MapOf(
            doc="The namespace's labels in this cluster. They show which quotas are affected if "
            "the server's cluster has no such namespace.",
            values=String(max_length=63),
            max_properties=MAX_UNCOUNTED_LABELS,
        ),
    },
    required=("name",),
)

ENTRY = Struct(
    atomic=True,
    fields={
        "name": object_name("The name of the Meter."),
        "uid": String(doc="The uid of the Meter. The entry doesn't apply to a Meter with another uid.", max_length=63),
        "observedGeneration": Integer(
            doc="The most recent metadata.generation of the Meter that this cluster's meter has applied.", minimum=0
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
        "overdueEvictions": ListOf(
            doc="For the Meter `pods`, the quotas with a pod that is still running long after it should have been "
            f"evicted. If the list has {MAX_OVERDUE_QUOTAS} items, any quota may be affected.",
            items=quota_reference(immutable=False),
            max_items=MAX_OVERDUE_QUOTAS,
        ),
        "deviceClassMetrics": ListOf(
            doc="For the Meter `pods`, the GPU metrics for which the cluster has a DeviceClass. "
            "Limits on them also need the Meter for ResourceClaims.",
            items=String(doc="A metric, such as `requests.nvidia.com/gpu`.", max_length=MAX_NAME_LENGTH),
            max_items=MAX_CLASS_METRICS,
        ),
        "excludedNamespaces": ListOf(
            doc="The namespaces that the meter ignores in this cluster, even if the Meter selects them.",
            items=namespace_name(),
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
            doc=f"Up to {MAX_UNPRICED} of the objects that cannot be priced.", items=_UNPRICED, max_items=MAX_UNPRICED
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
    doc="A summary of this Meter's entries in all MeteredClusters. Set by the server.",
    fields={
        "conditions": conditions(
            "`Ready` is True if at least one cluster has reported, and all clusters are ready. "
            "Silent members and Shoots only count if there is no other cluster."
        ),
        "observedGeneration": Integer(
            doc="The oldest metadata.generation that any of those clusters has applied. While it is lower "
            "than metadata.generation, `Ready` describes an earlier spec.",
            minimum=0,
        ),
        "reportingClusters": Integer(doc="The number of clusters in which a meter is installed.", minimum=0),
        "readyClusters": Integer(doc="The number of clusters that are ready for the current spec.", minimum=0),
        "skippedClusters": Integer(doc="The number of clusters that have nothing to meter.", minimum=0),
        "objects": Integer(doc="The number of objects that are metered.", minimum=0),
        "unpricedObjects": Integer(doc="The number of objects that cannot be priced.", minimum=0),
        "uncontrolled": ENTRY.fields["uncontrolled"],
    },
)

NO_CLUSTER: Final = ("False", "NoCluster", "no meter has reported yet: run `quotaapi meter` for a cluster")
"""The status, reason and message of a new Meter's `Ready` condition."""


def ready_condition(status: object) -> Mapping[str, Any]:
    """Returns the `Ready` condition, or an empty mapping if there is none.

    `status` is an entry, or the status of a Meter or a MeteredCluster.
    """
    return find_condition(status, READY) or {}


def is_skipped(entry: object) -> bool:
    return ready_condition(entry).get("reason") == SKIPPED


def is_silent(entry: object) -> bool:
    """Returns whether the server has replaced a cluster's condition, because its meter has stopped."""
    return ready_condition(entry).get("reason") in (NO_HEARTBEAT, HIBERNATED)


def is_partly_ready(entry: object) -> bool:
    """Returns whether a cluster isn't ready, but only because of its `uncountedNamespaces`."""
    is_listed = bool(list_at(entry, "uncountedNamespaces"))
    return is_listed and ready_condition(entry).get("reason") == NOT_CHARGED


def owes_heartbeats(entry: Object, *, in_shoot: bool) -> bool:
    """Reports whether an entry's meter should be working. One that has never got that far causes no gap."""
    condition = ready_condition(entry)
    if not in_shoot:
        has_worked = condition.get("status") != "False" or is_partly_ready(entry)
    else:
        # A Shoot's administrator can keep its meter from ever becoming ready.
        has_worked = condition.get("reason") not in _CANNOT_WATCH
    return has_worked and bool(entry.get("sendsHeartbeats"))


def explains_silence(entry: object) -> bool:
    """Reports whether an entry's own condition says why its meter counts as silent."""
    return ready_condition(entry).get("reason") in _CANNOT_WATCH


def is_ready(entry: object) -> bool:
    return ready_condition(entry).get("status") == "True"


def derived_ready(obj: object, verdict: tuple[str, str, str], entries: Iterable[object]) -> Object:
    """Returns the `Ready` condition of a Meter or a MeteredCluster, given its status, reason and message.

    If the status changes, the transition time is the latest one among the entries that it was derived from.
    """
    status, reason, message = verdict
    before = ready_condition(at(obj, "status"))
    times = [text_at(ready_condition(entry), "lastTransitionTime") for entry in entries]
    since = text_at(before, "lastTransitionTime") or text_at(obj, "metadata", "creationTimestamp") or _EPOCH
    return {
        "type": READY,
        "status": status,
        "lastTransitionTime": since if before.get("status") == status else max((since, *times)),
        "reason": reason,
        "message": message,
    }


def complaints(noun: str, entries: Mapping[str, object]) -> str:
    """Joins the messages of the first few entries, as in `cluster east: MESSAGE; and 2 more`."""
    named = [f"{noun} {name}: {message_of(entry)}" for name, entry in islice(entries.items(), _MAX_NAMED)]
    return "; ".join(abridged(named, _MAX_NAMED, total=len(entries)))


def message_of(entry: object) -> str:
    """Returns the message of an entry's `Ready` condition, shortened for use in a summary."""
    condition = ready_condition(entry)
    text = text_at(condition, "message") or text_at(condition, "reason") or "the meter has not reported yet"
    return text[:MAX_UNPRICED_MESSAGE]


def is_emergency(configuration: object) -> bool:
    """Reports whether the emergency switch is on in the meter's webhook configuration, which may be None.

    Only the value `true` turns it on, so that no other value can disable quotas by accident.
    """
    return text_at(configuration, "metadata", "annotations", EMERGENCY_ANNOTATION).lower() == "true"


def without_counts(status: ReadOnlyObject) -> Object:
    """Returns a cluster's entry or a Meter's status without the fields that change whenever objects come and go."""
    counts = ("objects", "unpricedObjects", "unpriced", "uncontrolled")
    return {field: value for field, value in status.items() if field not in counts}
