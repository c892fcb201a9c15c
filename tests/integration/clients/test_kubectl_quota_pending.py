"""`kubectl quota top` and the summary of `quotaapi observe`, with pods that are still pending."""

import re
import shlex
from collections.abc import Callable, Iterator
from decimal import Decimal

import pytest

from quotaapi.cli.kubectl_quota import main
from quotaapi.cli.observe.summary import print_summary
from quotaapi.console.model.usage_values import parse_usage
from tests.helpers.clients.api import have
from tests.helpers.objects.builders import a_claim, a_quota
from tests.helpers.server.process import ServerProcess

pytestmark = pytest.mark.integration

Run = Callable[[str], str]

PODS = (
    # The namespace, the workload, the GPUs, and whether the pod is running.
    ("queue", "never", 64, False),
    ("vision", "train", 8, True),
    ("vision", "train", 8, False),
    ("speech", "tune", 4, True),
    ("shop", "rank", 2, True),
    ("maps", "tiles", 1, True),
)


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """A GPU costs 1.004 per hour, so rows that are rounded separately would not add up. Two quotas cover every pod."""
    with ServerProcess(tmp_path_factory.mktemp("server") / "data", arguments=["--currency=EUR"]) as started:
        for name in ("one", "two"):
            have(started.request, a_quota(name=name, namespace="platform", scope="shared", selects={}))
        for number, (namespace, workload, gpus, is_running) in enumerate(PODS):
            name = f"{workload}-{number}"
            metrics = {"pods": "1", "requests.nvidia.com/gpu": str(gpus), "cost": str(gpus * Decimal("1.004"))}
            pod = {
                "cluster": "main",
                "resource": "pods",
                "name": name,
                "workload": f"Job/{workload}",
                "labels": {"team": workload},
            }
            have(started.request, a_claim(name, metrics, namespace=namespace, binding=None, objectRef=pod))
            if is_running:
                started.request(
                    "PATCH",
                    f"namespaces/{namespace}/quotaclaims/{name}/status",
                    {"status": {"observed": metrics, "running": metrics}},
                    headers={"Content-Type": "application/merge-patch+json"},
                ).raise_for_status()
        yield started


@pytest.fixture
def top(server: ServerProcess, capsys: pytest.CaptureFixture[str]) -> Run:
    def run(arguments: str) -> str:
        kubeconfig = f"--kubeconfig={server.data_dir}/admin.kubeconfig"
        assert main(["top", kubeconfig, *shlex.split(arguments)]) == 0
        return capsys.readouterr().out

    return run


def checked_table(printed: str) -> list[dict[str, str]]:
    """Returns the rows and the total, after checking that each column adds up and that the pending GPUs follow."""
    *lines, pending = printed.splitlines()
    headings, *cells = (re.split(r"\s{2,}", line) for line in lines)
    *rows, total = (dict(zip(headings, row, strict=True)) for row in cells)
    for heading in headings[1:]:
        assert sum(Decimal(row[heading]) for row in rows) == Decimal(total[heading]), heading
    assert (total["GPUS"], total["PODS"]) == ("15", "4")
    assert "72 GPUs" in pending
    return [*rows, total]


@pytest.mark.parametrize("scope", ["-A", "--quota platform/one"])
@pytest.mark.parametrize(
    ("by", "first", "limit"),
    [("namespace", "vision", 50), ("workload", "vision/Job/train", 1), ("object-label:team", "train", 3)],
)
def test_top_is_one_ranking_of_what_is_running(top: Run, by: str, first: str, scope: str, limit: int) -> None:
    *rows, total = checked_table(top(f"{scope} --by {by} --limit {limit}"))

    assert len(rows) == min(limit + 1, 5)
    assert (rows[0][by.rpartition(":")[2].upper()], rows[0]["GPUS"], rows[0]["PENDING"]) == (first, "8", "1")
    assert (total["EUR/HOUR"], total["PENDING"]) == ("15.06", "2")


@pytest.mark.parametrize("scope", ["-A", "--quota platform/one"])
def test_pending_pods_have_a_table_of_their_own_without_a_cost(top: Run, scope: str) -> None:
    running, pending = top(f"{scope} --by object").split("\n\n")

    assert ("EUR/HOUR" in running, "never-0" in running) == (True, False)
    assert ("EUR/HOUR" in pending, "never-0" in pending) == (False, True)


def test_a_label_is_never_that_of_a_pod(top: Run) -> None:
    _, row, _ = top("-A --by label:team").splitlines()

    assert row.split()[:3] == ["<none>", "15.06", "15"]


def test_quotas_can_overlap_and_so_have_no_total(top: Run) -> None:
    _, *rows, _ = top("-A --by quota").splitlines()

    assert [row.split()[:2] for row in rows] == [["platform/one", "15.06"], ["platform/two", "15.06"]]


def test_observe_adds_up_what_is_running(server: ServerProcess, capsys: pytest.CaptureFixture[str]) -> None:
    print_summary(parse_usage(server.request("GET", "usagereports?sortBy=cost").json()["items"][0]))

    first, *_, total = checked_table(capsys.readouterr().out)
    assert (first["NAMESPACE"], total["EUR/MONTH"]) == ("vision", "10993.80")
