"""The UsageReport kind, which shows who is currently using a quota. It is returned by
the `usage` subresource.

`quotas/NAME/usage` reports on all namespaces, and `appliedquotas/NAME/usage` only on the namespace
of the request.

`quotas/NAME/usage` can also include the quota's bill or its refusals. This helps people who are allowed
to read the quota's usage, but have no access to the namespaces under the quota.
"""

from typing import Final

from apis.garden.v1beta1.appliedquota import APPLIED_QUOTA
from apis.garden.v1beta1.bill import (
    BILL_FIELDS,
    BY_NAMESPACE,
    BY_QUOTA,
    BY_TEAM,
    GROUP_SUMMARY,
    GROUPS,
    LABEL_PREFIX,
    OBJECT_GROUP,
    WITHIN_DOC,
)
from apis.garden.v1beta1.bill import PARAMETERS as BILL_PARAMETERS
from apis.garden.v1beta1.common import quota_reference
from apis.garden.v1beta1.division_sums import SUMS
from apis.garden.v1beta1.quota import QUOTA, SCOPES
from apis.garden.v1beta1.quotaclaim import INACTIVE, PENDING, QUOTA_CLAIM, RUNNING, STATE_DOC
from apis.garden.v1beta1.quotarequest import QUOTA_REQUEST
from apis.garden.v1beta1.refusal import DEFAULT_DAYS, REFUSAL_FIELDS
from apis.garden.v1beta1.secretbindings import BINDING_PLURALS, CROSS_SECRET_BINDING
from apis.meta.resource import Resource
from apis.meta.schema.common_fields import namespace_name, object_name
from apis.meta.schema.structural import (
    Boolean,
    Format,
    Integer,
    ListOf,
    MapOf,
    QuantityText,
    SchemaNode,
    String,
    Struct,
)
from apis.meta.types.names import label_key
from apis.meta.values import Object

KIND: Final = "UsageReport"
SUBRESOURCE: Final = "usage"

DESCENDANTS: Final = "descendants"

APPLIED_QUOTAS: Final = "appliedQuotas"

LISTS: Final = (GROUPS, "projects", APPLIED_QUOTAS, "requests", "bindings", DESCENDANTS, "objects")
"""The list fields of a UsageReport, in the order in which they are paginated."""

OWN_QUOTA: Final = "quota"
"""The value of the `include` parameter that adds the `quota` field to the first page of results."""

BILL: Final = "bill"
"""The value of the `include` parameter that adds the `bill` field. In paginated results, it comes after the lists."""

REFUSALS: Final = "refusals"
"""The value of the `include` parameter that returns the `refusals` field instead of the rest of the report."""

WORKLOAD: Final = "workload"
CREATOR: Final = "creator"
"""The values of the `groupBy` parameter. As in a bill, `LABEL_PREFIX` followed by a key groups by that label."""

DEFAULT_LIMIT: Final = 500
MAX_LIMIT: Final = 5000

OBJECT_FIELDS: Final = (
    "eviction.quota",
    "kind",
    "metadata.name",
    "objectRef.cluster",
    "objectRef.name",
    "objectRef.resource",
    "objectRef.workload",
    "shootRef.name",
)
"""The fields that a field selector can use to filter a report's `objects`."""

