"""The page of "Would it fit?" for pods, and for other amounts such as licenses. A QuotaReview gives the answer."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final, cast

from admission.meter_pricing.charged_metrics import meter_for
from apis.garden.v1beta1.common.fields import Action, action_of, quota_of
from apis.garden.v1beta1.common.metric_names import CLAIM_COUNT, COST
from apis.garden.v1beta1.gardener.secretbindings import quotas_of
from apis.garden.v1beta1.metering.meter import PODS
from apis.garden.v1beta1.quotas.refusal_causes import ExceededLimit, Shortage
from apis.garden.v1beta1.wire.quota import RawAppliedQuota
from apis.meta.types.units import Nanos
from apis.meta.values import Object
from quotaapi.console.client.calls import ConsoleError, if_allowed
from quotaapi.console.client.error_messages import Fault
from quotaapi.console.model.estimates import review_of
from quotaapi.console.model.headroom import headroom_of
from quotaapi.console.model.limits import AppliedBudget, applied_budgets, applied_limits
from quotaapi.console.model.review import Answer
from quotaapi.console.readers import quota_reader
from quotaapi.console.text.display import missing_quotas, unenforced
from quotaapi.console.web.models.fit import questions
from quotaapi.console.web.models.fit.admission import under_meter, under_resource_quotas
from quotaapi.console.web.models.fit.needs import needs_of_review
from quotaapi.console.web.models.fit.questions import Question
from quotaapi.console.web.models.form_fields import Form
from quotaapi.console.web.readers import verdicts
from quotaapi.console.web.visit import Screen, Visit
from quotaapi.kube.errors import Forbidden, KubeError, Refused
from quotaapi.kube.listing import list_all

_UNLESS_LOCAL: Final = "unless-local:"
"""Marks a binding in the form that only applies if some amount isn't one of `_local_metrics`."""

_UNCHOSEN: Final = "?"
"""Stands for the binding until the user has chosen one, if the bindings have different quotas."""


async def amounts(visit: Visit) -> Screen:
    """Shows the forms that check whether pods, or other amounts, would fit within a namespace's quotas."""
    await visit.require("create", "quotareviews", visit.namespace)
    applied = cast("list[RawAppliedQuota]", await visit.items("appliedquotas", visit.namespace))
    stored = await if_allowed(quota_reader.listed_bindings(visit, visit.namespace)) or ()
    bindings = verdicts.usable_bindings(stored, applied)
    selecting = headroom_of(applied).quotas
    answer: dict[str, object] = {"answer": None}
    if visit.posted:
        with visit.attempt():
            answer = await _answer(visit, applied, bindings)
    bound = _restricted(_listed_by(bindings.values(), applied))
    others = bound | {metric for metric in _restricted(selecting) if not questions.is_of_pods(metric)}
    if others and COST in _restricted(selecting):
        others.add(COST)
    return Screen(
        "fit_amounts",
        pod_metrics=questions.pod_fields(_restricted(selecting)),
        other_metrics=sorted(others),
        bindings=bindings if bound else {},
        default_binding=next(iter(bindings), "") if verdicts.are_alike(bindings.values()) else _UNCHOSEN,
        unless_local=_UNLESS_LOCAL if _local_metrics(applied) else "",
        stored_bindings=stored,
        is_about_pods=_is_about_pods(visit.form),
        missing=missing_quotas(stored, applied),
        needs_binding=len(bindings) < len(stored) or bool(_restricted(applied)),
        **answer,
    )


def _is_about_pods(form: Form) -> bool:
    """Reports which of the form's two parts to check. Both are sent, so that neither is reset."""
    return "pods" in form or "binding" not in form


def _restricted(quotas: Sequence[RawAppliedQuota]) -> set[str]:
    return {restriction.metric for restriction in (*applied_limits(quotas), *applied_budgets(quotas))}


def _listed_by(bindings: Iterable[Object], applied: Sequence[RawAppliedQuota]) -> list[RawAppliedQuota]:
    listed = {ref for binding in bindings for ref in quotas_of(binding)}
    return [quota for quota in applied if quota_of(quota) in listed]


def _local_metrics(applied: Sequence[RawAppliedQuota]) -> set[str]:
    """Returns the metrics of objects other than pods, such as volumes, that are restricted without a binding."""
    return {metric for metric in _restricted(headroom_of(applied).quotas) if meter_for(metric) not in ("", PODS)}


def _binding(form: Form, applied: Sequence[RawAppliedQuota], bindings: Mapping[str, Object]) -> str:
    """Returns the `Kind/name` of the binding to check, or "" for none. Raises ConsoleError if it is gone."""
    binding = form.get("binding", "")
    if binding.startswith(_UNLESS_LOCAL):
        entered = questions.about_amounts(form).usage.keys() - {COST, CLAIM_COUNT}
        binding = "" if entered and entered <= _local_metrics(applied) else binding.removeprefix(_UNLESS_LOCAL)
    if binding == _UNCHOSEN:
        raise ConsoleError.at("binding", "Choose the binding that these amounts are for, or None")
    if binding not in ("", *bindings):
        raise ConsoleError.at("binding", "This binding has been changed or deleted. Choose one again")
    return binding


