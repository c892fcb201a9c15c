"""After the Back button, a form shows what is stored, rather than what the user had typed."""

from collections.abc import Iterator

import pytest

from tests.helpers.objects.builders import a_quota
from tests.helpers.ui.browser import Browser, chromium
from tests.helpers.ui.form_setup import ask, home, items, namespace
from tests.helpers.ui.installation import ADMIN
from tests.helpers.ui.reader import Reader

__all__ = ["home", "namespace"]  # Fixtures

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    """A browser that fetches a page again when you go back to it. Normally, it only does so after a few minutes."""
    with chromium("--disable-back-forward-cache") as browser:
        yield browser


def retype(browser: Browser, label: str, text: str) -> None:
    """Uses real keys, because browsers only remember what a user has typed."""
    browser.control(label).clear()
    browser.control(label).send_keys(text)


def go_back(browser: Browser) -> None:
    browser.driver.back()
    # Browsers restore the input just after the page has loaded.
    browser.run("return new Promise((done) => requestAnimationFrame(() => setTimeout(done)))")


def test_the_form_of_a_quota_keeps_a_colleagues_change(site, browser, home) -> None:
    site.have(a_quota(namespace=home, scope="shared", metrics={"pods": "5"}, selects={"team": home}))
    browser.open(f"{site.url}/quotas/{home}/quota/edit", ADMIN)
    retype(browser, "pods", "6")
    browser.press("Save")
    site.api("PATCH", f"namespaces/{home}/quotas/quota", {"spec": {"metrics": {"pods": "9"}}}).raise_for_status()

    go_back(browser)

    assert browser.control("pods").get_property("value") == "9"
    browser.press("Save")
    assert items(site, home, "quotas")[0]["spec"]["metrics"] == {"pods": "9"}


def test_the_form_of_a_decision_shows_a_colleagues_decision(site, browser, home, namespace) -> None:
    ask(site, namespace, home, metrics={"cpu": "8"})
    path = f"/requests/{namespace}/more"
    browser.open(site.url + path, ADMIN)
    retype(browser, "CPUs", "6")
    browser.press("Approve")
    colleague = Reader(site.url, ADMIN, path)
    colleague.fill({"CPUs": "2"})
    colleague.press("Approve")
    colleague.press("Confirm")

    go_back(browser)

    assert browser.control("CPUs").get_property("value") == "2"
