"""QuotaReviews predict the response to a create or update."""

from collections.abc import AsyncIterator, Mapping
from typing import Any
from unittest.mock import patch

import pytest
import pytest_asyncio
import yaml

from admission.quota.write_rules.charged_change import ChargedChange
from apis.garden.v1beta1.gardener.workers import MAX_MACHINES
from apis.garden.v1beta1.register import BY_KIND
from apis.meta.encoding.codec import Decoded, decode_json, encode
from apis.meta.errors import StatusError
from apis.meta.values import Object
from quotaapi.apiserver.registry.request_options import WriteOptions, Written
from quotaapi.apiserver.registry.rest import Rest
from quotaapi.apiserver.registry.store_options import StoreOptions
from tests.helpers.documented import example
from tests.helpers.facts import mentions
from tests.helpers.fakes.memory_backend import MemoryBackend
from tests.helpers.in_process.registry_rig import USER
from tests.helpers.in_process.stored_registry import a_registry
from tests.helpers.objects.builders import a_binding, a_claim, a_profile, a_quota, a_shoot, a_worker, an_object

NAMESPACE = "garden-dev"


class Reviews:
    """A registry with a quota of 20 cpus, of which a shoot with two machines uses 4."""

    def __init__(self, served: Mapping[str, Rest], backend: MemoryBackend) -> None:
        self.served = served
        self.backend = backend

    async def have(self, *objects: Object) -> None:
        for obj in objects:
            rest = self.served[BY_KIND[obj["kind"]].plural]
            namespace = obj["metadata"].get("namespace", "")
            await rest.create(USER, namespace, Decoded(decode_json(encode(obj)).value), WriteOptions())

    async def create(self, shoot: Any, *, validation: str = "Warn", **more: Any) -> Written:
        question = an_object("QuotaReview", name="", namespace=NAMESPACE, spec={"shoot": shoot}, **more)
        options = WriteOptions(field_validation=validation)
        return await self.served["quotareviews"].create(USER, NAMESPACE, Decoded(question), options)

    async def answer(self, shoot: Object, **options: Any) -> Object:
        written = await self.create(shoot, **options)
        status: Object = decode_json(written.json()).value["status"]
        return status


@pytest_asyncio.fixture
async def reviews() -> AsyncIterator[Reviews]:
    async with a_registry() as (served, backend):
        reviews = Reviews(served, backend)
        await reviews.have(a_profile(), a_quota(), a_binding(quotas=["quota"]), shoot("stored", machines=2))
        yield reviews


def shoot(name: str, *, machines: int) -> Object:
    """2 cpus per machine."""
    return a_shoot(name=name, workers=[a_worker(maximum=machines)])


async def test_a_new_shoot_that_fits(reviews: Reviews) -> None:
    before = reviews.backend.commits

    status = await reviews.answer(shoot("new", machines=3))

    assert status["allowed"] is True
    assert status["workers"] == [{"name": "worker", "largestAutoScalerMax": 8}]
    assert status["quotas"][0]["metrics"] == {
        "cpu": {"requested": "6", "used": "4", "hard": "20", "left": "16", "after": "10"}
    }
    assert status.keys() == {"allowed", "workers", "quotas", "resourceVersion"}
    assert reviews.backend.commits == before


async def test_a_refusal_is_that_of_the_real_request(reviews: Reviews) -> None:
    with pytest.raises(StatusError) as refused:
        await reviews.have(shoot("new", machines=9))

    status = await reviews.answer(shoot("new", machines=9))

    assert status["allowed"] is False
    assert status["reason"] == refused.value.message
    assert status["causes"] == (refused.value.details or {})["causes"]
    assert status["workers"][0]["largestAutoScalerMax"] == 8


async def test_an_update_needs_no_version_but_an_old_one_is_refused(reviews: Reviews) -> None:
    update = shoot("stored", machines=3)
    status = await reviews.answer(update)
    assert (status["allowed"], status["workers"][0]["largestAutoScalerMax"]) == (True, 10)
    assert status["quotas"][0]["metrics"]["cpu"]["requested"] == "2"

    update["metadata"]["resourceVersion"] = "1"
    status = await reviews.answer(update)

    assert status["allowed"] is False
    assert "the object has been modified" in status["reason"]
    assert "quotas" not in status


async def test_the_stored_shoot_itself_shows_how_far_it_can_grow(reviews: Reviews) -> None:
    status = await reviews.answer(shoot("stored", machines=2))

    assert status["workers"] == [{"name": "worker", "largestAutoScalerMax": 10}]
    assert status["quotas"][0]["metrics"]["cpu"]["requested"] == "0"


