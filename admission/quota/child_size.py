"""Limits the stored size of a child quota.

When a claim is written, the same etcd transaction stores the new usage of up to 16 quotas. A shared quota's
usage is stored in the Quota object itself, so large quotas make the transaction large. Department admins can
edit child quotas, and must not be able to make the transaction too large for etcd. Otherwise the meter
couldn't record that the department's pods are running. `admission.quota.grants` and
`admission.meter_pricing.limited_metrics` limit the size of the other data that is stored with the usage.
"""

from typing import Final

from admission.quota.quota_ledgers import any_time, fill_status
from admission.quota.spending_ledgers import total_spending
from admission.quota.views import quota_view
from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.quota import QUOTA, parent_of
from apis.meta import errors
from apis.meta.encoding import codec
from apis.meta.storage.record import NO_HEADER
from apis.meta.unstructured import text_at
from apis.meta.values import Object

MAX_CHILD_BYTES: Final = 24 * 1024
"""The maximum size of a child quota as JSON, with its status. A typical one has 3 KiB."""


def check_child_size(quota: Object, old: Object | None) -> None:
    """Raises a 413 error if a child quota is too large. An update is always allowed unless it makes the quota
    larger.
    """
    size = _size(quota)
    if size > MAX_CHILD_BYTES and (old is None or size > _size(old)):
        raise errors.entity_too_large(
            f'Quota "{text_at(quota, "metadata", "name")}" has {size} bytes as JSON, including its status, '
            f"annotations and managedFields, but a quota with spec.parentRef may have at most {MAX_CHILD_BYTES}: "
            "remove annotations, labels or metrics"
        )


def _size(quota: Object) -> int:
    """Returns the stored size of a child quota in bytes.

    The size includes the status, which is computed as if nothing were in use.

    Returns 0 for a quota that has no parent.
    """
    if parent_of(quota) is None:
        return 0
    metadata = quota["metadata"]
    view = quota_view(object_key(QUOTA.plural, metadata["namespace"], metadata["name"]), quota)
    stored: Object = quota | {"status": {}}
    fill_status(stored, None, view, {}, total_spending(NO_HEADER, view.uid, 0), any_time)
    return len(codec.encode(stored))
