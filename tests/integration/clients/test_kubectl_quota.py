"""The plugin as a program of its own, with the examples for Gardener."""

import io
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest
import yaml

from apis.garden.v1beta1.gardener.secretbindings import ALLOW_MISSING
from apis.meta.encoding.codec import decode_json, decode_yaml
from apis.meta.values import Object
from quotaapi.cli.kubectl_quota import main
from quotaapi.console.plugin.session import Session
from quotaapi.kube.kube_api import KubeResponse
from tests.helpers.documented import example
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_request
from tests.helpers.server.process import ROOT, ServerProcess
from tests.helpers.server.python_process import python

Run = Callable[..., subprocess.CompletedProcess[str]]
REQUESTS = "namespaces/garden-blue/quotarequests"
EXAMPLES = sorted((ROOT / "hack" / "examples").glob("[1-57-9]-*.yaml"))


@pytest.fixture(scope="module")
def examples(kubectl_minor: int, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """A server with the examples."""
    del kubectl_minor  # skips without kubectl
    with ServerProcess(tmp_path_factory.mktemp("server") / "data") as server:
        kubeconfig = server.data_dir / "admin.kubeconfig"
        for path in EXAMPLES:
            command = ["kubectl", "--kubeconfig", str(kubeconfig), "create", "-f", str(path)]
            subprocess.run(command, check=True, capture_output=True, timeout=60)
        yield server


@pytest.fixture
def environment(examples: ServerProcess, tmp_path: Path) -> dict[str, str]:
    return {
        **os.environ,
        "HOME": str(tmp_path),
        "KUBECONFIG": str(examples.data_dir / "admin.kubeconfig"),
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
    }


@pytest.fixture
def quota(environment: dict[str, str]) -> Run:
    """Runs the plugin as `kubectl quota ARGUMENTS` would."""

    def run(*arguments: str, stdin: str = "", **variables: str) -> subprocess.CompletedProcess[str]:
        plugin = ("-m", "quotaapi.cli.kubectl_quota")
        return python.run(*plugin, *arguments, stdin=stdin, environment=environment | variables)

    return run


def cells(line: str) -> list[str]:
    return re.split(r"\s{2,}", line.strip())


def test_a_user_sees_the_remaining_quota(quota: Run) -> None:
    lines = quota("-n", "garden-blue").stdout.splitlines()

    assert cells(lines[0]) == ["QUOTA", "METRIC", "USED", "LIMIT", "PERCENT", "LEFT", "OVER"]
    assert cells(lines[1]) == ["garden-trial/trial-project", "cpu", "8", "20", "40%", "12", "0"]
    assert "\x1b" not in "".join(lines)  # no colours in a pipe


def test_a_binding_that_waits_for_its_quota_is_pointed_out(quota: Run, examples: ServerProcess) -> None:
    bindings = "namespaces/garden-early/crosssecretbindings"
    binding = a_binding(name="early", namespace="garden-early", quotas=["later"])
    binding["metadata"]["annotations"] = {ALLOW_MISSING: "true"}
    examples.request("POST", bindings, binding)
    try:
        told = quota("-A").stderr
    finally:
        examples.request("DELETE", f"{bindings}/early")

    [warning] = told.splitlines()
    assert mentions(warning, "Warning", "garden-early/early", "garden-trial/later")


def on_a_terminal(quota: Run, *arguments: str, width: int) -> str:
    """The output without its colours."""
    done = quota(*arguments, stdin="y\n", TTY_COMPATIBLE="1", TERM="xterm", COLUMNS=str(width))
    echoed = done.stderr.replace("[y/N] ", "[y/N] y\n")
    printed = echoed + done.stdout if "approve" in arguments else done.stdout + echoed
    return re.sub(r"\x1b\[[0-9;]*m", "", printed)


def replay(quota: Run, page: str, name: str, width: int) -> None:
    """Runs the commands of a transcript, and compares their output."""
    session = example(page, name)
    steps = re.findall(r"\$ kubectl quota (.*)\n((?:.+\n)+)", session)
    assert len(steps) == session.count("$ ")
    for command, shown in steps:
        pattern = re.escape(shown).replace("…", "(?s:.*)")
        printed = on_a_terminal(quota, *shlex.split(command), width=width)
        assert re.fullmatch(pattern, printed), printed


@pytest.mark.slow
def test_the_transcript_in_the_tutorial(quota: Run, examples: ServerProcess) -> None:
    ranges = "namespaces/garden-blue/shootlimitranges"
    limit_range = yaml.safe_load((ROOT / "hack/examples/limit-range/workers.yaml").read_text())
    assert examples.request("POST", ranges, limit_range).status_code == 201
    try:
        replay(quota, "docs/tasks/start.md", "plugin-session", width=120)
    finally:
        examples.request("DELETE", f"{ranges}/workers")
        examples.request("DELETE", "namespaces/garden-blue/quotarequests/demo")


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("", "944Gi left"),
        ("top", "32Gi"),
        ("requests", "Reason"),
        ("why -f hack/examples/6-shoot-too-large.yaml", "944Gi"),
    ],
)
def test_the_examples_fit_60_columns(quota: Run, command: str, expected: str) -> None:
    printed = on_a_terminal(quota, "-n", "garden-blue", *command.split(), width=60)

    assert expected in printed
    assert max(map(len, printed.splitlines())) <= 60


