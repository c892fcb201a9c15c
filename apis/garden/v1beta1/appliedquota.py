"""AppliedQuota: a quota as the members of a namespace see it. It is computed, not stored."""

from apis.garden.v1beta1.budget import BUDGET, budget_status
from apis.garden.v1beta1.budget_use import BUDGET_COLUMN
from apis.garden.v1beta1.common import (
    ACTION,
    ACTION_COLUMN,
    ENFORCED_COLUMN,
    QUOTA_COLUMN,
    amounts_text,
    metric_quantities,
    quota_reference,
    usage_text,
)
from apis.garden.v1beta1.quota import MAX_LIFETIME_DAYS, SCOPES
from apis.group import GARDEN_V1BETA1
from apis.meta.columns import AGE, text_cell
from apis.meta.resource import Column, Resource
from apis.meta.schema.common_fields import conditions
from apis.meta.schema.schema import Schema
from apis.meta.schema.structural import Integer, ListOf, ListType, String, Struct
from apis.meta.storage.record import Header
from apis.meta.unstructured import dict_at, text_at
from apis.meta.values import Object

MAX_PERCENT = 2**31 - 1
"""Usage can be any multiple of a limit that was set later, but clients have integers of a fixed size."""

_SPEC = Struct(
    doc="What the quota says.",
    fields={
        "quotaRef": quota_reference("The quota."),
        "scope": String(
            doc="Who shares the limits. `secret`: all projects whose bindings refer to "
            "the quota. `shared`: those of all namespaces that it selects. `project`: this namespace alone.",
            enum=SCOPES,
        ),
        "metrics": metric_quantities("The limits of the quota, by metric."),
        "budget": BUDGET,
        "clusterLifetimeDays": Integer(
            doc="The number of days after its creation at which a cluster is deleted.",
            minimum=1,
            maximum=MAX_LIFETIME_DAYS,
        ),
        "machineTypes": ListOf(
            doc="The machine types that clusters may use. If absent, all types of their CloudProfile.",
            items=String(doc="The name of a machine type."),
            semantics=ListType.SET,
        ),
        "currency": String(
            doc="The currency of `cost`, such as `EUR`. It is the server's `--currency`, and absent without it."
        ),
        "action": ACTION,
        "contact": String(doc="Whom to ask about this quota."),
        "warnAtPercent": Integer(
            doc="The usage, in percent of a limit, from which writes that raise it cause a warning.",
            minimum=1,
            maximum=100,
        ),
    },
    required=("quotaRef", "scope", "metrics"),
)

_STATUS = Struct(
    doc="Limits and usage at the object's resourceVersion.",
    fields={
        "hard": metric_quantities(
            "The limits for this namespace: the quota's own, and what QuotaRequests grant."
        ),
        "clusterLifetimeDays": Integer(
            doc="How many days the clusters of this namespace may live, grants included.", minimum=1
        ),
        "used": metric_quantities(
            "What counts against the limits: for scope `secret` or `shared` the usage of all projects together, for "
            "scope `project` that of this namespace."
        ),
        "usedHere": metric_quantities("The usage of this namespace."),
        "left": metric_quantities("What is left of the limits, at least 0."),
        "budget": budget_status(
            "What counts against the budget at the time of the request: for scope `secret` or `shared` what "
            "all projects have spent together, for scope `project` what this namespace has spent."
        ),
        "percent": Integer(
            doc="How much of its limit or budget is used of the metric that is used most, in percent, "
            "rounded down. Absent if nothing is limited.",
            minimum=0,
            maximum=MAX_PERCENT,
        ),
        "conditions": conditions(
            "If the quota selects this namespace, `Enforced` says whether what exceeds a limit is refused "
            "here, at the time of the request. No transitions are recorded: `lastTransitionTime` is the "
            "creation of the quota."
        ),
        "bindings": ListOf(
            doc="The names of the bindings in this namespace that refer to the quota. Empty if "
            "the quota selects the namespace.",
            items=String(doc="The name of a binding."),
            semantics=ListType.SET,
        ),
        "terminatingBindings": ListOf(
            doc="Those of the bindings that are being deleted. They admit no growth, whatever is left.",
            items=String(doc="The name of a binding."),
            semantics=ListType.SET,
        ),
        "shoots": Integer(
            doc="The number of clusters in this namespace that are charged to the quota.", minimum=0
        ),
        "quotaclaims": Integer(
            doc="The number of claims in this namespace that are charged to the quota.", minimum=0
        ),
    },
)


def with_currency(obj: Object, currency: str) -> Object:
    """Returns an AppliedQuota or a UsageReport with `spec.currency`, unless `currency` is empty."""
    return obj | {"spec": obj["spec"] | {"currency": currency}} if currency else obj


def currency_of(*objects: Object) -> str:
    """Returns the currency that any of the AppliedQuotas or UsageReports has, or an empty string."""
    return next(filter(None, (text_at(each, "spec", "currency") for each in objects)), "")


def _used(obj: Object, _header: Header) -> object:
    used = dict_at(obj, "status", "used")
    hard = dict_at(obj, "status", "hard")
    return usage_text(used, hard, currency_of(obj))


def _percent(obj: Object, _header: Header) -> object:
    percent = dict_at(obj, "status").get("percent")
    return None if percent is None else f"{percent}%"


def _left(obj: Object, _header: Header) -> object:
    return amounts_text(dict_at(obj, "status", "left"))


APPLIED_QUOTA = Resource(
    GARDEN_V1BETA1,
    kind="AppliedQuota",
    plural="appliedquotas",
    singular="appliedquota",
    short_names=("aq",),
    schema=Schema(
        Struct(
            doc="A quota that applies to this namespace: its limits, and how much of them is "
            "used and left. Its name is `<namespace>.<name>` of the quota. "
            "It is computed for each request, so it cannot be "
            "watched.",
            fields={"spec": _SPEC, "status": _STATUS},
        )
    ),
    columns=(
        QUOTA_COLUMN,
        Column("Scope", text_cell("spec", "scope"), description="Who shares the limits."),
        Column("Used", _used, description="Usage and limit, by metric."),
        Column(
            "Percent", _percent, description="How much is used of the metric that is used most."
        ),
        Column("Left", _left, description="What is left of the limits, by metric."),
        BUDGET_COLUMN,
        ENFORCED_COLUMN,
        ACTION_COLUMN,
        Column(
            "Clusters",
            text_cell("status", "shoots"),
            type="integer",
            priority=1,
            description="The number of clusters in this namespace that are charged.",
        ),
        Column(
            "Claims",
            text_cell("status", "quotaclaims"),
            type="integer",
            priority=1,
            description="The number of claims in this namespace that are charged.",
        ),
        AGE,
    ),
    verbs=("get", "list"),
    watch_instead="they are computed for each request and cannot be watched. Watch quotausages for this "
    "project's share, quotas (in the sponsor's namespace) for a shared total, or quotarequests for decisions",
    selectable_fields={
        "spec.quotaRef.namespace": lambda obj: text_at(obj, "spec", "quotaRef", "namespace"),
        "spec.quotaRef.name": lambda obj: text_at(obj, "spec", "quotaRef", "name"),
        "spec.scope": lambda obj: text_at(obj, "spec", "scope"),
    },
)
