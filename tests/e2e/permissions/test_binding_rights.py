"""A project member who may write bindings, as Gardener's members may, tries to lift the sponsor's quota."""

from collections.abc import AsyncIterator
from uuid import uuid4

import pytest

from apis.garden.v1beta1.gardener.secretbindings import ALLOW_MISSING, BINDING_PLURALS
from apis.group import GROUP
from tests.helpers.clients.api import Answer, Api, path_of
from tests.helpers.facts import mentions
from tests.helpers.kubernetes.cluster import Object, RealCluster
from tests.helpers.kubernetes.people import user_with_role
from tests.helpers.objects.builders import a_binding, a_core, a_quota, a_shoot
from tests.helpers.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

PRIVATE = "PrivateSecretBinding"


@pytest.fixture
def project(cluster: RealCluster) -> str:
    name = f"project-{uuid4().hex[:8]}"
    cluster.apply(a_core("Namespace", name), a_core("Secret", "account", name))
    return name


@pytest.fixture
async def member(cluster: RealCluster, project: str, namespace: str) -> AsyncIterator[Api]:
    """An admin of the project who may also write all of its bindings, and read the sponsor's quotas."""
    kinds = ",".join(f"{plural}.{GROUP}" for plural in BINDING_PLURALS.values())
    named = ("bindings", "-n", project)
    cluster.kubectl("create", "role", *named, "--verb=*", f"--resource={kinds}")
    cluster.kubectl("create", "rolebinding", *named, "--role=bindings", "--user=member")
    user_with_role(cluster, namespace, "view", "member")
    user_with_role(cluster, project, "admin", "member")
    async with cluster.session() as session:
        session.headers["Impersonate-User"] = "member"
        yield Api(session)


async def attempts_to_lift(member: Api, binding: Object) -> dict[str, Answer]:
    """Tries to get rid of a stored binding's quota in every way. All are dry runs, so that each has its chance."""
    collection = path_of(binding)
    name = binding["metadata"]["name"]
    path = f"{collection}/{name}"
    dry_run = {"dryRun": "All"}

    async def patch(form: str, body: object, **query: str) -> Answer:
        headers = {"Content-Type": f"application/{form}"}
        return await member.request("PATCH", path, body, headers=headers, params=dry_run | query)

    applied = binding | {"metadata": {"name": name}, "quotas": []}
    larger = binding["quotas"][0] | {"name": "larger"}
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": str(uuid4())}
    return {
        "update": await member.update(binding | {"quotas": []}, dry_run=True),
        "merge patch": await patch("merge-patch+json", {"quotas": []}),
        "strategic patch": await patch("strategic-merge-patch+json", {"quotas": None}),
        "JSON patch": await patch("json-patch+json", [{"op": "remove", "path": "/quotas/0"}]),
        "apply": await patch("apply-patch+yaml", applied, fieldManager="member", force="true"),
        "other quota": await patch("merge-patch+json", {"quotas": [larger]}),
        "owner": await patch("merge-patch+json", {"metadata": {"ownerReferences": [owner]}}),
        "delete": await member.request("DELETE", path, params=dry_run),
        "delete all": await member.request("DELETE", collection, params=dry_run),
    }


async def test_a_member_cannot_lift_a_quota_and_the_project_can_still_be_deleted(
    api: Api, member: Api, project: str, namespace: str
) -> None:
    await api.have(a_quota(name="larger", namespace=namespace, metrics={"cpu": "1000"}))
    own = a_binding(name="own", namespace=project, kind=PRIVATE, secret="own")
    own["metadata"]["annotations"] = {ALLOW_MISSING: "true"}
    await member.have(own)

    for kind in BINDING_PLURALS:
        new = a_binding(namespace=project, kind=kind, quotas=["quota"], quota_namespace=namespace)
        answers = await attempts_to_lift(member, (await api.create(new)).body)
        assert [route for route, answer in answers.items() if answer.status != 403] == [], kind
        for answer in answers.values():
            assert mentions(answer.message, "update", f"{namespace}/quota")

        second = new | {"metadata": {"name": "second", "namespace": project}, "quotas": []}
        for other_kind in (kind, "SecretBinding"):
            assert (await member.create(second | {"kind": other_kind})).status == 403
        redirected = await member.patch(kind, project, "binding", {"secretRef": {"name": "own"}})
        assert redirected.causes == [("secretRef", "FieldValueInvalid")]

        shoot = kind.lower()
        await member.have(a_shoot(shoot, namespace=project, binding_kind=kind))
        for reference in ({"name": "own"}, *({"kind": other} for other in {*BINDING_PLURALS} - {kind})):
            move = {"spec": {"cloud": {"secretBindingRef": reference}}}
            assert (await member.patch("Shoot", project, shoot, move)).status == 422

        harmless = {"labels": {"team": "blue"}, "annotations": {ALLOW_MISSING: "true"}}
        assert (await member.patch(kind, project, "binding", {"metadata": harmless})).status == 200
        large = a_shoot("large", 400, namespace=project, binding_kind=kind)
        assert (await member.create(large)).shortages

    await api.delete("SecretBinding", project, "binding")
    await member.patch("SecretBinding", project, "binding", {"metadata": {"finalizers": []}})
    assert (await api.get("SecretBinding", project, "binding")).status == 200

    path = f"/api/v1/namespaces/{project}"
    await api.request("DELETE", path)
    await until(lambda: is_gone(api, path), seconds=120)


async def test_the_garbage_collector_deletes_a_binding_whose_owner_the_sponsor_has_set(
    api: Api, namespace: str
) -> None:
    config_maps = f"/api/v1/namespaces/{namespace}/configmaps"
    trial = await api.request("POST", config_maps, a_core("ConfigMap", "trial", namespace))
    uid = trial.body["metadata"]["uid"]
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "trial", "uid": uid}
    owned = {"metadata": {"ownerReferences": [owner]}}
    binding = (await api.patch("CrossSecretBinding", namespace, "binding", owned)).body

    await api.request("DELETE", f"{config_maps}/trial")

    await until(lambda: is_gone(api, f"{path_of(binding)}/binding"), seconds=120)


async def is_gone(api: Api, path: str) -> bool:
    return (await api.request("GET", path)).status == 404
