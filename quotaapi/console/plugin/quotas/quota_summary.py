"""Prints the usage of an administrator's quotas: a table for a list of quotas, and bars for a single one."""

from collections.abc import Container, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Final

from apis.garden.v1beta1.common.fields import Action, some_names
from apis.garden.v1beta1.common.metric_names import COST
from apis.garden.v1beta1.common.metric_nouns import amount_phrase
from apis.garden.v1beta1.quotas.quota import parent_of
from apis.garden.v1beta1.quotas.quotarequest_conditions import PENDING
from apis.garden.v1beta1.wire.quota import RawAppliedQuota, RawQuota
from apis.garden.v1beta1.wire.quotarequest import RawQuotaRequest
from apis.meta.unstructured import is_terminating
from quotaapi.console.model.fullness import Fullness, of_quota
from quotaapi.console.model.limits import AppliedBudget, AppliedLimit, applied_limits, is_shared
from quotaapi.console.plugin.output import gauges
from quotaapi.console.plugin.output.view import Row, View
from quotaapi.console.text.display import day_text, only_warns, terms_words
from quotaapi.console.text.names import full_name, metric_word

_MIN_ROWS: Final = 3
"""The number of quotas that are listed even if the screen is already full."""


@dataclass(frozen=True)
class QuotaSummary:
    """A Quota with its AppliedQuotas and its requests. `applied` is None if they weren't read."""

    quota: RawQuota
    applied: Sequence[RawAppliedQuota] | None
    requests: Sequence[RawQuotaRequest] = ()
    currency: str = ""

    @cached_property
    def fullness(self) -> Fullness:
        return of_quota(self.quota, self.applied, currency=self.currency)

    @property
    def fullest(self) -> AppliedLimit | AppliedBudget | None:
        """The limit or budget with the highest usage, or None if there is none or the usage is unknown."""
        return self.fullness.fullest if self.fullness.measured else None


def print_quota_list(
    view: View, quotas: Sequence[QuotaSummary], *, first: Container[str] = (), hints: Sequence[str] = ()
) -> None:
    """Prints one row for each quota, and then the `hints`. A terminal only gets the rows that fit on its screen.

    The quotas that are named in `first` come first, and the others by their highest usage. With `-o wide`, it
    prints a row for each limit and budget instead.
    """
    ordered = sorted(quotas, key=lambda summary: (full_name(summary.quota) not in first, _fullest_first(summary)))
    remarks = [*_attention(quotas), *_stranded_children(quotas), *hints]
    # The heading takes a line, and so does the number of hidden rows.
    fitting = max(view.free_lines(remarks) - 2, _MIN_ROWS)
    if view.is_terminal and len(ordered) > fitting + 1:
        remarks.insert(0, f"Use -o wide to see {len(ordered) - fitting} more quotas.")
        del ordered[fitting:]
    if view.wide:
        _print_limit_rows(view, ordered)
    elif ordered:
        view.narrowed(_without_empty(list(map(_list_row, ordered)), "Runs out"), keep=3)
    for remark in remarks:
        view.remark(remark)


def _without_empty(rows: Sequence[Row], column: str) -> Sequence[Row]:
    """Removes a column if it has nothing but dashes."""
    if any(row[column] != "-" for row in rows):
        return rows
    return [{name: row[name] for name in row if name != column} for row in rows]


def _action(summary: QuotaSummary) -> Row:
    return {"Action": Action.WARN.value if only_warns(summary.quota) else "-"}


def _fullest_first(summary: QuotaSummary) -> tuple[int, bool, str]:
    fullest = summary.fullest
    if fullest is None:
        return 1, True, full_name(summary.quota)
    return -fullest.percent, fullest.level != "over", full_name(summary.quota)


def _list_row(summary: QuotaSummary) -> Row:
    fullest = summary.fullest
    usage = "<no limits>" if summary.fullness.measured else "<unknown>"
    if fullest:
        usage = usage_phrase(fullest)
    return {
        "Quota": full_name(summary.quota),
        "Used": fullest.percent_text if fullest else "-",
        "Highest usage": f"{usage} (Warn)" if only_warns(summary.quota) else usage,
        "Runs out": _runs_out(summary.fullness.budgets),
    }


def usage_phrase(limit: AppliedLimit | AppliedBudget) -> str:
    """Returns text such as `6 of 8 GPUs`, `410 of 500 GPU hours` or `99.50 of 1,000.00 EUR`."""
    if isinstance(limit, AppliedLimit):
        amounts = gauges.limit_gauge(limit).amounts
        return amounts if limit.unit else amount_phrase(limit.name, amounts)
    amounts = f"{limit.spent} of {limit.hard}"
    if limit.metric == COST:
        return f"{amounts}{limit.unit or ' spent'}"
    return amount_phrase(limit.name, amounts, limit.unit.strip())


