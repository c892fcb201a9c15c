"""A tenant cannot fill the store, block the requests of others, or hide a deletion from the provisioner."""

import asyncio
from dataclasses import dataclass
from functools import partial
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from admission.plugins.bounds.storage_limits import Space
from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.meta.encoding import codec
from apis.meta.values import Object
from tests.helpers.clients.api import path_of
from tests.helpers.facts import mentions
from tests.helpers.fakes.host_cluster import Cluster
from tests.helpers.objects.builders import API_VERSION, a_binding, a_profile, a_quota, a_request, a_shoot, an_object
from tests.helpers.server.aggregated import BehindCluster

pytestmark = pytest.mark.integration

MAX_OBJECTS = 3
MAX_USER_BYTES = {"Shoot": 128 * 1024, "QuotaRequest": 32 * 1024, "PrivateSecretBinding": 32 * 1024}


@pytest.fixture(scope="module")
def server_options() -> dict[str, object]:
    return {"arguments": [f"--max-objects-per-namespace={MAX_OBJECTS}"]}


@dataclass
class Tenant:
    """A namespace with a quota and a binding. The user `developer` has no rights on subresources."""

    server: BehindCluster
    namespace: str

    def new(self, kind: str, name: str = "one") -> Object:
        ns = self.namespace
        if kind == "Shoot":
            return a_shoot(name, namespace=ns, profile=ns)
        if kind == "PrivateSecretBinding":
            return a_binding(name=name, namespace=ns, kind=kind, quotas=["quota"], quota_namespace=ns)
        request = a_request(name=name, namespace=ns, metrics={"cpu": "1"})
        request["spec"]["quotaRef"]["namespace"] = ns
        return request

    async def create(self, user: str, obj: Object) -> tuple[int, Any]:
        pair = self.server.authorities.users.client(user, "users")
        return await self.server.ask(path_of(obj), pair=pair, method="POST", body=obj)

    async def patch(self, user: str, obj: Object, patch: Object, sub: str = "") -> tuple[int, Any]:
        return await self.server.ask(
            f"{path_of(obj)}/{obj['metadata']['name']}{sub}?fieldManager={user}",
            pair=self.server.authorities.users.client(user, "users"),
            method="PATCH",
            headers={"Content-Type": "application/merge-patch+json"},
            body=patch,
        )

    async def filled(self, kind: str) -> Object:
        """Creates an object that a tenant has padded to the last byte."""
        obj = self.new(kind)
        assert (await self.create("developer", obj))[0] == 201
        _, stored = await self.patch("developer", obj, annotated("padding", "x"))
        stored.pop("status", None)
        free_bytes = MAX_USER_BYTES[kind] - len(codec.encode(stored))
        assert (await self.patch("developer", obj, annotated("padding", "x" * (free_bytes + 2))))[0] == 413
        assert (await self.patch("developer", obj, annotated("padding", "x" * (free_bytes + 1))))[0] == 200
        return obj


def annotated(name: str, value: str | None) -> Object:
    return {"metadata": {"annotations": {name: value}}}


def padded(obj: Object, size: int) -> Object:
    entry = {
        "manager": "padding",
        "operation": "Update",
        "apiVersion": API_VERSION,
        "fieldsType": "FieldsV1",
        "fieldsV1": {f"f:{'x' * size}": {}},
    }
    obj["metadata"]["managedFields"] = [entry]
    return obj


def may(spec: Object) -> bool:
    """Decides a SubjectAccessReview. The user `owner` is a tenant who may also update quotas."""
    asked = spec["resourceAttributes"]
    if spec["user"] not in ("developer", "owner"):
        return True
    if asked.get("subresource"):
        return False
    if (asked["verb"], asked["resource"]) == ("update", "quotas"):
        return bool(spec["user"] == "owner")
    return True


@pytest.fixture
async def tenant(server: BehindCluster, cluster: Cluster, namespace: str) -> Tenant:
    cluster.secrets.add((namespace, "account"))
    cluster.may = may
    cluster.exempt = {"operator", "provisioner"}
    tenant = Tenant(server, namespace)
    for obj in (
        a_profile(name=namespace),
        a_quota(namespace=namespace, scope="project", metrics={"cpu": "100"}),
        a_binding(namespace=namespace, quotas=["quota"], quota_namespace=namespace),
    ):
        assert (await tenant.create("operator", obj))[0] == 201
    return tenant


@pytest.mark.parametrize("kind", MAX_USER_BYTES)
async def test_a_user_cannot_store_a_large_object(tenant: Tenant, kind: str) -> None:
    status, body = await tenant.create("developer", padded(tenant.new(kind), MAX_USER_BYTES[kind]))

    assert status == 413
    assert mentions(body["message"], "tenants", MAX_USER_BYTES[kind])


