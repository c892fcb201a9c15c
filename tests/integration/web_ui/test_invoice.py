"""A member of the demo's team `speech` finds out why November cost what it did.

The demo itself gives every user all permissions, so the team's part of its story is replayed on a server with roles.
"""

import csv
from collections.abc import Iterator
from datetime import UTC, datetime
from decimal import Decimal
from urllib.parse import urljoin

import pytest
from selenium.webdriver.common.by import By

from quotaapi.cli.demo.story import namespaces, story
from quotaapi.cli.demo.story_requests import StoryRequest
from tests.helpers.documented import example
from tests.helpers.server.process import GROUP_PATH
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.browser import Browser
from tests.helpers.ui.installation import ADMIN, Installation, fetch, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.ui.totals import number_in, wrong_totals
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

NOW = datetime(2026, 12, 28, tzinfo=UTC)
MEMBER = "view@speech"
NOVEMBER = "/bill?namespace=speech&month=2026-11"
BY_WORKLOAD = "namespaces/speech/bills?from=2026-10-01&groupBy=workload"


def concerns_speech(request: StoryRequest) -> bool:
    name = (request.body or {}).get("metadata", {}).get("name")
    is_claim = "/speech/quotaclaims" in request.path and not request.is_refused
    return (
        is_claim
        or "/meteredclusters/production" in request.path
        or name in ("production", "pods", "research", "speech")
    )


def has_all_workloads(site: Installation) -> bool:
    (bill,) = site.api("GET", BY_WORKLOAD).json()["items"]
    return all(row["name"] for row in bill["rows"])


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    directory = tmp_path_factory.mktemp("ui")
    requests = list(filter(concerns_speech, story(NOW)))
    clock = SetClock(directory / "now", requests[0].at)
    with installed(directory, program=clock.program(), arguments=["--currency=EUR"]) as site:
        site.user(MEMBER)
        for metadata in (namespace["metadata"] for namespace in namespaces()):
            if metadata["name"] in ("finance", "research", "speech"):
                site.cluster.add_namespace(metadata["name"], labels=metadata["labels"])
        for request in requests:
            clock.set(request.at)
            if request.method == "POST" and request.body:
                site.have(request.body)
            else:
                path = request.path.removeprefix(f"{GROUP_PATH}/")
                site.api(request.method, path, request.body).raise_for_status()
            wait_until(lambda: has_all_workloads(site))
        yield site


def numbers(browser: Browser, column: str) -> list[Decimal]:
    return [number_in(text) for text in browser.texts(f'#items tbody [data-label^="{column}"]')]


def test_three_clicks_explain_the_amount_and_name_the_job_of_an_expensive_day(site, browser) -> None:
    browser.open(f"{site.url}/?namespace=speech", MEMBER)

    browser.press("Bill")
    browser.press("Last month")

    browser.shows("h1", "speech", "November 2026")
    browser.shows("#items tr", "Tesla-T4", "1,440.00", "GPU hours", "0.35", "504.00")
    quantities, prices, costs = (numbers(browser, name) for name in ("Quantity", "Unit price", "Cost"))
    assert [quantity * price for quantity, price in zip(quantities, prices, strict=True)] == costs
    assert sum(costs) == number_in(browser.text(".totals strong")) == Decimal("3281.28")
    assert browser.violations() == []

    browser.driver.find_element(By.CSS_SELECTOR, '[aria-label="What ran on 2026-11-10"]').click()

    browser.shows("h1", "speech", "2026-11-10")
    # Two GPUs at 2.50 and 16 CPUs with their memory at 0.06, for 24 hours. The Job was deleted weeks ago.
    browser.shows("tbody tr:first-child", "finetune-accents", "Job", "143.04")


def test_a_printed_invoice_has_a_real_table_dark_text_and_no_controls(site, browser) -> None:
    browser.open(site.url + NOVEMBER, ADMIN)
    browser.emulate(width=688)  # A4 without its margins, which is narrow enough for the layout of a phone
    dark = [{"name": "prefers-color-scheme", "value": "dark"}]

    browser.devtools("Emulation.setEmulatedMedia", media="print", features=dark)

    style = "return getComputedStyle(document.querySelector('#items tbody tr'))[arguments[0]]"
    assert [browser.run(style, name) for name in ("display", "colorScheme")] == ["table-row", "light"]
    controls = browser.driver.find_elements(By.CSS_SELECTOR, "nav, form, .button")
    assert {control.is_displayed() for control in controls} == {False}
    assert not browser.overflows()


