"""QuotaReview: asks whether a Shoot would be admitted, and how it would affect its quotas. Nothing is stored."""

from apis.garden.v1beta1.budget import budget_status
from apis.garden.v1beta1.common import MAX_METRICS
from apis.garden.v1beta1.quota import SCOPES
from apis.garden.v1beta1.workers import MAX_MACHINES
from apis.group import GARDEN_V1BETA1
from apis.meta.columns import text_cell
from apis.meta.resource import Column, Resource
from apis.meta.schema.common_fields import namespace_name, object_name
from apis.meta.schema.schema import Schema
from apis.meta.schema.structural import (
    Boolean,
    Format,
    Integer,
    ListOf,
    MapOf,
    QuantityText,
    String,
    Struct,
)
from apis.meta.storage.record import Header
from apis.meta.unstructured import at, list_at, text_at
from apis.meta.values import Object

_METRIC = Struct(
    doc="The amounts of one metric.",
    fields={
        "requested": QuantityText(
            doc="What the write adds; negative if it needs less than the stored Shoot."
        ),
        "used": QuantityText(doc="What counts against the limit before the write."),
        "hard": QuantityText(doc="The limit."),
        "left": QuantityText(doc="What is left of the limit before the write, at least 0."),
        "after": QuantityText(doc="What would count against the limit after the write."),
    },
)

_QUOTA = Struct(
    doc="A quota of the Shoot's binding.",
    fields={
        "namespace": namespace_name("The namespace of the quota."),
        "name": object_name("The name of the quota."),
        "scope": String(doc="The scope of the quota.", enum=SCOPES),
        "metrics": MapOf(
            doc="The amounts, for each metric that the quota limits.",
            values=_METRIC,
            max_properties=MAX_METRICS,
        ),
        "budget": budget_status(
            "The budget at the time of the review. `rate` and `runsOutAt` are as they would be after the write."
        ),
    },
)

_WORKER = Struct(
    doc="A worker group of the Shoot.",
    fields={
        "name": String(doc="The name of the worker group."),
        "largestAutoScalerMax": Integer(
            doc="The largest autoScalerMax that would be admitted for this group while everything else "
            f"stays as it is. {MAX_MACHINES}: nothing limits it. Absent if no number would be admitted.",
            minimum=0,
            maximum=MAX_MACHINES,
        ),
    },
)

_CAUSE = Struct(
    doc="One of several reasons, as in the `details.causes` of a Status.",
    fields={
        "reason": String(doc="The kind of the cause, such as `QuotaExceeded`."),
        "message": String(doc="A description of the cause."),
        "field": String(doc="The field, or the quota and metric, that causes it."),
    },
)

_STATUS = Struct(
    doc="The answer. It is the server's own.",
    fields={
        "allowed": Boolean(doc="Whether the Shoot would be created or updated."),
        "reason": String(doc="The message of the refusal. Absent if the Shoot is allowed."),
        "causes": ListOf(doc="The causes of the refusal.", items=_CAUSE),
        "quotas": ListOf(
            doc="The quotas that the Shoot is charged to. Absent if it cannot be charged, for example because "
            "it is invalid.",
            items=_QUOTA,
        ),
        "workers": ListOf(
            doc="How large each worker group could be. Of a Shoot with hundreds of groups, only the first.",
            items=_WORKER,
        ),
        "expires": String(
            doc="The time at which the cluster would be deleted.", format=Format.DATE_TIME
        ),
        "warnings": ListOf(
            doc="The warnings that the write would cause.", items=String(doc="A warning.")
        ),
        "resourceVersion": String(
            doc="The version of the stored objects at which all of it holds."
        ),
    },
)


def _reason(obj: Object, _header: Header) -> object:
    return text_at(obj, "status", "reason") or None


def _allowed(obj: Object, _header: Header) -> object:
    return at(obj, "status", "allowed")


def _largest(obj: Object, _header: Header) -> object:
    groups = list_at(obj, "status", "workers")
    return ", ".join(f"{each['name']}: {each.get('largestAutoScalerMax', '-')}" for each in groups)


QUOTA_REVIEW = Resource(
    GARDEN_V1BETA1,
    kind="QuotaReview",
    plural="quotareviews",
    singular="quotareview",
    schema=Schema(
        Struct(
            doc="Asks whether a Shoot would be admitted, without creating it. The answer is in `status`. "
            "Nothing is stored, so QuotaReviews can only be created.",
            fields={
                "spec": Struct(
                    doc="The question.",
                    fields={
                        "shoot": Struct(
                            doc="A Shoot as it would be created or, if its name exists, updated. See "
                            "`kubectl explain shoot`.",
                            preserve_unknown=True,
                        )
                    },
                    required=("shoot",),
                ),
                "status": _STATUS,
            },
            required=("spec",),
        )
    ),
    columns=(
        Column(
            "Allowed",
            _allowed,
            type="boolean",
            description="Whether the Shoot would be created or updated.",
        ),
        Column("Largest", _largest, description="The largest autoScalerMax of each worker group."),
        Column("Expires", text_cell("status", "expires"), description="When it would be deleted."),
        Column("Reason", _reason, description="The message of the refusal."),
    ),
    verbs=("create",),
    writers="edit",
)
