"""A meter whose server stands alone, outside the cluster."""

from pathlib import Path

import pytest

from apis.meta.encoding.codec import encode
from tests.helpers.clients.api import have
from tests.helpers.kubernetes.cluster import Object
from tests.helpers.kubernetes.people import refusal
from tests.helpers.objects.builders import a_core, a_meter, a_metered_cluster, a_quota
from tests.helpers.server.process import ServerProcess

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

CREATE = ("create", "-f", "-")
READY = ("wait", "--for=condition=Ready", "meter/podtemplates", "--timeout=120s")
ONE = {"count/podtemplates": "1"}


def a_template(name: str, namespace: str) -> Object:
    spec = {"containers": [{"name": "main", "image": "none"}]}
    return a_core("PodTemplate", name, namespace, template={"spec": spec})


def test_a_stand_alone_server_limits_the_objects_of_a_cluster(cluster, namespace, metering, tmp_path: Path) -> None:
    here = {"kubernetes.io/metadata.name": namespace}
    quota = a_quota(scope="shared", metrics=ONE, selects=here)
    meter = a_meter("podtemplates", namespaceSelector={"matchLabels": here})
    with ServerProcess(tmp_path / "data") as server:
        config = server.data_dir / "admin.kubeconfig"
        have(server.request, quota, meter, a_metered_cluster("local"))
        metering.start(f"--quota-kubeconfig={config}", "--reservation-timeout=1s")
        cluster.kubectl(*READY, config=config)

        cluster.apply(a_template("first", namespace))
        second = cluster.kubectl(*CREATE, stdin=encode(a_template("second", namespace)), check=False)
        cluster.kubectl("delete", "podtemplate/first", "-n", namespace)

        assert "exceeded quota: quota" in refusal(second)
        cluster.wait(lambda: not server.request("GET", "quotaclaims").json()["items"])
