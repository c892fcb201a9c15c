"""Shows limits and budgets: as bars on a terminal, and as rows in a pipe."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from rich.text import Text

from apis.garden.v1beta1.budget_use import BudgetUse, uses_at
from apis.garden.v1beta1.quota import DEFAULT_WARN_AT_PERCENT
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from apis.meta.unstructured import dict_at, text_at
from apis.meta.values import Object
from quotaapi.console.display import UsedLimit, time_words
from quotaapi.console.names import metric_word, quota_name_of
from quotaapi.console.plugin.view import Row, View

_SHORTEST: Final = 5
_LONGEST: Final = 20
"""The width of a full bar, in terminal cells."""
_COLOURS: Final = {"ok": "green", "near": "yellow"}


@dataclass(frozen=True, slots=True)
class Gauge:
    """A line with a bar. `level` is as in UsedLimit."""

    name: str
    percent: int
    level: str
    amounts: str
    rest: str


def limit_gauge(limit: UsedLimit, remark: str = "") -> Gauge:
    hard, used, left, over = _texts(limit)
    rest = f"{over} over" if limit.level == "over" else f"{left} left"
    return Gauge(
        metric_word(limit.metric), limit.percent, limit.level, f"{used} of {hard}", rest + remark
    )


def limit_row(quota: Object, limit: UsedLimit) -> Row:
    """Returns the row of a limit of an AppliedQuota."""
    hard, used, left, over = _texts(limit)
    return {
        "Quota": quota_name_of(quota),
        "Metric": metric_word(limit.metric),
        "Used": used,
        "Limit": hard,
        "Percent": f"{limit.percent}%",
        "Left": left,
        "Over": over,
    }


def budgets_of(quota: Object) -> Sequence[BudgetUse]:
    """Returns the budgets of an AppliedQuota."""
    budget = dict_at(quota, "status", "budget")
    return uses_at(budget, parse_rfc3339(budget["asOf"])) if budget else ()


def budget_gauge(quota: Object, use: BudgetUse, remark: str = "") -> Gauge:
    warn_at = quota["spec"].get("warnAtPercent", DEFAULT_WARN_AT_PERCENT)
    level = "full" if use.is_exhausted else "near" if use.percent >= warn_at else "ok"
    if use.is_exhausted:
        outlook = "overdrawn" if use.spent > use.hard else "nothing left"
    else:
        outlook = f"runs out {time_words(use.runs_out)}" if use.runs_out else "enough at this rate"
    return Gauge(metric_word(use.name), use.percent, level, use.amounts(" of "), outlook + remark)


def budget_heading(quota: Object) -> str:
    renews = text_at(quota, "status", "budget", "renewsAt").partition("T")[0]
    return f"  spent of the budget, which {f'renews on {renews}' if renews else 'never renews'}"


def budget_row(quota: Object, use: BudgetUse) -> Row:
    runs_out = format_rfc3339(use.runs_out) if use.runs_out else "<none>"
    return {
        "Quota": quota_name_of(quota),
        "Budget": metric_word(use.name),
        "Spent": use.amounts("/"),
        "Percent": f"{use.percent}%",
        "Runs out": "<spent>" if use.is_exhausted else runs_out,
        "Renews": text_at(quota, "status", "budget", "renewsAt") or "<never>",
    }


def print_title(view: View, name: str, about: str) -> None:
    if len(f"{name}  {about}") <= view.width:
        view.styled(Text.assemble((name, "bold"), (f"  {about}", "dim")))
    else:
        view.line(name, style="bold")
        view.line(f"  {about}", hanging=2, style="dim")


def print_gauges(view: View, gauges: Sequence[Gauge], among: Sequence[Gauge] = ()) -> None:
    """Prints gauges, aligned with those that they are `among`. If a line is too long, its name gets one of its own."""
    everything = [*gauges, *among]
    if not gauges:
        return
    amounts = max(len(each.amounts) for each in everything)
    room = view.width - amounts - max(len(each.rest) for each in everything) - 8
    names = max((len(it.name) for it in everything if len(it.name) <= room - _SHORTEST), default=0)
    cells = max(_SHORTEST, min(_LONGEST, room - names))
    for gauge in gauges:
        name = gauge.name
        if len(name) > names:
            view.line(f"  {name}")
            name = ""
        filled = min(gauge.percent, 100) * cells // 100
        view.styled(
            Text.assemble(
                f"  {name:{names}}  ",
                ("█" * filled, _COLOURS.get(gauge.level, "red")),
                ("░" * (cells - filled), "dim"),
                f"  {gauge.amounts:{amounts}}  ",
                (gauge.rest, "red" if gauge.level == "over" else ""),
            )
        )


def print_rows(view: View, tables: Sequence[Sequence[Mapping[str, str]]]) -> None:
    """Prints those tables that have rows, with an empty line between them."""
    for number, rows in enumerate(filter(None, tables)):
        if number:
            view.line("")
        view.columns(rows)


def _texts(limit: UsedLimit) -> list[str]:
    return limit.texts(max(0, limit.used_nanos - limit.limit.nanos))
