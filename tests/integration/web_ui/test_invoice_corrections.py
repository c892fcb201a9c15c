"""Finance corrects the bill from its invoices, with only the permissions that docs/tasks/roles.md gives it.

Today is 3 February 2091. In December, `ann` spent 113.73 under `paid` and 23.51 under `trial`, of which 17.38 and 3.64
were on the 28th. Both accounts have the same share. In the team `shop`, `web` spent 17.28 a day throughout that month,
and `tiny` 8.832 in all. `maps` spent as much as `web`, and changed its cost center on the 12th.
"""

import csv
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from urllib.parse import parse_qsl, urlsplit

import pytest

from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_claim, a_correction, a_quota, an_object
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.browser import Browser
from tests.helpers.ui.callouts import ERROR
from tests.helpers.ui.installation import Installation, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

START = datetime(2090, 12, 1, tzinfo=UTC)
NOW = datetime(2091, 2, 3, tzinfo=UTC)
FINANCE = "fiona@example.com"
PERMISSIONS = {("list", "bills"), ("create", "corrections"), ("get", "corrections"), ("list", "corrections")}
REVIEW = "Review the correction"
CONFIRM = "Add the correction"
DECEMBER = "month=2090-12"
PAID = "quota=garden-trial/paid"


def spend(site: Installation, clock: SetClock, start: datetime, namespace: str, **costs: str) -> None:
    clock.set(start)
    site.have(*(a_claim(name, {"cost": cost}, namespace=namespace, binding=name) for name, cost in costs.items()))
    clock.set(start + timedelta(hours=1))
    for name in costs:
        site.api("DELETE", f"namespaces/{namespace}/quotaclaims/{name}").raise_for_status()


def label(site: Installation, namespace: str, team: str, center: str) -> None:
    site.cluster.add_namespace(namespace, labels={"team": team, "cost-center": center})


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    directory = tmp_path_factory.mktemp("ui")
    clock = SetClock(directory / "now", START)
    with installed(directory, program=clock.program(), arguments=["--currency=EUR"]) as site:
        others_may = site.cluster.may

        def may(spec: Object) -> bool:
            asked = spec.get("resourceAttributes")
            is_finance = asked and spec["user"] == site.user(FINANCE)
            return (asked["verb"], asked["resource"]) in PERMISSIONS if is_finance else others_may(spec)

        site.cluster.may = may
        for namespace, team in {"ann": "trials", "web": "shop", "tiny": "shop", "maps": "maps"}.items():
            label(site, namespace, team, "old")
        site.have(a_quota(name="paid"), a_quota(name="trial"), a_quota(name="share", scope="project"))
        site.have(
            a_quota(name="shop", scope="shared", selects={"team": "shop"}), a_binding(name="own", namespace="tiny")
        )
        site.have(
            *(a_binding(name=own, namespace="ann", quotas=[own, "share"], secret=own) for own in ("paid", "trial"))
        )
        site.have(*(a_claim("work", {"cost": "0.72"}, namespace=own, binding=None) for own in ("web", "maps")))
        spend(site, clock, START, "tiny", own="8.832")
        clock.set(START + timedelta(11))
        label(site, "maps", "maps", "new")
        wait_until(lambda: '"new"' in site.api("GET", "namespaces/maps/usagereports").text)
        spend(site, clock, START + timedelta(20), "ann", paid="96.35", trial="19.87")
        spend(site, clock, START + timedelta(27), "ann", paid="17.38", trial="3.64")
        clock.set(NOW)
        yield site


@pytest.fixture(autouse=True)
def undo_afterwards(site: Installation) -> Iterator[None]:
    yield
    items = site.api("GET", "corrections").json()["items"]
    standing = {item["metadata"]["name"] for item in items if "undoes" not in item["spec"]}
    for name in standing - {item["spec"].get("undoes") for item in items}:
        site.have(an_object("Correction", name=f"undo-{name}", spec={"undoes": name, "reason": "Tidying up"}))


def form_from(site: Installation, invoice: str) -> Reader:
    page = Reader(site.url, FINANCE, f"/bill?{invoice}")
    page.press("Credit a team")
    return page


def review(page: Reader, **fields: str) -> Reader:
    page.fill({"Reason": "An outage", **fields})
    page.press(REVIEW)
    return page


def credit(site: Installation, name: str, cost: str, account: str) -> None:
    correction = a_correction(name, "ann", "2090-12", {"cost": cost})
    correction["spec"]["quotas"] = a_binding(quotas=[account, "share"])["quotas"]
    site.have(correction)


def owed_for_december(site: Installation, invoice: str) -> Decimal:
    (bill,) = site.api("GET", f"bills?from=2090-12-01&to=2090-12-31&{invoice}").json()["items"]
    return sum((Decimal(row["spent"]["cost"]) for row in (bill["total"], *bill.get("laterCorrections", ()))), Decimal())


