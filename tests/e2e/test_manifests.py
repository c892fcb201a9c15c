"""kube-apiserver accepts every object of hack/deploy. The Helm chart renders the same ones (tests/repository/test_chart.py)."""

import pytest

from tests.e2e.cluster import RealCluster
from tests.harness.server import ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]


def test_kube_apiserver_accepts_the_objects_of_the_kustomization(cluster: RealCluster) -> None:
    deploy = str(ROOT / "hack" / "deploy")

    created = cluster.kubectl("apply", "-k", deploy, "--dry-run=server", "--validate=strict")

    kinds = {line.split("/")[0] for line in created.stdout.decode().splitlines()}
    assert {"deployment.apps", "flowschema.flowcontrol.apiserver.k8s.io"} <= kinds
    assert created.stderr == b""
