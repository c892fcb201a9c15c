"""The query parameters and warnings of bills and usage reports."""

from unittest.mock import patch

import pytest

from admission.enforcement.metering import Metering
from apis.garden.storage_keys import object_key
from apis.garden.v1beta1.metering.member_namespaces import MAX_LISTED
from apis.meta.errors import StatusError
from quotaapi.quotaserver.metered_clusters import MeteredClusterReader
from tests.helpers.fakes.meter_states import a_member, a_meter_state, state_in
from tests.helpers.in_process.world import World, costs
from tests.helpers.objects.builders import a_claim, a_meter, an_entry
from tests.helpers.objects.departments import RESEARCH


async def test_a_label_that_is_not_recorded_gets_a_warning(world: World) -> None:
    world.wait(hours=1)

    bill = await world.bill("from=2026-01-29&groupBy=label:owner")

    assert (costs(bill), len(bill["warnings"])) == ([("", "113")], 1)
    assert (await world.usage("label=owner=ada"))["warnings"] == bill["warnings"]


async def test_a_meter_that_is_out_of_order_gets_a_warning_from_its_first_day(world: World) -> None:
    await world.have(a_meter())
    world.wait(hours=1)

    assert len((await world.bill("from=2026-01-29"))["warnings"]) == 1
    assert len((await world.usage())["warnings"]) == 1
    assert (await world.bill("to=2026-01-28"))["warnings"] == []


@pytest.mark.parametrize(
    "meter",
    [
        pytest.param(a_meter_state(reason="NotCharged", uncountedNamespaces=[{"name": "shop"}]), id="a refused claim"),
        pytest.param(state_in(a_member("shop", meters=[an_entry("NotWatching")])), id="a restricted member"),
    ],
)
async def test_trouble_in_one_namespace_only_warns_in_the_reports_that_cover_it(world: World, meter) -> None:
    quotas = {object_key("quotas", "platform", "sales"): {"shop"}}
    metering = Metering(
        {"pods": meter},
        has_profiles=False,
        now=world.now,
        uncounted_by_quota=quotas,
        clusters_under=lambda quota, _namespace: {"west"} if quota in quotas else set(),
    )
    scopes = [{}, {"within": "shop"}, {"quota": "platform/sales"}, {"within": "vision"}, {"quota": RESEARCH}]

    with patch.object(MeteredClusterReader, "metering", return_value=metering):
        reports = [await world.usage(**scope) for scope in scopes]

    assert [len(report["warnings"]) for report in reports] == [1, 1, 1, 0, 0]


@pytest.mark.parametrize(
    ("findings", "warned"),
    [
        ([{"chargedTo": "shop"}], [1, 1, 1, 0, 0]),
        ([{"chargedTo": "idle"}], [1, 0, 1, 0, 0]),
        ([{"chargedTo": "only-there", "quotaRef": {"namespace": "platform", "name": "sales"}}], [1, 0, 1, 0, 0]),
        ([{"chargedTo": "loose"}] * MAX_LISTED, [2, 1, 1, 1, 1]),
    ],
)
async def test_a_namespace_that_a_member_does_not_meter_gets_a_warning(world: World, findings, warned) -> None:
    await world.create_namespace("idle", "", department="sales")
    await world.follow("idle")
    member = a_member("*", namespaces=[{"name": "work", "reason": "NotMetered"} | finding for finding in findings])
    metering = Metering({"pods": state_in(member)}, has_profiles=False, now=world.now)
    scopes = [{}, {"within": "shop"}, {"quota": "platform/sales"}, {"within": "vision"}, {"quota": RESEARCH}]

    with patch.object(MeteredClusterReader, "metering", return_value=metering):
        for read in (world.bill, world.usage):
            reports = [await read(**scope) for scope in scopes]
            assert [sum("west" in warning for warning in report["warnings"]) for report in reports] == warned


@pytest.mark.parametrize("selector", ["labelSelector=team", "fieldSelector=metadata.name%3Dx"])
async def test_selectors_apply_to_the_bill_as_to_any_object(world: World, selector: str) -> None:
    assert not (await world.read("bills", selector)).records
    assert not (await world.read("bills", selector, quota=RESEARCH)).records


async def test_objects_are_grouped_with_or_without_a_quota_and_only_in_the_reports_namespaces(world: World) -> None:
    for namespace, cpus in (("vision", "1"), ("loose", "3"), ("speech", "2")):
        reference = {"resource": "pods", "name": "train", "workload": "Job/train"}
        await world.have(a_claim("train", {"cpu": cpus}, namespace=namespace, binding=None, objectRef=reference))

    async def largest(within: str, limit: int) -> list[str]:
        first, *_ = await world.pages("usagereports", f"groupBy=workload&sortBy=cpu&limit={limit}", within=within)
        return [row["name"] for row in first["rows"]]

    assert await largest("", 2) == ["loose/Job/train", "speech/Job/train"]
    assert await largest("vision", 9) == ["vision/Job/train", ""]


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ("month=2026-01", 'unknown parameter "month".* from, to, '),
        ("from=2026-02-30", 'invalid from "2026-02-30"'),
        ("to=20260101", 'invalid to "20260101"'),
        ("from=2026-02-01&to=2026-01-01", 'invalid from "2026-02-01".* 2026-01-01'),
        ("quota=research", 'invalid quota "research"'),
        ("quota=a/b/c", 'invalid quota "a/b/c"'),
        ("namespace=a/b", 'invalid namespace "a/b"'),
        ("namespace=shop", 'invalid namespace "shop".* URL'),
        ("groupBy=owner", 'invalid groupBy "owner"'),
        ("groupBy=label:", 'invalid groupBy "label:"'),
        ("interval=week", 'invalid interval "week"'),
        ("metrics=gpu,gups", 'invalid metrics "gups"'),
        ("groupBy=team", 'invalid groupBy "team"'),
        ("groupBy=quota&groupBy=namespace", "invalid groupBy .* once"),
        ("sortBy=cpu", 'unknown parameter "sortBy"'),
        ("continue=x", 'invalid continue "x"'),
    ],
)
async def test_a_wrong_parameter_is_named(world: World, given: str, message: str) -> None:
    with pytest.raises(StatusError, match=message) as raised:
        await world.read("bills", given, within="vision")

    assert raised.value.code == 400


@pytest.mark.parametrize("plural", ["usagereports", "bills", "quotarequests"])
async def test_the_parameters_that_kubernetes_clients_add_are_accepted(world: World, plural: str) -> None:
    added = "limit=500&timeout=32s&resourceVersion=0&includeObject=Object&pretty=true"

    with_them = await world.read(plural, added, quota=RESEARCH)

    assert with_them.records == (await world.read(plural, quota=RESEARCH)).records