def test_a_days_refund_only_takes_what_the_other_account_has_left(site) -> None:
    review(form_from(site, f"{PAID}&{DECEMBER}"), Type="refund").press(CONFIRM)

    for invoice, left in (("from=2090-12-28&to=2090-12-28", "-3.64"), (DECEMBER, "-19.87")):
        page = review(form_from(site, f"namespace=ann&{invoice}"), Type="refund")
        page.shows("#effect li", "Credit", left)
        page.press(CONFIRM)

    for invoice in (PAID, "quota=garden-trial/trial", "quota=garden-trial/share", "namespace=ann"):
        assert owed_for_december(site, invoice) == 0


def test_a_days_refund_takes_what_a_credit_has_left_of_its_month(site) -> None:
    site.have(a_correction("most", "web", "2090-12", {"cost": "-530"}))

    page = review(form_from(site, "namespace=web&from=2090-12-05&to=2090-12-05"), Type="refund")

    page.shows("#effect li", "Credit", "-5.68")


def test_the_rest_of_an_invoice_has_one_amount_wherever_it_is_shown(site, capsys) -> None:
    site.have(a_correction("some", "tiny", "2090-12", {"cost": "-3"}))

    page = review(form_from(site, f"namespace=tiny&{DECEMBER}"), Type="refund", Reason="The rest")
    shown = [page.text("effect")]
    page.press(CONFIRM)

    december = Reader(site.url, FINANCE, f"/bill?namespace=tiny&{DECEMBER}")
    (listed,) = (text for text in december.texts("#later li") if "The rest" in text)
    december.press(f"Undo {next(word for word in listed.split() if word.startswith('tiny-')).rstrip(',')}")
    assert site.plugin(FINANCE, "report", "-n", "tiny", "-o", "csv", now=NOW) == 0
    shown += [page.text(), listed, december.text("undone"), capsys.readouterr().out]
    assert all("-5.83" in text and "5.84" not in text for text in shown), shown


@pytest.mark.parametrize("period", ["from=2090-12-01&to=2090-12-03", "quarter=2090-Q4"])
def test_a_range_asks_for_a_day_or_a_month(site, period: str) -> None:
    page = review(form_from(site, f"namespace=web&{period}"), Type="refund")

    assert mentions(page.error_at("Day or month"), "a day", "a month")
    assert not page.select("#effect")


@pytest.mark.parametrize(
    ("invoice", "name"), [("label=team=shop", "team=maps"), ("label=team=shop", "maps"), (PAID, "garden-trial/trial")]
)
def test_another_teams_name_is_refused(site, invoice: str, name: str) -> None:
    page = review(form_from(site, f"{invoice}&{DECEMBER}"), Type="refund", **{"Namespace or quota": name})

    page.shows(ERROR, invoice.partition("=")[2])
    assert not page.select("#effect")


def test_an_accounts_form_only_lists_its_own_credits_and_leads_back(site) -> None:
    credit(site, "for-paid", "-1", "paid")
    credit(site, "for-trial", "-2", "trial")
    invoice = f"{PAID}&{DECEMBER}"
    page = form_from(site, invoice)

    def cancels_to() -> dict[str, str]:
        return dict(parse_qsl(urlsplit(page.control("Cancel").attrib["href"]).query))

    assert [mentions(text, "for-paid") for text in page.texts("#existing li") if "by" in text and "Undo" in text] == [
        True
    ]
    assert "for-trial" not in page.text()
    assert cancels_to() == dict(parse_qsl(invoice))
    page.press("Undo for-paid")
    assert cancels_to() == dict(parse_qsl(invoice))
    review(page)
    assert cancels_to() == dict(parse_qsl(invoice))
    page.press(CONFIRM)

    assert dict(parse_qsl(urlsplit(page.url).query))["quota"] == "garden-trial/paid"
    assert "for-trial" not in page.page


def test_the_file_gives_each_cost_center_its_own_days(site, capsys) -> None:
    assert site.plugin(FINANCE, "report", "-A", "--month=2090-12", "-o", "csv", now=NOW) == 0

    rows = csv.DictReader(capsys.readouterr().out.splitlines())
    of_maps = [(row["label:cost-center"], row["cost EUR"]) for row in rows if row["namespace"] == "maps"]
    assert of_maps == [("old", "190.08"), ("new", "345.60")]


def test_the_plugin_gives_a_divided_credit_its_whole_amount(site, capsys) -> None:
    site.have(a_correction("divided", "maps", "2090-12", {"cost": "-10"}))

    assert site.plugin(FINANCE, "report", "-n", "maps", "--month=2090-12", now=NOW) == 0

    (listed,) = (line for line in capsys.readouterr().err.splitlines() if "correction divided " in line)
    assert mentions(listed, "-10.00")


