"""Corrections over HTTP: what clients may do with them, and what happens when two replicas create them at once."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
import pytest_asyncio

from apis.meta.values import Object
from quotaapi.__main__ import main
from tests.helpers.clients.api import Answer, Api
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.objects.builders import a_binding, a_claim, a_correction, a_quota, an_object
from tests.helpers.server.process import ServerProcess
from tests.helpers.server.set_clock import SetClock

NAMESPACE = "vision"


@pytest.fixture(scope="module")
def clock(tmp_path_factory: pytest.TempPathFactory) -> SetClock:
    return SetClock(tmp_path_factory.mktemp("clock") / "now", datetime(2031, 1, 1, tzinfo=UTC))


@pytest.fixture(scope="module")
def servers(
    module_etcd_url: str, clock: SetClock, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[tuple[ServerProcess, ServerProcess]]:
    directory = tmp_path_factory.mktemp("servers")
    with (
        clock.server(directory / "one", module_etcd_url) as one,
        clock.server(directory / "two", module_etcd_url) as two,
    ):
        yield one, two
    assert_exact(module_etcd_url)


@pytest_asyncio.fixture
async def apis(servers: tuple[ServerProcess, ServerProcess]) -> AsyncIterator[tuple[Api, Api]]:
    async with servers[0].client() as first, servers[1].client() as second:
        yield Api(first), Api(second)


@pytest_asyncio.fixture
async def day(apis: tuple[Api, Api], clock: SetClock) -> str:
    """Yesterday, on which the namespace has spent 100. Each test has a day of its own."""
    start = clock.now + timedelta(days=1)  # The previous test has booked its Corrections today.
    clock.set(start)
    await apis[0].have(a_claim(metrics={"cost": "100"}, namespace=NAMESPACE, binding=None))
    clock.set(start + timedelta(hours=1))
    await apis[0].delete("QuotaClaim", NAMESPACE, "claim")
    clock.set(start + timedelta(days=1))
    return start.date().isoformat()


def fields_of(answer: Answer) -> list[str]:
    assert answer.status == 422, answer
    return [cause["field"] for cause in answer.body["details"]["causes"]]


async def test_concurrent_credits_cannot_take_a_day_below_zero(apis: tuple[Api, Api], day: str) -> None:
    credits_ = [a_correction(f"race-{number}", NAMESPACE, day, {"cost": "-30"}) for number in range(8)]

    answers = await asyncio.gather(*(apis[number % 2].create(credit) for number, credit in enumerate(credits_)))

    assert sorted(answer.status for answer in answers) == [201] * 3 + [422] * 5
    bills = await apis[1].request("GET", "bills", params={"from": day})
    assert bills.body["items"][0]["total"]["spent"]["cost"] == "10"


@pytest.mark.parametrize("round_", range(3))
async def test_two_full_refunds_at_once_credit_an_account_once(
    apis: tuple[Api, Api], clock: SetClock, round_: int
) -> None:
    project = f"project-{round_}"
    quotas = {name: [f"{name}-{round_}", f"share-{round_}"] for name in ("aws", "gcp")}
    clock.set(start := clock.now + timedelta(days=1))
    await apis[0].have(a_quota(name=f"share-{round_}", scope="project"))
    for name, (total, _) in quotas.items():
        binding = a_binding(name=name, namespace=project, quotas=quotas[name], secret=name)
        await apis[0].have(a_quota(name=total), binding, a_claim(name, {"cost": "10"}, namespace=project, binding=name))
    clock.set(start + timedelta(hours=1))
    for name in quotas:
        await apis[0].delete("QuotaClaim", project, name)
    clock.set(start + timedelta(days=1))
    refunds = [
        a_correction(f"{project}-{when}", project, when, {"cost": "-10"}) for when in (f"{start:%F}", f"{start:%Y-%m}")
    ]
    for refund in refunds:
        refund["spec"]["quotas"] = a_binding(quotas=quotas["aws"])["quotas"]

    answers = await asyncio.gather(*(api.create(refund) for api, refund in zip(apis, refunds, strict=True)))

    assert sorted(answer.status for answer in answers) == [201, 422]
    assert any("at most 0" in answer.body.get("message", "") for answer in answers)
    params = {"from": f"{start:%F}", "namespace": project, "groupBy": "label:team", "metrics": "cost"}
    for quota, left in ((quotas["aws"][0], 0), (quotas["gcp"][0], 10), (quotas["aws"][1], 10)):
        bills = await apis[1].request("GET", "bills", params=params | {"quota": f"garden-trial/{quota}"})
        assert int(bills.body["items"][0]["total"]["spent"].get("cost", 0)) == left


async def test_only_one_of_several_concurrent_undos_succeeds(apis: tuple[Api, Api], day: str) -> None:
    await apis[0].have(a_correction("mistake", NAMESPACE, day, {"cost": "-30"}))
    spec = {"undoes": "mistake", "reason": "A typo."}

    async def apply(number: int) -> int:
        answer = await apis[number % 2].request(
            "PATCH",
            f"corrections/undo-{number}",
            an_object("Correction", name=f"undo-{number}", spec=spec),
            params={"fieldManager": "flux"},
            headers={"Content-Type": "application/apply-patch+yaml"},
        )
        return answer.status

    statuses = await asyncio.gather(*map(apply, range(6)))

    assert sorted(statuses) == [201] + [422] * 5
    assert await apply(statuses.index(201)) == 200
    bills = await apis[1].request("GET", "bills", params={"from": day})
    assert bills.body["items"][0]["total"]["spent"]["cost"] == "100"


async def test_a_credit_for_a_metric_that_was_not_spent_is_refused(apis: tuple[Api, Api], day: str) -> None:
    answer = await apis[0].create(a_correction("misnamed", NAMESPACE, day, {"gpu": "-8"}))

    assert fields_of(answer) == ["spec.metrics[gpu]"]
    assert "requests.nvidia.com/gpu" in answer.body["message"]


async def test_a_correction_names_its_author_and_can_be_neither_changed_nor_deleted(
    apis: tuple[Api, Api], day: str
) -> None:
    api = apis[0]
    forged = a_correction("final", NAMESPACE, day, {"cost": "-1"}) | {"status": {"createdBy": "x"}}
    stored = (await api.create(forged)).body
    author = stored["status"]["createdBy"]
    assert author not in ("", "x")

    changed = stored | {"spec": stored["spec"] | {"metrics": {"cost": "-2"}}}
    assert fields_of(await api.update(changed)) == ["spec"]
    assert (await api.request("PUT", "corrections/final/status", stored)).status == 405
    assert (await api.request("GET", "corrections/final/status")).body == stored
    await api.update(stored | {"status": {"createdBy": "x"}})
    assert (await api.delete_object(stored)).status == 405
    assert (await api.request("DELETE", "corrections")).status == 405
    assert (await api.request("GET", "corrections/final")).body["status"]["createdBy"] == author


async def test_applying_a_correction_again_counts_it_once(apis: tuple[Api, Api], day: str) -> None:
    statuses = []
    for api in apis:
        answer = await api.request(
            "PATCH",
            "corrections/applied",
            a_correction("applied", NAMESPACE, day, {"cost": "-60"}),
            params={"fieldManager": "flux"},
            headers={"Content-Type": "application/apply-patch+yaml"},
        )
        statuses.append(answer.status)

    assert statuses == [201, 200]


@pytest.mark.parametrize(
    ("wrong", "field"),
    [
        ({"date": "20310101"}, "spec.date"),
        ({"date": "9999-12-31"}, "spec.date"),
        ({"date": "0001-01-01"}, "spec.date"),
        ({"metrics": {}}, "spec.metrics"),
        ({"metrics": {"cost": 0}}, "spec.metrics[cost]"),
        ({"metrics": {"cost": "1e999"}}, "spec.metrics[cost]"),
        ({"metrics": {"kost": "1"}}, "spec.metrics[kost]"),
        ({"metrics": {"gpus": "-1"}}, "spec.metrics[gpus]"),
        ({"namespace": "a/b"}, "spec.namespace"),
        ({"date": "2031-13"}, "spec.date"),
        ({"date": None}, "spec.date"),
        ({"undoes": "missing"}, "spec.undoes"),
        ({"undoes": "wrong"}, "spec.undoes"),
        ({"undoes": "other", "quotas": []}, "spec.quotas"),
        ({"quotas": [{"namespace": "a", "name": "missing"}]}, "spec.quotas[0].name"),
        ({"reason": ""}, "spec.reason"),
    ],
)
async def test_bad_input_is_refused_at_its_field(apis: tuple[Api, Api], day: str, wrong: Object, field: str) -> None:
    correction = a_correction("wrong", NAMESPACE, day, {"cost": "-1"})
    correction["spec"] |= wrong

    assert fields_of(await apis[0].create(correction)) == [field]


@pytest.mark.slow
async def test_a_refunded_day_keeps_its_quota_through_an_export_and_an_import(
    tmp_path: Path, own_etcd_url: str
) -> None:
    clock = SetClock(tmp_path / "now", datetime(2031, 1, 1, tzinfo=UTC))
    selects = {"kubernetes.io/metadata.name": NAMESPACE}
    with clock.server(tmp_path / "data", own_etcd_url) as server:
        async with server.client() as session:
            api = Api(session)
            await api.have(a_quota(name="old", scope="shared", selects=selects))
            await api.have(a_claim(metrics={"cost": "100"}, namespace=NAMESPACE, binding=None))
            clock.set(clock.now + timedelta(hours=1))
            await api.delete("QuotaClaim", NAMESPACE, "claim")
            await api.have(a_correction("refund", NAMESPACE, "2031-01", {"cost": "-100"}))
            await api.delete("Quota", "garden-trial", "old")
            await api.have(a_quota(name="new", scope="shared", selects=selects))
    assert_exact(own_etcd_url, "--history")
    arguments = [str(tmp_path / "export.jsonl"), "--etcd-servers", own_etcd_url]
    assert await asyncio.to_thread(main, ["export", *arguments]) == 0
    assert await asyncio.to_thread(main, ["import", *arguments, "--etcd-prefix=/imported"]) == 0
    clock.set(clock.now + timedelta(days=1))

    with clock.server(tmp_path / "data", own_etcd_url, arguments=["--etcd-prefix=/imported"]) as server:
        async with server.client() as session:
            api = Api(session)
            await api.have(a_claim(metrics={"cost": "1"}, namespace=NAMESPACE, binding=None))
            (bill,) = (await api.request("GET", "bills?groupBy=quota")).body["items"]

    rows = [(row["name"], row["spent"]["cost"]) for row in bill["rows"]]
    assert rows == [("garden-trial/old", "100"), ("garden-trial/old", "-100")]
    assert_exact(own_etcd_url, "--etcd-prefix=/imported", "--history")
