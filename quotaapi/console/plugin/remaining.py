"""Shows a project what is left: each metric once, under the quota that sets it."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from apis.garden.v1beta1.common import quota_of
from apis.garden.v1beta1.quota import Scope
from apis.meta.unstructured import own_namespace
from apis.meta.values import Object
from quotaapi.console.allowances import Allowance, allowances, grants_of
from quotaapi.console.display import missing_quotas, terms_words
from quotaapi.console.limits import AppliedLimit, applied_budgets, applied_limits
from quotaapi.console.names import full_name, quota_name_of
from quotaapi.console.plugin import gauges
from quotaapi.console.plugin.gauges import Gauge
from quotaapi.console.plugin.view import View, note
from quotaapi.console.plugin.words import counted

SHARED_BY: Final = {
    Scope.PROJECT: "for this project",
    Scope.SECRET: "for all projects together",
    Scope.SHARED: "for all selected namespaces together",
}


def binding_warnings(applied: Sequence[Object], bindings: Sequence[Object]) -> list[str]:
    """Returns a sentence for each binding that admits nothing, however much is left."""
    terminating = {
        f"{own_namespace(quota)}/{name}"
        for quota in applied
        for name in quota["status"].get("terminatingBindings", ())
    }
    return [
        *(
            f"the binding {it} is being deleted, and admits no growth."
            for it in sorted(terminating)
        ),
        *(
            f"the binding {binding} admits nothing until the quota {quota} exists."
            for binding, quota in missing_quotas(bindings, applied)
        ),
    ]


def print_remaining(
    view: View,
    applied: Sequence[Object],
    bindings: Sequence[Object] = (),
    requests: Sequence[Object] = (),
) -> None:
    """Prints what is left in one namespace, given its AppliedQuotas, bindings and QuotaRequests."""
    answers = allowances(applied, bindings)
    if view.wide:
        answers = [replace(it, limits=applied_limits(it.quotas)) for it in answers]
    if not view.is_terminal:
        _print_rows(view, answers, applied)
        if said := [
            line
            for each in answers
            if not each.closed
            for line in _sentences(each, requests, name_bindings=len(answers) > 1)
        ] + _left_out(answers, applied):
            (view.line if view.headers else note)("\n".join(["", *dict.fromkeys(said)]))
        return
    budgeted: set[tuple[str, str]] = set()
    for number, answer in enumerate(answers):
        if len(answers) > 1 or answer.closed:
            view.line(("\n" if number else "") + _heading(answer))
        if not answer.closed:
            _print_quotas(view, answer, budgeted)
            for sentence in _sentences(answer, requests):
                view.line(sentence, hanging=2)
    for sentence in _left_out(answers, applied):
        view.line(sentence, hanging=2)


def _left_out(answers: Sequence[Allowance], applied: Sequence[Object]) -> list[str]:
    """Returns a sentence about the quotas of which no limit is shown, if there are any."""
    shown = {it.quota_name for each in answers for it in each.limits}
    names = ", ".join(sorted({it.quota_name for it in applied_limits(applied)} - shown))
    return [f"The limits of {names} are no tighter; -o wide shows them."] if names else []


def print_each_limit(view: View, limits: Sequence[AppliedLimit], quotas: Sequence[Object]) -> None:
    """Prints the given limits of AppliedQuotas and all their budgets, also if another quota leaves less."""
    everything = Allowance((), quotas, limits)
    if view.is_terminal:
        _print_quotas(view, everything, set())
    else:
        _print_rows(view, [everything], quotas)


def _print_rows(view: View, answers: Sequence[Allowance], applied: Sequence[Object]) -> None:
    limits = [
        {
            **gauges.limit_row(each),
            **({"Left": "0"} if answer.closed or _is_spent(answer, each) else {}),
            **({"Bindings": ",".join(answer.bindings) or "<any>"} if len(answers) > 1 else {}),
        }
        for answer in answers
        for each in answer.limits
    ]
    budgets = list(map(gauges.budget_row, applied_budgets(applied)))
    gauges.print_rows(view, [limits, budgets])


def _binding_words(answer: Allowance) -> str:
    return f"binding{'s' if len(answer.bindings) > 1 else ''} {', '.join(answer.bindings)}"


def _heading(answer: Allowance) -> str:
    if not answer.bindings:
        return "In the whole namespace:"
    names = _binding_words(answer)
    if answer.closed:
        return f"Nothing can be added with the {names}."
    return f"With the {names}:" if answer.quotas else f"No quota limits the {names}."


def _print_quotas(view: View, answer: Allowance, budgeted: set[tuple[str, str]]) -> None:
    """Prints the limits under their quotas. `budgeted` collects the quotas whose budgets have been printed."""
    everything = [_gauge(answer, each) for each in answer.limits]
    for quota in answer.quotas:
        limits = [_gauge(answer, each) for each in answer.limits if each.quota is quota]
        budgets = [] if quota_of(quota) in budgeted else applied_budgets([quota])
        budgeted.add(quota_of(quota))
        if limits or budgets:
            gauges.print_title(view, quota_name_of(quota), SHARED_BY[quota["spec"]["scope"]])
        gauges.print_gauges(view, limits, among=everything)
        if budgets:
            view.line(gauges.budget_heading(quota), style="dim")
            gauges.print_gauges(view, list(map(gauges.budget_gauge, budgets)))


def _gauge(answer: Allowance, each: AppliedLimit) -> Gauge:
    gauge = gauges.limit_gauge(each)
    if _is_spent(answer, each) and gauge.level != "over":
        return Gauge(gauge.name, gauge.percent, "full", gauge.amounts, "budget spent")
    return gauge


def _is_spent(answer: Allowance, each: AppliedLimit) -> bool:
    """Reports whether a spent budget refuses growth of the metric, whatever its limit leaves."""
    return any(budget.metric == each.metric for budget in answer.spent)


def _sentences(
    answer: Allowance, requests: Sequence[Object], *, name_bindings: bool = False
) -> list[str]:
    found = []
    which = f" with the {_binding_words(answer)}" if name_bindings else ""
    if answer.lifetime:
        days, quota = answer.lifetime
        found.append(f"Clusters{which} live at most {counted(days, 'day')}, under {quota}.")
    if (types := answer.machine_types) is not None:
        found.append(f"Machine types{which}: {', '.join(types) or 'none'}.")
    for grant in grants_of(answer, requests):
        terms = grant["status"]["granted"]
        end = "" if "until" in terms else ", with no end"
        found.append(f"The request {full_name(grant)} adds {terms_words(terms)}{end}.")
    contacts = {each.quota_name: each.quota["spec"].get("contact") for each in answer.limits}
    return found + [f"Ask about {name}: {whom}" for name, whom in contacts.items() if whom]
