"""Checks against the namespaces and secrets of the cluster."""

from functools import partial
from typing import Any

import pytest
import requests

from tests.helpers.clients.api import path_of
from tests.helpers.facts import mentions
from tests.helpers.network.pki import Pair
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.server.aggregated import Authorities, BehindCluster
from tests.helpers.waiting import until

pytestmark = pytest.mark.integration


@pytest.fixture
def user(authorities: Authorities) -> Pair:
    return authorities.users.client("alice", "dev")


async def create(server: BehindCluster, user: Pair, obj: Any) -> tuple[int, Any]:
    plural = {"Quota": "quotas", "CrossSecretBinding": "crosssecretbindings"}[obj["kind"]]
    path = f"namespaces/{obj['metadata']['namespace']}/{plural}"
    return await server.ask(path, pair=user, method="POST", body=obj)


async def test_an_object_can_be_created_in_an_existing_namespace(server, user, namespace) -> None:
    status, _ = await create(server, user, a_quota(namespace=namespace))

    assert status == 201


async def test_a_namespace_that_does_not_exist_is_not_found(server, cluster, user) -> None:
    status, body = await create(server, user, a_quota(namespace="nowhere"))

    assert (status, body["message"]) == (404, 'namespaces "nowhere" not found')


async def test_a_namespace_that_the_watch_has_not_delivered_is_looked_up(server, cluster, user) -> None:
    cluster.namespaces["unseen"] = {"kind": "Namespace", "metadata": {"name": "unseen"}}

    status, _ = await create(server, user, a_quota(namespace="unseen"))

    assert status == 201


async def test_no_object_can_be_created_in_a_terminating_namespace(server, cluster, user, namespace) -> None:
    await create(server, user, a_quota(namespace=namespace))
    cluster.add_namespace(namespace, terminating=True)
    answers = []

    async def refused() -> bool:
        answers.append(await create(server, user, a_quota(name="late", namespace=namespace)))
        return bool(answers[-1][0] == 403)

    while not await refused():
        await server.ask(f"namespaces/{namespace}/quotas/late", pair=user, method="DELETE")
    deleted, _ = await server.ask(f"namespaces/{namespace}/quotas/quota", pair=user, method="DELETE")

    body = answers[-1][1]
    assert body["message"] == (
        'quotas.garden.sapcloud.io "late" is forbidden: unable to create new content in '
        f"namespace {namespace} because it is being terminated"
    )
    assert body["details"]["causes"] == [
        {
            "reason": "NamespaceTerminating",
            "message": f"namespace {namespace} is being terminated",
            "field": "metadata.namespace",
        }
    ]
    assert deleted == 200


async def test_without_the_cluster_an_unknown_namespace_is_a_503(server, cluster, user) -> None:
    await server.ask("namespaces/elsewhere/quotas", pair=user)
    cluster.may = lambda _spec: True
    await create(server, user, a_quota(namespace="elsewhere"))
    cluster.go()
    try:
        status, _ = await create(server, user, a_quota(namespace="elsewhere"))
    finally:
        cluster.come()
    await server.wait_readiness(200)

    assert status == 503


async def test_a_binding_needs_the_right_to_read_its_secret_and_its_quotas(server, cluster, user, namespace) -> None:
    cluster.secrets.add((namespace, "account"))
    await create(server, user, a_quota(namespace=namespace))
    binding = a_binding(namespace=namespace, quotas=["quota"], quota_namespace=namespace)
    for resource, noun in (("secrets", "secret"), ("quotas", "quota")):
        # The decision is cached by name, so each case uses its own.
        cluster.may = lambda spec, resource=resource: (
            not (spec["resourceAttributes"]["verb"] == "get" and spec["resourceAttributes"]["resource"] == resource)
        )
        other = authenticated_as(server, f"reader-of-no-{resource}")

        status, body = await create(server, other, binding)

        assert status == 403
        assert mentions(body["message"], noun, "read")


