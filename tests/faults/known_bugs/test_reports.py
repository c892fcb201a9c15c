"""Regression tests for bugs that were reported in other systems with quotas.

Each test uses its own namespace, so it does not see the ledgers of others.
"""

import asyncio
import itertools
from collections.abc import Mapping

import pytest

from tests.helpers.clients.api import Api, Object
from tests.helpers.objects.builders import a_binding, a_quota, a_shoot, a_worker, an_object

pytestmark = [pytest.mark.integration, pytest.mark.timeout(60)]

_numbers = itertools.count()


class Account:
    """Two quotas and a binding to them, in a namespace of their own."""

    def __init__(self, api: Api) -> None:
        self.api = api
        self.namespace = f"report-{next(_numbers)}"

    async def open(self, total: Mapping[str, str], per_namespace: Mapping[str, str] | None = None) -> Account:
        quotas = [a_quota(name="total", namespace=self.namespace, metrics=total)]
        if per_namespace is not None:
            quotas.append(a_quota(name="each", namespace=self.namespace, scope="project", metrics=per_namespace))
        names = [quota["metadata"]["name"] for quota in quotas]
        binding = a_binding(namespace=self.namespace, quotas=names, quota_namespace=self.namespace)
        await self.api.have(*quotas, binding)
        return self

    def shoot(self, name: str = "shoot", *, maximum: int = 1, minimum: int = 1) -> Object:
        workers = [a_worker(maximum=maximum, minimum=minimum)]
        return a_shoot(name=name, namespace=self.namespace, workers=workers)

    async def used(self) -> dict[str, str]:
        return await self.api.used(self.namespace, "total")

    async def used_here(self, quota: str = "each") -> dict[str, str] | None:
        return await self.api.namespace_used(self.namespace, quota)

    async def limit(self, metrics: Mapping[str, str]) -> None:
        answer = await self.api.patch("Quota", self.namespace, "total", {"spec": {"metrics": dict(metrics)}})
        assert answer.status == 200, answer


@pytest.fixture
async def account(api: Api) -> Account:
    return Account(api)


async def test_an_object_that_exceeds_one_of_two_quotas_is_charged_to_neither(account: Account) -> None:
    await account.open({"cpu": "20"}, {"cpu": "2"})
    await account.api.have(account.shoot())

    refused = await account.api.create(account.shoot("second"))

    assert refused.status == 403
    assert "exceeded quota: each" in refused.message
    assert await account.used() == {"cpu": "2"}
    assert await account.used_here() == {"cpu": "2"}
    assert await account.used_here("total") == {"cpu": "2"}


async def test_a_create_whose_name_exists_charges_nothing(account: Account) -> None:
    await account.open({"cpu": "20"})
    await account.api.have(account.shoot())

    answers = await asyncio.gather(*(account.api.create(account.shoot()) for _ in range(20)))

    assert {(answer.status, answer.body["reason"]) for answer in answers} == {(409, "AlreadyExists")}
    assert await account.used() == {"cpu": "2"}


async def test_creating_an_existing_name_gives_409_even_if_the_quota_is_full(account: Account) -> None:
    await account.open({"cpu": "2"})
    await account.api.have(account.shoot())

    again = await account.api.create(account.shoot())
    assert (again.status, again.body["reason"]) == (409, "AlreadyExists")
    assert (await account.api.create(account.shoot("other"))).status == 403


async def test_an_invalid_update_does_not_reduce_the_charge(account: Account) -> None:
    await account.open({"cpu": "20"})
    await account.api.have(account.shoot(maximum=5))
    smaller = account.shoot(maximum=1, minimum=3)

    answer = await account.api.update(smaller)

    assert answer.status == 422, answer
    assert await account.used() == {"cpu": "10"}


@pytest.mark.parametrize(
    ("kind", "name", "patch"),
    [
        ("Shoot", "shoot", {"spec": {"cloud": {"secretBindingRef": {"name": "other"}}}}),
        ("Shoot", "shoot", {"spec": {"cloud": {"profile": "other"}}}),
        ("Quota", "total", {"spec": {"scope": "project"}}),
    ],
)
async def test_a_shoot_cannot_be_moved_away_from_its_quotas(
    account: Account, kind: str, name: str, patch: Object
) -> None:
    await account.open({"cpu": "20"})
    await account.api.have(account.shoot())

    answer = await account.api.patch(kind, account.namespace, name, patch)

    assert answer.status == 422, answer
    assert await account.used() == {"cpu": "2"}