async def test_the_largest_size_of_a_stored_shoot_is_found_without_a_long_search(reviews: Reviews) -> None:
    with patch.object(ChargedChange, "judge", autospec=True, side_effect=ChargedChange.judge) as judge:
        await reviews.answer(shoot("stored", machines=2))

    assert judge.call_count <= 5


async def test_without_a_limit_the_schema_has_the_largest_number(reviews: Reviews) -> None:
    await reviews.have(a_binding(name="free"))

    status = await reviews.answer(a_shoot(name="new", binding="free"))

    assert status["workers"] == [{"name": "worker", "largestAutoScalerMax": MAX_MACHINES}]


async def test_a_group_that_no_number_of_machines_would_help_has_none(reviews: Reviews) -> None:
    """The other group needs too much already."""
    workers = [a_worker(name="one", maximum=12), a_worker(name="two", maximum=0, minimum=0)]

    status = await reviews.answer(a_shoot(name="new", workers=workers))

    assert status["workers"] == [{"name": "one", "largestAutoScalerMax": 8}, {"name": "two"}]


async def test_warnings_of_the_write_are_in_the_answer_and_its_headers(reviews: Reviews) -> None:
    written = await reviews.create(shoot("new", machines=7))

    warnings = decode_json(written.json()).value["status"]["warnings"]
    [warning] = warnings
    assert mentions(warning, "garden-trial/quota", "cpu", "18 of 20")
    assert list(written.warnings) == warnings


async def test_an_invalid_shoot_is_a_valid_question(reviews: Reviews) -> None:
    invalid = shoot("new", machines=1)
    del invalid["spec"]["kubernetes"]

    status = await reviews.answer(invalid)

    assert status["allowed"] is False
    assert [cause["field"] for cause in status["causes"]] == ["spec.kubernetes"]


@pytest.mark.parametrize("question", [None, "shoot", []])
async def test_a_question_without_a_shoot_is_invalid(reviews: Reviews, question: object) -> None:
    with pytest.raises(StatusError) as refused:
        await reviews.create(question)

    assert refused.value.code == 422


async def test_unknown_fields_of_the_question_are_reported_as_for_every_create(reviews: Reviews) -> None:
    written = await reviews.create(shoot("new", machines=1), extra=1)
    assert written.warnings == ('unknown field "extra"',)

    with pytest.raises(StatusError, match='unknown field "extra"') as refused:
        await reviews.create(shoot("new", machines=1), validation="Strict", extra=1)
    assert refused.value.code == 400


async def test_unknown_fields_of_the_shoot_are_refused_as_its_write_would_be(reviews: Reviews) -> None:
    status = await reviews.answer(shoot("new", machines=1) | {"extra": 1}, validation="Strict")

    assert status["allowed"] is False
    assert 'unknown field "extra"' in status["reason"]


async def test_of_a_thousand_groups_some_are_examined(reviews: Reviews) -> None:
    workers = [a_worker(name=f"group-{n}", maximum=0, minimum=0) for n in range(1000)]

    status = await reviews.answer(a_shoot(name="new", workers=workers))

    assert status["allowed"] is True
    assert 0 < len(status["workers"]) < 10
    assert {worker["largestAutoScalerMax"] for worker in status["workers"]} == {8}


async def test_a_large_shoot_is_not_validated_again_for_each_of_its_groups(reviews: Reviews) -> None:
    workers = [a_worker(name=f"group-{number}", maximum=0, minimum=0) for number in range(50)]
    question = an_object("QuotaReview", name="", namespace=NAMESPACE, spec={"shoot": a_shoot(workers=workers)})

    with patch.object(StoreOptions, "validate", side_effect=StatusError(403, "Forbidden", "by a policy")) as validate:
        await reviews.served["quotareviews"].create(USER, NAMESPACE, Decoded(question, size=120_000), WriteOptions())

    assert 1 < validate.call_count < 10


