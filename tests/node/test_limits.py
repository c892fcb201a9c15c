"""Tests what a team experiences: limits that stop real controllers, and the web UI."""

import re

import pytest

from tests.helpers.documented import example
from tests.node.doctor import first_error
from tests.node.installation import OURS, Team, our_pods, pod_spec
from tests.node.node import TIMEOUT, Node, until

pytestmark = [pytest.mark.node, pytest.mark.timeout(1800)]


def test_the_installation_guide_leads_to_a_refused_deployment(node: Node) -> None:
    try:
        for step in ("label", "quota", "deployment"):
            node.shell(example("docs/tasks/install.md", step))

        at_the_limit = "requested: pods=1, used: pods=2, limited: pods=2"
        until(lambda: any(at_the_limit in message for message in Team(node, "shop").refusals()))
        until(lambda: len(Team(node, "shop").phases()), 2)
        until(lambda: first_error(node), "")
        assert node.shell(example("docs/tasks/verify.md", "verify-chart")).startswith("exact")
    finally:
        node.kubectl("delete", "namespace", "shop", "--wait=false")
        node.kubectl("delete", "--namespace=default", "squota", "shop", "--wait=false")


@pytest.mark.parametrize("kind", ["Deployment", "Job", "StatefulSet"])
def test_a_workload_stops_at_its_limit(team: Team, kind: str) -> None:
    team.limit({"requests.cpu": "25m"})

    team.create_workload(kind, pods=4, cpu="10m")

    at_the_limit = "requested: requests.cpu=10m, used: requests.cpu=20m, limited: requests.cpu=25m"
    until(lambda: any(at_the_limit in message for message in team.refusals()))
    until(team.phases, ["Running"] * 2)
    assert team.used() == {"requests.cpu": "20m"}


def test_a_tenants_pod_of_high_priority_evicts_none_of_ours(node: Node, team: Team) -> None:
    urgent = {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "value": 1000}
    node.apply({**urgent, "metadata": {"name": "urgent"}})
    before = our_pods(node)
    all_cpus = node.get("node/node")["status"]["allocatable"]["cpu"]

    created = team.create_pod("large", pod_spec(all_cpus, priorityClassName="urgent"))

    assert created.returncode == 0, created.stderr
    # The scheduler nominates a node, or says why not, together with this condition.
    node.kubectl("wait", team.namespace, "pod/large", "--for=condition=PodScheduled=False", TIMEOUT)
    status = node.get(team.namespace, "pod/large")["status"]
    assert "nominatedNodeName" not in status
    assert "Insufficient cpu" in status["conditions"][0]["message"]
    assert our_pods(node) == before


def test_a_user_signs_in_to_the_web_ui_and_sees_their_quota(node: Node, team: Team) -> None:
    team.limit({"pods": "4711"})
    node.kubectl("create", team.namespace, "serviceaccount", "alice")
    role = ("--clusterrole=view", f"--serviceaccount={team.name}:alice")
    node.kubectl("create", team.namespace, "rolebinding", "alice", *role)
    token = node.kubectl("create", team.namespace, "token", "alice").strip()
    service = node.get(OURS, "service/quotaapi-ui")["spec"]["clusterIP"]

    def request(path: str, *options: str) -> str:
        """Returns head and body of the response to what an ingress would pass on."""
        headers = ("-H", "Host: quota.example.com", "-H", "Origin: https://quota.example.com")
        url = f"http://[{service}]{path}" if ":" in service else f"http://{service}{path}"
        return node.run("curl", "-sSi", "--noproxy", "*", *headers, *options, url)

    own_page = f"/namespaces/{team.name}"
    assert "Location: /sign-in" in request(own_page)
    assert request("/sign-in", "--data", "token=wrong").startswith("HTTP/1.1 401")
    signed_in = request("/sign-in", "--data", f"token={token}")
    cookies = ("--cookie", "; ".join(re.findall(r"^Set-Cookie: ([^;]+)", signed_in, re.MULTILINE)))

    assert re.search("4,?711", request(own_page, *cookies))
    assert request("/namespaces/kube-system", *cookies).startswith("HTTP/1.1 403")


@pytest.mark.exhaustive
def test_a_verification_can_be_started_by_hand_while_its_cron_job_is_suspended(node: Node) -> None:
    patch = ("patch", OURS, "cronjob/quotaapi-verify", "--patch")
    node.kubectl(*patch, '{"spec": {"suspend": true}}')
    try:
        assert "exact:" in node.shell(example("docs/tasks/verify.md", "verify-job"))
    finally:
        node.kubectl(*patch, '{"spec": {"suspend": false}}')
