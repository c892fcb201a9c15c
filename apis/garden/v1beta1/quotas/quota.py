"""The Quota kind, which sets limits and budgets.

There are two ways to say what a quota applies to:

* The quota selects namespaces. It then applies to those namespaces.
* A secret binding lists the quota. Such a binding gives a namespace access to a cloud provider account. The quota
  then applies to the Shoots and claims that use the binding.
"""

from collections.abc import Iterator
from dataclasses import replace
from enum import StrEnum

from apis.garden.v1beta1.common.amount_validation import amount_errors
from apis.garden.v1beta1.common.fields import (
    ACTION,
    ACTION_COLUMN,
    ENFORCED,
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
from apis.garden.v1beta1.common.label_selector import label_selector, selector_errors
from apis.garden.v1beta1.common.metric_names import describe_metrics
from apis.garden.v1beta1.quotas.budget import (
    BUDGET,
    budget_errors,
    budget_metrics,
    budget_status,
    eviction_errors,
    limited_metrics,
)
from apis.garden.v1beta1.quotas.budget_use import BUDGET_COLUMN, BUDGET_INDEX, budget_index
from apis.garden.v1beta1.quotas.enforcement import ENFORCED_COLUMN, ENFORCED_REASON_COLUMN
from apis.garden.v1beta1.quotas.quota_warnings import quota_warnings
from apis.garden.v1beta1.quotas.summary_cells import HIGHEST_USAGE_COLUMN
from apis.group import GARDEN_V1BETA1, GROUP
from apis.meta import field_errors
from apis.meta.columns import AGE, text_cell
from apis.meta.field_errors import FieldError, bounded
from apis.meta.resource import Column, Resource
from apis.meta.schema.common_fields import conditions
from apis.meta.schema.schema import Schema
from apis.meta.schema.structural import Integer, ListOf, ListType, String, Struct
from apis.meta.storage.record import Header
from apis.meta.types.selectors import LabelSelector
from apis.meta.unstructured import at, dict_at, find_condition, own_namespace, text_at
from apis.meta.values import Object, ReadOnlyObject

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
        """Whether the limits apply to the total across all namespaces, rather than to each namespace separately."""
        return self is not Scope.PROJECT

    @property
    def is_requestable(self) -> bool:
        """Whether a QuotaRequest can raise the limits and budget of a quota with this scope."""
        return self is not Scope.SECRET


SCOPES = tuple(scope.value for scope in Scope)

READY = "Ready"
"""The condition that reports whether a Quota's selector has been applied to all namespaces. Only the server sets it."""

NOT_READY = "NotReady"
SELECTOR_INDEX = "selector"
"""The name of the watch cache index that finds the quotas with a namespace selector, under READY or NOT_READY."""

PARENT_INDEX = "parent"
"""The name of the watch cache index that finds a quota's children by the parent's `namespace/name`."""

DIVIDE = "divide"
"""The RBAC verb that a user needs on a quota to create its children and to change their selectors."""

MAX_CHILDREN = 100
MAX_DEPTH = 3
"""The maximum number of levels in a tree of quotas, including the top-level quota."""

MAX_LIFETIME_DAYS = 36_500
"""The maximum cluster lifetime, a hundred years. It keeps expiration dates within the range that every client
can parse.
"""

DEFAULT_WARN_AT_PERCENT = 80

NEAR_LIMIT_DOC = (
    f"The server sets `{NEAR_LIMIT}` to True while usage or spending is at or above "
    "`warnAtPercent` of a limit or budget."
)

_SPEC = Struct(
    doc="The limits, the budget, and the namespaces that they apply to.",
    fields={
        "scope": String(
            doc="How the limits are shared. With `shared`, they apply to all selected namespaces "
            "together. With `project`, they apply to each namespace separately, whether it is "
            "selected or has a binding. With `secret`, which is only for Gardener, they apply to "
            "the total of all Shoots and claims whose bindings refer to this quota.",
            enum=SCOPES,
            immutable=True,
        ),
        "namespaceSelector": label_selector(
            "Selects the namespaces that this quota applies to, by their labels. An empty "
            "selector (`{}`) selects all namespaces. It is required for scope `shared`, and not "
            "allowed for scope `secret`. Bindings cannot refer to a quota that has a selector. "
            "After the quota is created, you can change the selector, but you cannot add or "
            "remove it. To set it, you need permission to update quotas in all namespaces or, for "
            f"a child quota, the `{DIVIDE}` verb on the parent."
        ),
        "parentRef": quota_reference(
            "Makes this quota a child of another quota. The parent must have scope `shared` and "
            "be in a different namespace; it doesn't have to exist yet. A child quota needs a "
            "`namespaceSelector`, and applies only to namespaces that all of its ancestors also "
            f"select. The ancestors' limits still apply. A quota can have up to {MAX_CHILDREN} "
            f"children, and a tree of quotas up to {MAX_DEPTH} levels. To add, change or remove "
            "the parent later, you need permission to update quotas in all namespaces, and the new "
            "parent must exist. The quota keeps its spending and its grants.",
            immutable=False,
        ),
        "metrics": metric_quantities(
            "The maximum usage at any one time, by metric. A metric that is not listed is "
            "unlimited, and a limit of 0 allows no usage. Required unless the quota has a budget. "
            f"The available metrics are {describe_metrics()}. Shoots are counted at their maximum "
            "number of machines. A null value is rejected, except in a merge patch, where it "
            "removes the metric."
        ),
        "budget": BUDGET,
        "action": ACTION,
        "clusterLifetimeDays": Integer(
            doc="The number of days after which a Shoot is deleted, counted from its creation. If "
            "not set, Shoots are not deleted automatically. Each new Shoot gets its deadline in "
            f"the annotation shoot.{GROUP}/expirationTimestamp. Users can change the annotation "
            "to any time within the lifetime, and a quota owner can choose any "
            "time. A new or shorter lifetime also applies to existing Shoots, but they are kept "
            "for at least a day (`--lifetime-grace`). A longer lifetime does not change their "
            "expiration, but lets users postpone it.",
            minimum=1,
            maximum=MAX_LIFETIME_DAYS,
        ),
        "machineTypes": ListOf(
            doc="The machine types that Shoots may use. If not set, they may use every type in their CloudProfile.",
            items=String(doc="The name of a machine type.", min_length=1),
            semantics=ListType.SET,
        ),
        "contact": String(
            doc="The person or team to contact about this quota, such as a name, an email address "
            "or a chat channel. Users see it in the AppliedQuota and in refusals. It is also "
            "added as a label to alerts about the quota's limits, budget and quota requests.",
            max_length=256,
        ),
        "warnAtPercent": Integer(
            doc=f"The percentage of a limit or budget at which the {NEAR_LIMIT} condition becomes "
            "True, and API requests that increase usage start to get a warning. Defaults to "
            f"{DEFAULT_WARN_AT_PERCENT}.",
            minimum=1,
            maximum=100,
        ),
    },
    required=("scope",),
)

_STATUS = Struct(
    doc="The current usage. The server updates it in the same transaction that creates, changes "
    "or deletes a QuotaClaim or a Shoot.",
    fields={
        "hard": metric_quantities(
            "The effective limits: `spec.metrics` plus the amounts granted through QuotaRequests."
        ),
        "used": metric_quantities(
            "The total usage of all namespaces, for scope `shared` or `secret`. For scope "
            "`project`, see the QuotaUsage in each namespace."
        ),
        "budget": budget_status(
            "The total spending of all namespaces as of the last update, for scope `shared` or "
            "`secret`. For scope `project`, see the QuotaUsage in each namespace."
        ),
        "observedGeneration": Integer(doc="The metadata.generation that `hard` is based on.", minimum=0),
        "conditions": conditions(
            f"The conditions of the quota. {NEAR_LIMIT_DOC} For scope `project`, that condition "
            "is on each namespace's QuotaUsage instead. If the quota has a selector, the server "
            f"also sets `{READY}` and `{ENFORCED}`. `{READY}` is True once the current selector "
            "has been applied to all namespaces, and False while a child quota selects nothing "
            f"because of its `parentRef`. `{ENFORCED}` is False if an API request that exceeds a "
            "limit would not be refused, for example because a Meter is missing. Other "
            "controllers can add their own conditions."
        ),
    },
)


def selector_of(quota: ReadOnlyObject | None) -> Object | None:
    selector: Object | None = at(quota, "spec", "namespaceSelector")
    return selector


def parent_of(quota: ReadOnlyObject | None) -> tuple[str, str] | None:
    """Returns the (namespace, name) of a quota's parent from `spec.parentRef`, or None if it has no parent."""
    if (reference := at(quota, "spec", "parentRef")) is None:
        return None
    return text_at(reference, "namespace"), text_at(reference, "name")


def is_moved(new: ReadOnlyObject | None, old: ReadOnlyObject | None) -> bool:
    """Reports whether an update gives a quota a parent, changes its parent or removes it."""
    return new is not None and old is not None and parent_of(new) != parent_of(old)


def changes_selection(new: ReadOnlyObject | None, old: ReadOnlyObject | None) -> bool:
    """Reports whether a create, update or delete can change which namespaces a quota selects."""
    return selector_of(new) != selector_of(old) or is_moved(new, old)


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
        why = (
            "must not be the quota's own namespace, because anyone who can edit the child quota "
            "could then raise the parent"
        )
        yield field_errors.invalid("spec.parentRef.namespace", parent[0], why)
    # For scope shared, a missing selector is reported by a separate error.
    if selector_of(quota) is None and text_at(quota, "spec", "scope") != Scope.SHARED:
        why = "a child quota needs a selector; use {} to select all of the parent's namespaces"
        yield field_errors.required(_SELECTOR, why)


def _selector_rules(new: Object, old: Object | None) -> Iterator[FieldError]:
    selector = selector_of(new)
    scope = text_at(new, "spec", "scope")
    if old is not None and (selector is None) != (selector_of(old) is None):
        why = "can be changed, but cannot be added or removed; create a new quota instead"
        yield field_errors.forbidden(_SELECTOR, why)
    elif selector is None:
        if scope == Scope.SHARED:
            yield field_errors.required(_SELECTOR, "scope shared needs a selector; use {} to select all namespaces")
    elif scope == Scope.SECRET:
        why = "not allowed with scope secret; use scope shared to limit the total of the selected namespaces"
        yield field_errors.forbidden(_SELECTOR, why)
    else:
        yield from selector_errors(_SELECTOR, selector)
        for name in ("clusterLifetimeDays", "machineTypes"):
            if at(new, "spec", name) is not None:
                why = f"not allowed together with {_SELECTOR}, because it applies only to trial clusters"
                yield field_errors.forbidden(f"spec.{name}", why)


def is_meant_for_shoots(quota: Object) -> bool:
    """Reports whether a quota's spec has something that only makes sense for Shoots.

    Such a quota is often applied before the first CloudProfile. Its author needs no advice about pods.
    """
    spec = quota["spec"]
    metrics = limited_metrics(spec)
    if "shoots" in metrics or "machines" in metrics:
        return True
    if selector_of(quota) is not None:
        return False
    return (
        spec.get("scope") == Scope.SECRET
        or "clusterLifetimeDays" in spec
        or "machineTypes" in spec
        or any(metric == "loadbalancer" or metric.startswith("storage.") for metric in metrics)
    )


def _defaults(quota: Object) -> None:
    if type(at(quota, "spec", "budget")) is dict:
        quota["spec"].setdefault("metrics", {})


def _rules(new: Object, old: Object | None) -> Iterator[FieldError]:
    yield from _selector_rules(new, old)
    yield from _parent_rules(new)
    if type(at(new, "spec")) is dict and "metrics" not in new["spec"]:
        yield field_errors.required(_METRICS, "")
    if at(new, "spec", "budget", "metrics") == {}:
        yield field_errors.required(_BUDGET, "specify at least one metric, or remove spec.budget")
    instead = "to forbid a metric entirely, give it a limit of 0"
    yield from budget_errors(_BUDGET, budget_metrics(new, "spec"), instead=instead)
    yield from eviction_errors(new)
    metrics = dict_at(new, "spec", "metrics")
    yield from metric_name_errors(_METRICS, metrics)
    yield from amount_errors(_METRICS, metrics, dict_at(old, "spec", "metrics"))


def _without_usage(quota: Object) -> Object:
    status = dict_at(quota, "status")
    own = (NEAR_LIMIT,) if selector_of(quota) is None else (NEAR_LIMIT, READY, ENFORCED)
    conditions = [other for other in status.get("conditions") or () if other.get("type") not in own]
    return {**quota, "status": {**status, "used": None, "budget": None, "conditions": conditions}}


def _lifetime(obj: Object, _header: Header) -> object:
    days = at(obj, "spec", "clusterLifetimeDays")
    return None if days is None else f"{days}d"


def _used(obj: Object, _header: Header) -> object:
    """Formats the Used column, which shows the usage and the limits, as in `cpu: 18/20`.

    The limits include the increases that were granted through QuotaRequests. With `scope: project`, however,
    each namespace has its own usage and increases, which are stored in its QuotaUsage. The column then shows
    only the limits from the spec.
    """
    limits = dict_at(obj, "spec", "metrics")
    currency = text_at(obj, "spec", "currency")
    if text_at(obj, "spec", "scope") == Scope.PROJECT:
        return usage_text(None, limits, currency)
    hard = dict_at(obj, "status", "hard") or limits
    return usage_text(dict_at(obj, "status", "used"), hard, currency)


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
            doc="A Quota sets limits and a budget for a group of namespaces, either for all of "
            "them together or for each one separately. It applies to pods and other metered "
            "objects, to QuotaClaims, and to trial clusters.",
            fields={"spec": _SPEC, "status": _STATUS},
            required=("spec",),
        )
    ),
    columns=(
        Column(
            "Scope",
            text_cell("spec", "scope"),
            priority=1,
            description="How the limits are shared among namespaces.",
        ),
        HIGHEST_USAGE_COLUMN,
        Column(
            "Cluster Lifetime",
            _lifetime,
            priority=1,
            description="The number of days after which clusters are deleted.",
        ),
        Column("Used", _used, priority=1, description="Usage and limit, by metric."),
        BUDGET_COLUMN,
        ENFORCED_COLUMN,
        ENFORCED_REASON_COLUMN,
        replace(STATUS, priority=1),
        ACTION_COLUMN,
        Column("Selector", _selector, priority=1, description="The namespace selector."),
        Column(
            "Parent",
            lambda obj, _header: next(iter(_parent_index(obj)), None),
            priority=1,
            description="The parent quota.",
        ),
        Column(
            READY,
            lambda obj, _header: at(ready_condition(obj), "status"),
            priority=1,
            description="Whether the selector has been applied to all namespaces.",
        ),
        AGE,
    ),
    has_status=True,
    server_status=frozenset({"hard", "used", "budget", "observedGeneration"}),
    stable_part=_without_usage,
    defaults=_defaults,
    rules=bounded(_rules),
    warnings=quota_warnings,
    indexes={
        BUDGET_INDEX: budget_index,
        # This lets a watcher distinguish a spec change from the much more frequent changes of `used`, without
        # decoding.
        "generation": lambda quota: (str(quota["metadata"].get("generation")),),
        PARENT_INDEX: _parent_index,
        PROTECTED: protection_index,
        SELECTOR_INDEX: _selector_index,
    },
    selectable_fields={"spec.scope": lambda obj: text_at(obj, "spec", "scope")},
)
