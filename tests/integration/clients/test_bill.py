"""The examples of the guides to the bill, on a server whose clock is set to their days."""

import csv
import io
import os
import re
import shlex
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any

import aiohttp
import pytest
from kubernetes.aio.client import ApiClient

from apis.meta.encoding.codec import decode_json
from apis.meta.values import Object
from quotaapi.cli.kubectl_quota import main
from quotaapi.cli.kubectl_quota.completion import main as complete
from tests.helpers.clients.api import have, path_of
from tests.helpers.documented import example
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.objects.builders import a_claim, a_core, a_quota
from tests.helpers.server.admission_folder import AdmissionFolder
from tests.helpers.server.process import ServerProcess
from tests.helpers.server.set_clock import SetClock

pytestmark = pytest.mark.integration

PAGE = "docs/tasks/bill.md"
GPU = "requests.nvidia.com/gpu"
WORKLOADS = {"vision": (8, 2), "speech": (4, 1), "sandbox": (2, 0)}
"""The CPUs and GPUs of each namespace. Each CPU comes with 4Gi of memory."""

Run = Callable[[str], str]


def a_workload(namespace: str, gpu_price: str) -> Object:
    cpus, gpus = WORKLOADS[namespace]
    cost = cpus * Decimal("0.06") + gpus * Decimal(gpu_price)
    metrics = {"requests.cpu": str(cpus), "requests.memory": f"{4 * cpus}Gi", "cost": str(cost)}
    metrics |= {GPU: str(gpus)} if gpus else {}
    pod = {"cluster": "east", "resource": "pods", "namespace": namespace, "name": "work"}
    claim = a_claim("work", metrics, namespace=namespace, binding=None, objectRef=pod)
    prices = (("requests.cpu", "1", "0.04"), ("requests.memory", "1Gi", "0.005"), (GPU, "1", gpu_price))
    # The namespace without GPUs gets no line items, so that its cost appears as `Other`.
    items = [
        {"metric": metric, "quantity": metrics[metric], "per": per, "perHour": price}
        for metric, per, price in (prices if gpus else ())
    ]
    return claim | {"status": {"running": metrics, "lineItems": items}}


def a_namespace(name: str) -> Object:
    namespace = a_core("Namespace", name)
    namespace["metadata"]["creationTimestamp"] = "2026-01-01T00:00:00Z"
    if name in ("vision", "speech"):
        namespace["metadata"]["labels"] = {"team": name, "department": "research"}
    return namespace


@pytest.fixture
def server(tmp_path: Path) -> Iterator[ServerProcess]:
    """A server on 1 December. For six hours of 9 November, a GPU cost ten times as much."""
    clock = SetClock(tmp_path / "clock", datetime(2026, 11, 1, tzinfo=UTC))
    folder = AdmissionFolder(tmp_path / "manifests")
    folder.write(*map(a_namespace, ("platform", *WORKLOADS)))
    arguments = [*folder.arguments, "--currency=EUR"]
    quota = a_quota(
        name="research", namespace="platform", scope="shared", metrics={GPU: "8"}, selects={"department": "research"}
    )
    quota["spec"]["budget"] = {"metrics": {"cost": "20000"}, "period": "Quarter"}
    with (
        running_etcd(tmp_path / "etcd") as etcd,
        clock.server(tmp_path / "data", etcd.endpoint, arguments=arguments) as process,
    ):
        have(process.request, quota, *(a_workload(name, "2.50") for name in WORKLOADS))
        for day, hour, price in ((1, 0, "2.50"), (9, 6, "25"), (9, 12, "2.50")):
            clock.set(datetime(2026, 11, day, hour, tzinfo=UTC))
            for claim in (a_workload(name, price) for name in WORKLOADS):
                for field, path in (("spec", "work"), ("status", "work/status")):
                    url = f"{path_of(claim)}/{path}"
                    stored = process.request("GET", url).json()
                    process.request("PUT", url, stored | {field: claim[field]}).raise_for_status()
        clock.set(datetime(2026, 12, 1, tzinfo=UTC))
        yield process


