"""`quotaapi doctor` and `kubectl quota why` name the workloads that wait in a backoff, and their command wakes them."""

import os
import re
import subprocess
from collections import Counter
from collections.abc import Callable
from uuid import uuid4

import pytest

from quotaapi.cli.doctor.command import run as doctor
from quotaapi.cli.kubectl_quota import main as kubectl_quota
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.applications import a_volume_claim, a_workload, as_yaml, pod_spec_of
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.metering import Metering
from tests.helpers.kubernetes.people import user_with_role
from tests.helpers.objects.builders import a_core

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

FAILURES = 18
"""After this many failures, a controller waits for over ten minutes, unless an earlier retry is still scheduled."""


def failures(cluster: RealCluster, namespace: str) -> Counter[str]:
    """Returns how often each controller has failed to create a pod."""
    counts = Counter[str]()
    for event in cluster.get("events", "-n", namespace, "--field-selector=reason=FailedCreate")["items"]:
        counts[event["involvedObject"]["name"]] += event["count"]
    return counts


def deploy(cluster: RealCluster, namespace: str, *objects: Object) -> None:
    cluster.kubectl("apply", "-n", namespace, "-f-", stdin=as_yaml(objects))


def commands_in(output: str, namespace: str) -> list[str]:
    return re.findall(f"kubectl -n {namespace} annotate .*", output)


@pytest.fixture
def diagnosis(cluster: RealCluster, capsys) -> Callable[[], str]:
    """Runs `quotaapi doctor`, and returns what it says about workloads."""

    def run() -> str:
        doctor([f"--kubeconfig={cluster.admin}"])
        return "".join(re.findall(r"^\w+ +Workloads.*\n(?: .*\n)*", capsys.readouterr().out, re.MULTILINE))

    return run


def test_the_printed_command_ends_the_backoff_after_an_outage(cluster, metering: Metering, diagnosis, capsys) -> None:
    team = metering.team({"requests.cpu": "10"})
    (namespace,) = team.namespaces
    member = user_with_role(cluster, namespace, "edit", team.name)
    (meter,) = metering.start()
    metering.enforce(team.meter())
    meter.stop()
    deploy(cluster, namespace, a_workload("Deployment", "web", 2), a_workload("StatefulSet", "db", 2))

    def have_failed_often() -> bool:
        cluster.kubectl("annotate", "-n", namespace, "rs,sts", "--all", "--overwrite", f"attempt={uuid4()}")
        return sum(count >= FAILURES for count in failures(cluster, namespace).values()) == 2

    def why(workload: str) -> list[str]:
        assert kubectl_quota([f"--kubeconfig={member}", "-n", namespace, "why", workload]) == 0
        return commands_in(capsys.readouterr().out, namespace)

    def pods_of(name: str) -> int:
        return sum(pod["metadata"]["name"].startswith(name) for pod in cluster.get("pods", "-n", namespace)["items"])

    def run(command: str) -> None:
        subprocess.run(["sh", "-c", command], env=os.environ | {"KUBECONFIG": str(member)}, check=True, timeout=60)

    cluster.wait(have_failed_often)
    assert diagnosis().startswith("skipped")
    # Without this pause, a retry that is still scheduled could create the pods before doctor runs.
    with cluster.controllers_paused():
        meter.start()
        findings = diagnosis()
        (wake_web,) = why("deployment/web")

    assert mentions(findings, f"Deployment/web in {namespace}", f"StatefulSet/db in {namespace}")
    (wake_both,) = commands_in(findings, namespace)
    run(wake_web)
    cluster.wait(lambda: pods_of("web") == 2)
    run(wake_both)
    # The StatefulSet's second pod waits for the first to become ready, which is not a backoff.
    cluster.wait(lambda: pods_of("db") == 1)
    cluster.wait(lambda: namespace not in diagnosis())
    assert why("deployment/web") == why("statefulset/db") == []


def test_doctor_names_the_workloads_that_we_still_refuse(cluster, metering: Metering, diagnosis, request) -> None:
    team = metering.team({"requests.cpu": "1", "requests.storage": "1Gi"})
    (namespace,) = team.namespaces
    cluster.apply(a_core("Node", team.name))
    request.addfinalizer(lambda: cluster.kubectl("delete", "node", team.name))
    metering.start()
    seats = {"metrics": "{'example.com/seats': int(object.metadata.labels.?seats.orValue('1'))}"}
    metering.enforce(team.meter(charges=[seats]), team.meter("persistentvolumeclaims"))
    unpriceable = a_workload("Job", "unpriceable")
    unpriceable["spec"]["template"]["metadata"]["labels"]["seats"] = "many"
    large = a_workload("DaemonSet", "large", cpu="2")
    pod_spec_of(large)["tolerations"] = [{"operator": "Exists"}]
    with_volume = a_workload("StatefulSet", "db", volumeClaimTemplates=[a_volume_claim("data", 2)])
    unrelated = a_workload("Deployment", "unrelated")
    pod_spec_of(unrelated)["serviceAccountName"] = "missing"
    deploy(cluster, namespace, unpriceable, large, with_volume, unrelated, a_workload("Deployment", "bare", cpu=None))
    cluster.wait(lambda: len(failures(cluster, namespace)) == 5)

    over_quota, omitting, refused = (line for line in diagnosis().splitlines() if f" in {namespace}" in line)

    assert mentions(over_quota, "limit", "DaemonSet/large", "StatefulSet/db")
    assert mentions(refused, "Job/unpriceable", "cannot be priced")
    assert mentions(omitting, "Deployment/bare", "requests.cpu for: main", "LimitRange")
    assert "unrelated" not in over_quota
