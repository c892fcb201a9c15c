"""Spending for people: budgets in the plugin, overlapping quotas, and CSV."""

import csv
import io

import pytest
from rich.console import Console

from apis.meta.values import Object
from quotaapi.console.csv_export import csv_text
from quotaapi.console.plugin.member_view import print_left
from quotaapi.console.plugin.report import print_tables
from quotaapi.console.plugin.view import View
from quotaapi.console.usage_reports import spending_by_project, spending_table


def a_report(name: str, scope: str, *, selects: bool = False) -> Object:
    return {
        "quotaRef": {"namespace": "lab", "name": name},
        "scope": scope,
        "selectsNamespaces": selects,
        "projects": [{"name": "blue", "spent": {"cost": "1"}}, {"name": "idle", "spent": {}}],
    }


@pytest.mark.parametrize(
    ("other", "overlaps"),
    [
        (a_report("other", "project"), []),
        (a_report("other", "secret"), ["lab/other"]),
        (a_report("other", "project", selects=True), ["lab/other"]),
    ],
)
def test_quotas_overlap_if_one_object_can_be_charged_on_both(other, overlaps) -> None:
    rows = spending_by_project([a_report("first", "project"), other])

    assert [(row.project, row.overlaps) for row in rows if row.quota == "lab/first"] == [
        ("blue", overlaps)
    ]


def test_a_report_adds_up_as_it_is_shown_and_has_all_sizes_in_gib_hours() -> None:
    project = {
        "spent": {"cost": "1.005", "example.com/disk": str(3 * 2**30)},
        "applied": {"hard": {"example.com/disk": "1Ti"}},
    }
    projects = [project | {"name": name} for name in ("blue", "red")]
    rows = spending_by_project([a_report("share", "project") | {"projects": projects}])
    printed = io.StringIO()

    print_tables("2026-11", rows, View(Console(file=printed, force_terminal=False)))

    assert printed.getvalue().splitlines()[1:] == [
        "PROJECT   COST   EXAMPLE.COM/DISK GIB HOURS",
        "blue      1.01   3.00",
        "red       1.01   3.00",
        "(total)   2.02   6.00",
    ]
    header, blue, _ = spending_table("2026-11", rows)
    assert (header[-1], blue[-2:]) == ("example.com/disk GiB hours", ["1.005", "3"])


@pytest.mark.parametrize("cell", ["=1+1", "+1", "-1+1", "@SUM(A1)", "\t=1", "\r=1", " =1"])
def test_no_cell_is_a_formula(cell: str) -> None:
    text = csv_text([[cell, "-1.5", 'a;=1,"b"']])

    assert list(csv.reader(io.StringIO(text, newline=""))) == [[f"'{cell}", "-1.5", 'a;=1,"b"']]


def test_budgets_are_a_table_of_their_own_in_a_pipe() -> None:
    metrics = {
        "cost": {"hard": "10.00", "spent": "12.50", "rate": "1.00"},
        "gpu": {"hard": "50", "spent": "2", "rate": "2", "runsOutAt": "2026-11-03T00:00:00Z"},
    }
    quota = {
        "spec": {"quotaRef": {"namespace": "lab", "name": "trial"}},
        "status": {"budget": {"asOf": "2026-11-02T00:00:00Z", "metrics": metrics}},
    }
    printed = io.StringIO()

    print_left(View(Console(file=printed, force_terminal=False)), [quota])

    assert printed.getvalue().splitlines() == [
        "QUOTA       BUDGET   SPENT         PERCENT   RUNS OUT               RENEWS",
        "lab/trial   cost     12.50/10.00   125%      <spent>                <never>",
        "lab/trial   gpu      2/50 hours    4%        2026-11-03T00:00:00Z   <never>",
    ]