def test_output_for_programs(quota: Run) -> None:
    as_json = decode_json(quota("-A", "-o", "json").stdout.encode()).value
    as_yaml = decode_yaml(quota("-A", "-o", "yaml").stdout.encode()).value

    for item in (*as_json["items"], *as_yaml["items"]):
        del item["metadata"]["resourceVersion"]  # changes with any write, also a controller's
    assert as_json["items"] == as_yaml["items"]
    assert {item["kind"] for item in as_json["items"]} == {"AppliedQuota"}


def test_kubectl_finds_the_completion(environment: dict[str, str], kubectl_minor: int) -> None:
    if kubectl_minor < 26:
        pytest.skip("kubectl completes plugins since 1.26")

    command = ["kubectl", "__complete", "quota", "extend", "-n", "garden-blue", "f"]
    lines = subprocess.check_output(command, env=environment, text=True, timeout=60).splitlines()

    assert lines[:2] == ["first", ":4"]


@pytest.mark.slow
def test_a_request_from_asking_to_taking_back(quota: Run) -> None:
    here = ("-n", "garden-blue")
    asked = quota(
        *here,
        "request",
        "more",
        "--quota=garden-trial/trial-project",
        "--metric=cpu=8",
        "--days=3",
        "--reason=a\ndemo\x1b",
    )
    assert asked.returncode == 0, asked.stderr

    granted = quota(*here, "approve", "more", "--metric=cpu=4", stdin="y\n")
    assert mentions(granted.stdout, "garden-blue/more", "granted", "cpu: 4, +3d")
    less = quota(*here, "approve", "more", "--metric=cpu=4", "--days=0", "--message=half of it", "-y")
    assert mentions(less.stdout, "garden-blue/more", "granted", "cpu: 4")
    assert not mentions(less.stdout, "+3d")
    [grant] = (line for line in quota(*here).stdout.splitlines() if "garden-blue/more" in line)
    assert mentions(grant, "cpu: 4", "no end")
    listed = [cells(line) for line in quota(*here, "requests").stdout.splitlines()]
    (row,) = (row for row in listed if row[0] == "garden-blue/more")
    assert row[1:5] == ["garden-trial/trial-project", "cpu: 8, +3d", "Granted", "cpu: 4"]
    assert row[6:] == ["admin", "a demo[U+001B]", "half of it"]

    assert mentions(quota(*here, "deny", "more").stdout, "garden-blue/more", "denied")
    assert "garden-blue/more" not in quota(*here).stdout


def test_whether_a_cluster_fits_and_what_would(quota: Run) -> None:
    example = (ROOT / "hack" / "examples" / "6-shoot-too-large.yaml").read_text()

    too_large = quota("why", "-f", "-", stdin=example)
    smaller = quota("why", "-f", "-", stdin=example.replace("autoScalerMax: 2", "autoScalerMax: 1"))

    assert (too_large.returncode, smaller.returncode) == (3, 0)
    lines = too_large.stdout.splitlines()
    assert any(mentions(line, "cpu", 16, "garden-trial/trial-project", "12 of 20") for line in lines)
    assert any(mentions(line, "pool", "1 machine") for line in lines)
    assert re.search(r"expire.* \d{4}-\d\d-\d\d", smaller.stdout)


@pytest.mark.parametrize("count", [1, 2])
def test_why_prints_each_warning_once(quota: Run, count: int) -> None:
    shoots = []
    for number in range(count):
        shoot = yaml.safe_load((ROOT / "hack" / "examples" / "6-shoot-too-large.yaml").read_text())
        shoot["metadata"]["name"] = f"shoot-{number}"
        shoot["spec"] |= {"common": 1, f"own{number}": 1}
        shoot["spec"]["cloud"]["aws"]["workers"][0]["autoScalerMax"] = 1
        shoots.append(shoot)

    done = quota("why", "-f", "-", stdin=yaml.safe_dump_all(shoots))

    fields = re.findall(r'unknown field "spec\.(\w+)"', done.stdout + done.stderr)
    assert sorted(fields) == ["common", *(f"own{number}" for number in range(count))]


async def test_warnings_of_the_api_go_to_standard_error(capsys) -> None:
    client = AsyncMock()
    client.request.return_value = KubeResponse(201, {}, warnings=("ask earlier",))

    await Session(client, "garden-blue").create("quotarequests", {})

    assert capsys.readouterr() == ("", "Warning: ask earlier\n")


