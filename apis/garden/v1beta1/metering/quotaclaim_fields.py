"""The schema of a QuotaClaim's spec and status, including their size limits."""

from typing import Final

from apis.garden.v1beta1.common.fields import metric_quantities, quota_reference
from apis.garden.v1beta1.common.metric_names import CLAIM_COUNT, MAX_NAME_LENGTH
from apis.garden.v1beta1.gardener.secretbindings import BINDING_PLURALS
from apis.garden.v1beta1.gardener.shoot import DEFAULT_BINDING_KIND
from apis.garden.v1beta1.metering.meter_prices import MAX_LABEL_KEYS, MAX_PRICES
from apis.meta.schema.common_fields import object_name
from apis.meta.schema.structural import Boolean, Format, ListOf, MapOf, QuantityText, String, Struct

MAX_CLAIMED_METRICS: Final = 32

CLUSTER_LENGTH: Final = 317
"""The maximum length of a cluster name. It is long enough for the namespace and name of a Shoot."""

MAX_LABELS: Final = 8
"""The maximum number of labels that a claim copies from its object."""

_OBJECT_REF = Struct(
    doc="The object that the claim represents. The server does not check that it exists.",
    fields={
        "cluster": String(
            doc="The cluster that the object is in. To create, change or delete a claim with this "
            "field, you also need the verb `charge` on that MeteredCluster. Such a claim spends "
            "only the amounts in `status.running`.",
            min_length=1,
            max_length=CLUSTER_LENGTH,
        ),
        "member": Boolean(
            doc="Whether the cluster is a member, and not the hub. The object's namespace can then differ from the "
            "claim's, and reports put the cluster's name before the workload's."
        ),
        "group": String(doc="The API group of the object; empty for the core group.", max_length=253),
        "resource": String(doc="The resource of the object, such as `pods`.", max_length=63),
        "namespace": String(doc="The namespace of the object, if it has one.", max_length=63),
        "name": String(doc="The name of the object.", max_length=253),
        "uid": String(
            doc="The uid of the object when the meter last read it. It distinguishes objects that have the same name.",
            max_length=128,
        ),
        "workload": String(
            doc="The workload that the object belongs to, such as `Deployment/web`. Used only in reports.",
            max_length=63 + 1 + 253,
        ),
        "labels": MapOf(
            doc="The object's labels, limited to the keys that its Meter lists. Used only in reports.",
            values=String(max_length=63),
            max_properties=MAX_LABELS,
        ),
    },
)

SPEC: Final = Struct(
    doc="The amounts to reserve, and the object that they are for.",
    fields={
        "metrics": metric_quantities(
            "The amounts to reserve, by metric. An increase must fit into every quota that "
            "applies to the claim; a decrease is always allowed. You can use the same metrics as in a Quota, "
            f"except for `shoots` and `{CLAIM_COUNT}`, which the server counts itself.",
            most=MAX_CLAIMED_METRICS,
        ),
        "secretBindingRef": Struct(
            doc="A binding in the claim's namespace. The claim counts against the binding's "
            "quotas, in addition to the quotas that select the namespace.",
            fields={
                "kind": String(
                    doc="The kind of the binding.", enum=tuple(BINDING_PLURALS), default=DEFAULT_BINDING_KIND
                ),
                "name": object_name("The name of the binding."),
            },
            required=("kind", "name"),
            immutable=True,
        ),
        "objectRef": _OBJECT_REF,
        "shootRef": Struct(
            doc="A Shoot in the claim's namespace that the claim belongs to. The server deletes "
            "the claim once that Shoot is gone.",
            fields={
                "name": object_name("The name of the Shoot."),
                "uid": String(doc="The uid of the Shoot.", min_length=1, max_length=63),
            },
            required=("name", "uid"),
            immutable=True,
        ),
        "expirationTime": String(
            doc="The time after which the server deletes the claim, so that a crashed program "
            "does not reserve quota forever. In a new claim, it must be in the future. "
            "You can change it until the claim expires.",
            format=Format.DATE_TIME,
            instead_of_null="give a time such as 2030-01-01T12:00:00Z, or omit the field for a claim that "
            "never expires",
        ),
    },
)

_NODE = Struct(
    doc="The node of a running pod, recorded when the pod started to spend. It determines which "
    "of the Meter's prices apply.",
    fields={
        "podUID": String(doc="The uid of the pod.", max_length=128),
        "labels": ListOf(
            doc="The node labels that the Meter's prices refer to.",
            items=Struct(
                fields={
                    "key": String(doc="The key of the label.", max_length=317),
                    "value": String(
                        doc="The value of the label. Absent if the node did not have the label.", max_length=63
                    ),
                },
                required=("key",),
            ),
            max_items=MAX_LABEL_KEYS,
        ),
    },
)

_LINE_ITEMS = ListOf(
    doc="The quantities and prices behind the `cost` in `running`, which become the line items of the bill. "
    "They never change that cost. The bill shows the rest of it as `Other`, or all of it if the items add up to more.",
    items=Struct(
        doc="A quantity that is running, and the Meter's price for it.",
        fields={
            "metric": String(doc="The metric that has the price.", min_length=1, max_length=MAX_NAME_LENGTH),
            "quantity": QuantityText(doc="The amount of the metric that is paid for.", minimum="0"),
            "perHour": QuantityText(doc="The price of the amount in `per` for one hour.", minimum="0"),
            "per": QuantityText(doc="The amount of the metric that costs `perHour`, if it isn't 1.", minimum="1n"),
            "nodeLabels": MapOf(
                doc="The node labels that chose the price.", values=String(), max_properties=MAX_LABEL_KEYS
            ),
        },
        required=("metric", "quantity", "perHour"),
    ),
    max_items=MAX_PRICES,
)

_EVICTION = Struct(
    doc="Present while a running pod is due to be evicted because a budget with `whenSpent: Evict` is spent. "
    "The meter writes it for information only, and never acts on it.",
    fields={
        "quotaRef": quota_reference("The quota whose budget is spent.", immutable=False),
        "metric": String(doc="The metric whose budget is spent.", max_length=MAX_NAME_LENGTH),
        "scheduledTime": String(
            doc="The time at which the notice ends. If the meter restarts before then, it gives a new notice.",
            format=Format.DATE_TIME,
        ),
    },
    required=("quotaRef", "metric", "scheduledTime"),
    atomic=True,
)

STATUS: Final = Struct(
    doc="The observed amounts, and the amounts that count against quotas.",
    fields={
        "observed": metric_quantities(
            "The amounts that actually exist. They are set through the status subresource, and "
            "are counted even if they exceed the limits.",
            most=MAX_CLAIMED_METRICS,
        ),
        "running": metric_quantities(
            "The amounts that are running, and so count against budgets. They are set through the "
            "status subresource, and only for a claim with `spec.objectRef.cluster`. Any other "
            "claim spends the amounts in `charged`.",
            most=MAX_CLAIMED_METRICS,
        ),
        "lineItems": _LINE_ITEMS,
        "node": _NODE,
        "eviction": _EVICTION,
        "charged": metric_quantities(
            "The amounts that count against quotas: for each metric, the larger of `spec.metrics` "
            "and `observed`. Set by the server."
        ),
    },
)
