"""The Back button returns to a form as it was left. Once an edit has been saved, its form shows what is stored."""

from collections.abc import Iterator

import pytest

from tests.helpers.objects.builders import a_quota
from tests.helpers.ui.browser import Browser, chromium
from tests.helpers.ui.callouts import ERROR, SUCCESS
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


def value(browser: Browser, label: str) -> object:
    return browser.control(label).get_property("value")


def gets_back(browser: Browser, typed: dict[str, str]) -> None:
    browser.until(lambda: all(value(browser, label) == text for label, text in typed.items()), f"input {typed}")
    browser.sees("as you left it", "header")


@pytest.fixture(params=["browser", "the_browser"])
def any_browser(request: pytest.FixtureRequest) -> Iterator[Browser]:
    """A browser that fetches pages again, and one that keeps some of them in memory."""
    browser: Browser = request.getfixturevalue(request.param)
    # Other modules share `the_browser`, and may have left it in another mode.
    browser.keyboard = False
    browser.emulate()
    browser.forget_visitor()
    yield browser
    browser.open("about:blank")


def test_a_new_quota_and_its_review_come_back(site, any_browser, home) -> None:
    browser = any_browser
    browser.open(f"{site.url}/quotas/new?namespace={home}", ADMIN)
    typed = {"Name": "lab", "Labels of the namespaces": "team=lab", "Action": "Warn", "Contact": '"><b>Ada'}
    browser.fill(typed)
    browser.press("Continue")

    browser.driver.back()
    gets_back(browser, typed)
    browser.driver.forward()
    browser.press("Create this quota")

    assert items(site, home, "quotas")[0]["spec"]["contact"] == typed["Contact"]


def test_a_verdict_comes_back_until_the_user_starts_again(site, any_browser, namespace) -> None:
    browser = any_browser
    browser.open(f"{site.url}/namespaces/{namespace}/fit", site.user(f"edit@{namespace}"))
    browser.fill({"Maximum machines": "9"})
    browser.press("Check")
    verdict = browser.text("#verdict")
    retype(browser, "Reason", "For a course")
    browser.press(namespace)

    for come_back in (browser.driver.back, browser.driver.refresh):
        come_back()
        gets_back(browser, {"Maximum machines": "9", "Reason": "For a course"})
        assert browser.text("#verdict") == verdict
        assert browser.run("return incidents") == []

    browser.press("Start again")
    assert (value(browser, "Maximum machines"), browser.texts("#verdict")) == ("2", [])


def test_a_saved_correction_comes_back_and_is_not_added_twice(site, browser, namespace) -> None:
    browser.open(f"{site.url}/bill/correction?namespace={namespace}", ADMIN)
    browser.fill({"Type": "charge", "Amount": "5", "Reason": namespace})
    browser.press("Review the correction")
    browser.press("Add the correction")

    browser.driver.back()

    gets_back(browser, {"Amount": "5", "Reason": namespace})
    browser.press("Add the correction")
    browser.shows(SUCCESS, "already")


@pytest.mark.usefixtures("namespace")
def test_an_unsaved_edit_comes_back_and_cannot_undo_a_colleagues_change(site, browser, home) -> None:
    browser.open(f"{site.url}/quotas/{home}/share/edit", ADMIN)
    retype(browser, "cpu", "30")
    browser.press("Overview")
    site.api("PATCH", f"namespaces/{home}/quotas/share", {"spec": {"contact": "Ada"}}).raise_for_status()

    browser.driver.back()
    gets_back(browser, {"cpu": "30"})
    browser.press("Save")

    browser.shows(ERROR, "Ada")
    assert (value(browser, "cpu"), value(browser, "Contact")) == ("30", "Ada")


def test_another_user_does_not_get_the_input_back(site, browser, namespace) -> None:
    browser.open(f"{site.url}/namespaces/{namespace}/fit", site.user(f"edit@{namespace}"))
    retype(browser, "Maximum machines", "9")
    browser.press("Check")
    browser.open(f"{site.url}/requests", ADMIN)

    go_back(browser)

    browser.sees(ADMIN, "header")
    assert browser.texts("#verdict") == []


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
