"""Quota: limits for the shoots and claims whose bindings refer to it, or for the namespaces that it selects."""

from collections.abc import Iterable, Iterator, Mapping
from enum import StrEnum
from itertools import chain, islice

from apis.garden.v1beta1.amount_validation import amount_errors, amount_warnings
from apis.garden.v1beta1.budget import (
    BUDGET,
    budget_errors,
    budget_metrics,
    budget_status,
    eviction_errors,
    quote_numbers,
    unlimited_budgets,
)
from apis.garden.v1beta1.budget_use import BUDGET_COLUMN, BUDGET_INDEX, budget_index
from apis.garden.v1beta1.common import (
    ACTION,
    ACTION_COLUMN,
    ENFORCED,
    ENFORCED_COLUMN,
    IN_USE,
    NEAR_LIMIT,
    PROTECTED,
    STATUS,
    metric_name_errors,
    metric_quantities,
    protection_index,
    quota_reference,
    usage_text,
)
from apis.garden.v1beta1.label_selector import label_selector, selector_errors
from apis.garden.v1beta1.metric_names import canonical_metric, describe_metrics
from apis.group import GARDEN_V1BETA1, GROUP
from apis.meta import field_errors
from apis.meta.columns import AGE, text_cell
from apis.meta.field_errors import MAX_ERRORS, FieldError, bounded
from apis.meta.resource import Column, Resource
from apis.meta.schema.common_fields import conditions
from apis.meta.schema.schema import Schema
from apis.meta.schema.structural import Integer, ListOf, ListType, String, Struct
from apis.meta.storage.record import Header
from apis.meta.types.selectors import LabelSelector
from apis.meta.unstructured import at, dict_at, find_condition, own_namespace, text_at
from apis.meta.values import Object

_METRICS = "spec.metrics"

_BUDGET = "spec.budget.metrics"

_SELECTOR = "spec.namespaceSelector"


class Scope(StrEnum):
    """The values of `spec.scope`, which says who shares the limits of a quota."""

    PROJECT = "project"
    SECRET = "secret"  # noqa: S105 -- the name of a scope
    SHARED = "shared"

    @property
    def has_total(self) -> bool:
        """Reports whether the limits apply to the sum over all namespaces, and not to each namespace."""
        return self is not Scope.PROJECT

    @property
    def is_requestable(self) -> bool:
        """Reports whether a QuotaRequest can raise the limits and the budget."""
        return self is not Scope.SECRET


SCOPES = tuple(scope.value for scope in Scope)

READY = "Ready"
"""The condition of a Quota with a selector that all namespaces follow. Only the server sets it."""

NOT_READY = "NotReady"
SELECTOR_INDEX = "selector"
"""The index of the quotas with a selector. Its values are READY and NOT_READY."""

PARENT_INDEX = "parent"
"""The index of the quotas with a parent. Its value is the parent's `namespace/name`."""

DIVIDE = "divide"
"""The verb that one needs on a quota to create its children, and to change their selectors."""

MAX_CHILDREN = 100
MAX_DEPTH = 3
"""The levels of a divided quota, including the root."""

MAX_LIFETIME_DAYS = 36_500
"""A hundred years, which keeps the expiration within the dates that every client can parse."""

DEFAULT_WARN_AT_PERCENT = 80

NEAR_LIMIT_DOC = (
    f"`{NEAR_LIMIT}` is the server's own: it is True while usage is at least `warnAtPercent` "
    "of a limit, or spending is at least that much of a budget."
)

