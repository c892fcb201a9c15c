"""A form keeps what was entered, whichever button is pressed, and whatever someone else has changed meanwhile."""

from collections.abc import Iterator

import pytest
from selenium.webdriver.common.keys import Keys

from tests.helpers.clients.api import Object
from tests.helpers.objects.builders import a_meter, a_quota, a_shoot
from tests.helpers.ui.callouts import ERROR, SUCCESS
from tests.helpers.ui.form_setup import home, items, namespace
from tests.helpers.ui.installation import ADMIN, Installation
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

__all__ = ["home", "namespace"]  # Fixtures

pytestmark = pytest.mark.integration

CPU = {"metric": "requests.cpu", "perHour": "0.04"}
PODS = {"metric": "pods", "perHour": "1"}
GPU = {"metric": "requests.nvidia.com/gpu", "perHour": "2"}
MEMORY = {"metric": "requests.memory", "perHour": "0.005", "per": "1Gi"}


def value(page: Reader, label: str) -> str:
    field = page.control(label)
    return field.get("value", field.text or "")


def test_checking_a_cluster_or_a_manifest_keeps_the_other(site, namespace) -> None:
    manifest = str(a_shoot("new", namespace=namespace))
    page = Reader(site.url, site.user(f"edit@{namespace}"), f"/namespaces/{namespace}/fit")
    page.fill({"Maximum machines": "77", "Manifest": manifest})

    for button, fits in (("Check the manifest", True), ("Check", False)):
        page.press(button)

        assert (value(page, "Maximum machines"), value(page, "Manifest")) == ("77", manifest)
        assert page.fits() == fits


@pytest.fixture
def amounts(site: Installation, home: str) -> str:
    """The path of "Would it fit?" for a namespace that may have 5 pods and 2 licenses."""
    site.cluster.add_namespace(f"t{home}", labels={"team": home})
    metrics = {"pods": "5", "example.com/licenses": "2"}
    site.have(a_quota(namespace=home, scope="shared", metrics=metrics, selects={"team": home}))
    return f"/namespaces/t{home}/fit-amounts"


def test_checking_pods_or_other_amounts_keeps_the_other(site, amounts: str) -> None:
    page = Reader(site.url, ADMIN, amounts)
    page.fill({"pods": "4", "example.com/licenses": "3"})

    for button, fits in (("Check", True), ("Check these amounts", False)):
        page.press(button)

        assert (value(page, "pods"), value(page, "example.com/licenses")) == ("4", "3")
        assert page.fits() == fits


def test_enter_checks_the_part_of_the_form_that_has_the_focus(site, browser, amounts: str) -> None:
    browser.open(site.url + amounts, ADMIN)
    browser.fill({"pods": "4"})

    browser.control("example.com/licenses").send_keys("3", Keys.ENTER)

    browser.shows("#verdict", "does not fit", "example.com/licenses")
    assert browser.control("pods").get_property("value") == "4"


def save_and_confirm(page: Reader) -> None:
    page.press("Save")
    for button in {"Save anyway", "Save these prices"}.intersection(page.texts("button")):
        page.press(button)
    page.shows(SUCCESS, "saved")


def change_share(site: Installation, home: str, spec: Object) -> Object:
    changed: Object = site.api("PATCH", f"namespaces/{home}/quotas/share", {"spec": spec}).json()["spec"]
    return changed


@pytest.mark.usefixtures("namespace")
@pytest.mark.parametrize(
    ("theirs", "fact"),
    [
        ({"contact": "Ada"}, "Ada"),
        ({"metrics": {"gpu": None, "example.com/licenses": "7"}}, "example.com/licenses"),
        ({"action": "Warn"}, "Warn"),
        ({"budget": {"metrics": {"cpu": "90000"}, "period": "Year"}}, "Year"),
        ({"machineTypes": ["small"]}, "small"),
        ({"metrics": {"cpu": "25"}}, "20 → 25"),
    ],
)
def test_a_quotas_form_keeps_the_input_and_takes_over_a_colleagues_change(site, home, theirs, fact: str) -> None:
    page = Reader(site.url, ADMIN, f"/quotas/{home}/share/edit")
    page.fill({"cpu": "30"})
    expected = change_share(site, home, theirs)
    expected["metrics"]["cpu"] = "30"

    page.press("Save")
    page.shows(ERROR, "Nothing was saved", fact)
    assert (page.status, value(page, "cpu")) == (409, "30")
    save_and_confirm(page)

    assert items(site, home, "quotas")[0]["spec"] == expected