@pytest.mark.parametrize("invoice", ["by=namespace", "namespace=maps", "namespace=maps&by=item"])
def test_the_rows_of_a_divided_credit_do_not_look_like_two_credits(site, invoice: str) -> None:
    for date, reason in (("2090-12", "Divided"), ("2090-12-02", "Whole")):
        form = form_from(site, f"namespace=maps&{DECEMBER}")
        review(form, Amount="10", Reason=f"{reason} {invoice}.", **{"Day or month": date}).press(CONFIRM)

    rows = Reader(site.url, FINANCE, f"/bill?{invoice}").texts("tr")

    assert {"2 parts" in row for row in rows if f"Divided {invoice}." in row} == {True}
    assert {"parts" in row for row in rows if f"Whole {invoice}." in row} == {False}


@pytest.mark.parametrize("invoice", [PAID, "label=team=shop"])
def test_a_namespace_that_is_not_on_the_invoice_leads_to_another_bill(site, invoice: str) -> None:
    page = form_from(site, f"{invoice}&from=2090-12-28&to=2090-12-28")

    review(page, Amount="1", **{"Namespace or quota": "maps"})

    assert mentions(page.error_at("Namespace or quota"), "maps", "Correct another bill")
    assert "single days" not in page.text()


@pytest.mark.parametrize("fields", [{"Amount": "1"}, {"Type": "refund"}])
def test_no_quotas_on_an_account_does_not_blame_earlier_corrections(site, fields: dict[str, str]) -> None:
    page = review(form_from(site, f"{PAID}&{DECEMBER}"), Quotas="none", **fields)

    assert mentions(page.error_at("Quotas"), "outside its cloud accounts", "empty")


def test_an_undo_does_not_look_like_a_charge_among_the_days(site) -> None:
    site.have(a_correction("regretted", "web", "2090-12-02", {"cost": "-1"}))
    site.have(an_object("Correction", name="regret", spec={"undoes": "regretted", "reason": "On reflection"}))

    rows = Reader(site.url, FINANCE, "/bill?namespace=web").texts("tr")

    assert ["(undo)" in row for row in rows if "On reflection" in row] == [True]


def test_cancel_leads_back_to_the_children_of_a_quota(site) -> None:
    invoice = f"{DECEMBER}&by=quota&under=garden-trial/shop"

    address = form_from(site, invoice).control("Cancel").attrib["href"]

    assert dict(parse_qsl(urlsplit(address).query)) == dict(parse_qsl(invoice))


def test_repeating_a_credit_that_was_undone_says_so(site, capsys) -> None:
    command = ("correct", "-n", "maps", "--date=2090-12-02", "--metric=cost=-1", "--reason=An outage", "--yes")
    assert site.plugin(FINANCE, *command, "--name=repeated", now=NOW) == 0
    site.have(an_object("Correction", name="second-thoughts", spec={"undoes": "repeated", "reason": "A slip"}))
    capsys.readouterr()

    assert site.plugin(FINANCE, *command, "--name=repeated", now=NOW) == 1

    assert mentions(capsys.readouterr().err, "second-thoughts", "undone")


@pytest.mark.parametrize(
    ("invoice", "choice"),
    [
        pytest.param("namespace=maps", {}, marks=pytest.mark.slow),
        pytest.param("label=team=shop", {"Which of its namespaces": "web"}, marks=pytest.mark.slow),
        pytest.param("quota=garden-trial/shop", {"Which of its namespaces": "web"}, marks=pytest.mark.slow),
        pytest.param(PAID, {}, marks=pytest.mark.slow),
        ("quota=garden-trial/share", {"Which account": "garden-trial/trial garden-trial/share"}),
    ],
    ids=["namespace", "label", "team's quota", "total", "share"],
)
def test_each_kind_of_invoice_can_be_credited_refunded_and_undone_in_a_browser(
    site, browser: Browser, invoice: str, choice: dict[str, str]
) -> None:
    billed = owed_for_december(site, invoice)

    def correct(link: str, fields: dict[str, str]) -> Decimal:
        browser.open(f"{site.url}/bill?{invoice}&{DECEMBER}", FINANCE)
        browser.press(link)
        browser.fill({"Reason": "An outage", **fields})
        browser.press(REVIEW)
        browser.press(CONFIRM)
        return owed_for_december(site, invoice)

    before = {item["metadata"]["name"] for item in site.api("GET", "corrections").json()["items"]}
    assert correct("Credit a team", {"Amount": "3", **choice}) == billed - 3
    (first,) = {item["metadata"]["name"] for item in site.api("GET", "corrections").json()["items"]} - before
    assert correct("Credit a team", {"Type": "refund"}) == 0
    assert correct(f"Undo {first}", {}) == 3
