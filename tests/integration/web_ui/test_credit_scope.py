"""Finance credits a project from each of its invoices. A machine costs 1 an hour, and today is 3 November 2090.

In October, `shop` ran one machine on each of the accounts `aws` and `gcp` for ten hours, in the team `one`. A day
later, it did the same in the team `two`. So both accounts have spent the same. `moved` ran under two of `aws`'s shares,
for ten hours each. Since 1 November, `busy` has been running on both accounts.
"""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import pytest

from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_correction, a_priced_profile, a_quota, a_shoot, an_object
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.callouts import ERROR
from tests.helpers.ui.installation import ADMIN, Installation, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

START = datetime(2090, 10, 1, tzinfo=UTC)
NOW = datetime(2090, 11, 3, tzinfo=UTC)
REVIEW = "Review the correction"
CONFIRM = "Add the correction"
ACCOUNT = "Which account"
AWS = "garden-trial/aws-total garden-trial/aws-share"
GCP = "garden-trial/gcp-total garden-trial/gcp-share"


def have_quotas(site: Installation) -> None:
    department = a_quota(name="department", namespace="finance", scope="shared", selects={"paid": "yes"})
    department["spec"]["budget"] = {"period": "Year", "metrics": {"cost": "5000"}}
    site.have(a_priced_profile(small="1", gp2="0"), department)
    for team in ("one", "two"):
        site.have(a_quota(name=team, scope="shared", selects={"team": team}, parent="finance/department"))
    for name in ("aws-total", "gcp-total", "aws-share", "gcp-share", "new-share"):
        site.have(a_quota(name=name, scope="secret" if "total" in name else "project", metrics={"cpu": "99"}))
    for project in ("shop", "moved", "busy"):
        for name in ("aws", "gcp"):
            site.have(a_binding(name=name, namespace=project, quotas=[f"{name}-total", f"{name}-share"], secret=name))


def join(site: Installation, team: str) -> None:
    site.cluster.add_namespace("shop", labels={"team": team, "paid": "yes"})
    wait_until(lambda: f'"{team}"' in site.api("GET", "namespaces/shop/appliedquotas").text)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    directory = tmp_path_factory.mktemp("ui")
    clock = SetClock(directory / "now", START)
    with installed(directory, program=clock.program(), arguments=["--currency=EUR"]) as site:
        have_quotas(site)
        for day, team in enumerate(("one", "two")):
            clock.set(START + timedelta(day))
            join(site, team)
            running = [("shop", "aws"), ("shop", "gcp"), ("moved", "aws")]
            site.have(*(a_shoot(name, 1, namespace=project, binding=name) for project, name in running))
            clock.set(START + timedelta(day, hours=10))
            for project, name in running:
                site.api("DELETE", f"namespaces/{project}/shoots/{name}").raise_for_status()
            quotas = [{"namespace": "garden-trial", "name": name} for name in ("aws-total", "new-share")]
            site.api("PATCH", "namespaces/moved/crosssecretbindings/aws", {"quotas": quotas}).raise_for_status()
        clock.set(NOW - timedelta(2))
        site.have(*(a_shoot(name, 1, namespace="busy", binding=name) for name in ("aws", "gcp")))
        clock.set(NOW)
        yield site


@pytest.fixture(autouse=True)
def undo_afterwards(site: Installation) -> Iterator[None]:
    yield
    items = site.api("GET", "corrections").json()["items"]
    standing = {item["metadata"]["name"] for item in items if "undoes" not in item["spec"]}
    for name in standing - {item["spec"].get("undoes") for item in items}:
        site.have(an_object("Correction", name=f"undo-{name}", spec={"undoes": name, "reason": "Tidying up"}))


def payers(site: Installation, namespace: str = "shop") -> dict[str, Decimal]:
    """Returns what each quota and team is billed for a namespace, with all corrections."""
    billed: dict[str, Decimal] = {}
    for grouping, prefix in (("quota", ""), ("label:team", "team=")):
        (bill,) = site.api("GET", f"namespaces/{namespace}/bills?from=2090-10-01&groupBy={grouping}").json()["items"]
        for row in bill["rows"]:
            name = prefix + row["name"].rpartition("/")[2]
            billed[name] = billed.get(name, 0) + Decimal(row["spent"].get("cost", 0))
    return billed


def refunded(before: dict[str, Decimal], after: dict[str, Decimal]) -> dict[str, Decimal]:
    return {name: before[name] - amount for name, amount in after.items() if amount != before[name]}


