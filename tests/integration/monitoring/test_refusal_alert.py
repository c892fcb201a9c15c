"""promtool shows in which minutes a team has a warning, given the times at which its pods are refused."""

import subprocess
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import accumulate
from pathlib import Path

import pytest
import yaml

from apis.meta.values import Object
from tests.helpers.monitoring.prometheus import PROMTOOL, RULES

MINUTES = range(180)
BACKOFF_SECONDS = [min(0.005 * 2**failures, 1000) for failures in range(30)]
RETRIES = [seconds / 60 for seconds in accumulate(BACKOFF_SECONDS, initial=30)]
"""The minutes at which the ReplicaSet controller tries to create a pod: …, 11.4, 22.3, 39.0, 55.7, 72.3, 89.0, …"""
EVERY_MINUTE = [minute + 0.5 for minute in MINUTES]


def series(name: str, values: Iterable[object], **labels: str) -> Object:
    pairs = {"quota_namespace": "platform", "quota": "vision", **labels}
    selector = ", ".join(f'{key}="{value}"' for key, value in pairs.items())
    return {"series": f"quotaapi_quota_{name}{{{selector}}}", "values": " ".join(map(str, values))}


def refusals(times: Sequence[float], *, start: float = -1, end: float = len(MINUTES), **labels: str) -> Object:
    """Returns the counter of a server that runs between two minutes, and is scraped every minute."""
    counts = [sum(start < time <= minute for time in times) if start < minute < end else "_" for minute in MINUTES]
    return series("refusals_total", counts, **{"action": "Deny", **labels})


def restarted(times: Sequence[float], start: float) -> Object:
    counts = [sum((start if start < minute else -1) < time <= minute for time in times) for minute in MINUTES]
    return series("refusals_total", counts, action="Deny")


def before(minute: int, times: Sequence[float]) -> list[float]:
    return [time for time in times if time < minute]


@dataclass(frozen=True)
class Case:
    """`warnings` has the minutes in which each alert fires. The limit is 8, and the budget 100."""

    inputs: Sequence[Object]
    warnings: Mapping[str, Sequence[int]] = field(default_factory=dict)
    used: str = "6x180"
    spent: str = "0x180"
    info: str = "1x180"