PARAMETERS: Final = {
    "project": ("string", "Report only on this namespace."),
    "expiresBefore": (
        "string",
        "Return only the objects that expire before this time, given in RFC 3339 format.",
    ),
    "fieldSelector": (
        "string",
        "Return only the objects that match this selector. The supported fields are "
        f"{', '.join(OBJECT_FIELDS)}.",
    ),
    "groupBy": (
        "string",
        f"Add up the objects in `{GROUPS}`, by `{WORKLOAD}`, `{CREATOR}` or `{LABEL_PREFIX}KEY`. "
        f"With `include={BILL}`, group the bill instead: by `{BY_NAMESPACE}`, `{LABEL_PREFIX}KEY`, `{BY_QUOTA}` or `{BY_TEAM}`. "
        f"With `include={REFUSALS}`, add up the refusals by `{BY_NAMESPACE}`, `{BY_QUOTA}` or `{BY_TEAM}`.",
    ),
    "team": ("string", f"Only for `include={REFUSALS}`. Return only the refusals of this team."),
    "within": ("string", WITHIN_DOC),
    "sortBy": (
        "string",
        "Sort the objects or groups by their running amount of this metric, highest first. `cpu` includes `requests.cpu`, "
        "and so on; `gpu` includes `requests.*/gpu`.",
    ),
    "include": (
        "string",
        f"The parts of the report to return, separated by commas: {', '.join((*LISTS, OWN_QUOTA, BILL))}. By "
        f"default, all lists except `{APPLIED_QUOTAS}` are returned. If `groupBy` is set, the default is the groups. If only "
        "`sortBy` is set, it is the objects. "
        f"`{REFUSALS}` cannot be combined with other parts.",
    ),
    "limit": (
        "integer",
        f"The maximum number of items in all lists together. Defaults to {DEFAULT_LIMIT}, and can "
        f"be at most {MAX_LIMIT}. A page has fewer items if they have a very large number of "
        "metrics.",
    ),
    "continue": ("string", "The `continue` token from the previous page."),
    **{
        name: (kind, f"Only for `include={BILL}`. {description}")
        for name, (kind, description) in BILL_PARAMETERS.items()
        if name in ("label", "interval", "metrics", "outlook")
    },
    "from": (
        "string",
        f"The first day of the bill or of the refusals, in UTC. By default, a bill covers the month of `to`, "
        f"and refusals cover {DEFAULT_DAYS} days.",
    ),
    "to": ("string", "The last day of the bill or of the refusals, in UTC. Defaults to today."),
}
"""The query parameters of the `usage` subresource, each with its type and description."""

METADATA_FIELDS: Final = ("namespace", "name", "uid", "creationTimestamp", "deletionTimestamp")
"""The only metadata fields of an object that a report reveals. Labels and annotations are private to the namespace."""

_METADATA = Struct(
    doc="Part of the object's metadata.",
    fields={
        "namespace": namespace_name("The namespace of the object."),
        "name": object_name("The name of the object."),
        "uid": String(doc="The uid of the object."),
        "creationTimestamp": String(
            doc="The time at which the object was created.", format=Format.DATE_TIME
        ),
        "deletionTimestamp": String(
            doc="The time at which the object was deleted, if it is terminating.",
            format=Format.DATE_TIME,
        ),
    },
)


def _field(resource: Resource, *path: str) -> SchemaNode:
    node: SchemaNode = resource.schema.declaration
    for name in path:
        if not isinstance(node, Struct):
            raise TypeError(f"{resource.kind} has no field {'.'.join(path)}")
        node = node.fields[name]
    return node


def _amounts(doc: str) -> MapOf:
    return MapOf(doc=doc, values=QuantityText(doc="The amount of the metric."))


_NAMESPACE_USAGE = Struct(
    doc="A namespace to which the quota applies.",
    fields={
        "name": namespace_name("The name of the namespace."),
        "charged": _amounts(
            "The amounts that the namespace has in use, including metrics that have no limit."
        ),
        "rate": _amounts(
            "The amounts that are running, and so are spending. Unlike `charged`, this excludes "
            "pending pods."
        ),
        "applied": _field(APPLIED_QUOTA, "status"),
    },
)


def _partial(resource: Resource, doc: str) -> Struct:
    fields = {name: _field(resource, name) for name in ("spec", "status")}
    return Struct(doc=doc, fields={"metadata": _METADATA, **fields})


_REQUEST = _partial(QUOTA_REQUEST, "A QuotaRequest.")

_BINDING = Struct(
    doc="A secret binding.",
    fields={
        "kind": String(doc="The kind of the binding.", enum=tuple(BINDING_PLURALS)),
        "metadata": _METADATA,
        "secretRef": _field(CROSS_SECRET_BINDING, "secretRef"),
        "quotas": _field(CROSS_SECRET_BINDING, "quotas"),
    },
)

_DESCENDANT = Struct(
    doc="A child quota, or one of its descendants.",
    fields={
        "metadata": _METADATA,
        "spec": _field(QUOTA, "spec"),
        "status": _field(QUOTA, "status"),
        "namespaces": Integer(doc="The number of namespaces to which it applies.", minimum=0),
        "charged": _amounts(
            "The total in use in those namespaces. It also counts against the parent."
        ),
        "sums": SUMS,
    },
)

