"""The QuotaRequest kind, with which a team asks for a quota increase. The quota's owner approves or denies it."""

from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any

from apis.garden.v1beta1.common.amount_validation import amount_errors, amount_warnings
from apis.garden.v1beta1.common.amounts import parsed_nanos
from apis.garden.v1beta1.common.fields import (
    QUOTA_COLUMN,
    amounts_text,
    metric_name_errors,
    metric_quantities,
    quota_of,
    quota_reference,
)
from apis.garden.v1beta1.common.metric_names import canonical_metric
from apis.garden.v1beta1.quotas.appliedquota import currency_of
from apis.garden.v1beta1.quotas.budget import additional_budget, budget_errors, budget_metrics, spending_text
from apis.garden.v1beta1.quotas.quota_fields import MAX_LIFETIME_DAYS
from apis.garden.v1beta1.quotas.quotarequest_conditions import DENIED, EXPIRED, GRANTED, PENDING, phase_fields
from apis.group import GARDEN_V1BETA1
from apis.meta import field_errors
from apis.meta.columns import AGE, text_cell
from apis.meta.field_errors import FieldError, bounded
from apis.meta.resource import Column, Resource
from apis.meta.schema.common_fields import conditions
from apis.meta.schema.schema import Schema
from apis.meta.schema.structural import Format, Integer, SchemaNode, String, Struct
from apis.meta.storage.record import Header
from apis.meta.types.times import format_rfc3339
from apis.meta.unstructured import at, dict_at, is_terminating, text_at
from apis.meta.values import Object, ReadOnlyObject


def _amounts(verb: str) -> dict[str, SchemaNode]:
    """Returns the schema fields that describe a requested or granted increase."""
    return {
        "metrics": metric_quantities(
            f"The amounts that are {verb} in addition to the quota's own limits, by metric. Only "
            "metrics that the quota limits can be raised."
        ),
        "budget": additional_budget(
            f"The amounts that are {verb} in addition to the quota's own budget. If the budget "
            "renews, it is raised in every period until the grant ends. Spending still counts "
            "after the grant has ended."
        ),
        "additionalLifetimeDays": Integer(
            doc=f"The number of days that are {verb} in addition to the quota's clusterLifetimeDays. "
            "A grant also postpones the expiration of existing Shoots, unless a user chose their date.",
            minimum=1,
            maximum=MAX_LIFETIME_DAYS,
        ),
        "expirationTime": String(
            doc="The time at which the grant ends. If not set, the grant lasts until it is revoked.",
            format=Format.DATE_TIME,
            instead_of_null="give a time such as 2030-01-01T12:00:00Z, or omit the field for a grant without an end",
        ),
    }


_SPEC = Struct(
    doc="The requested increase. To change it, delete the QuotaRequest and create a new one.",
    fields={
        "quotaRef": quota_reference(
            "The quota to raise. It must apply to this namespace. With scope `project`, a grant "
            "raises the limits of this namespace. With scope `shared`, it raises the total for "
            "all namespaces that the quota selects."
        ),
        **_amounts("requested"),
        "reason": String(doc="Why you need more quota. This is shown to the approvers.", min_length=1, max_length=4096),
    },
    required=("quotaRef", "reason"),
    immutable=True,
)

_STATUS = Struct(
    doc="The decision, set by the server. Approvers make their decision through the `approval` subresource.",
    fields={
        "phase": String(doc="The state of the request.", enum=(PENDING, GRANTED, DENIED, EXPIRED)),
        "conditions": conditions(
            "`Granted` is Unknown until the decision. For Helm and Flux, `Reconciling` is present while the "
            "request is pending, and `Stalled` once it is denied or has expired."
        ),
        "requestedBy": String(doc="The name of the user who created the request."),
        "granted": Struct(
            doc="The granted amounts, which are never more than was requested.", fields=_amounts("granted")
        ),
        "endedGrant": Struct(
            doc="What had been granted, if the grant was revoked or has expired. It no longer raises anything.",
            fields=_amounts("granted"),
        ),
        "decidedBy": String(doc="The name of the user who decided."),
        "decisionTime": String(doc="The time of the decision.", format=Format.DATE_TIME),
        "message": String(doc="An explanation of the decision.", max_length=4096),
    },
)


def _initial_status(user: str, timestamp: str) -> Object:
    return {**phase_fields({}, PENDING, "Waiting for approval", timestamp), "requestedBy": user}


def expired_status(status: Object, now: datetime, why: str = "") -> Object:
    """Returns the new status for a pending or granted QuotaRequest that has expired. `why` explains an early end."""
    message = "The grant has ended" if "granted" in status else "The request expired before it was approved or denied"
    kept = {name: value for name, value in status.items() if name != "granted"}
    return kept | ended_grant(status) | phase_fields(status, EXPIRED, why or message, format_rfc3339(now))


def ended_grant(status: ReadOnlyObject) -> Object:
    """Returns the field `endedGrant` for a QuotaRequest that had this status, and is now denied or expired."""
    terms = status.get("granted") or status.get("endedGrant")
    return {"endedGrant": terms} if terms else {}


def raises_nothing(terms: Mapping[str, Any]) -> bool:
    """Returns whether a requested or granted quota increase would have no effect.

    That is the case if all amounts in its `metrics` are zero, and it has neither a
    budget nor `additionalLifetimeDays`.
    """
    has_amount = any(parsed_nanos(amount) != 0 for amount in dict_at(terms, "metrics").values())
    return not (has_amount or budget_metrics(terms)) and "additionalLifetimeDays" not in terms


