"""Builds the items in the lists of a UsageReport (`apis.garden.v1beta1.usagereport`).

The items describe objects in many namespaces. A quota's owner can read them without having any permission in
those namespaces. So each function explicitly lists the fields that it reveals.
"""

from admission.quota.applied_quotas import applied_spec
from apis.garden.v1beta1.common import enforced_condition
from apis.garden.v1beta1.usagereport import revealed
from apis.meta.storage.record import Record
from apis.meta.values import Object


def request_item(record: Record) -> Object:
    return revealed(record.object(), "spec", "status")


def binding_item(record: Record) -> Object:
    return revealed(record.object(), "kind", "secretRef", "quotas")


def quota_item(record: Record) -> Object:
    """Returns a reduced copy of a Quota. Its spec and status only keep the fields that an AppliedQuota also has."""
    quota = record.object()
    spec = {name: value for name, value in applied_spec(quota).items() if name != "quotaRef"}
    stored = quota.get("status", {})
    status = {name: stored[name] for name in ("hard", "used", "budget") if name in stored}
    if enforced := enforced_condition(quota):
        status["conditions"] = [enforced]
    return revealed(quota) | {"spec": spec, "status": status}