_SPEC = Struct(
    doc="The limits.",
    fields={
        "scope": String(
            doc="Who shares the limits. `shared`: all namespaces that `namespaceSelector` selects, together. "
            "`project`: each namespace separately, whether it is selected or has a binding. `secret`, only with "
            "Gardener: all clusters and claims whose bindings refer to this quota, across all projects.",
            enum=SCOPES,
            immutable=True,
        ),
        "namespaceSelector": label_selector(
            "Selects namespaces by their labels; `{}` selects all. The quota then applies to everything "
            "that is charged in them, and no binding may refer to it. Scope `shared` needs a selector, "
            "and scope `secret` allows none. It can be changed, but neither added nor removed. Setting "
            "it needs the right to update quotas in all namespaces or, with `parentRef`, the verb "
            f"`{DIVIDE}` on the parent."
        ),
        "parentRef": quota_reference(
            "The quota of which this one is a part. It has scope `shared`, is in another namespace, and may "
            "be created later. This quota needs a `namespaceSelector`, and applies only to namespaces that "
            "all its ancestors select too. Their limits go on applying. A quota may have "
            f"{MAX_CHILDREN} children, and a tree {MAX_DEPTH} levels."
        ),
        "metrics": metric_quantities(
            "The most that may be used at once, by metric. A metric that is not listed is unlimited; 0 allows none. "
            f"Metrics: {describe_metrics()}. Clusters count at their maximum number of machines. "
            "null is rejected, except in merge patches, where it removes "
            "the metric. Required unless the quota has a budget."
        ),
        "budget": BUDGET,
        "action": ACTION,
        "clusterLifetimeDays": Integer(
            doc="The number of days after its creation at which a cluster is deleted. A new cluster "
            f"gets the annotation shoot.{GROUP}/expirationTimestamp accordingly. Project members may "
            "move it to any time until then, and users who may update this quota to any time. If "
            "absent, clusters are not deleted automatically. A new or shorter lifetime also applies "
            "to existing clusters, which stay for at least a day (`--lifetime-grace`). A longer one "
            "does not change their expiration, but allows members to move it to a later time.",
            minimum=1,
            maximum=MAX_LIFETIME_DAYS,
        ),
        "machineTypes": ListOf(
            doc="The machine types that clusters may use. If absent, all types of their CloudProfile.",
            items=String(doc="The name of a machine type.", min_length=1),
            semantics=ListType.SET,
        ),
        "contact": String(
            doc="Whom projects should ask about this quota, such as a name, an address or a chat channel. "
            "Their members see it in the AppliedQuota and in refusals. Alerts about its limits, budget and requests carry it as a label.",
            max_length=256,
        ),
        "warnAtPercent": Integer(
            doc="The usage, in percent of a limit or budget, from which writes that raise it are answered "
            f"with a warning and the condition {NEAR_LIMIT} is True. {DEFAULT_WARN_AT_PERCENT} if absent.",
            minimum=1,
            maximum=100,
        ),
    },
    required=("scope",),
)

_STATUS = Struct(
    doc="The current usage. The server updates it in the transaction that creates, changes or "
    "deletes a cluster or a claim.",
    fields={
        "hard": metric_quantities("The limits of `spec.metrics`, plus what QuotaRequests grant."),
        "used": metric_quantities(
            "The usage of all namespaces, for scope `secret` or `shared`. For scope `project`, see the "
            "QuotaUsage in each project's namespace."
        ),
        "budget": budget_status(
            "What all namespaces had spent at the last write, for scope `secret` or `shared`. For scope "
            "`project`, see the QuotaUsages."
        ),
        "observedGeneration": Integer(
            doc="The metadata.generation to which `hard` belongs.", minimum=0
        ),
        "conditions": conditions(
            f"Conditions of the quota. {NEAR_LIMIT_DOC} It is set for scope `secret` or `shared`; for "
            f"scope `project`, see the QuotaUsages. `{READY}` is the server's own if the quota has a selector: "
            "it is True once all namespaces follow the present selector, and False while a child selects "
            f"nothing because of its `parentRef`. Such a quota also has `{ENFORCED}`, which is False if a write that "
            "exceeds a limit would not be refused, as when a Meter is missing. All others are set by controllers."
        ),
    },
)


def selector_of(quota: Object | None) -> Object | None:
    selector: Object | None = at(quota, "spec", "namespaceSelector")
    return selector


def parent_of(quota: Object | None) -> tuple[str, str] | None:
    """Returns (namespace, name) of the quota in `spec.parentRef`, or None if there is none."""
    if (reference := at(quota, "spec", "parentRef")) is None:
        return None
    return text_at(reference, "namespace"), text_at(reference, "name")


def ready_condition(quota: Object | None) -> Object | None:
    return find_condition(at(quota, "status"), READY)


