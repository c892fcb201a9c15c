"""The guide's claims about namespaces that are deleted while the server is down."""

import pytest

from apis.group import GROUP
from tests.helpers.kubernetes.cluster import is_namespace_gone
from tests.helpers.kubernetes.environment import Served, wait_until_discovered
from tests.helpers.objects.builders import a_core, a_quota
from tests.helpers.server.process import GROUP_PATH

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]


@pytest.mark.exhaustive
def test_no_namespace_finishes_deleting_until_the_server_is_back(cluster, server: Served) -> None:
    cluster.apply(a_core("Namespace", "unrelated"))

    server.stop()
    try:
        cluster.kubectl("wait", f"apiservice/v1beta1.{GROUP}", "--for=condition=Available=False", "--timeout=100s")
        cluster.kubectl("delete", "namespace", "unrelated", "--wait=false")
        stuck = "--for=condition=NamespaceDeletionDiscoveryFailure"
        cluster.kubectl("wait", "namespace/unrelated", stuck, "--timeout=100s")
    finally:
        server.start()
        wait_until_discovered(cluster)

    cluster.wait(lambda: is_namespace_gone(cluster, "unrelated"))


def test_orphaned_objects_go_if_their_namespace_is_created_and_deleted_again(cluster) -> None:
    quota = a_quota(namespace="orphaned")
    quota["metadata"]["finalizers"] = ["example.com/hold"]
    cluster.apply(a_core("Namespace", "orphaned"), quota)
    cluster.kubectl("delete", "namespace", "orphaned", "--wait=false")
    # Without its finalizer, the namespace goes and leaves the object behind, as a restore does.
    finalize = ("replace", "--raw", "/api/v1/namespaces/orphaned/finalize", "-f", "-")
    cluster.kubectl(*finalize, stdin=b'{"metadata": {"name": "orphaned"}}')
    cluster.wait(lambda: is_namespace_gone(cluster, "orphaned"))
    quotas = ("quotas.garden.sapcloud.io", "-n", "orphaned")
    assert len(cluster.get(*quotas)["items"]) == 1

    cluster.kubectl("create", "namespace", "orphaned")
    cluster.kubectl("patch", *quotas, "quota", "--type=merge", '-p={"metadata":{"finalizers":[]}}')
    cluster.kubectl("delete", "namespace", "orphaned", "--timeout=100s")

    assert cluster.get(*quotas)["items"] == []


def test_an_empty_name_deletes_nothing_but_the_namespace_controller_does(cluster) -> None:
    cluster.apply(a_core("Namespace", "emptied"), a_quota(namespace="emptied"))
    quotas = ("quotas.garden.sapcloud.io", "-n", "emptied")

    refused = cluster.kubectl("delete", "--raw", f"{GROUP_PATH}/namespaces/emptied/quotas/", check=False)

    assert b"BadRequest" in refused.stderr
    assert len(cluster.get(*quotas)["items"]) == 1
    cluster.kubectl("delete", "namespace", "emptied", "--timeout=100s")
    assert cluster.get(*quotas)["items"] == []
