"""Builds Refusal objects, without `apiVersion` and `kind`."""

import hashlib
from datetime import date

from admission.quota.history.refusal_records import RecordedCause, Tally
from apis.garden.v1beta1.common.amounts import decimal_text
from apis.garden.v1beta1.common.fields import Action
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.quotas.refusal_causes import BUDGET_SPENT, RESOURCE_OMITTED
from apis.meta.encoding import codec
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object
from quotaapi.quotaserver.reports.refusals.rows import Row


def row_item(day: date, row: Row, *, is_resolved: bool) -> Object:
    """Returns the Refusal for one workload on one day."""
    first, *others = [_cause_fields(cause, row.tally) for cause in row.subject.causes] or [{}]
    return {
        "metadata": {"name": f"{day}.{_digest(row.subject.encode())}", "namespace": row.namespace},
        "date": day.isoformat(),
        "workload": row.subject.workload,
        **first,
        **({"alsoExceeded": others} if others else {}),
        **_tally_fields(row.subject.action, row.tally),
        **({"resolved": True} if is_resolved else {}),
    }


def sum_item(namespace: str, quota: str, action: Action, tally: Tally) -> Object:
    """Returns the Refusal that adds up a namespace, a quota (`namespace/name`), or a quota within a namespace."""
    metadata = {"name": f"sum.{_digest([quota, action.value])}"}
    return {
        "metadata": metadata | ({"namespace": namespace} if namespace else {}),
        **(_quota_field(quota) if quota else {}),
        **_tally_fields(action, tally),
    }


def _cause_fields(cause: RecordedCause, tally: Tally) -> Object:
    fields = _quota_field(cause.lineage[-1].name) if cause.lineage else {}
    if cause.metric:
        fields |= {"metric": cause.metric, "reason": cause.reason}
    # These two have no amount of their own. Any amount comes from a limit, which the client might not see.
    if cause.metric in tally.max_requested and cause.reason not in (BUDGET_SPENT, RESOURCE_OMITTED):
        fields["maxRequested"] = decimal_text(tally.max_requested[cause.metric])
    return fields


def _quota_field(quota: str) -> Object:
    return {"quotaRef": QuotaRef.parse(quota)._asdict()}


def _tally_fields(action: Action, tally: Tally) -> Object:
    return {"action": action.value, "count": tally.requests, "lastTime": format_rfc3339(tally.last_time)}


def _digest(identity: object) -> str:
    """Returns a hash that makes an item's name unique. The hash doesn't change as the item's count grows."""
    return hashlib.sha256(codec.encode(identity)).hexdigest()[:8]