@pytest.mark.parametrize(
    ("query", "payer"), [("label=team=speech", "team speech"), ("quota=finance/research", "finance/research")]
)
def test_a_label_or_a_quota_gets_an_invoice_whose_days_keep_its_filter(site, query, payer) -> None:
    page = Reader(site.url, ADMIN, f"/bill?{query}&month=2026-11")

    page.shows("h1", payer)
    assert page.rows() == Reader(site.url, MEMBER, NOVEMBER).rows()
    assert wrong_totals(page.page) == []
    page.press("What ran on 2026-11-25")
    page.shows("h1", payer, "2026-11-25")
    assert [row["Workload"] for row in page.rows()] == ["transcribeDeployment in speech", "Total"]


@pytest.mark.parametrize(
    ("choice", "costs"),
    [("By cluster", {"production": "3,281.28"}), ("By the pod label owner", {"yuki": "2,431.68", "omar": "849.60"})],
)
def test_the_cost_is_divided_by_cluster_or_by_person(site, choice, costs) -> None:
    page = Reader(site.url, MEMBER, NOVEMBER)

    page.press(choice)

    assert {next(iter(row.values())): row["Cost"] for row in page.rows()[:-1]} == costs


def test_a_month_is_only_compared_with_a_complete_one(site) -> None:
    # The records begin in the last days of October.
    assert "Change" not in Reader(site.url, ADMIN, "/bill?month=2026-11").rows()[0]
    assert not Reader(site.url, MEMBER, NOVEMBER).select("#change")
    Reader(site.url, MEMBER, "/bill?namespace=speech&month=2026-12").shows("#change", "November")


def test_a_phone_shows_the_total_before_the_controls(site, browser) -> None:
    browser.open(site.url + NOVEMBER, ADMIN)
    browser.emulate(width=375)

    total = browser.driver.find_element(By.CSS_SELECTOR, ".totals strong").location["y"]
    controls = browser.driver.find_elements(By.CSS_SELECTOR, "main :is(a, button, input):not(.trail *)")
    assert [control.text for control in controls if control.is_displayed() and control.location["y"] < total] == []
    assert not browser.overflows()


def test_the_invoice_of_a_team_with_one_namespace_has_one_table_and_proposes_its_month(site) -> None:
    page = Reader(site.url, ADMIN, "/bill?label=team=speech&month=2026-11")
    assert len(page.select("table.sortable")) == 1

    page.press("Credit a team")

    assert [page.control(name).get("value") for name in ("Namespace or quota", "Day or month")] == ["speech", "2026-11"]


def test_the_plugin_prints_the_bill_in_the_concepts(site, capsys) -> None:
    command, _, shown = example("docs/concepts.md", "line-items").partition("\n")

    assert site.plugin(MEMBER, *command.removeprefix("$ kubectl quota ").split()) == 0

    assert capsys.readouterr().out == shown


@pytest.mark.parametrize(
    ("by", "largest"), [("workload", "speech/Job/finetune-accents"), ("object-label:owner", "yuki")]
)
def test_the_plugin_names_the_largest_spender_first(site, capsys, by, largest) -> None:
    assert site.plugin(MEMBER, "report", "-n", "speech", "--month=2026-11", f"--by={by}", "--no-headers") == 0

    assert capsys.readouterr().out.split()[:2] == [largest, "2431.68"]


def test_the_web_ui_and_the_plugin_export_the_same_items(site, capsys) -> None:
    page = Reader(site.url, MEMBER, NOVEMBER)

    exported = fetch("GET", urljoin(page.url, page.control("Export CSV").attrib["href"]), MEMBER).text

    assert site.plugin(MEMBER, "report", "-n", "speech", "--month=2026-11", "--by=item", "-o", "csv") == 0
    assert exported == capsys.readouterr().out
    rows = csv.DictReader(exported.splitlines())
    assert sum(Decimal(row["quantity"]) * Decimal(row["unit price"]) for row in rows) == Decimal("3281.28")
