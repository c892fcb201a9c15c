"""Quotas and bindings can be created and deleted in any order, and stay while they are in use."""

import asyncio
from itertools import permutations
from pathlib import Path

import pytest

from apis.garden.v1beta1.common.fields import IN_USE
from apis.garden.v1beta1.gardener.secretbindings import ALLOW_MISSING
from tests.helpers.clients.api import Answer, Api, Object, path_of
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_request, a_shoot
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until

QUOTA = a_quota(name="quota", scope="project", metrics={"cpu": "8"})
BINDING = a_binding(quotas=["quota"])
SHOOT = a_shoot("first", 2)


def url_of(obj: Object) -> str:
    return f"{path_of(obj)}/{obj['metadata']['name']}"


async def gone(api: Api, *objects: Object) -> None:
    async def are_gone() -> bool:
        return {(await api.request("GET", url_of(obj))).status for obj in objects} == {404}

    await until(are_gone)


async def resize(api: Api, machines: int) -> int:
    spec = a_shoot("first", machines)["spec"]
    return (await api.patch("Shoot", "garden-dev", "first", {"spec": spec})).status


@pytest.mark.usefixtures("verified")
async def test_one_delete_each_removes_everything_in_any_order(api: Api) -> None:
    await api.have(a_profile())
    for order in permutations((QUOTA, BINDING, SHOOT)):
        await api.have(QUOTA, BINDING, SHOOT)

        assert [(await api.delete_object(obj)).status for obj in order] == [200] * 3

        await gone(api, *order)


async def test_a_deleted_quota_names_its_users_and_stays_in_force(api: Api) -> None:
    await api.have(a_profile(), QUOTA, BINDING)

    for _ in range(2):
        deleted = await api.delete_object(QUOTA)

        assert deleted.body["metadata"]["finalizers"] == [IN_USE]
        assert "deletionTimestamp" in deleted.body["metadata"]
        assert mentions(deleted.warnings[0], "1 binding", "garden-dev/binding")
    assert (await api.create(a_shoot("large", 5))).status == 403
    assert (await api.create(SHOOT)).status == 201
    late = await api.create(a_binding(name="b", quotas=["quota"]))
    assert late.causes == [("quotas[0]", "FieldValueNotFound")]
    assert mentions(late.message, "deleted")


async def test_a_deleted_binding_keeps_its_clusters_and_admits_no_increase(api: Api) -> None:
    await api.have(a_profile(), QUOTA, BINDING, SHOOT)

    deleted = await api.delete_object(BINDING)

    assert mentions(deleted.warnings[0], "garden-dev/binding", "new usage", "1 shoot", "garden-dev/first")
    (applied,) = await api.items("AppliedQuota", "garden-dev")
    assert applied["status"]["terminatingBindings"] == ["binding"]
    assert (await api.create(a_shoot("second", 1))).status == 403
    assert [await resize(api, machines) for machines in (3, 1, 2)] == [403, 200, 403]


@pytest.mark.usefixtures("verified")
async def test_nobody_can_force_out_what_is_in_use(api: Api) -> None:
    await api.have(a_profile(), QUOTA, BINDING, SHOOT)
    for obj in (QUOTA, BINDING):
        where = obj["kind"], obj["metadata"]["namespace"], obj["metadata"]["name"]
        await api.patch(*where, {"metadata": {"finalizers": ["example.com/own"]}})
        await api.request("DELETE", url_of(obj), {"gracePeriodSeconds": 0})

        for left, status in ((None, 409), (["example.com/own"], 409), ([IN_USE], 200), (None, 409)):
            assert (await api.patch(*where, {"metadata": {"finalizers": left}})).status == status

    await api.delete_object(SHOOT)
    await gone(api, BINDING, QUOTA)


