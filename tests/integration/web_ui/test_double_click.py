"""A form is sent once, however often the user clicks before the answer arrives."""

import pytest

from tests.helpers.ui.browser import Browser
from tests.helpers.ui.callouts import SUCCESS
from tests.helpers.ui.form_setup import home, namespace
from tests.helpers.ui.installation import ADMIN

__all__ = ["home", "namespace"]  # Fixtures

pytestmark = pytest.mark.integration

# Both clicks are in one script, so that the answer to the first cannot arrive in between.
CLICK_TWICE = """
    const [button, between] = arguments;
    const sent = [];
    addEventListener("submit", (event) => sent.push(!event.defaultPrevented));
    button.click();
    if (between) window[between.target].dispatchEvent(new Event(between.type));
    button.click();
    return sent;
"""


def open_end_access(site, browser: Browser, home: str, namespace: str) -> None:
    browser.open(f"{site.url}/namespaces/{namespace}/end-access?account={home}/account", ADMIN)


def test_a_second_click_is_ignored_and_the_first_carries_the_confirmation(site, browser, home, namespace) -> None:
    open_end_access(site, browser, home, namespace)

    assert browser.run(CLICK_TWICE, browser.control("End the access")) == [True, False]

    browser.shows(SUCCESS, "ended")


@pytest.mark.parametrize(("target", "event"), [("window", "pageshow"), ("navigation", "navigateerror")])
def test_a_form_works_again_after_back_or_stop(site, browser, target: str, event: str) -> None:
    browser.open(f"{site.url}/quotas/new", ADMIN)
    browser.fill({"Name": "Invalid", "Namespace": "nowhere"})

    assert browser.run(CLICK_TWICE, browser.control("Continue"), {"target": target, "type": event}) == [True, True]
