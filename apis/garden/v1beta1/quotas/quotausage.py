"""The QuotaUsage kind, which records how much of one quota a namespace is using. Only the server writes it."""

from dataclasses import replace

from apis.garden.v1beta1.common.fields import (
    QUOTA_COLUMN,
    amounts_text,
    metric_quantities,
    quota_of,
    quota_reference,
    usage_text,
)
from apis.garden.v1beta1.quotas.appliedquota import currency_of
from apis.garden.v1beta1.quotas.budget import budget_status
from apis.garden.v1beta1.quotas.budget_use import BUDGET_COLUMN, BUDGET_INDEX, budget_index
from apis.garden.v1beta1.quotas.quota_fields import NEAR_LIMIT_DOC, SCOPES
from apis.garden.v1beta1.quotas.summary_cells import HIGHEST_USAGE_COLUMN
from apis.group import GARDEN_V1BETA1
from apis.meta.columns import AGE, text_cell
from apis.meta.resource import Column, Resource
from apis.meta.schema.common_fields import conditions
from apis.meta.schema.schema import Schema
from apis.meta.schema.structural import String, Struct
from apis.meta.storage.record import Header
from apis.meta.unstructured import dict_at
from apis.meta.values import Object


def _used(obj: Object, _header: Header) -> object:
    used = dict_at(obj, "status", "used")
    hard = dict_at(obj, "status", "hard")
    rest = {name: amount for name, amount in used.items() if name not in hard}
    currency = currency_of(obj)
    return ", ".join(filter(None, (usage_text(used, hard, currency), amounts_text(rest, currency))))


QUOTA_USAGE = Resource(
    GARDEN_V1BETA1,
    kind="QuotaUsage",
    plural="quotausages",
    singular="quotausage",
    short_names=("qu",),
    schema=Schema(
        Struct(
            doc="A QuotaUsage records how much of one quota this namespace uses. It is maintained by the server.",
            fields={
                "spec": Struct(
                    doc="The quota that is used.",
                    fields={
                        "quotaRef": quota_reference("A reference to the quota."),
                        "scope": String(doc="The scope of the quota.", enum=SCOPES, immutable=True),
                        "quotaUID": String(
                            doc="The uid of the quota, if the quota has a selector. Deleting such "
                            "a quota does not wait for its QuotaUsages; they are removed a few "
                            "seconds later."
                        ),
                    },
                    required=("quotaRef", "scope"),
                ),
                "status": Struct(
                    doc="The current usage.",
                    fields={
                        "used": metric_quantities("The usage of this namespace."),
                        "hard": metric_quantities(
                            "The limits, for a quota of scope `project`. For other scopes, the "
                            "limits are shared with other namespaces, and are in the Quota."
                        ),
                        "budget": budget_status(
                            "The spending of this namespace as of the last update, for a quota of scope `project`."
                        ),
                        "conditions": conditions(f"Conditions, for a quota of scope `project`. {NEAR_LIMIT_DOC}"),
                    },
                ),
            },
            required=("spec",),
        )
    ),
    columns=(
        replace(QUOTA_COLUMN, priority=1),
        HIGHEST_USAGE_COLUMN,
        Column("Scope", text_cell("spec", "scope"), priority=1, description="The scope of the quota."),
        Column(
            "Used", _used, priority=1, description="The usage by metric and, for quotas of scope `project`, the limit."
        ),
        BUDGET_COLUMN,
        AGE,
    ),
    verbs=("get", "list", "watch"),
    selectable_fields={
        "spec.quotaRef.namespace": lambda obj: quota_of(obj).namespace,
        "spec.quotaRef.name": lambda obj: quota_of(obj).name,
    },
    indexes={BUDGET_INDEX: budget_index, "quota": lambda obj: (str(quota_of(obj)),)},
)
