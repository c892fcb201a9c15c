"""The meter with the arguments and exactly the rights that the chart gives it. A process stands in for its pod."""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from quotaapi.meter.installation.configuration import NAME
from tests.helpers.kubernetes.cluster import RealCluster, try_create
from tests.helpers.kubernetes.helm import RELEASE, UPGRADE, run_helm
from tests.helpers.kubernetes.metering import WEBHOOKS, Metering
from tests.helpers.kubernetes.people import RBAC, person, refusal, wait_allowed
from tests.helpers.meter.process import MeterProcess
from tests.helpers.objects.builders import a_core, a_pod

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

HELM = (
    f"helm install {RELEASE} --take-ownership --set etcd.servers={{https://a:2379}}",
    f"{UPGRADE} --set etcd.servers={{https://a:2379}} --set meter.enabled=false",
    "helm uninstall quotaapi -n quotaapi --no-hooks",
)


def a_reader(name: str, resources: list[str]) -> dict[str, object]:
    return {
        "apiVersion": f"{RBAC}/v1",
        "kind": "ClusterRole",
        "metadata": {"name": name},
        "rules": [{"apiGroups": [""], "resources": resources, "verbs": ["list", "watch"]}],
    }


@pytest.fixture
def turn_off(cluster: RealCluster) -> Iterator[Callable[[], str]]:
    """Installs the meter, and yields a function that removes only it."""
    install, remove, clean_up = HELM
    assert run_helm(cluster, install) == ""
    yield lambda: run_helm(cluster, remove)
    run_helm(cluster, remove)
    assert run_helm(cluster, clean_up) == ""


def start_as_its_pod(cluster: RealCluster, metering: Metering) -> tuple[MeterProcess, Path]:
    pod = cluster.get("deployment", NAME, "-n", "quotaapi")["spec"]["template"]["spec"]
    account = pod["serviceAccountName"]
    token = cluster.kubectl("create", "token", account, "-n", "quotaapi").stdout.decode()
    config = cluster.kubeconfig(account, token=token.strip())
    wait_allowed(cluster, config, "watch", "pods", "-A")
    # Nothing routes to the address of the real Service.
    local = {"type": "ExternalName", "externalName": "localhost"}
    cluster.apply(a_core("Service", "local-meter", "quotaapi", spec=local))
    arguments = pod["containers"][0]["args"][1:]
    shipped = [flag for flag in arguments if not flag.startswith(("--service", "--listen"))]
    (meter,) = metering.start(
        *(*shipped, "--namespace=quotaapi", "--shutdown-delay=0"),
        kubeconfig=config,
        address="--service=local-meter:{}".format,
    )
    return meter, config


def test_the_shipped_rights_suffice_and_removal_leaves_nothing(cluster, turn_off, metering) -> None:
    team = metering.team({"pods": "1"})
    meter, config = start_as_its_pod(cluster, metering)
    metering.enforce(team.meter())
    cluster.apply(a_pod("one", team.namespaces[0]))
    assert "exceeded quota" in refusal(try_create(cluster, a_pod("two", team.namespaces[0])))
    for target in (f"{WEBHOOKS}/other", "secrets/other", "secrets"):
        asked = ("auth", "can-i", "create", target, "-n", "quotaapi")
        assert cluster.kubectl(*asked, config=config, check=False).stdout.strip() == b"no"
    assert meter.stop() == 0
    assert "forbidden" not in meter.log()
    assert len(team.claims()) == 1
    meter.start()

    assert turn_off() == ""

    own = ("get", f"{WEBHOOKS},secrets", "-n", "quotaapi", "-o", "name")
    cluster.wait(lambda: NAME.encode() not in cluster.kubectl(*own).stdout)
    assert meter.stop() == 0, meter.log()
    assert team.claims() == []
    assert not cluster.get("meteredcluster", "local")["status"].get("meters")
    cluster.apply(a_pod("two", team.namespaces[0]))


def test_observing_needs_only_list_and_watch(cluster, metering) -> None:
    team = metering.team({"pods": "1"})
    cluster.apply(a_reader(team.name, ["pods", "namespaces"]))
    role = f"--clusterrole={team.name}"
    user = f"--user={team.name}"
    cluster.kubectl("create", "clusterrolebinding", team.name, role, user)
    observer = person(cluster, team.name)
    wait_allowed(cluster, observer, "watch", "pods", "-A")

    metering.start("--observe", f"--quota-kubeconfig={cluster.admin}", kubeconfig=observer)
    metering.enforce(team.meter())
    cluster.apply(*(a_pod(name, team.namespaces[0]) for name in ("one", "two")))

    cluster.wait(lambda: team.used() == {"pods": "2"})
    cluster.kubectl("delete", "pod", "one", "-n", team.namespaces[0])
    cluster.wait(lambda: team.used() == {"pods": "1"})
    assert NAME.encode() not in cluster.kubectl("get", WEBHOOKS).stdout
