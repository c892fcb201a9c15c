"""The DivisibleQuota kind, which is never stored.

It lists the quotas under which the caller is allowed to create child quotas.

For example, a department admin has the `divide` permission on one specific quota, but isn't allowed to list
the quotas in its namespace. Kubernetes offers no way to ask for your own permissions across all namespaces.
So without this kind, someone would have to tell the admin the quota's name.
"""

from typing import Final

from apis.garden.v1beta1.common.fields import quota_reference
from apis.group import GARDEN_V1BETA1
from apis.meta.columns import text_cell
from apis.meta.resource import Column, Resource
from apis.meta.schema.schema import Schema
from apis.meta.schema.structural import Struct

MAX_CHECKED: Final = 500
"""The maximum number of quotas that one page of a list considers. Each of them needs a permission check."""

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
            f"{MAX_CHECKED} quotas for each page, so follow `metadata.continue` even if a page is empty.",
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
