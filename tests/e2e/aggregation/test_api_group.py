"""The API group in a real cluster, used by clients and controllers."""

import os
import subprocess
from itertools import count

import pytest
import requests

from apis.meta.encoding.codec import decode_json, encode_yaml
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.environment import quotaapi
from tests.helpers.kubernetes.people import refusal, wait_allowed
from tests.helpers.objects.builders import a_core, a_quota, a_shoot
from tests.helpers.server.process import GROUP_PATH

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

WATCH_SECONDS = float(os.environ.get("E2E_WATCH_SECONDS", "300"))


def test_registering_again_changes_nothing(cluster) -> None:
    service = "v1beta1.garden.sapcloud.io"
    before = cluster.get("apiservice", service)["spec"]
    arguments = ["--external-name", "localhost", "--port", str(before["service"]["port"])]

    quotaapi(cluster, "register", *arguments)

    assert cluster.get("apiservice", service)["spec"] == before


def test_registering_turns_the_check_of_the_certificate_back_on(cluster) -> None:
    service = "v1beta1.garden.sapcloud.io"
    before = cluster.get("apiservice", service)["spec"]
    arguments = ["--external-name", "localhost", "--port", str(before["service"]["port"])]
    insecure = '{"spec": {"caBundle": null, "insecureSkipTLSVerify": true}}'
    cluster.kubectl("patch", "apiservice", service, "--type=merge", "-p", insecure)

    quotaapi(cluster, "register", *arguments)
    again = quotaapi(cluster, "register", *arguments)

    assert cluster.get("apiservice", service)["spec"] == before
    assert f"APIService {service} unchanged" in again


def test_the_group_is_discovered_and_explained(cluster) -> None:
    names = cluster.kubectl("api-resources", "--api-group=garden.sapcloud.io", "-o", "name")
    explained = cluster.kubectl("explain", "quotas.spec.metrics").stdout.decode()

    assert b"shoots.garden.sapcloud.io" in names.stdout
    assert "GROUP:      garden.sapcloud.io" in explained


def test_the_clusters_openapi_has_our_kinds_and_its_own(cluster) -> None:
    def merged() -> bool:
        text = cluster.kubectl("get", "--raw", "/openapi/v2").stdout
        return b"/apis/garden.sapcloud.io/v1beta1/" in text and b"/apis/apps/v1/" in text

    cluster.wait(merged)


async def test_an_outdated_hash_gets_the_current_openapi_document_which_may_not_be_cached(cluster) -> None:
    """After an upgrade, kube-apiserver's index has the previous version's hash for up to a minute."""
    path = "/openapi/v3/apis/garden.sapcloud.io/v1beta1"
    current = cluster.kubectl("get", "--raw", path).stdout

    async with cluster.session() as session, session.get(f"{path}?hash=0", allow_redirects=False) as response:
        assert response.status == 200
        assert await response.read() == current
        assert set(response.headers.getall("Cache-Control")) == {"no-cache, private"}
        assert "Expires" not in response.headers


def test_a_quota_is_charged_and_refuses_shoots_that_exceed_it(cluster, namespace) -> None:
    cluster.apply(a_shoot(namespace=namespace))
    too_large = a_shoot(name="large", namespace=namespace)
    too_large["spec"]["cloud"]["aws"]["workers"][0]["autoScalerMax"] = 100

    refused = cluster.kubectl("create", "-f", "-", stdin=encode_yaml(too_large), check=False)

    used = cluster.get("quotas.garden.sapcloud.io", "quota", "-n", namespace)["status"]["used"]
    assert used == {"cpu": "2"}
    assert "exceeded quota: quota" in refusal(refused)


def test_server_side_apply_owns_its_fields(cluster, namespace) -> None:
    quota = a_quota(name="applied", namespace=namespace)
    arguments = ("apply", "--server-side", "--field-manager=one", "-f", "-")
    cluster.kubectl(*arguments, stdin=encode_yaml(quota))
    quota["spec"]["metrics"]["cpu"] = "30"
    other = cluster.kubectl(
        "apply", "--server-side", "--field-manager=two", "-f", "-", stdin=encode_yaml(quota), check=False
    )
    cluster.kubectl(*arguments, stdin=encode_yaml(quota))

    found = cluster.get("quotas.garden.sapcloud.io", "applied", "-n", namespace)
    assert "conflict" in refusal(other)
    assert found["spec"]["metrics"] == {"cpu": "30"}


def test_an_owned_shoot_is_garbage_collected(cluster, namespace) -> None:
    cluster.apply(a_core("ConfigMap", "owner", namespace))
    uid = cluster.get("configmap", "owner", "-n", namespace)["metadata"]["uid"]
    shoot = a_shoot(namespace=namespace)
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": uid}
    shoot["metadata"]["ownerReferences"] = [owner]
    cluster.apply(shoot)

    cluster.kubectl("delete", "configmap", "owner", "-n", namespace)

    cluster.wait(lambda: not cluster.get("shoots", "-n", namespace)["items"])
    quota = cluster.get("quotas.garden.sapcloud.io", "quota", "-n", namespace)
    assert quota["status"]["used"] == {"cpu": "0"}


def test_a_foreground_deletion_completes(cluster, namespace) -> None:
    cluster.apply(a_shoot(namespace=namespace))

    cluster.kubectl("delete", "shoot", "shoot", "-n", namespace, "--cascade=foreground")

    assert cluster.get("shoots", "-n", namespace)["items"] == []


