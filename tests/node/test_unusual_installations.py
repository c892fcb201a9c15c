"""Installations and upgrades that fail, and installations without Helm's own installer.

This file sorts near the end, because it removes the installation on which the pods of `test_eviction.py` depend.
"""

from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from tests.helpers.documented import example
from tests.helpers.kubernetes.helm import VALUES_FILE, add_values
from tests.helpers.server.chart import Object, Objects, hooks_of, registration_job, rendered
from tests.helpers.server.process import ROOT
from tests.node.doctor import first_error, follow, until_first_error
from tests.node.installation import (
    OURS,
    Team,
    install,
    install_command,
    pod_spec,
    uninstall,
    wait_until_removed,
    wait_until_whole,
)
from tests.node.node import TIMEOUT, Node, until

pytestmark = [pytest.mark.node, pytest.mark.exhaustive, pytest.mark.timeout(1800)]

API_SERVICE = "apiservice/v1beta1.garden.sapcloud.io"
UPGRADE = ("helm", "upgrade", "quotaapi", "hack/helm-chart", OURS, "--reset-then-reuse-values", "--wait")


@pytest.fixture
def empty(bare_node: Node) -> Node:
    """The node without quotaapi."""
    uninstall(bare_node)
    return bare_node


def sync_like_argo_cd(node: Node, objects: Objects) -> None:
    """Runs the phases PreSync, Sync and PostSync. Each only begins when all objects of the previous one are healthy."""
    for phase in (["pre-install"], [], ["post-install"]):
        batch = {f"{kind}/{name}": obj for (kind, name), obj in objects.items() if hooks_of(obj)[:1] == phase}
        node.apply(*batch.values())
        for name, obj in batch.items():
            if obj["kind"] == "Job":
                node.kubectl("wait", OURS, name, "--for=condition=Complete", TIMEOUT)
            elif obj["kind"] in ("Deployment", "StatefulSet"):
                node.kubectl("rollout", "status", OURS, name, TIMEOUT)
    node.delete(*filter(hooks_of, objects.values()))


def test_the_chart_can_be_installed_changed_and_removed_in_the_order_of_argo_cd(empty: Node) -> None:
    node = empty
    node.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "quotaapi"}})
    first = rendered({"readSecrets": False})
    second = rendered({"readSecrets": False, "meter": {"action": "Warn"}, "jobs": {"podLabels": {"a": "b"}}})

    sync_like_argo_cd(node, first)
    wait_until_whole(node)
    node.delete(registration_job(first))
    sync_like_argo_cd(node, second)

    assert node.get("meter/pods")["spec"]["action"] == "Warn"
    meters = node.items("pods", OURS, "--selector=app.kubernetes.io/name=quotaapi-meter")
    assert [pod["status"]["containerStatuses"][0]["restartCount"] for pod in meters] == [0, 0]

    # The garbage collector must also do its work while the API is unavailable.
    node.kubectl("scale", OURS, "deployment/quotaapi", "--replicas=0")
    node.kubectl("wait", API_SERVICE, "--for=condition=Available=False", TIMEOUT)
    node.delete(*(obj for obj in second.values() if not hooks_of(obj)))
    wait_until_removed(node)
    node.shell(example("docs/tasks/install.md", "delete-volumes"))


def apply_with_kubectl(node: Node, clone: Path) -> None:
    node.shell(example("docs/tasks/chart.md", "kubectl-apply"), cwd=clone)
    node.shell(example("docs/tasks/chart.md", "kubectl-wait"))


@pytest.fixture
def _without_helm(empty: Node, tmp_path: Path) -> Iterator[None]:
    """Prepares `tmp_path` for the guide's commands. Cleans up even after a failure, because `uninstall` needs Helm."""
    empty.kubectl("delete", "namespace", "quotaapi", "--ignore-not-found", TIMEOUT)
    (tmp_path / "hack").symlink_to(ROOT / "hack")
    (tmp_path / VALUES_FILE).write_text(example("docs/tasks/install.md", "first-values"))
    yield
    empty.shell(example("docs/tasks/chart.md", "kubectl-meter-off"))
    empty.shell(example("docs/tasks/chart.md", "kubectl-delete"), cwd=tmp_path)
    uninstall(empty)


