"""Computes the `PartlyEnforced` condition, which says what a quota still limits while `Enforced` is False.

It is a condition of its own, so that the reason of `Enforced` always names the fault.
"""

from collections.abc import Collection, Mapping

from admission.enforcement.metering import Metering, MeterState, is_in_grace_period
from admission.enforcement.metric_checks import ignored_metrics, uncharged_metrics
from admission.enforcement.verdict import Verdict
from admission.enforcement.volume_checks import VolumeMetrics, uncharged_volumes
from apis.garden.v1beta1.common.fields import is_denying, some_names
from apis.garden.v1beta1.metering.meter import DENY
from apis.garden.v1beta1.quotas.budget import limited_metrics
from apis.meta.unstructured import dict_at
from apis.meta.values import Object


def enforced_part(
    quota: Object, verdict: Verdict, namespaces: Mapping[str, Object] | None, metering: Metering
) -> Object | None:
    """Returns the condition's fields for a quota with a selector, or None. `verdict` is the result of `judge`."""
    if verdict.status != "False" or not is_denying(quota):
        return None
    metering = metering.for_quota(quota)

    def is_limited(metric: str) -> bool:
        if not (meters := metering.charging(metric)):
            return not any(
                (*uncharged_metrics([metric], metering), *uncharged_volumes(quota, [metric], metering.volumes()))
            )
        is_ignored = any(ignored_metrics({metric: meters}, metering))
        return not is_ignored and any(_refuses_somewhere(meter, namespaces, metering) for meter in meters)

    return _condition(list(filter(is_limited, limited_metrics(quota["spec"]))))


def enforced_part_of_bound(quota: Object, verdict: Verdict, known: VolumeMetrics) -> Object | None:
    """Like `enforced_part`, for a quota without a selector that limits an unknown volume class."""
    if verdict.status != "False":
        return None
    spec = quota["spec"]
    metrics = limited_metrics(spec) if is_denying(quota) else ()
    limited = [metric for metric in metrics if not uncharged_volumes(quota, [metric], known)]
    return _condition([*limited, *(field for field in ("machineTypes", "clusterLifetimeDays") if field in spec)])


def _condition(limited: Collection[str]) -> Object | None:
    message = f"apart from that, the quota still limits {some_names(limited)}"
    return Verdict("True", "SomeLimitsApply", message)._asdict() if limited else None


def _refuses_somewhere(meter: MeterState, namespaces: Mapping[str, Object] | None, metering: Metering) -> bool:
    """Reports whether a Meter is known to refuse API requests in at least one cluster, and one of the namespaces."""
    if meter.is_skipped or meter.spec["action"] != DENY or namespaces is None:
        return False
    unready = {
        name for name, since in meter.down.items() if not (meter.was_ready and is_in_grace_period(since, metering.now))
    }
    lenient = meter.observing | meter.warning | meter.in_emergency
    if not meter.shared_clusters - unready - lenient - metering.silent_clusters(meter):
        return False
    return not (namespaces and meter.uses_selector) or any(
        name not in meter.excluded and meter.selector.matches(dict_at(namespace, "metadata", "labels"))
        for name, namespace in namespaces.items()
    )
