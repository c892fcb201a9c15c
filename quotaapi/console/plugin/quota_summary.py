"""Shows a sponsor each quota once, with how full it is and who waits for a decision."""

from collections.abc import Sequence
from dataclasses import dataclass

from apis.garden.v1beta1.quotarequest_conditions import PENDING
from apis.meta.values import Object
from quotaapi.console.display import terms_words
from quotaapi.console.fullness import of_quota
from quotaapi.console.limits import AppliedBudget, AppliedLimit, applied_limits, is_shared
from quotaapi.console.names import full_name, metric_word
from quotaapi.console.plugin import gauges
from quotaapi.console.plugin.view import View, note
from quotaapi.console.plugin.words import counted


@dataclass(frozen=True, slots=True)
class QuotaSummary:
    """A Quota, its AppliedQuotas and its requests. `projects` is None if they may not be read."""

    quota: Object
    projects: Sequence[Object] | None
    requests: Sequence[Object] = ()


def print_quotas(view: View, quotas: Sequence[QuotaSummary]) -> None:
    if view.is_terminal:
        for number, each in enumerate(quotas):
            if number:
                view.line("")
            _print_quota(view, each)
        return
    limit_rows = []
    budget_rows = []
    for each in quotas:
        fullest = of_quota(each.quota, each.projects)
        unnamed = "<all>" if is_shared(each.quota) else "<each>"
        limit_rows += [
            {**gauges.limit_row(it), "Project": _user(it) or unnamed} for it in fullest.limits
        ]
        budget_rows += [
            {**gauges.budget_row(it), "Project": _user(it) or unnamed} for it in fullest.budgets
        ]
    gauges.print_rows(view, [limit_rows, budget_rows])
    if said := [f"{full_name(it.quota)}: {line}" for it in quotas for line in _attention(it)]:
        (view.line if view.headers else note)("\n".join(["", *said]))


def _print_quota(view: View, each: QuotaSummary) -> None:
    def remark(it: AppliedLimit | AppliedBudget) -> str:
        return f" ({_user(it)})" if _user(it) else ""

    fullest = of_quota(each.quota, each.projects)
    gauges.print_title(view, fullest.name, _about(each))
    if fullest.measured:
        gauges.print_gauges(view, [gauges.limit_gauge(it, remark(it)) for it in fullest.limits])
    else:
        amounts = (f"{metric_word(it.name)}: {it.hard}" for it in fullest.limits)
        view.line(f"  limits {', '.join(amounts) or 'nothing'}", hanging=4)
    if budgets := fullest.budgets:
        view.line(gauges.budget_heading(budgets[0].quota), style="dim")
        gauges.print_gauges(view, [gauges.budget_gauge(it, remark(it)) for it in budgets])
    elif budget := each.quota["spec"].get("budget"):
        view.line(f"  {terms_words({'budget': budget})}", hanging=4)
    for sentence in _attention(each):
        view.line(f"  {sentence}", hanging=4)


def _about(each: QuotaSummary) -> str:
    number = len(each.projects or ())
    days = each.quota["spec"].get("clusterLifetimeDays")
    if each.projects is None:
        users = "for all projects together" if is_shared(each.quota) else "for each project"
    elif number < 2:
        users = "for 1 project" if number else "applies to no project"
    else:
        users = (
            f"for {number} projects together"
            if is_shared(each.quota)
            else f"fullest of {number} projects"
        )
    lifetime = f"clusters live {counted(days, 'day')}" if days else ""
    deleted = "being deleted" if "deletionTimestamp" in each.quota["metadata"] else ""
    return ", ".join(filter(None, (users, lifetime, deleted)))


def _attention(each: QuotaSummary) -> list[str]:
    limits = applied_limits(each.projects or ())
    over = sorted({it.project for it in limits if it.project and it.level == "over"})
    waiting = [full_name(it) for it in each.requests if it["status"]["phase"] == PENDING]
    lists = {"Over a limit": over, "Requests to decide": waiting}
    return [f"{title}: {', '.join(names)}" for title, names in lists.items() if names]


def _user(it: AppliedLimit | AppliedBudget) -> str:
    """Returns the project whose amount is shown, or "" if it is that of all projects or is 0."""
    return it.project if (it.used_nanos if isinstance(it, AppliedLimit) else it.use.spent) else ""