_OBJECT = Struct(
    doc="A Shoot or a QuotaClaim.",
    fields={
        "kind": String(doc="The kind of the object.", enum=("QuotaClaim", "Shoot")),
        "metadata": _METADATA,
        "createdBy": String(
            doc="The user who created the object. Absent for the claims of metered objects."
        ),
        "binding": String(doc="The name of the binding that the object uses, if any."),
        "charged": _amounts("The amounts that the object has in use, by metric."),
        "running": _amounts("The amounts that are being billed. Absent if they equal `charged`."),
        "state": String(doc=STATE_DOC, enum=(INACTIVE, PENDING, RUNNING)),
        "expirationTime": String(
            doc="The time at which the object expires and is deleted.", format=Format.DATE_TIME
        ),
        "eviction": _field(QUOTA_CLAIM, "status", "eviction"),
        "objectRef": _field(QUOTA_CLAIM, "spec", "objectRef"),
        "shootRef": _field(QUOTA_CLAIM, "spec", "shootRef"),
    },
)

USAGE_REPORT: Final = Struct(
    doc="A UsageReport shows who is currently using a quota. It is computed on demand.",
    fields={
        "quotaRef": quota_reference("The quota."),
        "scope": String(doc="The scope of the quota.", enum=SCOPES),
        "selectsNamespaces": Boolean(doc="Whether the quota has a namespaceSelector."),
        "spec": _field(APPLIED_QUOTA, "spec"),
        "observedTime": String(doc="The time that this report describes.", format=Format.DATE_TIME),
        "projects": ListOf(
            doc="The namespaces that the quota applies to, sorted by name. `applied` is the "
            "status of the namespace's AppliedQuota, including its limits, grants and budget.",
            items=_NAMESPACE_USAGE,
        ),
        APPLIED_QUOTAS: ListOf(
            doc="The AppliedQuota of each namespace to which the quota applies.",
            items=_partial(APPLIED_QUOTA, "An AppliedQuota."),
        ),
        OWN_QUOTA: _partial(
            QUOTA,
            "The Quota, with only those fields of its spec and status that its users can see.",
        ),
        "requests": ListOf(doc="The QuotaRequests for this quota.", items=_REQUEST),
        "bindings": ListOf(doc="The bindings that refer to the quota.", items=_BINDING),
        "sums": SUMS,
        DESCENDANTS: ListOf(doc="The child quotas and their descendants.", items=_DESCENDANT),
        "objects": ListOf(doc="The objects that count against the quota.", items=_OBJECT),
        GROUPS: ListOf(
            doc="The totals of all matching objects, grouped by `groupBy`.", items=OBJECT_GROUP
        ),
        **GROUP_SUMMARY,
        BILL: Struct(
            doc=f"The bill for this quota. Present only if `include` contains `{BILL}`. It "
            "excludes the spending under any earlier quota with the same name, and mentions only "
            "this quota and its descendants.",
            fields=BILL_FIELDS,
        ),
        REFUSALS: ListOf(
            doc=f"The refusals by this quota and its descendants, newest first, if `include` is `{REFUSALS}`. "
            "Those of an earlier quota with the same name are left out.",
            items=Struct(doc="A Refusal.", fields={"metadata": _METADATA, **REFUSAL_FIELDS}),
        ),
        "continue": String(
            doc="Present if there are more results. Pass it as the `continue` parameter to get "
            "the next page. Each page shows the state at the time when that page was requested."
        ),
    },
)


def is_grouping(text: str) -> bool:
    """Returns whether `text` is a valid way to group objects, as a value of the `groupBy` parameter."""
    key = text.removeprefix(LABEL_PREFIX)
    return text in (WORKLOAD, CREATOR) or (key != text and not label_key(key))


def is_group(text: str) -> bool:
    """Returns whether a string is a valid value for the `within` parameter, such as `creator=ada`.

    That parameter restricts a report to one group of objects.
    """
    group_by, equals, _ = text.partition("=")
    return bool(equals) and is_grouping(group_by)


def revealed(obj: Object, *fields: str) -> Object:
    """Returns a copy of an object with only the parts that a usage report is allowed to show.

    These are the top-level fields in `fields`, and the metadata in METADATA_FIELDS. Labels and annotations
    are left out, because they are private to the object's namespace.
    """
    metadata = {name: obj["metadata"][name] for name in METADATA_FIELDS if name in obj["metadata"]}
    return {"metadata": metadata} | {name: obj[name] for name in fields if name in obj}
