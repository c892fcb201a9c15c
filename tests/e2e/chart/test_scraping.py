"""The chart lets Prometheus read /metrics, with a token that gives no other right."""

from base64 import b64decode
from pathlib import Path

import pytest
import requests

from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.server.chart import rendered

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]


def secret(cluster: RealCluster, name: str) -> dict[str, bytes]:
    data = cluster.get("secret", name, "-n", "quotaapi").get("data", {})
    return {key: b64decode(value) for key, value in data.items()}


def test_prometheus_may_read_the_metrics_and_nothing_else(cluster: RealCluster, server, tmp_path: Path) -> None:
    objects = rendered({"monitoring": {"enabled": True}}, only="monitoring.yaml")
    cluster.apply(*(obj for (_, name), obj in objects.items() if name.endswith("metrics")))
    scraping = objects["ServiceMonitor", "quotaapi"]["spec"]["endpoints"][0]
    ca = scraping["tlsConfig"]["ca"]["secret"]
    credentials = scraping["authorization"]["credentials"]
    authority = tmp_path / "ca.crt"
    authority.write_bytes(secret(cluster, ca["name"])[ca["key"]])
    cluster.wait(lambda: credentials["key"] in secret(cluster, credentials["name"]))
    token = secret(cluster, credentials["name"])[credentials["key"]].decode()

    def status(path: str) -> int:
        with requests.Session() as session:
            session.trust_env = False
            return session.get(
                f"https://localhost:{server.port}{path}",
                headers={"Authorization": f"Bearer {token}"},
                verify=str(authority),
                timeout=20,
            ).status_code

    # kube-apiserver learns of a new role within moments, and its denials are cached for ten seconds.
    cluster.wait(lambda: status("/metrics") == 200)
    assert status("/apis/garden.sapcloud.io/v1beta1/quotas") == 403
