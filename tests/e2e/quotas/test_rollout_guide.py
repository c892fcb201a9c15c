"""The commands of docs/tasks/rollout.md, for thirty teams.

The guide labels every team's namespace, so it gets its own cluster.
"""

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from apis.meta.encoding.codec import decode_json, decode_yaml_stream, encode
from tests.helpers.documented import example
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.environment import served
from tests.helpers.kubernetes.metering import a_deployment
from tests.helpers.meter.process import MeterProcess
from tests.helpers.objects.builders import a_core, a_meter, a_metered_cluster, a_pod
from tests.helpers.server.demo import lay_out_clone, running_demo

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

LARGE = {"cpu": "16", "memory": "1Gi"}
PAGE = "docs/tasks/rollout.md"
GPU = "nvidia.com/gpu"
QUOTAS = "quotas.garden.sapcloud.io"
TEAMS = ["vision", "speech", *(f"team-{number:02}" for number in range(28))]


@dataclass(frozen=True)
class Terminal:
    """The administrator's terminal, in a clone."""

    cluster: RealCluster
    clone: Path

    def follow(self, name: str) -> None:
        """Runs each command of an example, and checks that it prints the output shown in the guide."""
        for step in example(PAGE, name).split("$ ")[1:]:
            command, _, shown = step.partition("\n")
            done = self.run(command)
            printed = " ".join(re.sub(r"\x1b\[[0-9;]*m", "", done.stdout).split())
            pattern = re.escape(" ".join(shown.split())).replace("…", ".*")
            assert re.search(pattern, printed), done.stdout
            assert bool(done.returncode) == shown.startswith("Error"), done.stdout

    def run(self, command: str) -> subprocess.CompletedProcess[str]:
        environment = {
            "HOME": str(self.clone),
            "KUBECONFIG": str(self.cluster.admin),
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "TTY_COMPATIBLE": "1",
            "TERM": "xterm",
            "COLUMNS": "120",
        }
        return subprocess.run(
            ["bash", "-c", command],
            cwd=self.clone,
            env=os.environ | environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=180,
            check=False,
        )


def add_teams(cluster: RealCluster) -> None:
    """Gives each team a namespace with pods. The namespace `sandbox` has a pod too, but belongs to no team."""
    names = [*TEAMS, "sandbox"]
    namespaces = [a_core("Namespace", name) for name in names]
    for team, namespace in zip(TEAMS, namespaces, strict=False):
        namespace["metadata"]["labels"] = {"team": team}
    cluster.apply(*namespaces)

    def have_accounts() -> bool:
        accounts = cluster.get("serviceaccounts", "-A", "--field-selector=metadata.name=default")
        return {account["metadata"]["namespace"] for account in accounts["items"]} >= {*names}

    cluster.wait(have_accounts)
    training = a_deployment("train", "vision", replicas=4)
    (container,) = training["spec"]["template"]["spec"]["containers"]
    container["resources"] = {"requests": {"cpu": "4", "memory": "16Gi"}, "limits": {GPU: "1"}}
    pods = (a_pod("web", name, {"cpu": "2", "memory": "3Gi"}) for name in names[1:])
    cluster.apply(training, *pods)
    cluster.wait(lambda: pods_of_vision(cluster) == 4)


def pods_of_vision(cluster: RealCluster) -> int:
    return len(cluster.get("pods", "-n", "vision")["items"])


@pytest.fixture
def own_cluster(kube_bin: Path, tmp_path: Path) -> Iterator[RealCluster]:
    """A cluster with the teams, quotaapi and a meter, but without a Meter or a quota."""
    with (
        running_etcd(tmp_path / "etcd") as etcd,
        RealCluster(kube_bin, tmp_path / "cluster", etcd.endpoint) as cluster,
        served(cluster, tmp_path, etcd.endpoint),
    ):
        meter = MeterProcess(tmp_path / "meter.log")
        address = f"--url=https://127.0.0.1:{meter.port}"
        meter.arguments = [f"--kubeconfig={cluster.admin}", address, "--reservation-timeout=2s"]
        cluster.apply(a_metered_cluster("local"))
        meter.launch()
        try:
            add_teams(cluster)
            meter.wait_ready()
            yield cluster
        finally:
            meter.kill9()


