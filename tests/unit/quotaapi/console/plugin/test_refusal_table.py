"""The table of `kubectl quota refusals`."""

from datetime import UTC, datetime
from io import StringIO
from typing import Any

import pytest
from rich.console import Console

from quotaapi.console.plugin.output.view import View
from quotaapi.console.plugin.refusals import print_refusals
from quotaapi.console.readers.refusals import parse_refusal

LONG_NAME = "Job/" + "sweep-" * 40
GPU = {
    "quotaRef": {"namespace": "platform", "name": "research"},
    "maxRequested": "8.142857142",
    "metric": "requests.nvidia.com/gpu",
    "reason": "QuotaExceeded",
}
COST = {"quotaRef": {"namespace": "leads", "name": "vision"}, "metric": "cost", "reason": "BudgetSpent"}


def printed(*more: dict[str, str], is_terminal: bool) -> list[str]:
    common = {
        "metadata": {"namespace": "vision-dev"},
        "date": "2026-01-01",
        "action": "Deny",
        "count": 14,
        "lastTime": "2026-01-01T11:57:00Z",
    }
    items: list[Any] = [
        common | GPU | {"workload": LONG_NAME, "alsoExceeded": [COST]},
        common | {"workload": "", "quotaRef": COST["quotaRef"]},
        *(common | fields for fields in more),
    ]
    output = StringIO()
    view = View(Console(file=output, width=80, force_terminal=is_terminal))
    print_refusals(view, [*map(parse_refusal, items)], datetime(2026, 1, 1, 12, tzinfo=UTC), "")
    return output.getvalue().splitlines()


def test_a_long_name_does_not_push_the_counts_off_a_terminal() -> None:
    lines = printed(is_terminal=True)

    assert max(map(len, lines)) <= 80
    assert lines[1].split()[2:] == ["nvidia.com/gpu+1", "8.14", "Deny", "14"]


def test_a_pipe_gets_every_name_in_full() -> None:
    _, row, remainder = printed(is_terminal=False)

    assert row.split()[1:5] == [
        LONG_NAME,
        "platform/research,leads/vision",
        "requests.nvidia.com/gpu,cost(budget)",
        "8.14,-",
    ]
    assert "leads/vision" in remainder


def test_a_refusal_without_a_quota_is_explained(capsys: pytest.CaptureFixture[str]) -> None:
    printed(is_terminal=False)
    assert not capsys.readouterr().err

    printed({"workload": "Job/sweep", "metric": "quotaclaims", "reason": "QuotaExceeded"}, is_terminal=False)
    assert "quotaclaims" in capsys.readouterr().err