def test_exit_codes_and_errors(quota: Run) -> None:
    missing = quota("approve", "none", "-n", "garden-blue")
    wrong = quota("approve")
    everywhere = quota("deny", "more", "-A")
    away = quota("--context", "none")

    codes = [result.returncode for result in (missing, wrong, everywhere, away)]
    assert codes == [1, 2, 2, 1]
    assert missing.stderr.startswith("Error: ")
    assert mentions(missing.stderr, "no request", "garden-blue/none")
    assert mentions(wrong.stderr.splitlines()[-1], "required", "[NAMESPACE/]NAME")
    assert "none" in away.stderr


def test_a_request_that_was_replaced_is_not_approved(examples: ServerProcess) -> None:
    path = "namespaces/garden-blue/quotarequests"
    request = a_request(name="swap", namespace="garden-blue", quota="trial-project", metrics={"cpu": "1"})
    approve = [f"--kubeconfig={examples.data_dir}/admin.kubeconfig", "-n", "garden-blue", "approve"]
    read = examples.request("POST", path, request).json()
    examples.request("DELETE", f"{path}/swap")
    current = examples.request("POST", path, request).json()

    codes = [main([*approve, "swap", "--yes", "--uid", version["metadata"]["uid"]]) for version in (read, current)]
    examples.request("DELETE", f"{path}/swap")

    assert codes == [1, 0]


@pytest.fixture
def small(examples: ServerProcess) -> Iterator[list[str]]:
    """A request for 2 cpus, and the arguments that approve it."""
    examples.request("POST", REQUESTS, asking_for(cpu="2"))
    yield [f"--kubeconfig={examples.data_dir}/admin.kubeconfig", "-n", "garden-blue", "approve", "small"]
    examples.request("DELETE", f"{REQUESTS}/small")


def asking_for(**metrics: str) -> Object:
    return a_request(name="small", namespace="garden-blue", quota="trial-project", metrics=metrics)


def phase(server: ServerProcess) -> object:
    return server.request("GET", f"{REQUESTS}/small").json()["status"]["phase"]


@pytest.mark.parametrize(
    ("answer", "code", "expected"),
    [("y\n", 0, "Granted"), ("n\n", 1, "Pending"), ("\n", 1, "Pending"), ("", 1, "Pending")],
)
def test_approve_shows_the_terms_and_asks(examples, small, monkeypatch, capsys, answer, code, expected) -> None:
    monkeypatch.setattr(sys, "stdin", io.StringIO(answer))

    assert (main([*small, "--metric=cpu=1"]), phase(examples)) == (code, expected)
    shown = [cells(line) for line in capsys.readouterr().err.splitlines()]
    for row in (["Requested", "cpu: 2"], ["Requested by", "admin"], ["To grant", "cpu: 1"]):
        assert row in shown
    assert ["Effect", "cpu: from 20 to 21 (1 more)"] in shown


def test_budget_is_requested_and_granted_in_part(examples: ServerProcess, capsys) -> None:
    quota = "namespaces/garden-trial/quotas/trial-project"
    here = ("-n", "garden-blue")
    merge = {"Content-Type": "application/merge-patch+json"}
    options = f"--kubeconfig={examples.data_dir}/admin.kubeconfig", *here
    budget = {"metrics": {"cpu": "1M"}, "period": "Once"}
    examples.request("PATCH", quota, {"spec": {"budget": budget}}, headers=merge)
    try:
        terms = "--quota=garden-trial/trial-project", "--budget=cpu=100", "--reason=training"
        assert main([*options, "request", "hours", *terms]) == 0
        assert main([*options, "approve", "hours", "--budget=cpu=50", "--yes"]) == 0
    finally:
        examples.request("DELETE", f"{REQUESTS}/hours")
        examples.request("PATCH", quota, {"spec": {"budget": None}}, headers=merge)

    assert "is granted: cpu budget: 50 hours." in capsys.readouterr().out


def test_a_request_that_is_replaced_while_the_administrator_reads_is_not_granted(
    examples, small, monkeypatch, capsys
) -> None:
    def replace_and_agree() -> str:
        examples.request("DELETE", f"{REQUESTS}/small")
        examples.request("POST", REQUESTS, asking_for(gpu="500"))
        return "y\n"

    monkeypatch.setattr(sys, "stdin", Mock(readline=replace_and_agree))

    assert (main(small), phase(examples)) == (1, "Pending")
    assert mentions(capsys.readouterr().err.splitlines()[-1], "small", "replaced")


@pytest.mark.parametrize("manifest", ["metadata: text", "metadata: {namespace: 7}"])
def test_malformed_metadata_is_left_to_the_api(examples, manifest, tmp_path, capsys) -> None:
    (file := tmp_path / "shoot.yaml").write_text(f"kind: Shoot\n{manifest}")

    assert main([f"--kubeconfig={examples.data_dir}/admin.kubeconfig", "why", "-f", str(file)])
    assert "cannot unmarshal" in "".join(capsys.readouterr())
