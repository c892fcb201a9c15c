"""The schema of a QuotaClaim's spec and status, with the bounds on their size."""

from typing import Final

from apis.garden.v1beta1.common import metric_quantities
from apis.garden.v1beta1.meter_prices import MAX_LABEL_KEYS
from apis.garden.v1beta1.metric_names import CLAIM_COUNT, MAX_NAME_LENGTH, describe_metrics
from apis.garden.v1beta1.secretbindings import BINDING_PLURALS
from apis.garden.v1beta1.shoot import DEFAULT_BINDING_KIND
from apis.meta.schema.common_fields import object_name
from apis.meta.schema.structural import Format, ListOf, MapOf, String, Struct

MAX_CLAIMED_METRICS: Final = 32

CLUSTER_LENGTH: Final = 317
"""The longest name of a cluster. It has room for the namespace and name of a Shoot."""

MAX_LABELS: Final = 8
"""The most labels of its object that a claim keeps."""

_OBJECT_REF = Struct(
    doc="The object that the claim stands for. The server does not look it up.",
    fields={
        "cluster": String(
            doc="The cluster that has the object. Writing or deleting a claim with this field also "
            "needs the verb update on quotaclaims/status. Such a claim spends only `status.running`.",
            min_length=1,
            max_length=CLUSTER_LENGTH,
        ),
        "group": String(
            doc="The API group of the object; empty for the core group.", max_length=253
        ),
        "resource": String(doc="The resource of the object, such as `pods`.", max_length=63),
        "namespace": String(doc="The namespace of the object, if it has one.", max_length=63),
        "name": String(doc="The name of the object.", max_length=253),
        "uid": String(
            doc="The uid of the object, as a meter last read it. It tells objects of one name apart.",
            max_length=128,
        ),
        "workload": String(
            doc="The controller of the object, such as `Deployment/web`. It only informs reports.",
            max_length=63 + 1 + 253,
        ),
        "labels": MapOf(
            doc="The labels of the object that its Meter lists. They only inform reports.",
            values=String(doc="The value of the label.", max_length=63),
            max_properties=MAX_LABELS,
        ),
    },
)

SPEC: Final = Struct(
    doc="What is asked for.",
    fields={
        "metrics": metric_quantities(
            "The amounts, by metric. Growth must fit into all quotas of the claim; shrinking is always "
            f"allowed. Metrics: {describe_metrics()}. The server itself counts shoots and {CLAIM_COUNT}.",
            most=MAX_CLAIMED_METRICS,
        ),
        "secretBindingRef": Struct(
            doc="A binding in the claim's namespace. The claim is charged on its quotas, besides those "
            "that select the namespace. It cannot be added, changed or removed later.",
            fields={
                "kind": String(
                    doc="The kind of the binding.",
                    enum=tuple(BINDING_PLURALS),
                    default=DEFAULT_BINDING_KIND,
                ),
                "name": object_name("The name of the binding."),
            },
            required=("kind", "name"),
            immutable=True,
        ),
        "objectRef": _OBJECT_REF,
        "shootRef": Struct(
            doc="A Shoot in the claim's namespace that the claim goes with. The server deletes the claim "
            "when that Shoot is gone. It cannot be added, changed or removed later.",
            fields={
                "name": object_name("The name of the Shoot."),
                "uid": String(doc="The uid of the Shoot.", min_length=1, max_length=63),
            },
            required=("name", "uid"),
            immutable=True,
        ),
        "expirationTime": String(
            doc="The time after which the server deletes the claim, so that a program that has crashed "
            "does not hold it forever. It can be changed at any time before.",
            format=Format.DATE_TIME,
        ),
    },
)

_NODE = Struct(
    doc="The node of a running pod, as it was when the pod began to spend. It chooses among a Meter's prices.",
    fields={
        "podUID": String(doc="The uid of the pod.", max_length=128),
        "labels": ListOf(
            doc="The labels that the prices name.",
            items=Struct(
                doc="A label.",
                fields={
                    "key": String(doc="The key of the label.", max_length=317),
                    "value": String(doc="Its value. Absent if the node lacked it.", max_length=63),
                },
                required=("key",),
            ),
            max_items=MAX_LABEL_KEYS,
        ),
    },
)

_EVICTION = Struct(
    doc="Present while a running pod is due to be evicted because a budget with `whenSpent: Evict` is spent. "
    "The meter writes it for information only, and never acts on it.",
    fields={
        "quota": String(
            doc="The quota whose budget is spent, as `NAMESPACE/NAME`.", max_length=317
        ),
        "metric": String(doc="The metric whose budget is spent.", max_length=MAX_NAME_LENGTH),
        "time": String(
            doc="The time at which the notice ends. If the meter restarts before then, it gives a new notice.",
            format=Format.DATE_TIME,
        ),
    },
    required=("quota", "metric", "time"),
    atomic=True,
)

STATUS: Final = Struct(
    doc="What exists, and what is charged.",
    fields={
        "observed": metric_quantities(
            "The amounts that really exist. They are written through the subresource status, and are "
            "charged even beyond the limits.",
            most=MAX_CLAIMED_METRICS,
        ),
        "running": metric_quantities(
            "The amounts that a claim with `spec.objectRef.cluster` spends of budgets. They are written "
            "through the subresource status. Any other claim spends its charge.",
            most=MAX_CLAIMED_METRICS,
        ),
        "node": _NODE,
        "eviction": _EVICTION,
        "charged": metric_quantities(
            "The amounts that count on quotas: for each metric, the larger of `spec.metrics` and "
            "`observed`. Only the server sets it."
        ),
    },
)