@pytest.fixture
def quota(server: ServerProcess, capsys: pytest.CaptureFixture[str]) -> Run:
    """Runs the plugin, which must succeed, and returns its standard output."""

    def run(line: str) -> str:
        code = main([*shlex.split(line), f"--kubeconfig={server.data_dir / 'admin.kubeconfig'}"])
        printed = capsys.readouterr()
        assert code == 0, printed.err
        return printed.out

    return run


def assert_as_documented(quota: Run, name: str) -> None:
    for step in example(PAGE, name).split("$ kubectl quota ")[1:]:
        command, shown = step.split("\n", 1)
        printed = quota(command)
        assert re.fullmatch(re.escape(shown).replace("…", ".*"), printed), printed


def total_cost(quota: Run, arguments: str = "-A", days: str = "--from 2026-11-01 --to 2026-12-01") -> Decimal:
    bill = decode_json(quota(f"report {days} -o json {arguments}").encode()).value
    return Decimal(bill["total"]["spent"]["cost"])


def focus_file(quota: Run) -> str:
    """Returns the documented export, after a correction with an awkward amount and reason."""
    reason = shlex.quote('=1+1, "quoted"')
    quota(f"correct -n vision --date 2026-11-30 --metric cost=-0.123456789 --reason={reason} --yes")
    command, _ = example(PAGE, "bill-focus").removeprefix("kubectl quota ").split(">")
    return quota(command.replace("--month 2026-11", "--from 2026-11-01 --to 2026-12-01"))


def test_the_bill_is_read_and_corrected_as_documented(
    server: ServerProcess, quota: Run, capsys: pytest.CaptureFixture[str]
) -> None:
    kubeconfig = f"--kubeconfig={server.data_dir / 'admin.kubeconfig'}"
    assert complete(["report", kubeconfig, "-A", "--by", "label:d"]) == 0
    assert capsys.readouterr().out.splitlines()[:-1] == ["label:department"]
    assert_as_documented(quota, "bill-namespaces")
    assert_as_documented(quota, "bill-items")
    assert_as_documented(quota, "bill-labels")
    tried = quota("correct -n speech --date 2026-11-20 --metric cost=-20 --reason Test --dry-run")
    assert tried.splitlines()[1].split()[-3:] == ["65.76", "-20.00", "45.76"]
    assert server.request("GET", "corrections").json()["items"] == []
    assert_as_documented(quota, "bill-correct")
    again = "correct -n speech --date 2026-11-20 --metric cost=-20 --reason Test --name broken-node"
    assert main([*again.split(), kubeconfig]) == 1
    assert "kubectl get correction broken-node" in capsys.readouterr().err
    assert main(["report", "--month=2026-11", "--quota=platform/misspelt", kubeconfig]) == 0
    assert "--by quota" in capsys.readouterr().err

    assert total_cost(quota, "-n platform") == Decimal("6123.40")
    assert server.request("DELETE", "namespaces/platform/quotas/research").status_code == 200
    assert total_cost(quota, "--quota platform/research") == Decimal("6123.40")
    by_quota = quota("report -A --from 2026-11-01 --to 2026-12-01 --by quota --no-headers").splitlines()
    assert [line.split()[:2] for line in by_quota if "/" in line] == [
        ["platform/research", "6323.40"],
        ["platform/research", "-200.00"],
    ]


