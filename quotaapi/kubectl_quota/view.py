"""What the plugin prints: bars and colours on a terminal, plain columns in a pipe."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from rich.console import Console
from rich.text import Text

from apis.garden.v1beta1.amounts import readable
from apis.meta.values import Object
from quotaapi.client.display import UsedLimit, largest_size, used_limits, visible

_SHORTEST: Final = 5
_LONGEST: Final = 20
"""Cells of a bar."""


class View:
    def __init__(self, console: Console | None = None) -> None:
        self._console = console or Console(highlight=False, emoji=False)
        self._is_terminal = self._console.is_terminal

    def line(self, text: str) -> None:
        self._console.print(Text(visible(text)), soft_wrap=True)

    def quotas(self, quotas: Sequence[Object], *, all_namespaces: bool) -> None:
        """AppliedQuotas: a bar for each limit, or a row in a pipe."""
        if self._is_terminal:
            for quota in quotas:
                self._bars(quota, all_namespaces=all_namespaces)
            return
        rows = [
            [
                *([quota["metadata"]["namespace"]] if all_namespaces else []),
                _name(quota),
                limit.metric,
                limit.used,
                limit.hard,
                f"{limit.percent}%",
                limit.left,
            ]
            for quota in quotas
            for limit in _limits(quota)
        ]
        first = ["NAMESPACE"] if all_namespaces else []
        self.columns([*first, "QUOTA", "METRIC", "USED", "LIMIT", "PERCENT", "LEFT"], rows)

    def _bars(self, quota: Object, *, all_namespaces: bool) -> None:
        spec, days = quota["spec"], quota["status"].get("clusterLifetimeDays")
        about = "for this project" if spec["scope"] == "project" else "for all projects together"
        title = Text(_name(quota), style="bold") + Text(f"  {about}", style="dim")
        if all_namespaces:
            title = Text(f"{quota['metadata']['namespace']}  ") + title
        if days:
            title += Text(f", clusters live {days} days", style="dim")
        self._console.print(title, soft_wrap=True)
        rows = [
            (f"  {limit.metric}", f"{limit.used} of {limit.hard}", f"{limit.left} left")
            for limit in _limits(quota)
        ]
        if not rows:
            return
        metrics, used, left = (max(map(len, column)) for column in zip(*rows, strict=True))
        cells = max(_SHORTEST, min(_LONGEST, self._console.width - metrics - used - left - 6))
        for (metric, amounts, rest), limit in zip(rows, _limits(quota), strict=True):
            bar = _bar(limit, cells)
            line = Text(f"{metric:{metrics}}  ") + bar + Text(f"  {amounts:{used}}  {rest}")
            self._console.print(line, soft_wrap=True)

    def server_table(self, table: Object, names: Sequence[str], *, all_namespaces: bool) -> None:
        """Some columns of a Table that the server made."""
        places = [each["name"] for each in table["columnDefinitions"]]
        indexes = [places.index(name) for name in names]
        rows = table["rows"]
        if not rows:
            Console(stderr=True).print("No resources found.")
        self.columns(
            [*(["NAMESPACE"] if all_namespaces else []), *(name.upper() for name in names)],
            [
                [
                    *([row["object"]["metadata"]["namespace"]] if all_namespaces else []),
                    *(_cell(row["cells"][index]) for index in indexes),
                ]
                for row in rows
            ],
        )

    def review(self, status: Object) -> None:
        """A QuotaReview in words."""
        expires = f"; it would expire at {status['expires']}" if "expires" in status else ""
        self.line(f"It fits{expires}." if status["allowed"] else f"It does not fit: {_why(status)}")
        for warning in status.get("warnings", ()):
            self.line(f"Warning: {warning}")
        rows = [
            [f"{quota['namespace']}/{quota['name']}", metric, *_of(metric, amounts)]
            for quota in status.get("quotas", ())
            for metric, amounts in quota["metrics"].items()
        ]
        self.columns(["QUOTA", "METRIC", "REQUESTED", "USED", "LIMIT", "LEFT"], rows)
        for worker in status.get("workers", ()):
            self.line(largest_size(worker))

    def columns(self, names: Sequence[str], rows: Sequence[Sequence[str]]) -> None:
        """As kubectl prints them. Lines that are too long are left to the terminal."""
        if not rows:
            return
        widths = [max(map(len, column)) for column in zip(names, *rows, strict=True)]
        for row in [names, *rows]:
            cells = (cell.ljust(width) for cell, width in zip(row, widths, strict=True))
            self.line("   ".join(cells).rstrip())


def _limits(quota: Object) -> list[UsedLimit]:
    return used_limits(quota["status"], quota["spec"])


def _name(quota: Object) -> str:
    ref = quota["spec"]["quotaRef"]
    return f"{ref['namespace']}/{ref['name']}"


def _bar(limit: UsedLimit, cells: int) -> Text:
    filled = min(limit.percent, 100) * cells // 100
    colour = {"ok": "green", "near": "yellow"}.get(limit.level, "red")
    return Text("█" * filled, style=colour) + Text("░" * (cells - filled), style="dim")


def _of(metric: str, amounts: Mapping[str, str]) -> list[str]:
    return [readable(metric, amounts[name]) for name in ("requested", "used", "hard", "left")]


def _why(status: Object) -> str:
    causes = [f"  {cause['field']}: {cause['message']}" for cause in status.get("causes", ())]
    return "\n".join([status.get("reason", ""), *causes])


def _cell(value: Any) -> str:
    return "" if value is None else str(value)
