"""Shows limits and budgets: as bars on a terminal, and as rows in a pipe."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from rich.text import Text

from apis.meta.types.times import format_rfc3339
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from quotaapi.console.display import time_words
from quotaapi.console.limits import AppliedBudget, AppliedLimit
from quotaapi.console.names import metric_word
from quotaapi.console.plugin.view import Row, View

_SHORTEST: Final = 5
_LONGEST: Final = 20
"""The width of a full bar, in terminal cells."""
_COLOURS: Final = {"ok": "green", "near": "yellow"}


@dataclass(frozen=True, slots=True)
class Gauge:
    """A line with a bar. `level` is as in AppliedLimit."""

    name: str
    percent: int
    level: str
    amounts: str
    rest: str


def limit_gauge(limit: AppliedLimit, remark: str = "") -> Gauge:
    hard, used, left, over = _texts(limit)
    rest = f"{over} over" if limit.level == "over" else f"{left} left"
    return Gauge(
        metric_word(limit.name),
        limit.percent,
        limit.level,
        f"{used} of {hard}{limit.unit}",
        rest + remark,
    )


def limit_row(limit: AppliedLimit) -> Row:
    hard, used, left, over = _texts(limit)
    return {
        "Quota": limit.quota_name,
        "Metric": metric_word(limit.name),
        "Used": used,
        "Limit": hard,
        "Percent": f"{limit.percent}%",
        "Left": left,
        "Over": over,
    }


def budget_heading(quota: Object) -> str:
    renews = text_at(quota, "status", "budget", "renewsAt").partition("T")[0]
    return f"  spent of the budget, which {f'renews on {renews}' if renews else 'never renews'}"


def budget_gauge(budget: AppliedBudget, remark: str = "") -> Gauge:
    use = budget.use
    level = budget.level
    if use.is_exhausted:
        outlook = "overdrawn" if level == "over" else "nothing left"
        level = "full"
    else:
        outlook = f"runs out {time_words(use.runs_out)}" if use.runs_out else "enough at this rate"
    return Gauge(metric_word(use.name), use.percent, level, use.amounts(" of "), outlook + remark)


def budget_row(budget: AppliedBudget) -> Row:
    use = budget.use
    runs_out = format_rfc3339(use.runs_out) if use.runs_out else "<none>"
    return {
        "Quota": budget.quota_name,
        "Budget": metric_word(use.name),
        "Spent": use.amounts("/"),
        "Percent": f"{use.percent}%",
        "Runs out": "<spent>" if use.is_exhausted else runs_out,
        "Renews": text_at(budget.quota, "status", "budget", "renewsAt") or "<never>",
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


def _texts(limit: AppliedLimit) -> list[str]:
    return limit.texts(max(0, limit.used_nanos - limit.limit.nanos))
