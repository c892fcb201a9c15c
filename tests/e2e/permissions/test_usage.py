"""Who may read which usage and bills, with the shipped roles behind a real kube-apiserver."""

from pathlib import Path

import pytest

from apis.meta.encoding.codec import decode_json
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.people import person, refusal, user_with_role, wait_allowed
from tests.helpers.objects.builders import a_binding, a_claim, a_core, a_quota, a_request, a_shoot

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

NAMESPACES = "/apis/garden.sapcloud.io/v1beta1/namespaces"
SUBRESOURCES = ("usage", "bill", "refusals", "requests")


def read(cluster: RealCluster, who: Path, path: str) -> Object:
    found: Object = decode_json(cluster.kubectl("get", "--raw", f"{NAMESPACES}/{path}", config=who).stdout).value
    return found


def refused(cluster: RealCluster, who: Path, path: str) -> str:
    return refusal(cluster.kubectl("get", "--raw", f"{NAMESPACES}/{path}", config=who, check=False))


def test_an_administrator_reads_all_namespaces_and_a_user_only_the_own(cluster, namespace) -> None:
    blue = f"{namespace}-blue"
    red = f"{namespace}-red"
    cluster.apply(a_quota(name="trial", namespace=namespace, scope="project"))
    for tenant in (blue, red):
        request = a_request(namespace=tenant, metrics={"cpu": "1"})
        request["spec"]["quotaRef"] = {"namespace": namespace, "name": "trial"}
        cluster.apply(
            a_core("Namespace", tenant),
            a_binding(namespace=tenant, quotas=["trial"], quota_namespace=namespace),
            a_shoot(namespace=tenant),
            a_claim(namespace=tenant),
            request,
        )
    operator = user_with_role(cluster, namespace, "quotaapi:operator", f"operator-{namespace}")
    viewer = user_with_role(cluster, namespace, "view", f"viewer-{namespace}")
    admin = user_with_role(cluster, blue, "admin", f"admin-{blue}")
    quota = f"{namespace}/quotas/trial"
    own, others = (f"{name}/usagereports?quota={namespace}/trial" for name in (blue, red))
    since = "from=2000-01-01"

    report = read(cluster, viewer, f"{quota}/usage")["items"][0]
    objects = read(cluster, viewer, f"{quota}/usage?groupBy=object")["items"][0]["rows"]
    requests = read(cluster, viewer, f"{quota}/requests")
    (part,) = read(cluster, admin, own)["items"]

    assert [(row["name"], len(row["bindings"])) for row in report["rows"]] == [(blue, 1), (red, 1)]
    assert (requests["kind"], len(requests["items"]), len(objects)) == ("QuotaRequestList", 2, 4)
    assert objects[1]["object"]["createdBy"]
    assert "Forbidden" in refused(cluster, operator, f"{blue}/shoots")
    assert [row["name"] for row in part["rows"]] == [blue]
    billed = read(cluster, viewer, f"{quota}/bill?{since}")["items"][0]
    (own_bill,) = read(cluster, admin, f"{blue}/bills?quota={namespace}/trial&{since}")["items"]
    assert [row["name"] for row in billed["rows"]] == [blue, red]
    assert [row["name"] for row in own_bill["rows"]] == [blue]
    assert red not in str((part, own_bill))
    for path in (f"{red}/bills", others, *(f"{quota}/{name}" for name in SUBRESOURCES)):
        assert "Forbidden" in refused(cluster, admin, path)
    for plural in ("bills", "usagereports"):
        assert "invalid namespace" in refused(cluster, admin, f"{blue}/{plural}?namespace={red}")
    assert read(cluster, admin, f"{blue}/usagereports?quota={namespace}/quota")["items"][0]["rows"] == []
    cluster.kubectl("delete", "namespace", blue, red, "--wait=false")


def test_the_right_to_bind_a_quota_does_not_reveal_its_users(cluster, namespace) -> None:
    name = f"binder-{namespace}"
    quotas = "quotas.garden.sapcloud.io"
    cluster.kubectl("create", "role", name, "-n", namespace, "--verb=get", f"--resource={quotas}")
    cluster.kubectl("create", "rolebinding", name, "-n", namespace, f"--role={name}", f"--user={name}")
    binder = person(cluster, name)
    wait_allowed(cluster, binder, "get", quotas, "-n", namespace)

    assert read(cluster, binder, f"{namespace}/quotas/quota")["kind"] == "Quota"
    for subresource in SUBRESOURCES:
        assert "Forbidden" in refused(cluster, binder, f"{namespace}/quotas/quota/{subresource}")


def test_the_clusters_openapi_has_the_subresource(cluster) -> None:
    path = f"{NAMESPACES}/{{namespace}}/quotas/{{name}}/usage".encode()

    cluster.wait(lambda: path in cluster.kubectl("get", "--raw", "/openapi/v2").stdout)