async def test_amounts_are_judged_like_a_new_claim(reviews: Reviews) -> None:
    async def answer(spec: Object) -> Object:
        question = Decoded(an_object("QuotaReview", name="", namespace=NAMESPACE, spec=spec))
        rest = reviews.served["quotareviews"]
        written = await rest.create(USER, NAMESPACE, question, WriteOptions())
        return dict(decode_json(written.json()).value["status"])

    bound = {"secretBindingRef": a_shoot()["spec"]["cloud"]["secretBindingRef"]}
    before = reviews.backend.commits

    fitting = await answer({"metrics": {"cpu": "16"}, **bound})
    too_large = await answer({"metrics": {"cpus": "17"}, **bound})

    assert (fitting["allowed"], too_large["allowed"]) == (True, False)
    assert fitting["quotas"][0]["metrics"]["cpu"]["after"] == "20"
    assert [cause["reason"] for cause in too_large["causes"]] == ["QuotaExceeded"]
    assert not (await answer({"metrics": {"cpu": "1e30", "gpu": 1}, **bound}))["allowed"]
    assert (await answer(yaml.safe_load(example("docs/reference/quota-rules.md", "review"))["spec"]))["allowed"]
    assert reviews.backend.commits == before
    for invalid in ({}, {"metrics": {"gpuz": "1"}}, {"metrics": {"cpu": "1"}, "shoot": a_shoot()}):
        with pytest.raises(StatusError) as caught:
            await answer(invalid)
        assert caught.value.code == 422


@pytest.mark.parametrize(("cpus", "warns"), [("1", False), ("16", True), ("17", False)])
async def test_amounts_get_a_warning_if_they_only_just_fit(reviews: Reviews, cpus: str, warns: bool) -> None:
    spec = a_claim(metrics={"cpu": cpus})["spec"]
    question = Decoded(an_object("QuotaReview", name="", namespace=NAMESPACE, spec=spec))

    written = await reviews.served["quotareviews"].create(USER, NAMESPACE, question, WriteOptions())

    assert ("warnings" in decode_json(written.json()).value["status"]) == warns


def many_types(cpus: Mapping[str, int]) -> Object:
    machines = {name: {"cpu": str(count), "gpu": "0", "memory": "8Gi"} for name, count in cpus.items()}
    return a_profile(name="many", machines=machines)


def shoot_of_type(name: str) -> Object:
    return a_shoot(name="new", profile="many", workers=[a_worker(machine=name, maximum=1)])


async def test_the_alternatives_are_the_most_similar_types_that_are_admitted(reviews: Reviews) -> None:
    await reviews.have(many_types({f"cpus-{count}": count for count in range(1, 301)}))

    status = await reviews.answer(shoot_of_type("cpus-300"))

    assert status["alternatives"] == [{"name": "worker", "machineTypes": [f"cpus-{n}" for n in range(16, 10, -1)]}]


async def test_an_alternative_is_usable_and_allowed_by_every_quota(reviews: Reviews) -> None:
    profile = many_types({"large": 8, "retired": 4, "unlisted": 2, "small": 1})
    profile["spec"]["aws"]["constraints"]["machineTypes"][1]["usable"] = False
    quota = a_quota(name="types")
    quota["spec"]["machineTypes"] = ["retired", "small"]
    await reviews.have(profile, quota, a_binding(name="types", quotas=["types"]))
    large = a_shoot(name="new", profile="many", binding="types", workers=[a_worker(machine="large", maximum=1)])

    assert (await reviews.answer(large))["alternatives"] == [{"name": "worker", "machineTypes": ["small"]}]


@pytest.mark.parametrize(("allowed", "used"), [(1, ["type-0"]), (299, ["type-0", "type-299"])])
async def test_types_that_a_quota_forbids_are_not_priced(reviews: Reviews, allowed: int, used: list[str]) -> None:
    """Each such refusal reads the whole profile for its advice, so trying them all would take quadratic time."""
    quota = a_quota(name="types")
    quota["spec"]["machineTypes"] = [f"type-{number}" for number in range(allowed)]
    profile = many_types({f"type-{number}": 1000 for number in range(300)})
    await reviews.have(profile, quota, a_binding(name="types", quotas=["types"]))
    workers = [a_worker(name=name, machine=name, maximum=1) for name in used]

    with patch("admission.shoots.kind.suggested_types", return_value=set()) as suggest:
        status = await reviews.answer(a_shoot(name="new", profile="many", binding="types", workers=workers))

    assert not status["allowed"]
    assert suggest.call_count < 30


async def test_a_policy_that_refuses_every_type_is_only_asked_about_a_few(reviews: Reviews) -> None:
    await reviews.have(many_types({f"type-{number}": 1 for number in range(300)}))

    with patch.object(StoreOptions, "validate", side_effect=StatusError(403, "Forbidden", "by a policy")) as validate:
        status = await reviews.answer(shoot_of_type("type-0"))

    assert "alternatives" not in status
    assert validate.call_count < 30