@pytest.mark.usefixtures("namespace")
def test_an_edited_budget_keeps_its_field_after_a_colleague_has_removed_it(site, home) -> None:
    change_share(site, home, {"budget": {"metrics": {"example.com/licenses": "5"}}})
    page = Reader(site.url, ADMIN, f"/quotas/{home}/share/edit")
    field = "spec.budget.metrics[example.com/licenses]"
    next(found for found in page.select("input") if found.get("id") == field).set("typed", "6")
    change_share(site, home, {"budget": None})

    page.press("Save")
    save_and_confirm(page)

    assert items(site, home, "quotas")[0]["spec"]["budget"]["metrics"] == {"example.com/licenses": "6"}


@pytest.mark.usefixtures("namespace")
@pytest.mark.parametrize("opened", ["", "{", "[1, 2]", '["uid", {"metrics": 1}]'])
def test_an_outdated_form_without_its_old_spec_saves_nothing(site, home, opened: str) -> None:
    page = Reader(site.url, ADMIN, f"/quotas/{home}/share/edit")
    next(field for field in page.select("input") if field.get("name") == "opened").set("typed", opened)
    theirs = change_share(site, home, {"contact": "Ada"})

    page.press("Save")
    page.press("Save")

    assert (page.status, items(site, home, "quotas")[0]["spec"]) == (409, theirs)


@pytest.fixture
def prices(site: Installation) -> Iterator[Reader]:
    site.have(a_meter(prices=[CPU, PODS], namespaceSelector={"matchLabels": {"metered": "yes"}}))
    yield Reader(site.url, ADMIN, "/meters/pods/prices")
    site.api("DELETE", "meters/pods").raise_for_status()
    wait_until(lambda: site.api("GET", "meters/pods").status_code == 404)


def save(site: Installation, page: Reader) -> Object:
    save_and_confirm(page)
    spec: Object = site.api("GET", "meters/pods").json()["spec"]
    return spec


@pytest.mark.parametrize(
    ("theirs", "fact", "expected"),
    [
        ({"action": "Warn"}, "Warn", [CPU | {"perHour": "0.05"}, PODS, MEMORY]),
        ({"prices": [GPU, CPU]}, "1 → removed", [GPU, CPU | {"perHour": "0.05"}, MEMORY]),
        (
            {"prices": [CPU | {"perHour": "0.06"}, PODS | {"perHour": "3"}]},
            "0.04 → 0.06",
            [CPU | {"perHour": "0.05"}, PODS | {"perHour": "3"}, MEMORY],
        ),
        ({"prices": [PODS]}, "0.04 → removed", [PODS, CPU | {"perHour": "0.05"}, MEMORY]),
    ],
)
def test_the_prices_keep_the_input_and_take_over_a_colleagues_change(site, prices, theirs, fact, expected) -> None:
    prices.fill({"Price per hour 1": "0.05", "Metric 3": "requests.memory", "Price per hour 3": "0.005"})
    prices.fill({"Per 3": "1Gi"})
    changed = site.api("PATCH", "meters/pods", {"spec": theirs}).json()["spec"]

    prices.press("Save")

    prices.shows(ERROR, "Nothing was saved", fact)
    assert save(site, prices) == changed | {"prices": expected}


def test_a_price_stays_marked_for_removal_when_a_colleague_moves_it(site, prices) -> None:
    prices.fill({"Remove 1": "on"})
    site.api("PATCH", "meters/pods", {"spec": {"prices": [GPU, PODS, CPU]}}).raise_for_status()

    prices.press("Save")

    assert save(site, prices)["prices"] == [GPU, PODS]


@pytest.mark.parametrize(("button", "row"), [("Add a row", 1), ("Preview", 2), ("Save", 2)])
@pytest.mark.parametrize(("mark", "expected"), [("on", [PODS]), ("", [CPU, PODS])])
def test_a_price_that_is_marked_for_removal_stays_until_it_is_saved(site, prices, button, row, mark, expected) -> None:
    prices.fill({"Remove 1": "on"})

    prices.press(button)

    assert value(prices, f"Metric {row}") == "requests.cpu"
    assert "checked" in prices.control(f"Remove {row}").attrib
    prices.fill({f"Remove {row}": mark})
    assert save(site, prices)["prices"] == expected
