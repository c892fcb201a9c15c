"""Who is exempt from the tenant limits, and that ordinary clients don't notice them."""

import asyncio
from collections import Counter
from pathlib import Path

import pytest

from apis.group import GROUP
from tests.helpers.clients.api import Api
from tests.helpers.kubernetes.cluster import Object, RealCluster, is_namespace_gone
from tests.helpers.kubernetes.people import DEFINITIONS, allow_everywhere, user_with_role, wait_allowed
from tests.helpers.kubernetes.workplace import FLUX_APPLY, Workplace, require, write_kustomization
from tests.helpers.objects.builders import a_claim, a_core

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

OBJECTS = 200


@pytest.fixture
def tenant(cluster: RealCluster, namespace: str, tmp_path: Path) -> Workplace:
    """A user who is named after a namespace, and has the roles `admin` and `quotaapi:claimant` there."""
    role = ("--clusterrole=quotaapi:claimant", f"--user={namespace}")
    cluster.kubectl("create", "rolebinding", "claimant", "-n", namespace, *role)
    return Workplace(tmp_path, user_with_role(cluster, namespace, "admin", namespace), namespace)


def claims(namespace: str, count: int = OBJECTS, cpu: str = "1m") -> list[Object]:
    return [a_claim(f"claim-{number}", {"cpu": cpu}, namespace=namespace) for number in range(count)]


async def is_exempt(api: Api, user: str) -> bool:
    """Returns whether `user` may send a body that is too large for a tenant. The user must be able to delete claims."""
    headers = {"Impersonate-User": user}
    options = {"padding": "x" * 300_000}
    answer = await api.request("DELETE", "namespaces/default/quotaclaims/absent", options, headers=headers)
    assert answer.status in (404, 413), answer
    return answer.status == 404


@pytest.mark.parametrize(
    ("binding", "roles", "exempt"),
    [
        ("clusterrolebinding", ["meter"], True),
        ("clusterrolebinding", ["operator"], True),
        ("clusterrolebinding", ["exempt", "claimant"], True),
        ("clusterrolebinding", ["claimant"], False),
        ("rolebinding", ["exempt", "operator", "meter"], False),
    ],
)
async def test_only_a_cluster_wide_permission_exempts(cluster, api, binding, roles, exempt) -> None:
    user = "-".join((binding, *roles))
    for role in roles:
        cluster.kubectl("create", binding, f"{user}-{role}", f"--clusterrole=quotaapi:{role}", f"--user={user}")
    wait_allowed(cluster, cluster.admin, "delete", f"quotaclaims.{GROUP}", f"--as={user}")

    assert await is_exempt(api, user) == exempt


@pytest.mark.parametrize("name", ["generic-garbage-collector", "namespace-controller"])
async def test_the_clusters_controllers_are_exempt(api, name) -> None:
    assert await is_exempt(api, f"system:serviceaccount:kube-system:{name}")


@pytest.mark.parametrize(
    ("apply", "delete"),
    [
        ("helm upgrade --install many chart", "helm uninstall many"),
        pytest.param("kubectl apply -k set", "kubectl delete --wait=false -k set", marks=pytest.mark.exhaustive),
        pytest.param(f"{FLUX_APPLY} set", "kubectl delete --wait=false -k set", marks=pytest.mark.exhaustive),
    ],
    ids=["helm", "kubectl", "flux"],
)
async def test_a_deployment_tool_creates_updates_and_deletes_200_objects(cluster, api, tenant, apply, delete) -> None:
    require(apply.split()[0])
    namespace = tenant.namespace
    tenant.write("chart/Chart.yaml", {"apiVersion": "v2", "name": "many", "version": "1.0.0"})
    if apply.startswith(FLUX_APPLY):
        allow_everywhere(cluster, namespace, "get", DEFINITIONS)
        tenant.run(f"kubectl create deploy source-controller -n {namespace} --image=none --replicas=0")

    for cpu, used in (("10m", "2"), ("20m", "4")):
        tenant.write("chart/templates/claims.yaml", *claims(namespace, cpu=cpu))
        write_kustomization(tenant, "set", *claims(namespace, cpu=cpu))
        tenant.run(f"{apply} -n {namespace}")
        assert await api.used(namespace, "quota") == {"cpu": used}
    tenant.run(f"{delete} -n {namespace}")

    assert await api.items("QuotaClaim", namespace) == []


@pytest.mark.exhaustive
async def test_a_claimant_with_twenty_workers_never_has_to_retry(cluster, tenant) -> None:
    async with cluster.session(user=tenant.namespace, connections=20) as session:
        api = Api(session)

        async def claim_renew_and_release(claim: Object) -> tuple[int, int, int]:
            renewal = {"spec": {"expirationTime": "2100-01-01T00:00:00Z"}}
            created = await api.create(claim)
            renewed = await api.patch("QuotaClaim", tenant.namespace, claim["metadata"]["name"], renewal)
            return created.status, renewed.status, (await api.delete_object(claim)).status

        outcomes = await asyncio.gather(*map(claim_renew_and_release, claims(tenant.namespace, 500)))

    assert Counter(outcomes) == {(201, 200, 200): 500}


@pytest.mark.exhaustive
async def test_the_garbage_collector_deletes_200_claims(cluster, api, namespace) -> None:
    cluster.apply(a_core("ConfigMap", "owner", namespace))
    uid = cluster.get("configmap", "owner", "-n", namespace)["metadata"]["uid"]
    for claim in claims(namespace):
        claim["metadata"]["ownerReferences"] = [{"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": uid}]
        await api.have(claim)

    cluster.kubectl("delete", "configmap", "owner", "-n", namespace)

    cluster.wait(lambda: not cluster.get("quotaclaims", "-n", namespace)["items"])


@pytest.mark.exhaustive
async def test_a_namespace_with_1000_claims_is_deleted(cluster, api, namespace) -> None:
    await asyncio.gather(*map(api.have, claims(namespace, 1000)))

    cluster.kubectl("delete", "namespace", namespace, "--wait=false")

    cluster.wait(lambda: is_namespace_gone(cluster, namespace))
    assert await api.items("QuotaClaim", namespace) == []
