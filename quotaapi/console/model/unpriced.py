"""Describes the objects that a Meter can't price, for the web UI and `quotaapi doctor`."""

from collections.abc import Sequence

from apis.garden.v1beta1.common.fields import some_names
from apis.garden.v1beta1.metering.cluster_reports import ClusterReport, reports_for
from apis.garden.v1beta1.metering.meter import DENY
from apis.garden.v1beta1.metering.meter_status import OBSERVING, is_ready, ready_condition
from apis.meta.unstructured import dict_at, text_at
from apis.meta.values import Object, ReadOnlyObject


def unpriced_warning(meter: ReadOnlyObject, clusters: Sequence[Object]) -> str:
    """Returns a warning if a Meter can't price some of its objects, or an empty string.

    The meters inside Shoots are left out, because a tenant controls what they report.
    """
    # A user who may not list the clusters only has the Meter's total.
    reports = reports_for(meter, clusters) or [ClusterReport("", dict(dict_at(meter, "status")))]
    affected = [report for report in reports if report.entry.get("unpricedObjects") and not report.is_shoot]
    if not affected:
        return ""

    count = sum(report.entry["unpricedObjects"] for report in affected)
    place = f" in {some_names([report.cluster for report in affected])}" if len(reports) > 1 else ""
    text = f"The Meter for {text_at(meter, 'metadata', 'name')} cannot price {count:,} of its objects{place}."
    if text_at(meter, "spec", "action") == DENY and any(map(_is_enforcing, affected)):
        text += " With the action Deny, it refuses new objects that have the same problem."
    return text


def _is_enforcing(report: ClusterReport) -> bool:
    only_observes = ready_condition(report.entry).get("reason") == OBSERVING
    return is_ready(report.entry) and not (report.only_warns or only_observes)