def _rules(new: Object, old: Object | None) -> Iterator[FieldError]:
    if old is not None:
        return
    metrics = dict_at(new, "spec", "metrics")
    budget = budget_metrics(new, "spec")
    if raises_nothing(dict_at(new, "spec")):
        detail = "request a positive amount of at least one metric, a budget, or additional days of lifetime"
        yield field_errors.required("spec.metrics", detail)
    yield from metric_name_errors("spec.metrics", metrics)
    yield from amount_errors("spec.metrics", metrics, {})
    yield from budget_errors("spec.budget.metrics", budget, instead="to add nothing to this budget, leave it out")


def _warnings(new: Object, old: Object | None) -> list[str]:
    warnings: list[str] = []
    for terms in (("spec",), ("status", "granted")):
        for path in ((*terms, "metrics"), (*terms, "budget", "metrics")):
            amounts = (dict_at(request, *path) for request in (new, old))
            warnings += amount_warnings(".".join(path), *amounts, is_budget="budget" in path)
    return warnings


def unlimited_errors(terms: Object, quota: Object) -> Iterator[FieldError]:
    """Yields an error for each limit or budget that an increase would raise, but that the quota doesn't have.

    `terms` describes the increase. It is the `spec` or the `status.granted` of a valid QuotaRequest.
    """
    metadata = quota["metadata"]
    spec = quota["spec"]
    where = f"quota {metadata['namespace']}/{metadata['name']}"
    limited = {canonical_metric(name) for name in spec.get("metrics") or ()}
    for name in terms.get("metrics") or ():
        if canonical_metric(name) not in limited:
            yield field_errors.forbidden(f"spec.metrics[{name}]", f"{where} does not limit {name}")
    budgeted = {canonical_metric(name) for name in budget_metrics(spec)}
    for name in budget_metrics(terms):
        if canonical_metric(name) not in budgeted:
            detail = f"{where} has no budget for {name}"
            yield field_errors.forbidden(f"spec.budget.metrics[{name}]", detail)
    if terms.get("additionalLifetimeDays") and spec.get("clusterLifetimeDays") is None:
        detail = f"{where} does not limit the lifetime of clusters"
        yield field_errors.forbidden("spec.additionalLifetimeDays", detail)


def terms_text(obj: ReadOnlyObject, *path: str, currency: str = "") -> str:
    """Formats a requested or granted increase, for example `gpu: 2, gpu budget: 100 hours, +14d`."""
    days = at(obj, *path, "additionalLifetimeDays")
    budget = sorted(budget_metrics(obj, *path).items())
    parts = [
        amounts_text(dict_at(obj, *path, "metrics"), currency),
        *(f"{name} budget: {spending_text(name, amount, currency)}" for name, amount in budget),
        f"+{days}d" if days else "",
    ]
    return ", ".join(filter(None, parts))


def _requested(obj: Object, _header: Header) -> object:
    return terms_text(obj, "spec", currency=currency_of(obj))


def _granted(obj: Object, _header: Header) -> object:
    return terms_text(obj, "status", "granted", currency=currency_of(obj))


def is_granted(request: ReadOnlyObject) -> bool:
    """Returns whether a QuotaRequest is granted and still in effect.

    A grant ends as soon as the request is marked for deletion, even if finalizers keep the object around.
    """
    return text_at(request, "status", "phase") == GRANTED and not is_terminating(request)


def _granted_quotas(obj: Object) -> tuple[str, ...]:
    return (str(quota_of(obj)),) if is_granted(obj) else ()


def _pending_quotas(obj: Object) -> tuple[str, ...]:
    waits = text_at(obj, "status", "phase") == PENDING and not is_terminating(obj)
    return (str(quota_of(obj)),) if waits else ()


QUOTA_REQUEST = Resource(
    GARDEN_V1BETA1,
    kind="QuotaRequest",
    plural="quotarequests",
    singular="quotarequest",
    short_names=("qreq",),
    schema=Schema(
        Struct(
            doc="A QuotaRequest asks for a temporary or permanent increase of a quota. Anyone who "
            "has the `approve` verb on the quota can approve or deny it, with a PUT or PATCH to "
            "the `approval` subresource.",
            fields={"spec": _SPEC, "status": _STATUS},
            required=("spec",),
        )
    ),
    columns=(
        QUOTA_COLUMN,
        Column("Requested", _requested, description="The requested increase."),
        Column("Phase", text_cell("status", "phase"), description="The state of the request."),
        Column("Granted", _granted, priority=1, description="The granted increase."),
        Column(
            "Expires",
            text_cell("status", "granted", "expirationTime"),
            priority=1,
            description="The time at which the grant ends, if any.",
        ),
        Column("Decided By", text_cell("status", "decidedBy"), priority=1, description="The user who decided."),
        Column(
            "Requested By",
            text_cell("status", "requestedBy"),
            priority=1,
            description="The user who created the request.",
        ),
        Column("Reason", text_cell("spec", "reason"), priority=1, description="The reason for the request."),
        AGE,
    ),
    has_status=True,
    max_bytes=256 * 1024,
    writers="edit",
    server_status=frozenset(_STATUS.fields),
    initial_status=_initial_status,
    rules=bounded(_rules),
    warnings=_warnings,
    selectable_fields={
        "spec.quotaRef.namespace": lambda obj: quota_of(obj).namespace,
        "spec.quotaRef.name": lambda obj: quota_of(obj).name,
        "status.phase": lambda obj: text_at(obj, "status", "phase"),
    },
    indexes={"grantedQuota": _granted_quotas, "pendingQuota": _pending_quotas},
)