def form_from(site: Installation, invoice: str, month: str = "2090-10") -> Reader:
    page = Reader(site.url, ADMIN, f"/bill?{invoice}&month={month}")
    page.press("Credit a team")
    return page


def review(page: Reader, **fields: str) -> Reader:
    page.fill({"Reason": "An outage", **fields})
    page.press(REVIEW)
    return page


BOTH_TEAMS = {"department": 20, "one": 10, "two": 10, "team=one": 10, "team=two": 10}
ALL_OF_AWS = BOTH_TEAMS | {"aws-total": 20, "aws-share": 20}
ALL_OF_GCP = BOTH_TEAMS | {"gcp-total": 20, "gcp-share": 20}
EVERYTHING = ALL_OF_AWS | ALL_OF_GCP | {name: 2 * amount for name, amount in BOTH_TEAMS.items()}


@pytest.mark.parametrize(
    ("invoice", "expected"),
    [
        ("namespace=shop", EVERYTHING),
        ("quota=finance/department", EVERYTHING),
        ("quota=garden-trial/aws-total&namespace=shop", ALL_OF_AWS),
        ("quota=garden-trial/aws-share&namespace=shop", ALL_OF_AWS),
        ("quota=garden-trial/gcp-total", ALL_OF_GCP),
        ("quota=garden-trial/gcp-share", ALL_OF_GCP),
        ("label=team=one", None),
        ("label=team=two", None),
        ("quota=garden-trial/two", None),
        ("quota=garden-trial/aws-total&label=team=two", None),
    ],
)
def test_a_full_refund_equals_its_invoice_and_changes_no_other_payers_or_is_refused(
    site, invoice: str, expected: dict[str, int] | None
) -> None:
    before = payers(site)

    page = review(form_from(site, invoice), Type="refund")

    if expected is None:
        page.shows(ERROR, "shop", "single days")
        assert not page.select("#effect")
        return
    bills, budgets = page.texts("#bills"), page.text("budgets")
    page.press(CONFIRM)
    assert refunded(before, payers(site)) == expected
    assert all(name in " ".join(bills) for name in expected)
    assert mentions(budgets, "finance/department")


def test_an_accounts_invoice_refunds_each_of_its_projects_and_shares(site) -> None:
    before = {name: payers(site, name) for name in ("shop", "moved")}

    review(form_from(site, "quota=garden-trial/aws-total"), Type="refund").press(CONFIRM)

    assert refunded(before["shop"], payers(site)) == ALL_OF_AWS
    both_shares = {"aws-total": 20, "aws-share": 10, "new-share": 10, "team=": 20}
    assert refunded(before["moved"], payers(site, "moved")) == both_shares


def test_a_divided_refund_is_reviewed_without_needless_warnings_and_listed_once(site) -> None:
    page = review(form_from(site, "quota=garden-trial/gcp-total"), Type="refund", Reason="Divided")
    assert "garden-trial/one" not in page.text("budgets")

    page.press(CONFIRM)

    listed = Reader(site.url, ADMIN, "/bill?namespace=shop&month=2090-10").texts("#later li")
    assert [mentions(text, "-20.00") for text in listed if "Divided" in text] == [True]


def test_a_team_can_be_refunded_for_its_day(site) -> None:
    before = payers(site)

    review(form_from(site, "label=team=two"), Type="refund", **{"Day or month": "2090-10-02"}).press(CONFIRM)

    accounts = dict.fromkeys(("aws-total", "aws-share", "gcp-total", "gcp-share"), 10)
    assert refunded(before, payers(site)) == accounts | {"department": 20, "two": 20, "team=two": 20}


def test_a_review_says_that_its_figures_are_the_whole_namespaces(site) -> None:
    page = review(form_from(site, "quota=garden-trial/aws-total&namespace=shop"), Type="refund")

    page.shows("#effect li", "whole namespace", "40.00")


def test_a_credit_cannot_exceed_its_invoice(site) -> None:
    page = review(form_from(site, "quota=garden-trial/aws-total&namespace=shop"), Amount="21")

    assert mentions(page.error_at("Amount"), "20.00")
    page.shows("#day", "garden-trial/aws-total", "20.00")


def test_other_quotas_cannot_take_a_credit_off_its_invoice(site) -> None:
    page = review(form_from(site, "quota=garden-trial/aws-total&namespace=shop"), Amount="1", Quotas=GCP)

    page.shows(ERROR, "garden-trial/aws-total")


