"""kube-apiserver accepts the objects of the Helm chart, and warns of no pod that is not `restricted`."""

import pytest
import yaml

from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.server.chart import EVERYTHING, rendered

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]


def test_kube_apiserver_accepts_the_objects_of_the_chart(cluster: RealCluster) -> None:
    cluster.kubectl("create", "namespace", "restricted")
    cluster.kubectl("label", "namespace/restricted", "pod-security.kubernetes.io/warn=restricted")
    ui = {**EVERYTHING["ui"], "oauth2Proxy": {"issuer": "https://issuer", "image": "proxy"}}
    objects = rendered({**EVERYTHING, "ui": ui}, namespace="restricted").values()
    for obj in objects:
        if obj["metadata"].get("namespace") != "restricted":
            # Other tests leave objects of these names, and kubectl would warn about taking them over.
            obj["metadata"]["name"] += "-new"
    built_in = yaml.safe_dump_all(obj for obj in objects if "coreos" not in obj["apiVersion"])

    created = cluster.kubectl(
        "apply",
        "--server-side",
        "--force-conflicts",
        "-f",
        "-",
        "--dry-run=server",
        "--validate=strict",
        stdin=built_in.encode(),
    )

    kinds = {line.split("/")[0] for line in created.stdout.decode().splitlines()}
    assert {"deployment.apps", "flowschema.flowcontrol.apiserver.k8s.io"} <= kinds
    assert created.stderr == b""
