"""The shares, the forecast and the files of the bill, and the spending of a quota that was created today.

Since 1 November, `shop` has spent 1 per hour, and `vision` 3. Today is 11 December.
"""

from collections.abc import Iterator
from datetime import UTC, datetime

import pytest

from tests.helpers.clients.api import Object
from tests.helpers.objects.builders import a_claim, a_correction, a_quota, an_object
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.installation import ADMIN, Installation, fetch, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.ui.totals import number_in

pytestmark = pytest.mark.integration

FINANCE = "finance@example.com"
SPONSOR = "sponsor@example.com"
HOURS = 31 * 24


@pytest.fixture(scope="module")
def clock(tmp_path_factory: pytest.TempPathFactory) -> SetClock:
    return SetClock(tmp_path_factory.mktemp("clock") / "now", datetime(2090, 11, 1, tzinfo=UTC))


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory, clock: SetClock) -> Iterator[Installation]:
    with installed(tmp_path_factory.mktemp("ui"), program=clock.program(), arguments=["--currency=EUR"]) as site:
        others = site.cluster.may

        def may(review: Object) -> bool:
            asked = review.get("resourceAttributes", {})
            if review["user"] == SPONSOR and asked:
                return (asked["resource"], asked.get("subresource")) == ("quotas", "bill")
            return asked["resource"] == "bills" if review["user"] == FINANCE and asked else others(review)

        site.cluster.may = may
        for name, cost in (("shop", "1"), ("vision", "3")):
            site.cluster.add_namespace(name, labels={"team": name, "department": "sales"})
            site.have(a_claim("job", {"cost": cost}, namespace=name, binding=None))
        site.have(a_quota(name="vision", scope="shared", selects={"team": "vision"}))
        clock.set(datetime(2090, 12, 11, 12, tzinfo=UTC))
        yield site


def test_a_parent_with_a_new_budget_has_spent_what_the_bill_says(site, clock) -> None:
    parent = a_quota(name="sales", namespace="company", scope="shared", selects={"department": "sales"})
    parent["spec"]["budget"] = {"period": "Month", "metrics": {"cost": "10"}}
    child = a_quota(name="shop", namespace="sales", scope="shared", selects={"team": "shop"}, parent="company/sales")
    site.have(parent, child)
    clock.set(datetime(2090, 12, 11, 13, tzinfo=UTC))

    rows = {row["Quota"].split()[0]: row for row in Reader(site.url, ADMIN).rows()}

    assert (rows["company/sales"]["Spent"], rows["sales/shop"]["Spent"]) == ("52.00", "13.00")
    assert rows["company/sales"]["Budget"].startswith("40%")


def shares(site: Installation, query: str) -> list[str]:
    rows = Reader(site.url, ADMIN, f"/bill?{query}").rows()
    return sorted(row["Share"] for row in rows if row["Share"].endswith("%"))


@pytest.mark.parametrize(("by", "month"), [("label:team", "2090-11"), ("namespace", "2090-12")])
def test_a_refund_and_its_undo_leave_the_shares_alone(site, by: str, month: str) -> None:
    amount = {"2090-11": "-2160", "2090-12": "-720"}[month]
    undo = an_object("Correction", name=f"undo-{month}", spec={"undoes": f"refund-{month}", "reason": "A mistake."})

    for correction in (a_correction(f"refund-{month}", "vision", month, {"cost": amount}), undo):
        site.api("POST", "corrections", correction).raise_for_status()

        assert shares(site, f"by={by}") == ["25%", "75%"]


@pytest.mark.parametrize(
    ("user", "query", "hourly"),
    [
        (FINANCE, "", 4),
        (FINANCE, "month=2090-12&by=label:team", 4),
        (FINANCE, "by=quota", 4),
        (FINANCE, "by=item", 4),
        (FINANCE, "by=workload", 4),
        (FINANCE, "by=cluster&label=team=shop", 1),
        (SPONSOR, "quota=garden-trial/vision", 3),
        ("view@shop", "namespace=shop", 1),
        ("view@shop", "namespace=shop&by=day", 1),
    ],
)
def test_the_bill_of_this_month_has_its_forecast(site, user: str, query: str, hourly: int) -> None:
    page = Reader(site.url, site.user(user), f"/bill?{query}")

    assert list(map(number_in, page.texts("#forecast strong"))) == [hourly * HOURS]
    page.shows("#assumption", "running")


@pytest.mark.parametrize("query", ["month=2090-11", "quarter=2090-Q4", "from=2090-12-02&to=2090-12-11&by=workload"])
def test_other_periods_have_no_forecast(site, query: str) -> None:
    page = Reader(site.url, ADMIN, f"/bill?{query}")

    assert (page.status, page.select("#forecast")) == (200, [])


def test_each_grouping_has_a_file_name_of_its_own(site) -> None:
    groupings = ("namespace", "day", "item", "workload", "quota", "cluster", "label:team")
    address = f"{site.url}/bill?namespace=shop&month=2090-11&export=bill"

    names = [fetch("GET", f"{address}&by={by}", ADMIN).headers["Content-Disposition"] for by in groupings]

    assert len(set(names)) == len(groupings)
    assert names[-1].endswith('"bill-shop-2090-11-by-label-team.csv"')