REFUSING = {"QuotaRefusing": MINUTES[26:]}
EXHAUSTED = {"QuotaExhausted": MINUTES[10:]}
FULL_VOLUMES = [series(name, ["1x180"], metric="persistentvolumeclaims") for name in ("used", "hard")]
CASES = {
    "one pod": Case([refusals([3])]),
    "two pods": Case([refusals([3, 25])]),
    "a rollout that waits for a quarter of an hour": Case([refusals(before(15, EVERY_MINUTE))]),
    "a counter that appears with old refusals": Case([series("refusals_total", ["_x20", "500x160"], action="Deny")]),
    "a Deployment": Case([refusals(RETRIES)], REFUSING),
    "a Job, without any usage": Case([refusals(EVERY_MINUTE)], REFUSING, used="0x180"),
    "two replicas": Case([refusals(RETRIES[::2], pod="a"), refusals(RETRIES[1::2], pod="b")], REFUSING),
    "a restart before a refusal is scraped": Case([restarted(RETRIES, 72.5)], REFUSING),
    "a new server that refuses before its first scrape": Case(
        [refusals(RETRIES, end=72, pod="old"), refusals(RETRIES, start=72.1, pod="new")], REFUSING
    ),
    "a Deployment that fits in the end": Case([refusals(before(60, RETRIES))], {"QuotaRefusing": MINUTES[26:91]}),
    "a CronJob that runs every 19 minutes": Case([refusals(EVERY_MINUTE[::19])], {"QuotaRefusing": MINUTES[39:]}),
    "a full quota": Case([refusals(RETRIES)], EXHAUSTED | REFUSING, used="8x180"),
    "a full quota that refuses nothing": Case([refusals([])], EXHAUSTED, used="8x180"),
    "a Job that lacks GPUs for an hour, while another limit is full": Case(
        [refusals(before(60, EVERY_MINUTE)), *FULL_VOLUMES], EXHAUSTED | {"QuotaRefusing": MINUTES[26:95]}
    ),
    "a full quota that only warns": Case([refusals(RETRIES, action="Warn")], EXHAUSTED, used="12x180"),
    "warnings below the limit": Case([refusals(RETRIES, action="Warn")]),
    "a quota that is never full for long": Case([refusals(RETRIES)], REFUSING, used=" ".join(["8x4 6x4"] * 18)),
    "a full quota that is freed": Case(
        [refusals(before(60, EVERY_MINUTE))],
        {"QuotaExhausted": MINUTES[10:60], "QuotaRefusing": MINUTES[26:95]},
        used="8x59 4x120",
    ),
    "a full quota that is freed, but not enough": Case(
        [refusals(RETRIES)], {"QuotaExhausted": MINUTES[10:68]} | REFUSING, used="8x67 6x120"
    ),
    "a failed scrape": Case(
        [refusals(RETRIES)], {"QuotaRefusing": [*MINUTES[26:62], *MINUTES[63:]]}, info="1x61 stale 1x120"
    ),
    "a spent budget": Case([refusals(RETRIES)], {"QuotaBudgetSpent": MINUTES[10:]}, spent="100x180"),
    "a spent budget in a full quota": Case(
        [refusals(RETRIES)], EXHAUSTED | {"QuotaBudgetSpent": MINUTES[10:]}, used="8x180", spent="100x180"
    ),
    "a spent budget that renews": Case(
        [refusals(before(60, EVERY_MINUTE))], {"QuotaBudgetSpent": MINUTES[10:60]}, spent="100x59 0x120"
    ),
    "a spent budget that renews, while a limit still refuses": Case(
        [refusals(RETRIES)], {"QuotaBudgetSpent": MINUTES[10:68], "QuotaRefusing": MINUTES[90:]}, spent="100x67 0x120"
    ),
}


def expectation(case: Case, minute: int) -> Object:
    names = [name for name, minutes in case.warnings.items() if minute in minutes]
    return {
        "expr": 'sum by (alertname, recipient) (ALERTS{alertstate="firing", severity="warning"})',
        "eval_time": f"{minute}m",
        "exp_samples": [{"labels": f'{{alertname="{name}", recipient="team"}}', "value": 1} for name in names],
    }


@pytest.mark.slow
@pytest.mark.skipif(PROMTOOL is None, reason="there is no promtool")
@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_a_team_has_a_steady_warning_while_it_keeps_being_refused(case: Case, tmp_path: Path) -> None:
    gauges = {"used": case.used, "hard": "8x180", "budget_spent": case.spent, "budget_hard": "100x180"}
    inputs = [series(name, [values], metric="gpu") for name, values in gauges.items()]
    inputs += [series("info", [case.info], contact="approver", notify="team"), *case.inputs]
    # Prometheus 3 leaves out the first sample of a range, so an alert can end a minute earlier.
    last_minutes = {minutes[-1] for minutes in case.warnings.values()}
    expectations = [expectation(case, minute) for minute in MINUTES if minute not in last_minutes]
    test = {"interval": "1m", "input_series": inputs, "promql_expr_test": expectations}
    groups = [group for group in yaml.safe_load(RULES.read_text())["groups"] if group["name"] == "quotaapi-quotas"]
    (tmp_path / "rules.yaml").write_text(yaml.safe_dump({"groups": groups}))
    (tmp_path / "test.yaml").write_text(yaml.safe_dump({"rule_files": ["rules.yaml"], "tests": [test]}))

    command = [PROMTOOL or "promtool", "test", "rules", "test.yaml"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=120, check=False)

    assert done.returncode == 0, done.stdout + done.stderr