@pytest.mark.usefixtures("_without_helm")
def test_the_chart_can_be_installed_changed_and_removed_with_kubectl(empty: Node, tmp_path: Path) -> None:
    node = empty
    team = Team(node, "kubectl-team")

    node.shell(example("docs/tasks/chart.md", "kubectl-namespace"))
    apply_with_kubectl(node, tmp_path)
    wait_until_whole(node)
    team.create()
    team.limit({"pods": "1"})
    assert team.create_pod("first", pod_spec()).returncode == 0
    assert "used: pods=1, limited: pods=1" in team.create_pod("second", pod_spec()).stderr

    price = {"metric": "requests.cpu", "perHour": "4"}
    add_values(tmp_path / VALUES_FILE, yaml.safe_dump({"meter": {"action": "Warn", "prices": {"pods": [price]}}}))
    apply_with_kubectl(node, tmp_path)
    assert price.items() <= node.get("meter/pods")["spec"]["prices"][0].items()
    until(lambda: team.create_pod("second", pod_spec()).returncode, 0)
    until(team.used, {"pods": "2"})
    until(lambda: first_error(node), "")

    # Under Warn, even a webhook that was left behind would admit pods.
    add_values(tmp_path / VALUES_FILE, "meter: {action: Deny}")
    apply_with_kubectl(node, tmp_path)
    dry_run = ("kubectl", "run", "third", team.namespace, "--image=none", "--dry-run=server")
    until(lambda: node.attempt(*dry_run).returncode, 1)
    node.shell(example("docs/tasks/chart.md", "kubectl-meter-off"))
    assert team.charged_objects() == set()
    until(lambda: team.create_pod("third", pod_spec()).returncode, 0)

    add_values(tmp_path / VALUES_FILE, "meter: {enabled: false}")
    apply_with_kubectl(node, tmp_path)
    assert team.charged_objects() == set()
    node.shell(example("docs/tasks/chart.md", "kubectl-delete"), cwd=tmp_path)
    wait_until_removed(node)
    assert team.create_pod("fourth", pod_spec()).returncode == 0
    node.kubectl("delete", "namespace", team.name, TIMEOUT)


def test_an_installation_with_a_wrong_storage_class_harms_nothing(empty: Node) -> None:
    node = empty

    failed = node.attempt(*install_command(), "--timeout=60s", stdin="etcd: {storageClass: mistyped}")

    assert failed.returncode == 1
    node.kubectl("wait", OURS, "secret/quotaapi-serving", "--for=create", TIMEOUT)
    assert node.kubectl("get", API_SERVICE, "--ignore-not-found") == ""
    node.kubectl("create", "namespace", "short-lived")
    node.kubectl("delete", "namespace", "short-lived", TIMEOUT)

    follow(node, until_first_error(node, "etcd is down", "mistyped", "etcd.storageClass"))
    install(node)
    wait_until_whole(node)
    until(lambda: first_error(node), "")


def gpu_price(metric: str) -> str:
    return f'--set-json=meter.prices.pods=[{{"metric": "{metric}", "perHour": "2.5"}}]'


def test_a_mistyped_price_stops_an_upgrade_before_it_changes_anything(node: Node) -> None:
    def specs() -> list[Object]:
        return [obj["spec"] for obj in node.items("deployments,meters", OURS)]

    node.kubectl("patch", "meter/pods", "--type=merge", '--patch={"spec": {"action": "Warn"}}')
    before = specs()

    failed = node.attempt(*UPGRADE, gpu_price("nvidia.com/gpu"), "--set=currency=USD,meter.action=Deny")

    assert failed.returncode == 1
    assert "requests.nvidia.com/gpu" in failed.stdout + failed.stderr
    assert specs() == before
    until_first_error(node, "quotaapi-check-meters", "requests.nvidia.com/gpu", "meter.prices")

    node.run(*UPGRADE, gpu_price("requests.nvidia.com/gpu"), "--set=meter.action=Deny")
    spec = node.get("meter/pods")["spec"]
    assert (spec["action"], spec["prices"][0]["metric"]) == ("Deny", "requests.nvidia.com/gpu")
    wait_until_whole(node)
    until(lambda: first_error(node), "")
    node.run(*UPGRADE, "--set=meter.action=", "--set-json=meter.prices.pods=null")
    assert "prices" not in node.get("meter/pods")["spec"]


def test_the_image_passes_the_check_of_the_workflows(node: Node) -> None:
    script = (ROOT / "hack/check-image").read_text()
    # Without this variable, the server doesn't know that it runs in a pod.
    shell = ("env", "--unset=KUBERNETES_SERVICE_HOST", "sh")

    node.run("kubectl", "exec", OURS, "--stdin", "deployment/quotaapi", "--", *shell, stdin=script)


def test_the_image_does_not_rely_on_the_runtime_for_a_home(node: Node) -> None:
    # For the pod's unknown uid, this runtime would choose `/`, and others set nothing.
    shown = node.run("kubectl", "exec", OURS, "deployment/quotaapi", "--", "printenv", "HOME")

    assert shown.strip() == "/home/quotaapi"