@pytest.mark.usefixtures("verified")
@pytest.mark.parametrize("remaining", [{}, {"finalizers": []}], ids=["omitted", "empty"])
async def test_an_apply_can_drop_its_own_finalizer_from_what_is_in_use(api: Api, remaining: Object) -> None:
    async def apply(obj: Object, metadata: Object) -> Answer:
        config = obj | {"metadata": obj["metadata"] | metadata}
        headers = {"Content-Type": "application/apply-patch+yaml"}
        return await api.request("PATCH", url_of(obj), config, params={"fieldManager": "operator"}, headers=headers)

    for obj in (QUOTA, BINDING):
        assert (await apply(obj, {"finalizers": ["example.com/own"]})).status == 201
    await api.have(a_profile(), SHOOT)

    for obj in (QUOTA, BINDING):
        await api.delete_object(obj)
        answer = await apply(obj, remaining)

        assert answer.status == 200, answer
        assert (await api.request("GET", url_of(obj))).body["metadata"]["finalizers"] == [IN_USE]

    await api.delete_object(SHOOT)
    await gone(api, BINDING, QUOTA)


async def test_the_garbage_collector_cannot_force_out_a_binding(api: Api) -> None:
    await api.have(a_profile(), QUOTA, BINDING, SHOOT)
    owner = {"apiVersion": QUOTA["apiVersion"], "kind": "Shoot", "name": "none", "uid": "1"}
    patch = {"metadata": {"ownerReferences": [owner]}}

    await api.patch("CrossSecretBinding", "garden-dev", "binding", patch)

    async def is_kept() -> bool:
        binding = (await api.request("GET", url_of(BINDING))).body
        return bool(binding["metadata"].get("finalizers") == [IN_USE])

    await until(is_kept)


@pytest.mark.usefixtures("verified")
async def test_grants_last_as_long_as_their_quota(api: Api) -> None:
    request = a_request(name="more", quota="quota", metrics={"cpu": "4"})
    await api.have(a_profile(), QUOTA, BINDING, request)
    await api.request("PATCH", f"{url_of(request)}/approval", {"decision": "Grant"})
    await api.delete_object(QUOTA)
    assert (await api.create(a_shoot("first", 6))).status == 201

    await api.delete_object(BINDING)
    await api.delete_object(SHOOT)

    await gone(api, QUOTA)
    assert (await api.get("QuotaRequest", "garden-dev", "more")).body["status"]["phase"] == "Expired"
    assert await api.items("QuotaUsage") == []


@pytest.mark.usefixtures("verified")
async def test_an_annotated_binding_may_precede_its_quota(api: Api) -> None:
    await api.have(a_profile())
    assert ALLOW_MISSING in (await api.create(BINDING)).message
    metadata = {**BINDING["metadata"], "annotations": {ALLOW_MISSING: "true"}}

    for dry_run in (True, False):
        created = await api.create({**BINDING, "metadata": metadata}, dry_run=dry_run)

        assert created.status == 201
        assert mentions(created.warnings[0], "garden-trial/quota", "exist")
    assert (await api.create(SHOOT)).status == 403
    await api.have(QUOTA, SHOOT)


@pytest.mark.slow
async def test_two_replicas_that_apply_and_delete_in_any_order_stay_exact(own_etcd_url: str, tmp_path: Path) -> None:
    waiting = a_binding(quotas=["quota"])
    waiting["metadata"]["annotations"] = {ALLOW_MISSING: "true"}
    statuses: set[int] = set()

    async def churn(apis: list[Api], *variants: Object) -> None:
        for turn in range(30):
            obj = variants[turn % len(variants)]
            statuses.add((await apis[turn % 2].create(obj)).status)
            statuses.add((await apis[turn // 2 % 2].delete_object(obj)).status)

    with (
        ServerProcess(tmp_path / "one", etcd_servers=own_etcd_url) as one,
        ServerProcess(tmp_path / "two", etcd_servers=own_etcd_url) as two,
    ):
        async with one.client() as first, two.client() as second:
            apis = [Api(first), Api(second)]
            await apis[0].have(a_profile(), QUOTA, waiting, SHOOT)
            await asyncio.gather(
                churn(apis, QUOTA, a_quota(name="quota", scope="secret")),
                churn(apis, waiting),
                churn(apis, SHOOT),
                *(churn(apis, a_shoot(f"shoot-{number}", 1)) for number in range(3)),
            )
            await gone(apis[0], waiting, QUOTA)
    assert statuses <= {200, 201, 403, 404, 409, 422, 504}
    assert_exact(own_etcd_url)
