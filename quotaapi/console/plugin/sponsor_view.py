"""Shows a sponsor each quota once, with how full it is and who waits for a decision."""

from collections.abc import Sequence
from dataclasses import dataclass

from apis.garden.v1beta1.budget_use import BudgetUse
from apis.garden.v1beta1.quota import Scope
from apis.garden.v1beta1.quotarequest_conditions import PENDING
from apis.meta.unstructured import dict_at, own_namespace
from apis.meta.values import Object
from quotaapi.console.allowances import AppliedLimit, applied_limits
from quotaapi.console.display import terms_words
from quotaapi.console.names import full_name, metric_word
from quotaapi.console.plugin import gauges
from quotaapi.console.plugin.view import View
from quotaapi.console.plugin.words import counted
from quotaapi.console.usage_reports import as_applied


@dataclass(frozen=True, slots=True)
class Sponsored:
    """A Quota, and its UsageReport with projects and requests. The report is None if it may not be read."""

    quota: Object
    report: Object | None

    @property
    def is_shared(self) -> bool:
        return bool(self.quota["spec"]["scope"] != Scope.PROJECT)

    def projects(self) -> list[Object]:
        """Returns the AppliedQuota of each project."""
        return as_applied(self.quota, self.report["projects"]) if self.report else []

    def fullest(self) -> tuple[list[AppliedLimit], list[tuple[Object, BudgetUse]]]:
        """Returns each limit and each budget as it is in the project that has used most of it."""
        status = {"hard": dict_at(self.quota, "spec", "metrics"), **dict_at(self.quota, "status")}
        applied = self.projects() or as_applied(self.quota, [{"name": "", "applied": status}])
        limits = sorted(applied_limits(applied), key=_fullness)
        budgets = [(each, use) for each in applied for use in gauges.budgets_of(each)]
        budgets.sort(key=lambda pair: (pair[1].name, pair[1].percent, pair[1].spent))
        return (
            list({each.metric: each for each in limits}.values()),
            list({use.name: (each, use) for each, use in budgets}.values()),
        )

    def user(self, applied: Object, amount: int) -> str:
        """Returns the project whose amount this is, or "" if it is that of all projects or is 0."""
        return own_namespace(applied) if amount and not self.is_shared else ""


def print_quotas(view: View, quotas: Sequence[Sponsored]) -> None:
    if view.is_terminal:
        for number, each in enumerate(quotas):
            if number:
                view.line("")
            _print_quota(view, each)
        return
    limit_rows, budget_rows = [], []
    for each in quotas:
        limits, budgets = each.fullest()
        unnamed = "<all>" if each.is_shared else "<each>"
        for it in limits:
            project = each.user(it.quota, it.limit.used_nanos) or unnamed
            limit_rows.append({**gauges.limit_row(it.quota, it.limit), "Project": project})
        for applied, use in budgets:
            project = each.user(applied, use.spent) or unnamed
            budget_rows.append({**gauges.budget_row(applied, use), "Project": project})
    gauges.print_rows(view, [limit_rows, budget_rows])
    if said := [f"{full_name(it.quota)}: {line}" for it in quotas for line in _attention(it)]:
        view.line("\n".join(["", *said]))


def _print_quota(view: View, each: Sponsored) -> None:
    def remark(applied: Object, amount: int) -> str:
        return f" ({project})" if (project := each.user(applied, amount)) else ""

    gauges.print_title(view, full_name(each.quota), _about(each))
    limits, budgets = each.fullest()
    if each.report is None and not each.is_shared:
        amounts = (f"{metric_word(it.limit.metric)}: {it.limit.hard}" for it in limits)
        view.line(f"  limits {', '.join(amounts) or 'nothing'}", hanging=4)
    else:
        bars = [
            gauges.limit_gauge(it.limit, remark(it.quota, it.limit.used_nanos)) for it in limits
        ]
        gauges.print_gauges(view, bars)
    if budgets:
        view.line(gauges.budget_heading(budgets[0][0]), style="dim")
        bars = [gauges.budget_gauge(it, use, remark(it, use.spent)) for it, use in budgets]
        gauges.print_gauges(view, bars)
    elif budget := each.quota["spec"].get("budget"):
        view.line(f"  {terms_words({'budget': budget})}", hanging=4)
    for sentence in _attention(each):
        view.line(f"  {sentence}", hanging=4)


def _about(each: Sponsored) -> str:
    number, days = len(each.projects()), each.quota["spec"].get("clusterLifetimeDays")
    if each.report is None:
        users = "for all projects together" if each.is_shared else "for each project"
    elif number < 2:
        users = "for 1 project" if number else "applies to no project"
    else:
        users = (
            f"for {number} projects together" if each.is_shared else f"fullest of {number} projects"
        )
    lifetime = f"clusters live {counted(days, 'day')}" if days else ""
    deleted = "being deleted" if "deletionTimestamp" in each.quota["metadata"] else ""
    return ", ".join(filter(None, (users, lifetime, deleted)))


def _attention(each: Sponsored) -> list[str]:
    limits = [] if each.is_shared else applied_limits(each.projects())
    over = sorted({own_namespace(it.quota) for it in limits if it.limit.level == "over"})
    requests = each.report["requests"] if each.report else ()
    waiting = [full_name(it) for it in requests if it["status"]["phase"] == PENDING]
    lists = {"Over a limit": over, "Requests to decide": waiting}
    return [f"{title}: {', '.join(names)}" for title, names in lists.items() if names]


def _fullness(each: AppliedLimit) -> tuple[str, bool, int, int, int]:
    """Sorts the fullest project last. If none uses anything, that is the one without a grant."""
    limit = each.limit
    return each.metric, limit.level == "over", limit.percent, limit.used_nanos, -limit.limit.nanos