@pytest.mark.parametrize("kind", ["QuotaRequest", "PrivateSecretBinding"])
async def test_nobody_can_store_a_megabyte_in_a_small_kind(tenant: Tenant, kind: str) -> None:
    status, body = await tenant.create("operator", padded(tenant.new(kind), 1_000_000))

    assert status == 413
    assert mentions(body["message"], 262144)


@pytest.mark.parametrize("kind", MAX_USER_BYTES)
async def test_users_get_exactly_the_allowed_number_of_objects(tenant: Tenant, kind: str) -> None:
    answers = await asyncio.gather(*(tenant.create("developer", tenant.new(kind, f"n{number}")) for number in range(8)))

    refusals = [body["message"] for status, body in answers if status != 201]
    assert len(refusals) == 8 - MAX_OBJECTS
    assert all(f"tenants is {MAX_OBJECTS}: delete some" in text for text in refusals)
    assert (await tenant.create("operator", tenant.new(kind)))[0] == 201


async def test_a_namespace_only_gets_its_share_of_the_memory(tenant: Tenant) -> None:
    bindings = [tenant.new("PrivateSecretBinding", f"n{number}") for number in range(12)]
    for binding in bindings:
        assert (await tenant.create("operator", binding))[0] == 201
    padding = annotated("padding", "x" * 29_000)

    async def patch(user: str, binding: Object, change: Object) -> int:
        # A list waits until the cache has seen the earlier writes.
        await tenant.server.ask(path_of(binding), pair=tenant.server.authorities.users.client(user))
        return (await tenant.patch(user, binding, change))[0]

    statuses = [await patch("developer", binding, padding) for binding in bindings]

    assert statuses == [200] * 8 + [413] * 4
    assert await patch("developer", bindings[0], annotated("padding", None)) == 200
    assert await patch("developer", bindings[-1], padding) == 200
    assert await patch("operator", bindings[-2], padding) == 200
    assert await patch("developer", bindings[1], annotated("note", "x")) == 200


@given(st.lists(st.integers(0, 99), min_size=100))
def test_a_hundred_greedy_namespaces_take_little_memory_and_leave_some(turns: list[int]) -> None:
    space = Space.named("", max_objects=500)
    used: dict[int, int] = {}

    for turn in turns:
        before = used.pop(turn, 0)
        used[turn] = max(before, space.for_namespace(used.values()))

    assert sum(used.values()) < 60 * 1024 * 1024
    assert space.for_namespace(used.values()) >= 2 * MAX_USER_BYTES["Shoot"]


async def test_a_department_admin_cannot_fill_the_store_with_quotas(tenant: Tenant) -> None:
    namespace = tenant.namespace

    def child(name: str) -> Object:
        return a_quota(name=name, namespace=namespace, scope="shared", selects={}, parent="platform/research")

    quota = a_quota(name="large", namespace=namespace, scope="shared", selects={"team": "none"})
    large = padded(quota, 64 * 1024)
    assert (await tenant.create("owner", large))[0] == 413
    answers = await asyncio.gather(*(tenant.create("developer", child(f"n{number}")) for number in range(8)))

    # The namespace has one quota already.
    assert sorted(status for status, _ in answers) == [201] * 2 + [403] * 6
    assert (await tenant.create("operator", large))[0] == 201


async def test_a_department_admin_cannot_create_a_quota_for_bindings(tenant: Tenant) -> None:
    """Each such quota would leave its own spending history behind. They can still edit an existing one."""
    quota = a_quota(name="bound", namespace=tenant.namespace, scope="project")

    status, body = await tenant.create("owner", quota)

    assert status == 403
    assert "quotas/status" in body["message"]
    assert (await tenant.create("operator", quota))[0] == 201
    assert (await tenant.patch("owner", quota, {"spec": {"metrics": {"cpu": "1"}}}))[0] == 200


async def test_a_review_knows_the_allowed_number(tenant: Tenant) -> None:
    for number in range(MAX_OBJECTS):
        await tenant.create("developer", tenant.new("Shoot", f"n{number}"))
    spec = {"shoot": tenant.new("Shoot")}

    _, review = await tenant.create(
        "developer", an_object("QuotaReview", name="r", namespace=tenant.namespace, spec=spec)
    )

    assert "--max-objects-per-namespace" in review["status"]["reason"]
    assert "exceeded quota:" in review["status"]["reason"]


