"""The chart's Job for the built-in Meters, with its own account, behind a real kube-apiserver."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from apis.meta.encoding.codec import encode
from quotaapi.__main__ import main
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.metering import a_definition
from tests.helpers.kubernetes.people import wait_allowed
from tests.helpers.server.chart import Object, rendered

pytestmark = pytest.mark.e2e

JOB = "quotaapi-install-meters"
TEMPLATE = "built-in-meters.yaml"


def prices(per_hour: str) -> Object:
    return {"pods": [{"metric": "requests.cpu", "perHour": per_hour}]}


@pytest.fixture
def account(cluster: RealCluster) -> Iterator[Path]:
    """The Job's kubeconfig."""
    objects = dict(rendered({}, only=TEMPLATE))
    del objects["Job", JOB], objects["ClusterRole", "quotaapi:meter:built-in"]
    cluster.apply(*objects.values())
    token = cluster.kubectl("create", "token", JOB, "-n", "quotaapi").stdout.decode().strip()
    config = cluster.kubeconfig(JOB, token=token)
    wait_allowed(cluster, config, "patch", "meters/pods")
    yield config
    cluster.kubectl("delete", "-n", "quotaapi", *map("/".join, objects))


@pytest.mark.usefixtures("metering")
def test_the_chart_sets_changes_and_removes_a_price(cluster: RealCluster, account: Path) -> None:
    def settings_after(config: Path, *arguments: str) -> tuple[str, list[str]]:
        assert main([*arguments, f"--kubeconfig={config}"]) == 0
        spec = cluster.get("meters", "pods")["spec"]
        return spec["action"], [price["perHour"] for price in spec.get("prices", [])]

    def upgrade(**values: object) -> tuple[str, list[str]]:
        job = rendered({"meter": {"builtIn": ["pods"], **values}}, only=TEMPLATE)["Job", JOB]
        return settings_after(account, *job["spec"]["template"]["spec"]["containers"][0]["args"])

    def by_hand(flag: str) -> tuple[str, list[str]]:
        return settings_after(cluster.admin, "install-meters", "pods", flag)

    assert upgrade(prices=prices("1")) == ("Deny", ["1"])
    assert upgrade(prices=prices("2")) == ("Deny", ["2"])
    assert by_hand("--action=Warn") == ("Warn", ["2"])
    assert upgrade(prices={"pods": None}) == ("Warn", [])

    assert by_hand(f"--prices={encode(prices('3')).decode()}") == ("Warn", ["3"])
    assert upgrade() == ("Warn", ["3"])
    assert upgrade(action="Observe", prices=prices("4")) == ("Observe", ["4"])
    assert upgrade() == ("Deny", [])


@pytest.mark.usefixtures("metering")
@pytest.mark.parametrize("flags", [[], ["--prune"]])
def test_a_stored_version_stays_while_the_cluster_serves_it(cluster: RealCluster, flags: list[str]) -> None:
    name = "gizmos.example.com"

    def serve(*, beta: bool) -> None:
        definition = a_definition("gizmos")
        (stable,) = definition["spec"]["versions"]
        definition["spec"]["versions"].append(stable | {"name": "v1beta1", "served": beta, "storage": False})
        cluster.apply(definition)

        def is_ready() -> bool:
            listed = cluster.kubectl("get", "--raw=/apis/example.com", check=False).stdout
            resources = cluster.kubectl("get", f"--raw=/apis/example.com/{'v1beta1' if beta else 'v1'}", check=False)
            return (b"example.com/v1beta1" in listed) == beta and b"gizmos" in resources.stdout

        cluster.wait(is_ready)

    def version_after_a_run() -> str:
        assert main(["install-meters", name, *flags, f"--kubeconfig={cluster.admin}"]) == 0
        return str(cluster.get("meters", name)["spec"]["version"])

    try:
        serve(beta=True)
        assert version_after_a_run() == "v1"
        cluster.kubectl("patch", "meters", name, "--type=merge", "-p", '{"spec": {"version": "v1beta1"}}')
        assert version_after_a_run() == "v1beta1"

        serve(beta=False)
        assert version_after_a_run() == "v1"
    finally:
        cluster.kubectl("delete", "customresourcedefinition", name)
