"""The guide to the REST API, through kube-apiserver and the APIService."""

import subprocess
from pathlib import Path

import pytest

from tests.helpers.clients.rest_guide import PAGE, follow_guide, needs_curl_and_jq
from tests.helpers.documented import example
from tests.helpers.kubernetes.cluster import RealCluster

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]


@needs_curl_and_jq
def test_the_api_service_answers_as_the_guide_shows(cluster: RealCluster, tmp_path: Path) -> None:
    command = ["kubectl", "proxy", "--port=0", f"--kubeconfig={cluster.admin}"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as proxy:
        try:
            assert proxy.stdout is not None
            address = proxy.stdout.readline().split()[-1]
            connect = example(PAGE, "api-service").replace("127.0.0.1:8001", address)
            follow_guide(f"export KUBECONFIG={cluster.admin}\n{connect}", tmp_path)
        finally:
            proxy.terminate()
            cluster.kubectl("delete", "namespace/garden-yellow", "cloudprofile/sky", "--wait=false", check=False)