async def test_a_full_request_can_be_denied(tenant: Tenant) -> None:
    request = await tenant.filled("QuotaRequest")
    decision = an_object("QuotaDecision", name="one", decision="Deny", message="x" * 4000)

    status, body = await tenant.patch("operator", request, decision, "/approval")

    assert (status, body["status"]["phase"]) == (200, "Denied")


async def test_a_full_shoot_takes_a_status_a_finalizer_and_an_expiration(tenant: Tenant) -> None:
    shoot = await tenant.filled("Shoot")

    for user, patch, subresource in (
        ("provisioner", {"status": {"log": "x" * 200_000}}, "/status"),
        ("provisioner", {"metadata": {"finalizers": ["gardener"]}}, ""),
        ("operator", annotated(EXPIRATION, "2999-01-01T00:00:00Z"), ""),
        ("developer", annotated("padding", "less"), ""),
        ("developer", annotated("note", "the status is not counted"), ""),
    ):
        status, body = await tenant.patch(user, shoot, patch, subresource)
        assert status == 200, body


async def test_only_who_may_update_finalizers_removes_a_protected_one(tenant: Tenant, cluster: Cluster) -> None:
    shoot = tenant.new("Shoot")
    shoot["metadata"]["finalizers"] = ["gardener", "example.com/own"]
    await tenant.create("developer", shoot)
    only_protected, none = ({"metadata": {"finalizers": left}} for left in (["gardener"], None))

    assert (await tenant.patch("developer", shoot, only_protected))[0] == 200
    status, body = await tenant.patch("developer", shoot, none)
    assert status == 403
    assert mentions(body["message"], "update", "shoots/finalizers")
    asked = cluster.reviewed[-1]["resourceAttributes"]
    assert (asked["verb"], asked["resource"], asked["subresource"]) == ("update", "shoots", "finalizers")
    assert (await tenant.patch("provisioner", shoot, none))[0] == 200


async def test_an_owner_of_the_quota_sets_an_expiration_on_a_full_shoot(tenant: Tenant) -> None:
    shoot = await tenant.filled("Shoot")
    expiration = annotated(EXPIRATION, "2999-01-01T00:00:00Z")

    assert (await tenant.patch("developer", shoot, expiration))[0] == 413
    assert (await tenant.patch("owner", shoot, expiration))[0] == 200


async def test_a_user_cannot_keep_swapping_the_additions_of_others_for_padding(tenant: Tenant) -> None:
    shoot = await tenant.filled("Shoot")
    statuses = []
    for _ in range(3):
        _, stored = await tenant.patch("provisioner", shoot, annotated("note", "x" * 20_000))
        padding = stored["metadata"]["annotations"]["padding"] + "x" * 20_000
        swap = {"metadata": {"annotations": {"note": None, "padding": padding}}}
        statuses.append((await tenant.patch("developer", shoot, swap))[0])

    assert statuses == [200, 413, 413]
    assert (await tenant.patch("developer", shoot, {}))[0] == 200
    assert (await tenant.patch("developer", shoot, annotated("padding", None)))[0] == 200


async def test_a_user_cannot_store_thousands_of_labels(tenant: Tenant) -> None:
    shoot = tenant.new("Shoot")
    shoot["metadata"]["labels"] = {f"l{number}": "" for number in range(100)}
    assert (await tenant.create("developer", shoot))[0] == 201

    status, body = await tenant.patch("developer", shoot, {"metadata": {"labels": {"more": ""}}})

    assert status == 413
    assert mentions(body["message"], "101 labels", 100)
    assert (await tenant.patch("operator", shoot, {"metadata": {"labels": {"a": ""}}}))[0] == 200
    assert (await tenant.patch("developer", shoot, annotated("note", "no more labels")))[0] == 200


@pytest.mark.parametrize("policy", ["Orphan", "Foreground", "Background"])
async def test_no_other_verb_removes_a_protected_finalizer(tenant: Tenant, policy: str) -> None:
    shoot = tenant.new("Shoot")
    path = f"{path_of(shoot)}/one"
    ask = partial(tenant.server.ask, pair=tenant.server.authorities.users.client("developer"))
    apply = partial(
        ask, f"{path}?fieldManager=developer", method="PATCH", headers={"Content-Type": "application/apply-patch+yaml"}
    )
    await apply(body=shoot | {"metadata": shoot["metadata"] | {"finalizers": ["gardener"]}})

    await ask(path, method="DELETE", body={"propagationPolicy": policy, "gracePeriodSeconds": 0})
    _, stored = await ask(path)

    stored["metadata"]["finalizers"].remove("gardener")
    for status, body in (await ask(path, method="PUT", body=stored), await apply(body=shoot)):
        assert status == 403
        assert mentions(body["message"], '"gardener"', "shoots/finalizers")