def refusals(cluster: RealCluster) -> set[tuple[str, str, str]]:
    rows = cluster.get("refusals", "--all-namespaces")["items"]
    return {("{namespace}/{name}".format(**row["quotaRef"]), row["workload"], row["action"]) for row in rows}


def is_enforced(quota: Object) -> bool:
    conditions = {condition["type"]: condition for condition in quota["status"]["conditions"]}
    return bool(conditions["Enforced"]["status"] == "True")


def assert_why_warns_about_all_replicas(terminal: Terminal) -> None:
    """Checks a Deployment under Warn, of which one pod fits but all pods together don't."""
    deployment = a_deployment("more", "speech", replicas=5)
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    container["resources"] = {"requests": {"cpu": "500m", "memory": "100Mi"}}
    (terminal.clone / "more.json").write_bytes(encode(deployment))
    printed = terminal.run("kubectl quota why -f more.json -o json").stdout
    verdict = decode_json(printed.encode()).value["status"]
    assert verdict["allowed"]
    assert any("exceeded quota: speech" in warning for warning in verdict["warnings"])


def test_thirty_teams_get_quotas_that_are_enforced_one_at_a_time(
    own_cluster: RealCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = own_cluster
    clone = tmp_path / "clone"
    clone.mkdir()
    lay_out_clone(clone)
    terminal = Terminal(cluster, clone)

    monkeypatch.setenv("KUBECONFIG", str(cluster.admin))
    with running_demo(clone, shlex.split(example(PAGE, "observe"))) as observing:
        assert "no label team: sandbox." in observing.output

    terminal.follow("label")
    # This stands in for the chart, which creates the same Meter.
    metered = {"matchLabels": {"quota.garden.sapcloud.io/metered": "true"}}
    cluster.apply(a_meter(action="Warn", namespaceSelector=metered))
    terminal.follow("count")
    terminal.follow("suggest")
    written = (clone / "quotas.yaml").read_bytes()
    assert written == (clone / "preview.yaml").read_bytes()
    suggested = [document.value for document in decode_yaml_stream(written)]
    assert [quota["metadata"]["name"] for quota in suggested] == sorted(TEAMS)
    assert example(PAGE, "manifest") in written.decode()

    terminal.follow("apply")
    (suggest,) = (line.removeprefix("$ ") for line in example(PAGE, "suggest").splitlines() if "quota suggest" in line)
    terminal.run(suggest)
    assert (clone / "quotas.yaml").read_bytes() == written, "repeating the command loses no quota"
    terminal.follow("exceed")
    warned = ("quotas/vision", "Deployment/train", "Warn")
    cluster.wait(lambda: pods_of_vision(cluster) == 7)
    cluster.wait(lambda: refusals(cluster) == {warned})
    terminal.follow("refusals")

    terminal.follow("meter-deny")
    terminal.follow("team-deny")
    terminal.follow("refused")
    assert_why_warns_about_all_replicas(terminal)
    terminal.follow("other-team")

    later = {("quotas/vision", "Pod/large", "Deny"), ("quotas/speech", "Pod/large", "Warn")}
    cluster.wait(lambda: refusals(cluster) == {warned, *later})
    assert pods_of_vision(cluster) == 7
    quotas = cluster.get(QUOTAS, "-n", "quotas")["items"]
    assert [quota["metadata"]["name"] for quota in quotas if is_enforced(quota)] == ["vision"]
    cluster.apply(*(a_pod("large", team, LARGE) for team in TEAMS[2:]))

    # The guide warns that the unchanged file switches the team back, and promises that this unblocks it at once.
    cluster.kubectl("apply", "-f", str(clone / "quotas.yaml"))
    cluster.apply(a_pod("large", "vision", LARGE))
