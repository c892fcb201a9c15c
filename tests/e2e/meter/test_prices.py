"""A meter needs the right to read nodes once a price names their labels."""

import pytest

from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.metering import Metering

pytestmark = pytest.mark.e2e

CPU = {"metric": "requests.cpu", "perHour": "5"}


def test_a_meter_that_may_not_read_nodes_says_so(cluster: RealCluster, metering: Metering) -> None:
    team = metering.team({"cost": "10"})

    def grant(resources: str) -> None:
        name = f"{team.name}-{resources[:4]}"
        cluster.kubectl("create", "clusterrole", name, "--verb=list,watch", f"--resource={resources}")
        cluster.kubectl("create", "clusterrolebinding", name, f"--clusterrole={name}", f"--user={team.name}")

    grant("pods,namespaces")
    observer = cluster.kubeconfig(team.name, cluster.users.client(team.name))
    metering.start("--observe", f"--quota-kubeconfig={cluster.admin}", kubeconfig=observer)
    metering.enforce(team.meter(prices=[CPU]))
    [condition] = metering.conditions("pods")
    assert "may not list and watch nodes" in condition["message"]

    cluster.apply(team.meter(prices=[CPU | {"nodeLabels": {"pool": "spot"}}, CPU]))
    cluster.wait(
        lambda: any("give the meter permission" in condition["message"] for condition in metering.conditions("pods"))
    )
    [condition] = metering.conditions("pods")
    assert (condition["status"], condition["reason"]) == ("False", "NotWatching")
    assert "cannot read /api/v1/nodes" in condition["message"]

    grant("nodes")
    metering.wait_ready("pods")