def test_deleting_a_namespace_deletes_its_objects(cluster, namespace) -> None:
    cluster.apply(a_shoot(namespace=namespace))

    cluster.kubectl("delete", "namespace", namespace, "--wait=false")

    cluster.wait(lambda: cluster.kubectl("get", "ns", namespace, check=False).returncode != 0)
    late = cluster.kubectl(
        "create", "-f", "-", stdin=encode_yaml(a_quota(name="late", namespace=namespace)), check=False
    )
    assert f'namespaces "{namespace}" not found' in refusal(late)


def test_no_object_can_be_created_in_a_terminating_namespace(cluster: RealCluster, namespace: str) -> None:
    held = a_core("ConfigMap", "held", namespace)
    held["metadata"]["finalizers"] = ["example.org/held"]
    cluster.apply(held)
    cluster.kubectl("delete", "namespace", namespace, "--wait=false")
    # The first objects may be created and deleted before the server's watch has seen that the namespace is terminating.
    name = count()

    def answer() -> subprocess.CompletedProcess[bytes]:
        late = a_quota(name=f"late-{next(name)}", namespace=namespace)
        return cluster.kubectl("create", "-f", "-", stdin=encode_yaml(late), check=False)

    while (done := answer()).returncode == 0:
        pass
    release = '{"metadata":{"finalizers":null}}'
    cluster.kubectl("patch", "configmap", "held", "-n", namespace, "--type=merge", "-p", release)

    assert "because it is being terminated" in refusal(done)


def test_impersonation_through_kube_apiserver_uses_the_rights_of_the_impersonated_user(cluster, namespace) -> None:
    allowed = cluster.kubectl("get", "shoots", "-n", namespace)
    as_nobody = cluster.kubectl("get", "shoots", "-n", namespace, "--as=nobody", check=False)

    assert allowed.returncode == 0
    assert 'User "nobody" cannot list resource "shoots"' in refusal(as_nobody)


def test_an_object_count_quota_of_the_cluster_counts_shoots(cluster, namespace) -> None:
    hard = {"count/shoots.garden.sapcloud.io": "5"}
    cluster.apply(a_core("ResourceQuota", "objects", namespace, spec={"hard": hard}))
    cluster.apply(a_shoot(namespace=namespace))

    def counted() -> bool:
        found = cluster.get("resourcequota", "objects", "-n", namespace)
        used: Object = found.get("status", {}).get("used", {})
        return used.get("count/shoots.garden.sapcloud.io") == "1"

    cluster.wait(counted)


def test_an_anonymous_user_gets_what_a_role_allows_through_kube_apiserver(cluster, namespace) -> None:
    cluster.kubectl("create", "rolebinding", "anyone", "-n", namespace, "--clusterrole=view", "--user=system:anonymous")
    url = f"{cluster.url}{GROUP_PATH}/namespaces/{namespace}/quotas/quota"

    cluster.wait(lambda: requests.get(url, verify=str(cluster.kube.path), timeout=60).status_code == 200)


def test_a_service_account_can_use_its_token_directly_at_quotaapi(cluster, server, namespace) -> None:
    cluster.kubectl("create", "serviceaccount", "bot", "-n", namespace)
    cluster.kubectl(
        "create", "rolebinding", "bot", "-n", namespace, "--clusterrole=view", f"--serviceaccount={namespace}:bot"
    )
    token = cluster.kubectl("create", "token", "bot", "-n", namespace).stdout.decode().strip()
    who = cluster.kubeconfig(f"bot-{namespace}", token=token)
    wait_allowed(cluster, who, "list", "shoots.garden.sapcloud.io", "-n", namespace)
    path = f"/apis/garden.sapcloud.io/v1beta1/namespaces/{namespace}/shoots"

    done = subprocess.run(
        ["curl", "-sk", "--noproxy", "*", "-H", f"Authorization: Bearer {token}", server.url + path],
        capture_output=True,
        timeout=30,
        check=True,
    )

    assert decode_json(done.stdout).value["kind"] == "ShootList"


@pytest.mark.exhaustive
@pytest.mark.timeout(int(WATCH_SECONDS) + 120)
def test_a_watch_through_kube_apiserver_delivers_events(cluster, namespace) -> None:
    command = ["kubectl", "--kubeconfig", str(cluster.admin), "get", "quotas.garden.sapcloud.io",
               "-n", namespace, "-w", "-o", "name"]  # fmt: skip
    watching = subprocess.Popen(command, stdout=subprocess.PIPE)
    made = []
    try:
        assert watching.stdout is not None
        first = watching.stdout.readline()
        rounds = max(int(WATCH_SECONDS // 15), 1)
        for number in range(rounds):
            made.append(f"watched-{number}")
            cluster.apply(a_quota(name=made[-1], namespace=namespace))
            assert watching.stdout.readline().decode().strip().endswith(f"/{made[-1]}")
            with pytest.raises(subprocess.TimeoutExpired):
                watching.wait(WATCH_SECONDS / rounds)
    finally:
        watching.kill()
        watching.wait()
        if watching.stdout is not None:
            watching.stdout.close()

    assert first.decode().strip().endswith("/quota")
    assert len(made) == rounds
