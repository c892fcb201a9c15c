"""The emergency switch, with the commands of the troubleshooting guide."""

import time

import pytest

from tests.documented import example
from tests.node.installation import OURS, Team, pod_spec
from tests.node.node import TIMEOUT, Node, until

pytestmark = [pytest.mark.node, pytest.mark.timeout(1800)]

ETCD = "statefulset/quotaapi-etcd"


def test_the_switch_admits_pods_while_etcd_is_down(node: Node, team: Team) -> None:
    team.limit({"pods": "1"})
    assert team.create_pod("before", pod_spec()).returncode == 0

    node.kubectl("scale", OURS, ETCD, "--replicas=0")
    try:
        members = "--selector=app.kubernetes.io/name=quotaapi-etcd"
        node.kubectl("wait", OURS, "pods", members, "--for=delete", TIMEOUT)
        assert "cannot be checked" in team.create_pod("refused", pod_spec()).stderr

        began = time.monotonic()
        node.shell(example("docs/operations.md", "emergency-on"))
        until(lambda: team.create_pod("during", pod_spec()).returncode, 0)
        print(f"a pod was admitted after {time.monotonic() - began:.1f} s")  # noqa: T201
    finally:
        node.kubectl("scale", OURS, ETCD, "--replicas=3")
    try:
        until(team.used, {"pods": "2"})
        assert "webhooks" not in node.get("validatingwebhookconfiguration", "quotaapi-meter")
    finally:
        node.shell(example("docs/operations.md", "emergency-off"))

    def dry_run() -> str:
        run = ("kubectl", "run", "after", team.namespace, "--image=none", "--dry-run=server")
        return node.attempt(*run).stderr

    until(lambda: "used: pods=2, limited: pods=1" in dry_run())
    assert team.charged_objects() == {"before", "during"}