def _selector_index(quota: Object) -> tuple[str, ...]:
    if selector_of(quota) is None:
        return ()
    return (READY if at(ready_condition(quota), "status") == "True" else NOT_READY,)


def _parent_index(quota: Object) -> tuple[str, ...]:
    parent = parent_of(quota)
    return () if parent is None else ("/".join(parent),)


def _parent_rules(quota: Object) -> Iterator[FieldError]:
    if (parent := parent_of(quota)) is None:
        return
    if parent[0] == own_namespace(quota):
        why = "must not be the quota's own namespace: whoever writes quotas there could raise the parent"
        yield field_errors.invalid("spec.parentRef.namespace", parent[0], why)
    # Scope shared has an error of its own for this.
    if selector_of(quota) is None and text_at(quota, "spec", "scope") != Scope.SHARED:
        why = "a quota with a parent needs one; {} selects all namespaces of the parent"
        yield field_errors.required(_SELECTOR, why)


def _selector_rules(new: Object, old: Object | None) -> Iterator[FieldError]:
    selector = selector_of(new)
    scope = text_at(new, "spec", "scope")
    if old is not None and (selector is None) != (selector_of(old) is None):
        why = "can be changed, but neither added nor removed: create another quota"
        yield field_errors.forbidden(_SELECTOR, why)
    elif selector is None:
        if scope == Scope.SHARED:
            yield field_errors.required(
                _SELECTOR, "scope shared needs one; {} selects all namespaces"
            )
    elif scope == Scope.SECRET:
        why = "not allowed with scope secret: use scope shared for one sum over the selected namespaces"
        yield field_errors.forbidden(_SELECTOR, why)
    else:
        yield from selector_errors(_SELECTOR, selector)
        for name in ("clusterLifetimeDays", "machineTypes"):
            if at(new, "spec", name) is not None:
                why = f"not allowed with {_SELECTOR}: it is for the quotas of trial clusters"
                yield field_errors.forbidden(f"spec.{name}", why)


def _defaults(quota: Object) -> None:
    if type(at(quota, "spec", "budget")) is dict:
        quota["spec"].setdefault("metrics", {})
        quote_numbers(quota, "spec")


def _rules(new: Object, old: Object | None) -> Iterator[FieldError]:
    yield from _selector_rules(new, old)
    yield from _parent_rules(new)
    if type(at(new, "spec")) is dict and "metrics" not in new["spec"]:
        yield field_errors.required(_METRICS, "")
    if at(new, "spec", "budget", "metrics") == {}:
        yield field_errors.required(_BUDGET, "name a metric, or remove spec.budget")
    instead = "to allow none of a metric, give it a limit of 0"
    yield from budget_errors(_BUDGET, budget_metrics(new, "spec"), instead=instead)
    yield from eviction_errors(new)
    metrics = dict_at(new, "spec", "metrics")
    yield from metric_name_errors(_METRICS, metrics)
    yield from amount_errors(_METRICS, metrics, dict_at(old, "spec", "metrics"))


def _warnings(new: Object, old: Object | None) -> list[str]:
    budgets = (budget_metrics(each, "spec") for each in (new, old))
    found = chain(
        _limit_warnings(new, old), _changed_amounts(_BUDGET, *budgets), _unlimited_budgets(new, old)
    )
    return list(islice(found, MAX_ERRORS))


def _unlimited_budgets(new: Object, old: Object | None) -> Iterator[str]:
    """Yields a warning for each metric that gets a budget without a limit, or keeps its budget and loses its limit."""
    for name in sorted(unlimited_budgets(new) - unlimited_budgets(old)):
        yield (
            f"{_BUDGET}[{name}]: has no limit in {_METRICS}: "
            "one write can spend all of it in just over a minute, and go on at that rate"
        )


def _limit_warnings(new: Object, old: Object | None) -> Iterable[str]:
    metrics = new["spec"]["metrics"]
    before = dict_at(old, "spec", "metrics")
    if old is not None and metrics == before:
        return []
    if not metrics and "budget" not in new["spec"]:
        others = [name for name in ("clusterLifetimeDays", "machineTypes") if name in new["spec"]]
        effect = f"limited only by {' and '.join(others)}" if others else "not limited"
        return [f"{_METRICS}: is empty: usage is {effect}"]
    return _changed_amounts(_METRICS, metrics, before)


