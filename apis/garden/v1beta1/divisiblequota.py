"""The DivisibleQuota kind, which lists the quotas that the caller may create children of. It is never stored.

A department admin's `divide` permission is for one named quota, in a namespace where they may not list
anything. Kubernetes offers no way to ask for your permissions across all namespaces. Without this kind, they
would have to be told the quota's name.
"""

from typing import Final

from apis.garden.v1beta1.common import quota_reference
from apis.group import GARDEN_V1BETA1
from apis.meta.columns import text_cell
from apis.meta.resource import Column, Resource
from apis.meta.schema.schema import Schema
from apis.meta.schema.structural import Struct

MAX_CHECKED: Final = 500
"""The maximum number of quotas for which one request checks the caller's permission."""

DIVISIBLE_QUOTA: Final = Resource(
    GARDEN_V1BETA1,
    kind="DivisibleQuota",
    plural="divisiblequotas",
    singular="divisiblequota",
    schema=Schema(
        Struct(
            doc="A quota of scope `shared` on which you have the `divide` verb. The list shows "
            "only names, and is empty in namespaces in which you may not create quotas. "
            "The server checks at most "
            f"{MAX_CHECKED} quotas, beginning with the top-level ones.",
            fields={"quotaRef": quota_reference("The namespace and name of the quota.")},
        )
    ),
    columns=(
        Column("Owner", text_cell("quotaRef", "namespace"), description="The quota's namespace."),
        Column("Quota", text_cell("quotaRef", "name"), description="The quota's name."),
    ),
    verbs=("list",),
    watch_instead="they are computed on demand and cannot be watched. List them again instead",
)
