"""The Corrections of an earlier server keep their amounts, and what they have left can be refunded.

`earlier-credits/store.jsonl` is the store of a server at commit 60322470e, at the time `NOW`. `shown.json` has the
rounded amounts and the CSV files of its bills. The accounts `aws` and `gcp` have the same share. These namespaces spent
in November:

skipped   has a credit that neither account's bill got
half      has a credit that only the total's bill got, and a charge for no account
twice     had a day of `aws` refunded twice
rounded   has refunds that were rounded up, of its cost and of hours
moved     changed teams, which share a refund
"""

from collections.abc import AsyncIterator
from decimal import Decimal
from pathlib import Path

import orjson
import pytest
import pytest_asyncio

from quotaapi.console.client.corrections import parse_effects
from quotaapi.console.exports.bill_export import exported
from quotaapi.console.model.bill_values import parse_bill
from tests.helpers.clients.api import Api, Object
from tests.helpers.etcd.inspection import assert_exact, running_etcd
from tests.helpers.etcd.samples import DIRECTORY, NOW, fill_store
from tests.helpers.objects.builders import a_correction, an_object
from tests.helpers.server.set_clock import SetClock
from tests.helpers.server.timed_installation import read_bill, timed_installation

pytestmark = pytest.mark.integration

SAMPLE = DIRECTORY / "earlier-credits"
NAMESPACES = {name: {"team": "one"} for name in ("skipped", "half", "twice", "rounded")} | {"moved": {"team": "two"}}
QUOTAS = ("aws", "gcp", "share")
NOVEMBER = {"from": "2026-11-01", "to": "2026-11-30", "metrics": "cost"}


@pytest_asyncio.fixture
async def api(tmp_path: Path) -> AsyncIterator[Api]:
    with running_etcd(tmp_path / "etcd") as etcd:
        loaded = await fill_store(etcd.endpoint, SAMPLE)
        programs = [SetClock(tmp_path / "clock", NOW).program()]
        async with timed_installation(tmp_path, etcd.endpoint, programs, NAMESPACES) as installation:
            yield installation.apis[0]
        assert_exact(etcd.endpoint, "--history", "--from-revision", str(loaded))


async def test_its_bills_show_the_same_amounts_and_an_undo_matches_them(api: Api) -> None:
    for path, shown in orjson.loads((SAMPLE / "shown.json").read_bytes()).items():
        (bill,) = (await api.request("GET", path)).body["items"]
        rows = [row.get("roundedCost", "") for row in (*bill["rows"], *bill.get("laterCorrections", ()))]
        assert (bill["total"].get("roundedCost"), rows) == (shown["total"], shown["rows"]), path
        lines = (",".join(line) for line in exported(parse_bill(bill)))
        # A namespace whose label has changed now has two rows.
        assert [line for line in lines if ",moved," not in line] == [
            line for line in shown["csv"] if ",moved," not in line
        ], path

    undo = await api.create(an_object("Correction", name="undo", spec={"undoes": "next-month", "reason": "A slip."}))

    assert [change.shown for change in parse_effects(undo.body).spending] == [153_980_000_000]
    december = await read_bill(api, {"from": "2026-12-01", "namespace": "rounded", "metrics": "cost"})
    assert [row["roundedCost"] for row in december["rows"] if "correction" in row] == ["-153.98", "153.98"]


def owed(bill: Object) -> Decimal:
    rows = (bill["total"], *bill.get("laterCorrections", ()))
    return sum((Decimal(row["spent"].get("cost", 0)) for row in rows), Decimal())


async def refund(api: Api, namespace: str, when: str) -> None:
    survey = a_correction("survey", namespace, when, {"cost": "1"})
    survey["spec"]["quotas"] = []
    answer = await api.request("POST", "corrections", survey, params={"dryRun": "All"})
    if left := sum(Decimal(choice["remaining"]["cost"]) for choice in answer.body["status"]["quotaChoices"]):
        await api.have(a_correction(f"{namespace}-{when}", namespace, when, {"cost": f"-{left}"}))


async def test_refunding_all_that_is_left_makes_no_bill_negative(api: Api) -> None:
    # To repair a credit that skipped a bill, one undoes it.
    await api.have(an_object("Correction", name="undo", spec={"undoes": "day-again", "reason": "Refunded twice."}))

    for namespace in NAMESPACES:
        await refund(api, namespace, "2026-11-27")
        await refund(api, namespace, "2026-11")

    left = {}
    for namespace in NAMESPACES:
        for scope in ("", "label=team=one", "label=team=two", *(f"quota=garden-trial/{name}" for name in QUOTAS)):
            name, _, value = scope.partition("=")
            bill = await read_bill(api, NOVEMBER | {"namespace": namespace} | ({name: value} if name else {}))
            left[namespace, value.removeprefix("garden-trial/")] = owed(bill)
    skipped = {("skipped", "gcp"): 20, ("skipped", "share"): 20, ("half", "share"): 6}
    assert {key: amount for key, amount in left.items() if amount} == skipped
