"""Generates the table of Helm values in docs/tasks/chart.md from the comments in the chart's values.yaml.

Run `python -m hack.chart_values` to update the table.
"""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from apis.meta.encoding.codec import encode

CHART = Path(__file__).parent / "helm-chart"
GUIDE = CHART.parents[1] / "docs/tasks/chart.md"
HEADING = "| value | default | meaning |\n| --- | --- | --- |\n"

_KEY = re.compile(r"( *)(\w+):")


def table() -> str:
    """Returns the Markdown rows of the table, one for each value that has a comment."""
    return "".join(f"| `{path}` | `{default}` | {about} |\n" for path, default, about in _rows())


def updated(guide: str) -> str:
    """Returns the text of docs/tasks/chart.md with its table of values brought up to date."""
    before, heading, after = guide.partition(HEADING)
    _old, _, rest = after.partition("\n\n")
    return f"{before}{heading}{table()}\n{rest}"


def _rows() -> Iterator[tuple[str, str, str]]:
    text = (CHART / "values.yaml").read_text()
    values = yaml.safe_load(text)
    path: list[str] = []
    comment: list[str] = []
    for line in text.splitlines():
        if line.lstrip().startswith("#"):
            comment.append(line.lstrip("# "))
        elif found := _KEY.match(line):
            path = [*path[: len(found[1]) // 2], found[2]]
            if comment:
                yield ".".join(path), encode(_at(values, path)).decode(), " ".join(comment)
            comment = []
        else:
            comment = []


def _at(values: Any, path: list[str]) -> Any:
    for name in path:
        values = values[name]
    return values


if __name__ == "__main__":
    GUIDE.write_text(updated(GUIDE.read_text()))
