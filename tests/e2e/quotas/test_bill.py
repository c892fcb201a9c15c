"""The bill of a cluster with a real kube-apiserver and a meter.

It is checked without quotas, after a rename, and after a wrong price.
"""

import shlex
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import pytest

from apis.meta.encoding.codec import decode_json, encode
from apis.meta.types.quantity import nanos_of
from apis.meta.types.units import ZERO
from apis.meta.values import Object
from quotaapi.cli.kubectl_quota import main as kubectl_quota
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.metering import Metering, Team
from tests.helpers.objects.builders import a_pod, a_quota

pytestmark = pytest.mark.e2e

GPU = "requests.nvidia.com/gpu"
QUOTAS = "quotas.garden.sapcloud.io"
BUDGET = 1000


@dataclass(frozen=True, slots=True)
class Finance:
    """Reads the bill of one team's namespaces. Other tests have left their own spending in the cluster."""

    team: Team
    capsys: pytest.CaptureFixture[str]

    def run(self, line: str) -> Object:
        arguments = [*shlex.split(line), "-o=json", f"--kubeconfig={self.team.cluster.admin}"]
        code = kubectl_quota(arguments)
        printed = self.capsys.readouterr()
        assert code == 0, printed.err
        value: Object = decode_json(printed.out.encode()).value
        return value

    def bill(self, arguments: str = "") -> Object:
        # The test may run across midnight at the end of a month.
        yesterday = datetime.now(UTC).date() - timedelta(days=1)
        return self.run(f"report -A --from {yesterday} {arguments}")

    def costs(self, arguments: str = "") -> dict[str, Decimal]:
        """Returns the cost of each of the team's rows, including its corrections."""
        return {
            row["name"]: Decimal(row.get("net", row["spent"]).get("cost", 0))
            for row in self.bill(arguments)["rows"]
            if self.team.name in row["name"] and "correction" not in row
        }


def a_gpu_pod(name: str, namespace: str, gpus: int) -> Object:
    pod = a_pod(name, namespace, {"nvidia.com/gpu": str(gpus)})
    resources = pod["spec"]["containers"][0]["resources"]
    resources["limits"] = resources["requests"]
    return pod


def start_pod(cluster: RealCluster, namespace: str, gpus: int) -> None:
    """Creates a pod, and reports it as running in place of a kubelet."""
    cluster.apply(a_gpu_pod("training", namespace, gpus))
    status = encode({"status": {"phase": "Running", "startTime": "2026-01-01T00:00:00Z"}}).decode()
    patch = ("--subresource=status", "--type=merge", f"--patch={status}")
    cluster.kubectl("patch", "pod", "training", "-n", namespace, *patch)


def stop_pods(team: Team) -> None:
    """Deletes the team's pods, and returns when nothing is being spent any more."""
    for namespace in team.namespaces:
        team.cluster.kubectl("delete", "pods", "--all", "-n", namespace)
    team.cluster.wait(lambda: not any(claim["status"].get("running") for claim in team.claims()))


def apply_quota(team: Team, name: str) -> None:
    """Gives the team's first namespace a quota with a budget."""
    home = team.namespaces[0]
    selects = {"kubernetes.io/metadata.name": home}
    quota = a_quota(name=name, namespace=home, scope="shared", metrics={GPU: "8"}, selects=selects)
    quota["spec"]["budget"] = {"period": "Once", "metrics": {"cost": str(BUDGET)}}
    team.cluster.apply(quota)
    ready = ("wait", "--for=condition=Ready", "--timeout=120s")
    team.cluster.kubectl(*ready, f"{QUOTAS}/{name}", "-n", home)


def refusal(team: Team) -> str:
    """Returns why a new pod in the team's first namespace is refused, or an empty string if it is created."""
    pod = encode(a_gpu_pod("next", team.namespaces[0], 1))
    done = team.cluster.kubectl("create", "-f", "-", stdin=pod, check=False)
    return done.stderr.decode() if done.returncode else ""


def test_the_bill_is_complete_and_can_be_corrected(
    cluster: RealCluster, metering: Metering, capsys: pytest.CaptureFixture[str]
) -> None:
    team = metering.team({"pods": "10"}, namespaces=3)
    home = team.namespaces[0]
    finance = Finance(team, capsys)
    cluster.kubectl("delete", QUOTAS, team.name, "-n", home)
    apply_quota(team, "old-name")
    metering.start()
    metering.enforce(team.meter(prices=[{"metric": GPU, "perHour": "2.50"}]))

    # Only the first namespace has a quota, but all three are in use and are billed.
    gpus = dict(zip(team.namespaces, (1, 2, 4), strict=True))
    for namespace, count in gpus.items():
        start_pod(cluster, namespace, count)
    cluster.wait(lambda: sum(cost > 0 for cost in finance.costs().values()) == len(gpus))
    ranked = finance.run("top -A")["items"]
    shown = {row["name"]: row["used"].get(GPU) for row in ranked}
    assert {namespace: int(shown[namespace]) for namespace in gpus} == gpus
    in_use = finance.run("top -A --by label:team")["items"]
    by_team = {row["name"]: nanos_of(row["used"].get(GPU, "0")) for row in in_use}
    assert by_team[team.name] == nanos_of("7")
    assert sum((nanos_of(amount or "0") for amount in shown.values()), ZERO) == sum(by_team.values(), ZERO)

    stop_pods(team)
    before = finance.costs()
    cluster.kubectl("delete", QUOTAS, "old-name", "-n", home)
    apply_quota(team, "new-name")
    assert finance.costs() == before
    assert finance.costs("--by label:team") == {team.name: sum(before.values())}

    # The pod has to start first, because admission refuses a pod that would spend the budget at once.
    start_pod(cluster, home, 1)
    cluster.wait(lambda: finance.costs()[home] > before[home])
    wrong = team.meter(prices=[{"metric": GPU, "perHour": "25000000"}])
    wrong["metadata"]["annotations"] = {"confirmation.garden.sapcloud.io/prices": f"{GPU}=2.50:25000000"}
    metering.enforce(wrong)
    cluster.wait(lambda: finance.costs()[home] > 2 * BUDGET)
    stop_pods(team)
    metering.enforce(team.meter(prices=[{"metric": GPU, "perHour": "2.50"}]))
    assert "budget" in refusal(team)

    today = datetime.now(UTC).date()
    for day in (today, today - timedelta(days=1)):
        total = finance.run(f"report --quota {home}/new-name --from {day} --to {day}")["total"]
        if cost := total["spent"].get("cost"):
            finance.run(f"correct -n {home} --date {day} --metric cost=-{cost} --reason Typo --yes")
    assert refusal(team) == ""
    assert finance.costs()[home] < 1