async def test_an_object_whose_binding_names_other_quotas_is_charged_to_those(account: Account) -> None:
    await account.open({"cpu": "20"})
    await account.api.have(account.shoot())
    other = a_quota(name="other", namespace=account.namespace, metrics={"cpu": "20"})
    await account.api.have(other)

    answer = await account.api.patch(
        "CrossSecretBinding",
        account.namespace,
        "binding",
        {"quotas": [{"namespace": account.namespace, "name": "other"}]},
    )

    assert answer.status == 200, answer
    assert await account.used() == {"cpu": "0"}
    assert await account.api.used(account.namespace, "other") == {"cpu": "2"}


async def test_a_shoot_above_lowered_limits_can_still_be_labelled_updated_in_status_and_deleted(
    account: Account,
) -> None:
    await account.open({"cpu": "20"})
    shoot = account.shoot(maximum=5)
    shoot["metadata"]["finalizers"] = ["example.org/teardown"]
    await account.api.have(shoot)
    await account.limit({"cpu": "0"})
    await account.api.have(
        an_object(
            "ShootLimitRange",
            name="tight",
            namespace=account.namespace,
            spec={"limits": [{"type": "Worker", "max": {"cpu": "1"}}]},
        )
    )
    api = account.api
    where = ("Shoot", account.namespace, "shoot")

    labelled = await api.patch(*where, {"metadata": {"labels": {"a": "b"}}})
    assert labelled.status == 200, labelled
    reported = await api.request(
        "PATCH",
        f"namespaces/{account.namespace}/shoots/shoot/status",
        {"status": {"technicalID": "x"}},
        headers={"Content-Type": "application/merge-patch+json"},
    )
    assert reported.status == 200, reported
    shrunk = await api.patch(*where, {"spec": {"cloud": {"aws": {"workers": [a_worker(maximum=4)]}}}})
    assert shrunk.status in {200, 403}, shrunk
    assert (await api.delete(*where)).status == 200
    assert (await api.get(*where)).body["metadata"]["deletionTimestamp"]
    released = await api.patch(*where, {"metadata": {"finalizers": []}})
    assert released.status == 200, released
    assert (await api.get(*where)).status == 404
    assert await account.used() == {"cpu": "0"}


@pytest.mark.parametrize("quantity", ["-1", "-1m", -1, "-0.5Gi", "1e-30", "NaN", "Infinity", "1e", "--1"])
async def test_negative_and_invalid_quantities_are_refused(account: Account, quantity: object) -> None:
    quota = a_quota(namespace=account.namespace)
    quota["spec"]["metrics"] = {"cpu": quantity}

    answer = await account.api.create(quota)

    # 1e-30 is valid: kube rounds it up to the smallest quantity.
    assert answer.status == (201 if quantity == "1e-30" else 422), answer


@pytest.mark.parametrize("field", ["autoScalerMax", "autoScalerMin"])
async def test_a_negative_number_of_machines_does_not_reduce_the_charge(account: Account, field: str) -> None:
    await account.open({"cpu": "4"})
    shoot = account.shoot()
    shoot["spec"]["cloud"]["aws"]["workers"][0][field] = -100

    assert (await account.api.create(shoot)).status == 422
    assert await account.used() == {"cpu": "0"}


async def test_limits_beyond_64_bits_and_fractions_are_stored_and_compared_exactly(account: Account) -> None:
    await account.open({"memory": str(2**64), "cpu": "1.441"})
    api = account.api

    answer = await api.get("Quota", account.namespace, "total")
    assert answer.body["spec"]["metrics"] == {"memory": str(2**64), "cpu": "1.441"}
    refused = await api.create(account.shoot())
    assert "requested: cpu=2, used: cpu=0, limited: cpu=1441m" in refused.message

    await account.limit({"memory": str(2**64 + 1), "cpu": "2000000001n"})
    answer = await api.get("Quota", account.namespace, "total")
    assert answer.body["spec"]["metrics"] == {"memory": str(2**64 + 1), "cpu": "2000000001n"}
    await api.have(account.shoot())
    assert (await api.create(account.shoot("second"))).status == 403
    await account.limit({"cpu": "3999999999n", "memory": None})  # type: ignore[dict-item]  # removes it
    assert (await api.create(account.shoot("second"))).status == 403
    await account.limit({"cpu": "4"})
    await api.have(account.shoot("second"))


async def test_a_ratio_of_one_and_a_half_is_not_rounded(account: Account) -> None:
    await account.open({"cpu": "100"})
    ratio = {"type": "Worker", "maxLimitRequestRatio": {"cpu": "1.5"}}
    await account.api.have(
        an_object("ShootLimitRange", name="ratio", namespace=account.namespace, spec={"limits": [ratio]})
    )

    assert (await account.api.create(account.shoot("fits", minimum=2, maximum=3))).status == 201
    refused = await account.api.create(account.shoot("not", minimum=20, maximum=31))
    assert refused.status == 403
    assert "cpu max limit to request ratio per Worker is 1.5" in refused.message
    assert "1.55" in refused.message
