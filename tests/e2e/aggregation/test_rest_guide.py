"""The guide to the REST API, through kube-apiserver and the APIService."""

import subprocess
from pathlib import Path

import pytest

from apis.meta.encoding.codec import encode
from tests.helpers.clients.rest_guide import PAGE, follow_guide, needs_curl_and_jq
from tests.helpers.documented import example
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.objects.builders import a_shoot
from tests.helpers.server.process import GROUP_PATH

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


@needs_curl_and_jq
@pytest.mark.parametrize(("machines", "code"), [(100, b"403"), (1, b"201")])
def test_curl_gets_the_status_code_if_it_expects_to_be_told_to_continue(
    cluster: RealCluster, namespace: str, tmp_path: Path, machines: int, code: bytes
) -> None:
    shoot = a_shoot(namespace=namespace)
    shoot["spec"]["cloud"]["aws"]["workers"][0]["autoScalerMax"] = machines
    admin = cluster.users.client("curl", "system:masters")
    command = [
        *("curl", "-sSf", "--http1.1", "-H", "Expect: 100-continue", "-H", "Content-Type: application/json"),
        *("--cacert", str(cluster.kube.path), "--cert", str(admin.cert), "--key", str(admin.key)),
        *("--data-binary", "@-", "-o", str(tmp_path / "body"), "-w", "%{http_code}"),
        f"{cluster.url}{GROUP_PATH}/namespaces/{namespace}/shoots",
    ]

    done = subprocess.run(command, input=encode(shoot), capture_output=True, check=False)

    assert done.stdout == code, done.stderr