def _changed_amounts(
    path: str, metrics: Mapping[str, str], before: Mapping[str, str]
) -> Iterator[str]:
    named = {canonical_metric(name) for name in metrics}
    verb = "spent" if path == _BUDGET else "used"
    for name in sorted(before):
        if canonical_metric(name) not in named:
            yield f"{path}[{name}]: was removed: any amount of it may be {verb}"
    yield from amount_warnings(path, metrics, before)


def _without_usage(quota: Object) -> Object:
    status = dict_at(quota, "status")
    own = (NEAR_LIMIT,) if selector_of(quota) is None else (NEAR_LIMIT, READY, ENFORCED)
    conditions = [each for each in status.get("conditions") or () if each.get("type") not in own]
    return {**quota, "status": {**status, "used": None, "budget": None, "conditions": conditions}}


def _lifetime(obj: Object, _header: Header) -> object:
    days = at(obj, "spec", "clusterLifetimeDays")
    return None if days is None else f"{days}d"


def _used(obj: Object, _header: Header) -> object:
    """Shows usage, and limits with grants. With scope `project`, only the QuotaUsages have usage and grants."""
    limits = dict_at(obj, "spec", "metrics")
    if text_at(obj, "spec", "scope") == Scope.PROJECT:
        return usage_text(None, limits)
    return usage_text(dict_at(obj, "status", "used"), dict_at(obj, "status", "hard") or limits)


def _selector(obj: Object, _header: Header) -> object:
    selector = selector_of(obj)
    return None if selector is None else str(LabelSelector.of_object(selector)) or "<all>"


QUOTA = Resource(
    GARDEN_V1BETA1,
    kind="Quota",
    max_bytes=512 * 1024,
    plural="quotas",
    # `quota` is the short name of core's ResourceQuota. kubectl expands a short name only if no kind has
    # that singular or plural, so `kubectl get quota` would no longer list ResourceQuotas.
    singular="",
    short_names=("squota",),
    in_use_finalizer=IN_USE,
    schema=Schema(
        Struct(
            doc="Limits and a budget for what namespaces use, together or each by itself: pods and other metered "
            "objects, claims, and trial clusters.",
            fields={"spec": _SPEC, "status": _STATUS},
            required=("spec",),
        )
    ),
    columns=(
        Column(
            "Scope",
            text_cell("spec", "scope"),
            description="Who shares the limits: a secret's users, the selected namespaces, or each project.",
        ),
        Column(
            "Cluster Lifetime",
            _lifetime,
            description="The number of days after which clusters are deleted.",
        ),
        Column("Used", _used, description="Usage and limit, by metric."),
        BUDGET_COLUMN,
        ENFORCED_COLUMN,
        STATUS,
        ACTION_COLUMN,
        Column("Selector", _selector, priority=1, description="The selector of namespaces."),
        Column(
            "Parent",
            lambda obj, _header: next(iter(_parent_index(obj)), None),
            priority=1,
            description="The quota of which this one is a part.",
        ),
        Column(
            READY,
            lambda obj, _header: at(ready_condition(obj), "status"),
            priority=1,
            description="Whether all namespaces follow the selector.",
        ),
        AGE,
    ),
    has_status=True,
    server_status=frozenset({"hard", "used", "budget", "observedGeneration"}),
    stable_part=_without_usage,
    defaults=_defaults,
    rules=bounded(_rules),
    warnings=_warnings,
    indexes={
        BUDGET_INDEX: budget_index,
        # Lets a watcher tell a change of the spec from the far more frequent ones of `used`, without decoding.
        "generation": lambda quota: (str(quota["metadata"].get("generation")),),
        PARENT_INDEX: _parent_index,
        PROTECTED: protection_index,
        SELECTOR_INDEX: _selector_index,
    },
    selectable_fields={"spec.scope": lambda obj: text_at(obj, "spec", "scope")},
)
