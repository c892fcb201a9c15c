"""Adjusts the quotas' answer in "Would it fit?" to what a cluster does with new objects.

A QuotaReview checks amounts as if a Meter refused them, and knows nothing of Kubernetes' own ResourceQuotas.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from admission.meter_pricing.charged_metrics import meter_for
from admission.quota.model.refusal import exceeded, unspecified
from apis.garden.v1beta1.common.fields import METER_ONLY_OBSERVES, METER_ONLY_WARNS, enforced_condition, quota_of
from apis.garden.v1beta1.common.metric_names import ACCELERATORS
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.metering.meter import DENY
from apis.garden.v1beta1.quotas.budget import limited_metrics
from apis.garden.v1beta1.quotas.refusal_causes import refusal_message
from apis.garden.v1beta1.wire.quota import RawAppliedQuota
from apis.meta.unstructured import dict_at, text_at
from apis.meta.values import Object
from quotaapi.console.client.error_messages import Fault
from quotaapi.console.model.estimates import resource_quota_metric
from quotaapi.console.model.resource_quotas import ResourceQuota
from quotaapi.console.model.review import Answer
from quotaapi.console.web.models.fit.needs import limit_texts
from quotaapi.console.web.models.fit.questions import Question


def under_meter(answer: Answer, quotas: Sequence[RawAppliedQuota], meter: str, meter_spec: Object | None) -> Answer:
    """Returns the answer for objects that the Meter `meter` checks. `meter_spec` is None if it is unknown.

    Unless that Meter refuses, the shortages become warnings. A quota's `Enforced` condition says that one of its Meters
    doesn't refuse, but not which. So without the spec, that is only certain for a quota that needs no other Meter.
    """
    short = [quota for quota in quotas if any(shortage.quota == quota_of(quota) for shortage in answer.shortages)]
    if not short:
        return answer
    lenient = list(filter(_has_lenient_meter, short))
    is_certain = meter_spec["action"] != DENY if meter_spec else any(_only_needs(meter, quota) for quota in lenient)
    if is_certain:
        warnings = [refusal_message(answer.shortages, is_warning=True), *answer.warnings]
        return replace(answer, shortages=(), warnings=warnings)
    if lenient != short or (meter_spec and not any(_only_needs(meter, quota) for quota in lenient)):
        return answer
    doubt = f"This is only refused where the Meter {meter} is enforced. To find out, run `kubectl quota why -f FILE`."
    return replace(answer, may_be_admitted=True, unchecked=[*answer.unchecked, doubt])


def _has_lenient_meter(quota: RawAppliedQuota) -> bool:
    return text_at(enforced_condition(quota), "reason") in (METER_ONLY_WARNS, METER_ONLY_OBSERVES)


def _only_needs(meter: str, quota: RawAppliedQuota) -> bool:
    # The Meter for ResourceClaims charges GPUs too.
    return all(meter_for(metric) == meter and metric not in ACCELERATORS for metric in limited_metrics(quota["spec"]))


def under_resource_quotas(answer: Answer, question: Question, resource_quotas: Sequence[Object]) -> Answer:
    """Adds the objections of a namespace's ResourceQuotas. One that may not count the objects only adds a doubt."""
    objections = list(answer.objections)
    unchecked = list(answer.unchecked)
    for obj in resource_quotas:
        quota = ResourceQuota.of(obj, dict_at(obj, "status", "used"))
        if not quota.uncounted.isdisjoint(question.usage):
            unchecked.append(f"The ResourceQuota {quota.name} hasn't counted the existing objects yet.")
        for metric, problem in _problems(question, quota):
            if condition := quota.condition(metric, question.usage):
                unchecked.append(f"{problem} That is if {condition}.")
            else:
                objections.append(Fault(problem))
    return replace(answer, objections=objections, unchecked=unchecked)


def _problems(question: Question, quota: ResourceQuota) -> Iterator[tuple[str, str]]:
    """Yields the metric of each limit that refuses the objects, and a sentence that says why."""
    ref = QuotaRef("", quota.name)
    subject = f"The ResourceQuota {quota.name}"
    for omitted in unspecified(ref, quota.limits, question.omitted):
        metric = resource_quota_metric(omitted.name)
        yield metric, f"{subject} requires a value for {metric}."
    for limit in exceeded(ref, quota.limits, quota.used, question.usage):
        texts = limit_texts(limit)
        yield limit.metric, f"{subject} has {texts['left']} left of {limit.name}, and this needs {texts['needs']}."