async def _answer(
    visit: Visit, applied: Sequence[RawAppliedQuota], bindings: Mapping[str, Object]
) -> dict[str, object]:
    """Checks the form that was posted, and returns the template variables that display the result."""
    is_about_pods = _is_about_pods(visit.form)
    binding = "" if is_about_pods else _binding(visit.form, applied, bindings)
    quotas = [*headroom_of(applied).quotas, *_listed_by([bindings[binding]] if binding else (), applied)]
    if is_about_pods:
        meter = PODS
        meter_spec = await _meter_spec(visit, meter)
        question = questions.about_pods(visit.form, await _core_items(visit, "limitranges"), meter_spec)
        if COST in question.unknown and _spent_money(quotas):
            # Pods cost something, and a spent budget refuses any cost, so the amount doesn't matter.
            question = replace(question, usage=question.usage | {COST: Nanos(1)})
    else:
        question = await _about_amounts(visit, binding)
        meters = set(map(meter_for, question.usage.keys() - {COST, CLAIM_COUNT}))
        meter = meters.pop() if len(meters) == 1 and not binding else ""
        meter_spec = await _meter_spec(visit, meter) if meter else None
    status = await verdicts.review(visit, _review(question, binding))
    reviewed = _completed(Answer.of(status), question, quotas)
    answer = under_meter(reviewed, quotas, meter, meter_spec) if meter else reviewed
    if meter:
        inactive = (f"the quota {name} {why}" for name, why in unenforced(quotas))
        answer = replace(answer, warnings=[*answer.warnings, *inactive])
    if not binding:
        answer = await _with_resource_quotas(visit, answer, question)
    needs = [need for need in needs_of_review(status, applied) if need.of.metric not in question.unknown]
    if reviewed.shortages and not answer.shortages:
        needs = [replace(need, is_enforced=False) for need in needs]
    return {"binding": binding, **await verdicts.verdict(visit, answer, needs, applied)}


async def _about_amounts(visit: Visit, binding: str) -> Question:
    entered = questions.about_amounts(visit.form)
    if binding:
        return entered
    question = questions.with_objects(entered)
    if not question.usage.get(questions.STORAGE):
        return question
    return questions.with_volume_bounds(question, entered.usage, await _core_items(visit, "limitranges"))


def _completed(answer: Answer, question: Question, quotas: Sequence[RawAppliedQuota]) -> Answer:
    """Adds what the server couldn't know about the question, and removes what it has concluded from a guess."""
    return replace(
        answer,
        shortages=[shortage for shortage in answer.shortages if not _is_guessed(shortage, question)],
        objections=[*map(Fault, question.objections), *answer.objections],
        unchecked=[*question.doubts, *_doubts(question, quotas)],
    )


async def _with_resource_quotas(visit: Visit, answer: Answer, question: Question) -> Answer:
    """Adds what the namespace's ResourceQuotas say. Few namespaces have any, so a failed read only adds a warning."""
    with suppress(KubeError):
        if (resource_quotas := await _core_items(visit, "resourcequotas")) is not None:
            return under_resource_quotas(answer, question, resource_quotas)
    return replace(answer, warnings=[*answer.warnings, "Kubernetes' own ResourceQuotas could not be read"])


def _spent_money(quotas: Sequence[RawAppliedQuota]) -> list[AppliedBudget]:
    return [budget for budget in applied_budgets(quotas) if budget.metric == COST and budget.use.is_exhausted]


def _review(question: Question, binding: str) -> Object:
    review = review_of(question.usage, question.omitted)
    if binding:
        kind, _, name = binding.partition("/")
        review["spec"]["secretBindingRef"] = {"kind": kind, "name": name}
    return review


def _is_guessed(shortage: Shortage, question: Question) -> bool:
    return isinstance(shortage, ExceededLimit) and shortage.metric in question.unknown


def _doubts(question: Question, quotas: Sequence[RawAppliedQuota]) -> Iterator[str]:
    """Yields a sentence for each limit or budget that could refuse an amount that is unknown."""
    denying = [quota for quota in quotas if action_of(quota) is Action.DENY]
    if COST in question.unknown and COST not in question.usage:
        for budget in _spent_money(denying):
            yield f"The cost budget of {budget.quota_name} is spent, so this only fits if it has no price."
    for limit in applied_limits(denying):
        if limit.metric not in question.unknown:
            continue
        if limit.metric == COST:
            yield (
                f"{limit.quota_name} also limits the cost, and has {limit.left} per hour left. "
                "Enter the cost, or check your manifest with `kubectl quota why -f FILE`."
            )
        else:
            yield (
                f"{limit.quota_name} also limits `{limit.metric}`. "
                "Enter it, because you may not list the LimitRanges that could give it a default."
            )


async def _core_items(visit: Visit, plural: str) -> list[Object] | None:
    """Returns the namespace's LimitRanges or ResourceQuotas, or None if the user may not list them."""
    path = f"/api/v1/namespaces/{visit.namespace}/{plural}"
    try:
        return (await list_all(visit.visitor.client, path, {}, lambda obj: obj))[0]
    except Forbidden:
        return None
    except Refused as error:
        if error.status != 404:  # A stand-alone server has neither.
            raise
        return []


async def _meter_spec(visit: Visit, name: str) -> Object | None:
    """Returns the spec of a Meter, or None if there is none that the user may read."""
    meters = await if_allowed(visit.items("meters", "", f"metadata.name={name}"))
    return meters[0]["spec"] if meters else None
