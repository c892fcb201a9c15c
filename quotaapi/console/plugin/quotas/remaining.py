"""Shows the remaining quota of a namespace. Each metric appears once, under the quota that limits it the most."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from apis.garden.v1beta1.common.fields import quota_of
from apis.garden.v1beta1.common.quota_ref import QuotaRef
from apis.garden.v1beta1.gardener.secretbindings import quotas_of
from apis.garden.v1beta1.quotas.appliedquota import currency_of
from apis.garden.v1beta1.quotas.quota_fields import Scope
from apis.garden.v1beta1.wire.quota import RawAnyQuota, RawAppliedQuota
from apis.garden.v1beta1.wire.quotarequest import RawQuotaRequest
from apis.meta.unstructured import dict_at, is_terminating, own_namespace
from apis.meta.values import Object
from quotaapi.console.model.headroom import Headroom, grants_of, headroom_by_binding
from quotaapi.console.model.limits import AppliedLimit, applied_budgets, applied_limits, deletion_text
from quotaapi.console.plugin.output import gauges
from quotaapi.console.plugin.output.gauges import Gauge
from quotaapi.console.plugin.output.view import View
from quotaapi.console.plugin.output.words import counted
from quotaapi.console.text.display import missing_quotas, only_warns, terms_words
from quotaapi.console.text.names import full_name, quota_name_of

SHARED_BY: Final[dict[str, str]] = {
    Scope.PROJECT: "for this namespace",
    Scope.SECRET: "shared by all namespaces that use it",
    Scope.SHARED: "shared by all selected namespaces",
}


def binding_warnings(quotas: Sequence[RawAnyQuota], bindings: Sequence[Object]) -> list[str]:
    """Returns a warning for each binding that refuses all new usage, however much quota remains.

    A binding gives a namespace access to a cloud account, and lists the quotas that limit its use. It refuses
    new usage while it is being deleted, or if one of those quotas doesn't exist. `quotas` are as for `missing_quotas`.
    """
    terminating = {full_name(binding) for binding in bindings if is_terminating(binding) and quotas_of(binding)}
    for quota in quotas:
        names = dict_at(quota, "status").get("terminatingBindings", ())
        terminating.update(f"{own_namespace(quota)}/{name}" for name in names)
    return [
        *(f"the binding {name} is being deleted, so it refuses new usage." for name in sorted(terminating)),
        *(
            f"the binding {binding} refuses new usage until the quota {quota} exists."
            for binding, quota in missing_quotas(bindings, quotas)
        ),
    ]


def print_remaining(
    view: View,
    applied: Sequence[RawAppliedQuota],
    bindings: Sequence[Object] = (),
    requests: Sequence[RawQuotaRequest] = (),
) -> None:
    """Prints the remaining quota of one namespace, given its AppliedQuotas, bindings and QuotaRequests."""
    answers = headroom_by_binding(applied, bindings)
    if view.wide:
        answers = [replace(answer, limits=applied_limits(answer.quotas)) for answer in answers]
    if not view.is_terminal:
        _print_rows(view, answers, applied)
        sentences = [
            sentence
            for answer in answers
            if not answer.closed
            for sentence in _sentences(answer, requests, name_bindings=len(answers) > 1)
        ] + _hidden_quotas(answers, applied)
        if sentences:
            for sentence in ("", *dict.fromkeys(sentences)):
                view.remark(sentence)
        return
    budgeted: set[QuotaRef] = set()
    for number, answer in enumerate(answers):
        if len(answers) > 1 or answer.closed:
            view.line(("\n" if number else "") + _heading(answer))
        if not answer.closed:
            _print_quotas(view, answer, budgeted)
            for sentence in _sentences(answer, requests):
                view.line(sentence, hanging=2)
    for sentence in _hidden_quotas(answers, applied):
        view.line(sentence, hanging=2)


def _hidden_quotas(answers: Sequence[Headroom], applied: Sequence[RawAppliedQuota]) -> list[str]:
    """Returns a hint that names the quotas that were left out of the output because their limits are looser.

    The result is a list with one sentence, or an empty list if no quota was left out.
    """
    shown = {limit.quota_name for answer in answers for limit in (*answer.limits, *answer.warning_limits)}
    names = ", ".join(sorted({limit.quota_name for limit in applied_limits(applied)} - shown))
    return [f"Use -o wide to also see the looser limits of {names}."] if names else []


def print_each_limit(view: View, limits: Sequence[AppliedLimit], quotas: Sequence[RawAppliedQuota]) -> None:
    """Prints the given limits, and all budgets of `quotas`.

    Unlike `print_remaining`, this doesn't hide a limit when another quota is stricter.
    """
    everything = Headroom((), quotas, limits)
    if view.is_terminal:
        _print_quotas(view, everything, set())
    else:
        _print_rows(view, [everything], quotas)


def _print_rows(view: View, answers: Sequence[Headroom], applied: Sequence[RawAppliedQuota]) -> None:
    limits = [
        {
            **gauges.limit_row(limit),
            **({"Left": "0"} if answer.closed or _is_spent(answer, limit) else {}),
            **({"Bindings": ",".join(answer.bindings) or "<any>"} if len(answers) > 1 else {}),
        }
        for answer in answers
        for limit in answer.limits
    ]
    budgets = [
        {**gauges.budget_row(budget), "Namespace": budget.namespace or "<all>"} for budget in applied_budgets(applied)
    ]
    gauges.print_rows(view, [limits, budgets])


def _binding_words(answer: Headroom) -> str:
    return f"binding{'s' if len(answer.bindings) > 1 else ''} {', '.join(answer.bindings)}"


def _heading(answer: Headroom) -> str:
    if not answer.bindings:
        return "In the whole namespace:"
    names = _binding_words(answer)
    if answer.closed:
        return f"Nothing can be added with the {names}."
    return f"With the {names}:" if answer.quotas else f"No quota limits the {names}."


def _print_quotas(view: View, answer: Headroom, budgeted: set[QuotaRef]) -> None:
    """Prints limits and budgets, grouped by quota.

    Each quota's budgets should appear only once, even over several calls. So they are skipped if the quota is
    in `budgeted`, and each quota is added to that set.
    """
    everything = [_gauge(answer, limit) for limit in answer.limits]
    with_budgets = [*everything, *map(gauges.budget_gauge, applied_budgets(answer.quotas))]
    for quota in answer.quotas:
        limits = [_gauge(answer, limit) for limit in answer.limits if limit.quota is quota]
        budgets = [] if quota_of(quota) in budgeted else applied_budgets([quota])
        budgeted.add(quota_of(quota))
        if limits or budgets:
            gauges.print_title(view, quota_name_of(quota), SHARED_BY[quota["spec"]["scope"]])
        gauges.print_gauges(view, limits, among=everything)
        if budgets:
            view.line(gauges.budget_heading(quota), style="dim")
            gauges.print_gauges(view, list(map(gauges.budget_gauge, budgets)), among=with_budgets)


def _gauge(answer: Headroom, limit: AppliedLimit) -> Gauge:
    gauge = gauges.limit_gauge(limit)
    if _is_spent(answer, limit) and gauge.level != "over":
        return Gauge(gauge.name, gauge.percent, "over", gauge.amounts, "budget spent")
    return gauge


def _is_spent(answer: Headroom, limit: AppliedLimit) -> bool:
    """Reports whether the budget for a limit's metric is spent.

    If it is, new usage is refused even if the limit itself has headroom.
    """
    return any(budget.metric == limit.metric for budget in answer.spent)


def _sentences(answer: Headroom, requests: Sequence[RawQuotaRequest], *, name_bindings: bool = False) -> list[str]:
    found = []
    which = f" with the {_binding_words(answer)}" if name_bindings else ""
    if answer.lifetime:
        days, quota = answer.lifetime
        found.append(f"Clusters{which} expire after at most {counted(days, 'day')} ({quota}).")
        if deletion := deletion_text(answer.quotas):
            found.append(f"{deletion}.")
    if (types := answer.machine_types) is not None:
        found.append(f"Machine types{which}: {', '.join(types) or 'none'}.")
    for grant in grants_of(answer, requests):
        terms = grant["status"]["granted"]
        end = "" if "expirationTime" in terms else ", with no end date"
        found.append(f"The request {full_name(grant)} adds {terms_words(terms, currency_of(*answer.quotas))}{end}.")
    found += (
        f"{quota_name_of(quota)} only warns if you exceed a limit or budget."
        for quota in answer.quotas
        if only_warns(quota)
    )
    found += (f"{limit.quota_name} warns first. {limit.summary}." for limit in answer.warning_limits)
    contacts = {limit.quota_name: limit.quota["spec"].get("contact") for limit in answer.limits}
    return found + [f"Contact for {name}: {contact}" for name, contact in contacts.items() if contact]