def test_a_day_keeps_the_account_of_its_bill(site) -> None:
    page = Reader(site.url, ADMIN, "/bill?quota=garden-trial/gcp-total&namespace=shop&month=2090-10&by=day")
    page.press("Correct 2090-10-01")

    review(page, Type="charge", Amount="3")

    page.shows("#bills li", "garden-trial/gcp-share", "+3.00")
    assert "aws" not in page.text("effect")


def test_a_namespace_of_a_typed_quota_keeps_that_quota(site) -> None:
    page = Reader(site.url, ADMIN, "/bill/correction?namespace=aws-total&date=2090-10")
    before = payers(site)

    review(page, Type="refund", **{"Which of its namespaces": "shop"}).press(CONFIRM)

    assert refunded(before, payers(site)) == ALL_OF_AWS


def test_an_amount_asks_which_share_is_meant(site) -> None:
    before = payers(site, "moved")
    page = review(form_from(site, "quota=garden-trial/aws-total&namespace=moved"), Amount="4")
    assert mentions(page.error_at(ACCOUNT), "garden-trial/aws-share", "garden-trial/new-share")

    review(page, **{ACCOUNT: "garden-trial/aws-total garden-trial/new-share"}).press(CONFIRM)

    assert refunded(before, payers(site, "moved")) == {"aws-total": 4, "new-share": 4, "team=": 4}


def test_an_amount_asks_which_account_is_meant(site) -> None:
    before = payers(site)
    page = review(form_from(site, "namespace=shop"), Amount="20")
    assert "Required value" not in page.text()
    assert page.choices(ACCOUNT) == [AWS, GCP, "none"]

    review(page, **{ACCOUNT: GCP}).press(CONFIRM)

    assert refunded(before, payers(site)) == ALL_OF_GCP


def test_the_running_month_is_refunded_for_one_account_at_a_time(site) -> None:
    page = form_from(site, "namespace=busy", "2090-11")
    assert "Full refund" not in page.texts("option")
    assert not any("full refund" in text for text in page.texts("option"))
    assert mentions(review(page, Type="refund").error_at(ACCOUNT), "each account")

    review(page, **{ACCOUNT: AWS})

    page.shows("#effect li", "Credit", "-48.00")


def test_the_plugin_names_the_flags_for_each_account_and_then_the_bills(site, capsys) -> None:
    command = ("correct", "-n", "shop", "--date=2090-10-01", "--metric=cost=-6", "--reason=An outage", "--dry-run")
    assert site.plugin(ADMIN, *command, now=NOW) == 1
    error = capsys.readouterr().err
    assert "spec.quotas" not in error
    (advice,) = (quoted.split() for quoted in error.split("`") if "aws-total" in quoted)

    assert site.plugin(ADMIN, *command, *advice, now=NOW) == 0

    shown = capsys.readouterr().out
    assert mentions(shown, "garden-trial/aws-total", "garden-trial/aws-share", "team=one", "5000.00")
    assert "gcp" not in shown


def test_a_credit_of_hours_is_on_the_invoice_with_its_undo(site) -> None:
    page = form_from(site, "quota=garden-trial/aws-total&namespace=busy", "2090-11")
    review(page, Amount="10", Unit="memory", Reason="Too much memory").press(CONFIRM)

    for shown in (page, Reader(site.url, ADMIN, "/bill?namespace=busy&month=2090-11")):
        assert shown.select("#items")
        shown.shows("#hours li", "-10.00", "Too much memory", "Undo")


def test_a_later_correction_leads_to_its_undo_until_it_is_undone(site) -> None:
    site.have(a_correction("late", "shop", "2090-10-01", {"cost": "-20"}))
    october = "/bill?namespace=shop&month=2090-10"
    assert "Undo" not in Reader(site.url, site.user("edit@shop"), october).texts("a")
    page = Reader(site.url, ADMIN, october)

    page.press("Undo late")
    review(page).press(CONFIRM)

    assert "Undo" not in Reader(site.url, ADMIN, october).texts("a")
    (undo,) = (item for item in site.api("GET", "corrections").json()["items"] if item["spec"].get("undoes") == "late")
    for name, other in (("late", undo["metadata"]["name"]), (undo["metadata"]["name"], "late")):
        again = Reader(site.url, ADMIN, f"/bill/correction?undoes={name}")
        again.shows("#final", other)
        assert REVIEW not in again.texts("button")
