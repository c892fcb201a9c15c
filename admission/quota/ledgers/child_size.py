"""Keeps a child quota from making the writes of claims large.

When a claim is written, the same etcd transaction stores the new usage of up to 16 quotas. A shared quota's usage is
stored in the Quota object itself. Department admins edit child quotas, but the writes are the meter's. So large
children could use up the write rate (`write_rate.py`), or make the transaction too large to record that a pod runs.

* Only a few children apply to one namespace (`selection.MAX_CHILD_QUOTAS`).
* The metadata and spec are stored apart, and only when they change (`apis.meta.storage.bases`). They are still
  limited, because each write decodes them and sends them to watchers.
* The status is written every time, and grows with the limits and budgets, so it has a much lower limit.
* `admission.quota.model.grants` and `admission.meter_pricing.limited_metrics` limit the other data that is stored
  with it.
"""

from typing import Final

from admission.quota.ledgers.quota_ledgers import any_time, fill_status
from admission.quota.ledgers.spending_ledgers import total_spending
from admission.quota.model.views import quota_view
from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.quotas.quota import QUOTA, parent_of
from apis.meta import errors
from apis.meta.encoding import codec
from apis.meta.storage.bases import encode_base
from apis.meta.storage.record import NO_HEADER
from apis.meta.unstructured import text_at
from apis.meta.values import Object

MAX_CHILD_BYTES: Final = 24 * 1024
"""The maximum size of a child quota as JSON, with its status. A typical one has 3 KiB."""

MAX_CHILD_STATUS_BYTES: Final = 3 * 1024
"""The maximum size of its limits, usage and budget as JSON. A limit takes about 60 bytes, and a budget 120."""

_MIN_BASE_BYTES: Final = 1024
"""A smaller base isn't worth a second record."""


def base_of(quota: Object) -> bytes | None:
    """Returns a quota's encoded metadata and spec if they should be stored apart from its status, or else None."""
    if parent_of(quota) is None:
        return None
    base = encode_base(quota)
    return base if len(base) >= _MIN_BASE_BYTES else None


def check_child_size(quota: Object, old: Object | None) -> None:
    """Raises a 413 error if a child quota is too large.

    An update is always allowed unless it makes the quota larger.
    """
    size, status_size = _sizes(quota)
    old_size, old_status_size = (0, 0) if old is None else _sizes(old)
    if status_size > max(MAX_CHILD_STATUS_BYTES, old_status_size):
        raise errors.entity_too_large(
            f'the limits and budgets of Quota "{text_at(quota, "metadata", "name")}" need {status_size} bytes in its '
            f"status, but a quota with spec.parentRef may use at most {MAX_CHILD_STATUS_BYTES}: remove entries from "
            "spec.metrics or spec.budget.metrics"
        )
    if size > max(MAX_CHILD_BYTES, old_size):
        raise errors.entity_too_large(
            f'Quota "{text_at(quota, "metadata", "name")}" has {size} bytes as JSON, including its status, '
            f"annotations and managedFields, but a quota with spec.parentRef may have at most {MAX_CHILD_BYTES}: "
            "remove annotations, labels or metrics"
        )


def _sizes(quota: Object) -> tuple[int, int]:
    """Returns the sizes of a whole child quota and of its status in bytes, or zeros if the quota has no parent.

    The status is computed as if nothing were in use.
    """
    if parent_of(quota) is None:
        return 0, 0
    metadata = quota["metadata"]
    view = quota_view(object_key(QUOTA.plural, metadata["namespace"], metadata["name"]), quota)
    stored: Object = quota | {"status": {}}
    fill_status(stored, None, view, {}, total_spending(NO_HEADER, view.uid, 0), any_time)
    return len(codec.encode(stored)), len(codec.encode(stored["status"]))