def test_a_correction_needs_consent_and_counts_once_if_responses_are_lost(
    server: ServerProcess, quota: Run, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    def correct(flags: str) -> tuple[int, str]:
        line = f"correct -n speech --date 2026-11-20 --metric cost=-20 {flags}"
        code = main([*line.split(), f"--kubeconfig={server.data_dir / 'admin.kubeconfig'}"])
        return code, "".join(capsys.readouterr())

    send = ApiClient.call_api
    lost: list[str] = []

    async def lose_responses(client: ApiClient, method: str, url: str, **options: Any) -> object:
        answer = await send(client, method, url, **options)
        if method in lost and "/corrections" in url and "dryRun" not in url:
            lost.remove(method)
            answer.response.close()
            raise aiohttp.ServerDisconnectedError
        return answer

    november = total_cost(quota)
    assert_as_documented(quota, "bill-correct")
    assert_as_documented(quota, "bill-undo")
    monkeypatch.setattr(sys, "stdin", io.StringIO("n\n"))
    code, text = correct("--reason declined")
    assert (code, "platform/research" in text, total_cost(quota)) == (1, True, november)

    monkeypatch.setattr(ApiClient, "call_api", lose_responses)
    lost += ["POST"]
    code, text = correct("--reason one --yes --quota none")
    assert (code, lost, "No budget changes" in text, total_cost(quota)) == (0, [], True, november - 20)
    lost += ["POST", "POST", "GET", "GET"]
    code, text = correct("--reason all --yes")
    assert (code, lost, "try again" in text) == (1, [], True)
    code, text = correct("--reason all --yes")
    assert (code, "2026-12-01T00:00:00Z" in text, total_cost(quota)) == (1, True, november - 40)
    assert total_cost(quota, days="--month 2026-11") == november


def test_the_focus_file_adds_up_to_the_total_of_the_report(quota: Run) -> None:
    rows = list(csv.DictReader(io.StringIO(focus_file(quota))))

    assert sum(Decimal(row["BilledCost"]) for row in rows) == total_cost(quota)
    # Two namespaces have three items a day, and a fourth on the day of the wrong price.
    assert Counter(row["SubAccountId"] for row in rows[:-1]) == {"sandbox": 30, "speech": 91, "vision": 91}
    for row in rows[:-1]:
        assert Decimal(row["PricingQuantity"]) * Decimal(row["ListUnitPrice"]) == Decimal(row["BilledCost"])
    last = rows[-1]
    assert (last["SubAccountId"], last["ChargeCategory"]) == ("vision", "Adjustment")
    assert last["BillingPeriodStart"] == "2026-12-01T00:00:00Z"
    assert decode_json(last["Tags"].encode()).value == {"team": "vision", "department": "research"}


@pytest.mark.slow
def test_the_focus_file_passes_the_validator(quota: Run, tmp_path: Path) -> None:
    validator = shutil.which("focus-validator")
    if validator is None:
        pytest.skip("focus-validator is not on the PATH")
    (tmp_path / "bill.csv").write_text(focus_file(quota), newline="")
    # The validator looks for its list of currencies below the working directory.
    (package,) = Path(validator).resolve().parents[1].glob("lib/python3.12/*/focus_validator")
    (tmp_path / package.name).symlink_to(package)
    features = "ACCOUNT_NAMING_SUPPORTED,SUB_ACCOUNT_SUPPORTED,TAGGING_SUPPORTED"
    options = ("--validate-version=1.2", "--block-download", f"--applicability-criteria={features}")

    done = subprocess.run(
        [validator, "--data-file=bill.csv", *options],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )

    # Its exit code is 0 even if rules fail.
    results = dict(re.findall(r"(\S+): (PASS|FAIL)\b", done.stdout))
    assert results.get("BilledCost-C-001-M") == "PASS", done.stdout + done.stderr
    # InvoiceId-C-003-C is "null or not null". The validator also lists the alternative that does not apply.
    assert results["InvoiceId-C-003-C"] == "PASS"
    assert [rule for rule, result in results.items() if result == "FAIL"] == ["InvoiceId-C-005-C"]


@pytest.mark.slow
@pytest.mark.usefixtures("kubectl_minor")
def test_the_script_credits_every_team(server: ServerProcess, quota: Run, tmp_path: Path) -> None:
    if shutil.which("jq") is None:
        pytest.skip("there is no jq")
    environment = {
        **os.environ,
        "HOME": str(tmp_path),
        "KUBECONFIG": str(server.data_dir / "admin.kubeconfig"),
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
    }
    reason = "The GPU price was ten times too high"

    def run_script() -> subprocess.CompletedProcess[str]:
        command = ["bash", "-c", example(PAGE, "bill-credit")]
        return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120, check=False)

    quota("correct -n vision --date=2026-11-09 --metric=cost=-70 --quota=none --yes --reason " + shlex.quote(reason))

    first = run_script()
    second = run_script()

    assert (second.returncode, second.stdout) == (0, ""), second.stderr
    assert first.stdout.count("Created") == 2, first.stderr
    assert total_cost(quota) == 720 * Decimal("8.34")
