"""The files, refunds and corrections of a team's bill.

Each of the three namespaces of the team `tigers` spent 1.334 on 1 October 2090. Today is 2 November.
"""

import csv
from collections.abc import Iterator
from datetime import UTC, datetime
from decimal import Decimal

import pytest

from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_claim, a_correction, a_quota
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.installation import ADMIN, Installation, fetch, installed
from tests.helpers.ui.reader import Reader

pytestmark = pytest.mark.integration

TEAM = ("first", "second", "third")
NOW = datetime(2090, 11, 2, 12, tzinfo=UTC)
REVIEW = "Review the correction"
CONFIRM = "Add the correction"


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    directory = tmp_path_factory.mktemp("ui")
    clock = SetClock(directory / "now", datetime(2090, 10, 1, tzinfo=UTC))
    with installed(directory, program=clock.program()) as site:
        for name in TEAM:
            site.cluster.add_namespace(name, labels={"team": "tigers"})
        site.have(a_quota(name="tigers", scope="shared", selects={"team": "tigers"}))
        site.have(*(a_claim("job", {"cost": "1.334"}, namespace=name, binding=None) for name in TEAM))
        site.have(a_claim("job", {"cost": "1"}, namespace="other", binding=None))
        clock.set(datetime(2090, 10, 1, 1, tzinfo=UTC))
        for name in TEAM:
            site.api("DELETE", f"namespaces/{name}/quotaclaims/job").raise_for_status()
        clock.set(NOW)
        yield site


def table(text: str) -> list[dict[str, str]]:
    return list(csv.DictReader(text.splitlines()))


def downloaded(site: Installation, query: str) -> tuple[str, str]:
    """Returns the name and the text of a file."""
    answer = fetch("GET", f"{site.url}/bill?{query}", ADMIN)
    return answer.headers["Content-Disposition"].split('"')[1], answer.text


def test_the_file_of_a_team_says_whose_bill_it_is(site) -> None:
    name, text = downloaded(site, "by=item&label=team=tigers&month=2090-10&export=bill")

    assert name == "bill-team-tigers-2090-10-by-item.csv"
    assert {(row["bill of"], row["to"]) for row in table(text)} == {("team=tigers", "2090-10-31")}


def test_the_file_of_the_current_month_has_its_real_end(site, capsys) -> None:
    name, text = downloaded(site, "export=bill")
    assert site.plugin(ADMIN, "report", "-A", "-o", "csv", now=NOW) == 0

    for rows in (table(text), table(capsys.readouterr().out)):
        assert {(row["from"], row["to"]) for row in rows} == {("2090-11-01", "2090-11-02")}
        assert {row["incomplete as of"] for row in rows} == {"2090-11-02T12:00:00Z"}
    assert name == "bill-2090-11-until-2090-11-02.csv"


def test_the_bill_page_has_the_same_focus_file_as_the_plugin(site, capsys) -> None:
    page = Reader(site.url, ADMIN, "/bill?month=2090-10")
    assert page.control("Export FOCUS").get("value") == "focus"
    assert site.plugin(ADMIN, "report", "-A", "--month=2090-10", "-o", "focus", "--currency=EUR", now=NOW) == 0

    name, text = downloaded(site, "month=2090-10&export=focus&currency=eur")
    _, of_team = downloaded(site, "month=2090-10&label=team=tigers&export=focus&currency=EUR")

    assert (name, text) == ("bill-2090-10-focus.csv", capsys.readouterr().out)
    assert {row["SubAccountId"]: row["BilledCost"] for row in table(of_team)} == dict.fromkeys(TEAM, "1.334")
    assert fetch("GET", f"{site.url}/bill?export=focus&currency=euros", ADMIN).status_code == 422


def test_a_full_refund_from_the_invoice_of_a_team_leaves_nothing(site) -> None:
    page = Reader(site.url, ADMIN, "/bill/correction?date=2090-10&namespace=garden-trial/tigers")
    from_invoice = Reader(site.url, ADMIN, "/bill?label=team=tigers&month=2090-10")
    from_invoice.press("Credit a team")
    for form in (page, from_invoice):
        form.fill({"Type": "refund", "Reason": "Outage"})
        form.press(REVIEW)
        form.shows("#total", "4.00")

    from_invoice.press(CONFIRM)

    (bill,) = site.api("GET", "bills?from=2090-10-01&label=team=tigers").json()["items"]
    assert Decimal(bill["total"]["roundedCost"]) == 0


def test_a_full_refund_takes_no_amount(site) -> None:
    page = Reader(site.url, ADMIN, "/bill/correction?date=2090-10-05&namespace=other")
    page.fill({"Type": "refund", "Amount": "3", "Reason": "Outage"})

    page.press(REVIEW)

    assert mentions(page.error_at("Amount"), "Credit")


def test_a_credit_of_less_than_a_cent_is_reviewed_as_a_credit(site) -> None:
    page = Reader(site.url, ADMIN, "/bill/correction?date=2090-10-05&namespace=other")
    page.fill({"Amount": "0.004", "Reason": "Rounding"})

    page.press(REVIEW)

    assert page.texts("#effect strong")[1] == "-0.004"


def test_undo_shows_the_correction_and_is_only_offered_once(site) -> None:
    site.have(a_correction("credit", "other", "2090-10-06", {"cost": "-2.50"}))
    page = Reader(site.url, ADMIN, "/bill?namespace=other")
    assert "Undo" in page.texts("a")
    page.press("Undo credit")
    form = page.text()
    page.fill({"Reason": "A mistake"})
    page.press(REVIEW)

    page.press(CONFIRM)

    assert "Undo" not in page.texts("a")
    assert mentions(form, "-2.50", "Wrong price")
    (october,) = site.api("GET", "namespaces/other/bills?from=2090-10-01&to=2090-10-31").json()["items"]
    credit, undo = (row["correction"] for row in october["laterCorrections"])
    assert (credit["undoneBy"], undo.get("undoneBy")) == (undo["name"], None)