def authenticated_as(server: BehindCluster, name: str) -> Pair:
    return server.authorities.users.client(name)


async def test_a_binding_to_a_secret_that_does_not_exist_is_invalid(server, cluster, user, namespace) -> None:
    await create(server, user, a_quota(namespace=namespace))

    binding = a_binding(namespace=namespace, quotas=["quota"], quota_namespace=namespace)
    status, body = await create(server, user, binding)
    cluster.secrets.add((namespace, "account"))
    again, _ = await create(server, user, binding)

    assert (status, body["details"]["causes"][0]["field"]) == (422, "secretRef.name")
    assert again == 201


async def test_a_namespace_that_was_deleted_is_not_found(server, cluster, user, namespace) -> None:
    await create(server, user, a_quota(namespace=namespace))
    cluster.remove_namespace(namespace)

    async def answer() -> int:
        return int((await create(server, user, a_quota(name="late", namespace=namespace)))[0])

    while (status := await answer()) == 409 or status == 201:
        pass

    assert status == 404


async def test_a_terminating_shoot_loses_its_finalizer_after_its_namespace_is_gone(
    server, cluster, authorities, namespace
) -> None:
    ask = partial(server.ask, pair=authorities.users.client("root", "system:masters"))
    cluster.secrets.add((namespace, "account"))
    quota = a_quota(name=namespace, namespace="garden", metrics={"cpu": "100"})
    binding = a_binding(kind="PrivateSecretBinding", namespace=namespace, quotas=[namespace], quota_namespace="garden")
    shoot = a_shoot(namespace=namespace, profile=namespace)
    shoot["spec"]["cloud"]["secretBindingRef"]["kind"] = binding["kind"]
    shoot["metadata"]["finalizers"] = ["gardener"]
    for obj in (a_profile(name=namespace), quota, binding, shoot):
        status, body = await ask(path_of(obj), method="POST", body=obj)
        assert status == 201, body
    path = f"{path_of(shoot)}/shoot"
    await ask(path, method="DELETE")
    cluster.remove_namespace(namespace)

    async def is_namespace_gone() -> bool:
        other = a_quota(namespace=namespace)
        return bool((await ask(f"{path_of(other)}?dryRun=All", method="POST", body=other))[0] == 404)

    await until(is_namespace_gone)
    _, terminating = await ask(path)
    terminating["status"] = {"lastOperation": {"progress": 100}}
    status, terminating = await ask(f"{path}/status", method="PUT", body=terminating)
    assert status == 200, terminating
    terminating["metadata"]["finalizers"] = []

    assert (await ask(path, method="PUT", body=terminating))[0] == 200

    assert (await ask(path))[0] == 404
    assert (await ask(f"{path_of(quota)}/{namespace}"))[1]["status"]["used"]["cpu"] == "0"


async def test_the_leader_reports_objects_of_a_namespace_until_it_exists_again(
    authorities, cluster, cluster_kubeconfig, etcd_url, user, namespace, tmp_path
) -> None:
    with BehindCluster(
        tmp_path / "data",
        authorities=authorities,
        kubeconfig=cluster_kubeconfig,
        etcd_servers=etcd_url,
        arguments=("--etcd-prefix", "/orphans", "--resync-interval", "200ms"),
    ) as leader:
        for name, where in (("one", namespace), ("two", namespace), ("kept", "garden")):
            assert (await create(leader, user, a_quota(name=name, namespace=where)))[0] == 201

        def counts(number: int) -> bool:
            page = requests.get(
                f"{leader.url}/metrics",
                cert=(str(user.cert), str(user.key)),
                verify=str(authorities.serving.path),
                timeout=10,
            )
            return f"\nquotaapi_orphaned_objects {number}" in page.text

        cluster.remove_namespace(namespace)
        await until(lambda: counts(2), in_thread=True)
        assert leader.logged(namespace, "2 objects")

        cluster.add_namespace(namespace)
        await until(lambda: counts(0), in_thread=True)
