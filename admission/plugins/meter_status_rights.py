"""Checks who may write each cluster's entry in the status of a Meter.

All clusters share one status, and RBAC can only allow or deny writing all of it. But the entries of ordinary clusters
decide every quota's `Enforced` condition, whereas a Shoot's meter is only trusted within its project.
"""

from admission.attributes import Attributes, UpdateAttributes
from admission.cluster_lookups import Rights
from apis.garden.v1beta1.meter import METER
from apis.garden.v1beta1.meter_status import clusters_of
from apis.garden.v1beta1.quotaclaim import QUOTA_CLAIM
from apis.meta.field_errors import go_quote
from apis.meta.resource import Resource
from apis.meta.unstructured import text_at
from apis.meta.values import Object

_CLAIM_STATUS = f"{QUOTA_CLAIM.plural}/status"


class MeterStatusRights:
    """Lets a user add, change or remove a cluster's entry only if they may record that cluster's usage.

    That is the permission to update the status of claims: in the Shoot's namespace if the entry names a Shoot, and
    otherwise in all namespaces.
    """

    def __init__(self, rights: Rights) -> None:
        self._rights = rights

    def handles(self, resource: Resource, operation: str) -> bool:
        return resource is METER and operation == UpdateAttributes.operation

    async def validate(self, attributes: Attributes) -> None:
        new = attributes.obj or {}
        old = attributes.old or {}
        for entry in (*_entries_only_in(old, new), *_entries_only_in(new, old)):
            await self._check_entry(attributes, entry)

    async def _check_entry(self, attributes: Attributes, entry: Object) -> None:
        user = attributes.user
        namespace = text_at(entry, "shoot", "namespace")
        if await self._rights.may(user, "update", QUOTA_CLAIM.group, _CLAIM_STATUS, namespace, ""):
            return
        where = f"the namespace {namespace}" if namespace else "all namespaces"
        raise attributes.forbidden(
            f"User {go_quote(user.name)} cannot write the entry {go_quote(entry['name'])} in status.clusters: this "
            f"requires the update verb on {_CLAIM_STATUS} in {where}. Check the meter's --cluster and --shoot"
        )


def _entries_only_in(meter: Object, other: Object) -> list[Object]:
    """Returns the entries of `meter` that are missing or different in `other`."""
    others = {entry["name"]: entry for entry in clusters_of(other)}
    return [entry for entry in clusters_of(meter) if entry != others.get(entry["name"])]
