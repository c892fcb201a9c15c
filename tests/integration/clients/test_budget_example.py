"""The budgets of docs/gardener/budgets.md, run on a server whose clock is set to its days, and the plugin's report."""

import csv
import io
import os
import re
import shlex
import subprocess
import sys
import textwrap
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest
import yaml

from apis.meta.encoding.codec import decode_json
from quotaapi.cli.kubectl_quota import main
from tests.helpers.clients.api import path_of
from tests.helpers.documented import example
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_priced_profile, a_quota, a_shoot
from tests.helpers.server.process import ROOT, ServerProcess
from tests.helpers.server.set_clock import SetClock

PAGE = "docs/gardener/budgets.md"
DAYS = ("2026-11-02", "2026-11-07", "2026-11-12", "2026-12-01")


def midnight(day: str) -> datetime:
    return datetime.fromisoformat(day).replace(tzinfo=UTC)


@pytest.fixture
def clock(tmp_path: Path) -> SetClock:
    return SetClock(tmp_path / "clock", midnight(DAYS[0]))


@pytest.fixture
def server(clock: SetClock, tmp_path: Path) -> Iterator[ServerProcess]:
    with running_etcd(tmp_path / "etcd") as etcd, clock.server(tmp_path / "data", etcd.endpoint) as process:
        yield process


def run_session(name: str, server: ServerProcess, home: Path, page: str = PAGE) -> None:
    """Runs the commands of an example on a terminal, and compares their output. `…` stands for any text."""
    environment = {
        **os.environ,
        "TTY_COMPATIBLE": "1",
        "TERM": "xterm",
        "COLUMNS": "120",
        "HOME": str(home),
        "KUBECONFIG": str(server.data_dir / "admin.kubeconfig"),
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
    }
    for step in example(page, name).split("$ ")[1:]:
        command, shown = step.split("\n", 1)
        done = subprocess.run(
            shlex.split(command), env=environment, cwd=ROOT, capture_output=True, text=True, timeout=60, check=False
        )
        printed = re.sub(r"\x1b\[[0-9;]*m", "", done.stderr + done.stdout)
        pattern = re.escape(shown.rstrip()).replace("…", "(?s:.*)")
        assert re.fullmatch(pattern, printed.rstrip()), printed
        assert bool(done.returncode) == shown.startswith("Error"), printed


def test_the_quota_that_deletes_clusters_is_the_trials_share_with_a_budget() -> None:
    _, share = yaml.safe_load_all(example("docs/gardener/accounts.md", "quotas"))
    quota = yaml.safe_load(example(PAGE, "expire"))

    assert quota["spec"].pop("budget") == {"metrics": {"cost": "300"}, "period": "Once", "whenSpent": "Expire"}
    assert quota == share


@pytest.mark.parametrize(("name", "file"), [("prices", "1-prices"), ("quota", "2-quota")])
def test_the_excerpts_are_those_of_the_files(name: str, file: str) -> None:
    text = (ROOT / "hack/examples/budgets" / f"{file}.yaml").read_text()

    assert any(textwrap.indent(example(PAGE, name), " " * n) in text for n in (2, 6))


@pytest.mark.slow
@pytest.mark.usefixtures("kubectl_minor")
def test_the_example_runs_as_it_is_shown(server, clock, tmp_path) -> None:
    for day in DAYS:
        clock.set(midnight(day))
        run_session(day, server, tmp_path)
    run_session("quota-bill", server, tmp_path, "docs/reference/billing.md")


def test_a_report_counts_a_namespace_once_under_two_quotas(server, clock, capsys) -> None:
    for obj in (
        a_priced_profile(small="0.25"),
        a_quota(name="account"),
        a_quota(name="share", scope="project"),
        a_binding(namespace="blue", quotas=["account", "share"]),
        a_binding(namespace="red", quotas=["account"]),
        a_shoot(namespace="blue"),
        a_shoot(namespace="red", machines=2),
    ):
        assert server.request("POST", path_of(obj), obj).status_code == 201
    clock.set(midnight("2026-11-03"))

    def report(*arguments: str) -> tuple[str, str]:
        kubeconfig = f"--kubeconfig={server.data_dir / 'admin.kubeconfig'}"
        assert main(["report", kubeconfig, "--month=2026-11", *arguments]) == 0
        printed = capsys.readouterr()
        return printed.out, printed.err

    everything, warned = report("-A", "-o", "csv")
    own = decode_json(report("-n", "red", "-o", "json")[0].encode()).value
    one_quota, noted = report("--quota=garden-trial/account")

    rows = list(csv.DictReader(io.StringIO(everything)))
    assert [(row["namespace"], row["cost"]) for row in rows] == [("blue", "6.00"), ("red", "12.00")]
    assert rows[0]["machine memory GiB hours"] == "192"
    assert (warned.count("Warning"), mentions(warned, "begins", "2026-11-02")) == (1, True)
    assert [(row["name"], row["roundedCost"]) for row in own["rows"]] == [("red", "12.00")]
    assert one_quota.splitlines()[-1].split()[:3] == ["(total)", "18.00", "144.00"]
    [_, note] = noted.splitlines()
    assert mentions(note, "2026-11", "2026-11-03 00:00 UTC")


def test_a_future_month_is_not_reported_as_a_month_without_spending(server, capsys) -> None:
    kubeconfig = f"--kubeconfig={server.data_dir / 'admin.kubeconfig'}"

    code = main(["report", kubeconfig, "-A", "--month=2099-01"])

    printed = capsys.readouterr()
    assert (code, printed.out) == (1, "")
    assert mentions(printed.err, "2099-01", "not begun")
