"""kubectl and Helm 4 can wait for the decision on a QuotaRequest, as a user with the role `edit`."""

import os
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from apis.group import GROUP
from apis.meta.encoding.codec import encode, encode_yaml
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.people import refusal, user_with_role
from tests.helpers.objects.builders import a_binding, a_quota, a_request

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]


@pytest.fixture
def editor(cluster: RealCluster, namespace: str) -> Path:
    """A user in a namespace that has the quota `share`."""
    cluster.apply(
        a_quota(name="share", namespace=namespace, scope="project", metrics={"gpu": "0"}),
        a_binding(name="share", namespace=namespace, quotas=["share"], quota_namespace=namespace),
    )
    return user_with_role(cluster, namespace, "edit", f"eve-{namespace}")


def gpus(namespace: str) -> Object:
    request = a_request(name="gpus", namespace=namespace, metrics={"gpu": "2"}, quota="share")
    request["spec"]["quotaRef"]["namespace"] = namespace
    return request


def decide(cluster: RealCluster, namespace: str, decision: str) -> None:
    cluster.wait(lambda: bool(cluster.get("qreq", "-n", namespace)["items"]))
    path = f"/apis/{GROUP}/v1beta1/namespaces/{namespace}/quotarequests/gpus/approval"
    body = encode({"decision": decision, "message": "see the budget"})
    cluster.kubectl("replace", "--raw", path, "-f", "-", stdin=body)


def test_kubectl_waits_for_a_grant_and_each_decision_is_an_event(cluster, namespace, editor) -> None:
    here = ("-n", namespace)
    wait = ("wait", *here, "--for=condition=Granted", "qreq/gpus")
    cluster.kubectl("apply", "--server-side", "-f", "-", config=editor, stdin=encode(gpus(namespace)))
    assert "timed out" in refusal(cluster.kubectl(*wait, "--timeout=2s", config=editor, check=False))

    with ThreadPoolExecutor() as threads:
        waiting = threads.submit(lambda: cluster.kubectl(*wait, "--timeout=100s", config=editor))
        decide(cluster, namespace, "Grant")
        assert b"condition met" in waiting.result().stdout
    decide(cluster, namespace, "Deny")
    cluster.kubectl("wait", *here, "--for=condition=Granted=False", "qreq/gpus", config=editor)

    assert cluster.get("qreq", "gpus", *here)["status"]["requestedBy"] == f"eve-{namespace}"
    cluster.wait(lambda: len(cluster.get("events", *here)["items"]) == 2)
    described = cluster.kubectl("describe", "qreq", "gpus", *here, config=editor).stdout.decode()
    events = described.partition("Events:")[2]
    assert ["Normal", "Granted"] in [line.split()[:2] for line in events.splitlines()]
    assert ["Warning", "Denied"] in [line.split()[:2] for line in events.splitlines()]
    assert "(gpu: 2): see the budget" in events


def test_a_user_who_watches_applied_quotas_is_told_what_to_watch(cluster, namespace, editor) -> None:
    told = refusal(cluster.kubectl("get", "aq", "-w", "-n", namespace, config=editor, check=False))

    assert mentions(told, "watch", "quotausages")
    assert "Forbidden" not in told
    cluster.kubectl("auth", "can-i", "watch", f"quotausages.{GROUP}", "-n", namespace, config=editor)


@pytest.fixture
def chart(tmp_path: Path, namespace: str) -> Path:
    if not shutil.which("helm"):
        pytest.skip("helm is not on the PATH")
    (tmp_path / "templates").mkdir()
    (tmp_path / "Chart.yaml").write_text("apiVersion: v2\nname: training\nversion: 1.0.0\n")
    (tmp_path / "templates" / "request.yaml").write_bytes(encode_yaml(gpus(namespace)))
    return tmp_path


def install(chart: Path, namespace: str, who: Path, seconds: int) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(
        ["helm", "install", "training", chart, "-n", namespace, "--wait", f"--timeout={seconds}s"],
        env={**os.environ, "KUBECONFIG": str(who), "HOME": str(who.parent)},
        capture_output=True,
        timeout=seconds + 120,
        check=False,
    )


def test_helm_does_not_call_a_pending_request_ready(chart, namespace, editor) -> None:
    told = refusal(install(chart, namespace, editor, 10))

    assert "status: InProgress" in told
    assert "Waiting for approval" in told


def test_helm_waits_until_a_request_is_granted(cluster, chart, namespace, editor) -> None:
    with ThreadPoolExecutor() as threads:
        installing = threads.submit(install, chart, namespace, editor, 120)
        decide(cluster, namespace, "Grant")

    assert installing.result().returncode == 0, installing.result().stderr


def test_helm_fails_as_soon_as_a_request_is_denied(cluster, chart, namespace, editor) -> None:
    with ThreadPoolExecutor() as threads:
        installing = threads.submit(install, chart, namespace, editor, 120)
        decide(cluster, namespace, "Deny")

    told = refusal(installing.result())
    assert "status: Failed" in told
    assert "see the budget" in told
    assert "deadline exceeded" not in told