def _runs_out(budgets: Sequence[AppliedBudget]) -> str:
    first = min(budgets, key=AppliedBudget.urgency, default=None)
    if first and first.use.is_exhausted:
        return "spent"
    return day_text(first.use.runs_out, first.now) if first and first.use.runs_out else "-"


def print_quota(view: View, summary: QuotaSummary) -> None:
    """Prints every limit and budget of one quota."""
    if view.is_terminal:
        _print_gauges(view, summary)
    else:
        _print_limit_rows(view, [summary])
    for sentence in _attention([summary]):
        view.remark(sentence)


def _print_limit_rows(view: View, quotas: Sequence[QuotaSummary]) -> None:
    limit_rows = []
    budget_rows = []
    for summary in quotas:
        unnamed = "<all>" if is_shared(summary.quota) else "<each>"
        limit_rows += [
            {**gauges.limit_row(limit), "Namespace": _namespace(limit) or unnamed, **_action(summary)}
            for limit in summary.fullness.limits
        ]
        budget_rows += [
            {**gauges.budget_row(budget), "Namespace": _namespace(budget) or unnamed, **_action(summary)}
            for budget in summary.fullness.budgets
        ]
    gauges.print_rows(view, [_without_empty(rows, "Action") for rows in (limit_rows, budget_rows)])


def _print_gauges(view: View, summary: QuotaSummary) -> None:
    def remark(limit: AppliedLimit | AppliedBudget) -> str:
        return f" ({_namespace(limit)})" if _namespace(limit) else ""

    fullness = summary.fullness
    gauges.print_title(view, fullness.name, _subtitle(summary))
    limits = [gauges.limit_gauge(limit, remark(limit)) for limit in fullness.limits]
    if fullness.measured:
        gauges.print_gauges(view, limits)
    else:
        amounts = (f"{metric_word(limit.name)}: {limit.hard}{limit.unit}" for limit in fullness.limits)
        view.line(f"  Limits: {', '.join(amounts) or 'none'}", hanging=4)
    if budgets := fullness.budgets:
        view.line(gauges.budget_heading(budgets[0].quota), style="dim")
        gauges.print_gauges(view, [gauges.budget_gauge(budget, remark(budget)) for budget in budgets], among=limits)
    elif declared := summary.quota["spec"].get("budget"):
        view.line(f"  {terms_words({'budget': declared}, summary.currency)}", hanging=4)


def _subtitle(summary: QuotaSummary) -> str:
    count = len(summary.applied or ())
    shared = is_shared(summary.quota)
    if summary.applied is None:
        users = "shared by all its namespaces" if shared else "for each namespace"
    elif count < 2:
        users = "for 1 namespace" if count else "applies to no namespace"
    else:
        users = f"shared by {count} namespaces" if shared else f"highest usage of {count} namespaces"
    deleted = "being deleted" if is_terminating(summary.quota) else ""
    return ", ".join(filter(None, (users, deleted)))


def _attention(quotas: Sequence[QuotaSummary]) -> list[str]:
    """Returns the lines to print below the quotas, about things that need the administrator's attention.

    They list the namespaces that exceed their own limits, and the pending quota requests. A line is left out if its
    list is empty.
    """
    limits = applied_limits(applied for summary in quotas for applied in summary.applied or ())
    over = {limit.namespace for limit in limits if limit.namespace and limit.level == "over"}
    requests = (request for summary in quotas for request in summary.requests)
    pending = {full_name(request) for request in requests if request["status"]["phase"] == PENDING}
    lists = {"Namespaces over a limit": over, "Pending requests": pending}
    return [f"{title}: {some_names(names)}" for title, names in lists.items() if names]


def _stranded_children(quotas: Sequence[QuotaSummary]) -> list[str]:
    """Returns a line that names the child quotas without a namespace, if there are any."""
    stranded = {full_name(summary.quota) for summary in quotas if summary.applied == [] and parent_of(summary.quota)}
    return [f"Child quotas that apply to no namespace: {some_names(stranded)}"] if stranded else []


def _namespace(limit: AppliedLimit | AppliedBudget) -> str:
    """Returns the namespace whose usage is shown. Returns "" if the quota is shared or nothing is used."""
    used = limit.used_nanos if isinstance(limit, AppliedLimit) else limit.use.spent
    return limit.namespace if used else ""
