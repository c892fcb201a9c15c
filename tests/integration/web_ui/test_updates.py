"""How an open page keeps itself up to date. The tests fire its timer, so none of them waits for it."""

from uuid import uuid4

import pytest

from tests.helpers.objects.builders import a_claim, a_quota
from tests.helpers.ui.browser import Browser
from tests.helpers.ui.installation import ADMIN, Installation

pytestmark = [pytest.mark.integration, pytest.mark.slow]

SET_TIME = """
    const time = arguments[0];
    window.RealDate ??= Date;
    window.Date = function () { return new RealDate(time); };
"""
ANSWER_WITH = "window.fetch = async () => new Response(arguments[1], {status: arguments[0]})"
HANG = """
    window.fetch = (_, {signal}) => new Promise((_, reject) => {
        window.hanging = signal;
        signal.onabort = reject;
    });
    heldTimer.action();
"""
RECOVER = "window.fetch = realFetch"
OUR_ERROR = '<p id="updated"></p><nav id="navigation"></nav><main id="main">An error</main>'


@pytest.fixture
def team(site: Installation, browser: Browser) -> str:
    """A namespace with a quota and a claim. The browser shows the quota."""
    name = f"t{uuid4().hex[:6]}"
    site.cluster.add_namespace(name, labels={"team": name})
    site.have(a_quota(namespace=name, scope="shared", selects={"team": name}, metrics={"cpu": "20"}))
    add_claim(site, name, "first-build")
    browser.open(f"{site.url}/quotas/{name}/quota", ADMIN)
    browser.is_live()
    browser.run("window.realFetch = fetch")
    return name


def add_claim(site: Installation, team: str, name: str, cpus: int = 1) -> None:
    site.have(a_claim(name, {"cpu": str(cpus)}, namespace=team, binding=None))


def delay_seconds(browser: Browser) -> int:
    return int(browser.run("return heldTimer.milliseconds / 1000"))


def test_a_page_updates_every_30_seconds_and_says_when(site, browser, team) -> None:
    for time in ("10:41", "10:42"):
        name = f"at-{time[-2:]}"
        add_claim(site, team, name)
        browser.run(SET_TIME, f"2030-05-17T{time}")
        assert delay_seconds(browser) == 30

        browser.update()

        assert name in browser.text()
        assert time in browser.text("#updated")


def test_a_page_says_when_its_updates_began_to_fail(browser, team) -> None:
    browser.run(SET_TIME, "2030-05-17T10:41")
    browser.update()
    assert "17" not in browser.text("#updated")
    browser.run("window.fetch = () => Promise.reject(new TypeError())")

    for time in ("2030-05-17T10:42", "2030-05-18T10:43"):
        browser.run(SET_TIME, time)
        browser.update()

    assert all(part in browser.text("#updated") for part in ("17", "10:41"))
    assert "10:42" in browser.text("#update-failure")
    browser.run(f"{RECOVER}; dispatchEvent(new Event('online'))")
    browser.is_live()


def test_failures_keep_the_content_and_back_off_until_an_update_succeeds(browser, team) -> None:
    delays = []
    for answer in ((503, OUR_ERROR), (500, OUR_ERROR), (429, OUR_ERROR), (502, "Proxy"), (404, "Proxy"), (504, "")):
        browser.run(ANSWER_WITH, *answer)
        browser.update()
        delays.append(delay_seconds(browser))
        assert browser.text("#update-failure")
        assert "first-build" in browser.text()
    assert delays == [30, 60, 120, 240, 300, 300]

    browser.run(RECOVER)
    browser.update()
    assert (browser.text("#update-failure"), delay_seconds(browser)) == ("", 30)
    browser.run(ANSWER_WITH, 502, "")
    browser.update()
    assert delay_seconds(browser) == 30


def test_a_request_that_hangs_is_given_up(browser, team) -> None:
    browser.run(HANG)
    assert delay_seconds(browser) == 65

    browser.run("heldTimer.action()")

    assert browser.run("return hanging.aborted")
    assert "not responding" in browser.text("#update-failure")
    browser.run(RECOVER)
    browser.update()
    browser.is_live()


def test_a_search_replaces_an_update_that_is_in_flight(browser, team) -> None:
    browser.run(HANG + RECOVER)

    browser.control("Search objects").send_keys("other")

    assert browser.run("return hanging.aborted")
    browser.sees("Nothing matches")


def test_a_hidden_tab_does_not_fetch_and_catches_up(site, browser, team) -> None:
    browser.run("""
        window.fetchedWhileHidden = [];
        window.fetch = (...request) => {
            fetchedWhileHidden.push(document.hidden);
            return realFetch(...request);
        };
        document.addEventListener("visibilitychange", () => {
            if (document.hidden) window.hadTimerWhileHidden = Boolean(heldTimer);
        });
    """)

    with browser.another_window("tab"):
        browser.open(f"{site.url}/requests?done=saved", ADMIN)
        add_claim(site, team, "meanwhile")

    browser.sees("meanwhile")
    assert browser.run("return hadTimerWhileHidden") is False
    assert set(browser.run("return fetchedWhileHidden")) == {False}


def raise_limit(browser: Browser) -> None:
    browser.press("Edit")
    browser.run("""document.querySelector("input[value='20']").value = 33""")
    browser.press("Save")
    assert "1 of 33" in browser.text()


def test_a_users_own_change_shows_at_once_also_in_another_window(browser, team) -> None:
    address = browser.driver.current_url
    # Switching windows must not be the reason for the update.
    browser.run("addEventListener('visibilitychange', (event) => event.stopPropagation(), true)")

    with browser.another_window():
        browser.open(address, ADMIN)
        raise_limit(browser)

    browser.sees("1 of 33")


def test_a_users_own_change_shows_after_going_back(browser, team) -> None:
    # Earlier tests may have filled the history, and Chromium then drops entries, even recent ones.
    browser.driver.execute_cdp_cmd("Page.resetNavigationHistory", {})
    raise_limit(browser)

    browser.driver.back()
    browser.driver.back()

    browser.sees("1 of 33")


def test_an_update_keeps_the_users_place_while_callouts_and_rows_come_and_go(site, browser, team) -> None:
    browser.emulate(height=400)
    browser.fill({"Search everything": "not sent yet"})
    search = browser.control("Search objects")
    search.send_keys("build")
    browser.sees("1 found")
    # This makes the table scroll sideways. The Content-Security-Policy forbids a <style>.
    browser.run("document.styleSheets[0].insertRule('table.sortable { min-width: 200rem }')")
    table = "document.activeElement.closest('section').querySelector('.scrolling')"
    browser.run(f"""
        document.querySelector("main details").open = true;
        document.activeElement.setSelectionRange(2, 4);
        document.activeElement.closest("section").scrollIntoView();
        {table}.scrollLeft = 120;
    """)
    state = f"""
        const {{value, selectionStart, selectionEnd}} = document.activeElement;
        return [value, selectionStart, selectionEnd, {table}.scrollLeft, document.querySelector("main details").open];
    """
    position = "return document.activeElement.getBoundingClientRect().top"
    top = browser.run(position)

    for action in ("Warn", "Deny"):
        site.api("PATCH", f"namespaces/{team}/quotas/quota", {"spec": {"action": action}})
        add_claim(site, team, f"a-build-{action.lower()}")
        browser.update()

        assert ("only warns" in browser.text()) == (action == "Warn")
        assert browser.driver.switch_to.active_element == search
        assert browser.run(state) == ["build", 2, 4, 120, True]
        assert browser.run(position) == pytest.approx(top, abs=2)
        assert browser.control("Search everything").get_property("value") == "not sent yet"


def test_selected_text_stays_selected_when_a_row_appears_above_it(site, browser, team) -> None:
    cell = "[...document.querySelectorAll('tbody bdi')].find((name) => name.textContent == 'first-build')"
    browser.run(f"getSelection().selectAllChildren({cell})")

    add_claim(site, team, "a-larger-build", cpus=2)
    browser.update()

    assert browser.run(f"return {cell}.closest('tr').sectionRowIndex") == 1
    assert browser.run("return getSelection().toString()") == "first-build"


def test_patching_any_page_into_another_gives_exactly_that_page(site, browser, team) -> None:
    add_claim(site, team, "second-build")
    objects = f"/usage?by=object&namespace={team}&objects-sort="
    script = """return (async () => {
        const {patchPage} = await import("/static/patch.js");
        const page = new DOMParser().parseFromString(await (await fetch(arguments[0])).text(), "text/html");
        patchPage(page.cloneNode(true));
        return document.getElementById("main").isEqualNode(page.getElementById("main"));
    })()"""

    for path in (f"/namespaces/{team}", "/", "/bill", f"{objects}name", f"{objects}-name", "/nowhere", "/"):
        assert browser.run(script, path), path


def test_a_screen_reader_hears_of_a_failure_once_and_not_of_ordinary_updates(browser, team) -> None:
    browser.run("""
        window.announcements = 0;
        const observer = new MutationObserver(() => announcements++);
        for (const region of document.querySelectorAll("header :is([role=status], [role=alert], [aria-live])"))
            observer.observe(region, {subtree: true, childList: true, characterData: true});
    """)

    browser.update()
    assert browser.run("return announcements") == 0
    browser.run(ANSWER_WITH, 502, "")
    browser.update()
    browser.update()
    assert browser.run("return announcements") == 1


def test_a_lost_permission_or_a_deleted_object_replaces_the_content(site, browser, team) -> None:
    token = site.user(f"view@{team}-other")
    browser.devtools("Network.setExtraHTTPHeaders", headers={"Authorization": f"Bearer {token}"})
    browser.update()
    assert browser.text("h1") == "Access denied"

    site.have(a_quota(name="unused", namespace=team))
    browser.open(f"{site.url}/quotas/{team}/unused", ADMIN)
    site.api("DELETE", f"namespaces/{team}/quotas/unused")
    browser.updates_to("Not found", "h1")


@pytest.mark.parametrize(
    "response",
    ["new Response('Sign in', {status: 403})", "{type: 'opaqueredirect', status: 0, text: () => ''}"],
    ids=["a proxy's page", "a redirect"],
)
def test_a_page_reloads_when_the_session_at_a_proxy_has_ended(browser, team, response) -> None:
    browser.run(f"window.fetch = async () => ({response}); heldTimer.action()")

    browser.until(lambda: browser.run("return !window.realFetch"), "reload")


def test_rejected_credentials_reload_the_page_only_once(browser, team) -> None:
    browser.devtools("Network.setExtraHTTPHeaders", headers={"Authorization": "Bearer expired"})
    browser.run("heldTimer.action()")
    browser.sees("credentials", "#update-failure")
    assert "first-build" not in browser.text()

    browser.update()

    assert delay_seconds(browser) == 60


def test_an_update_does_not_change_the_remembered_namespace(site, browser, team) -> None:
    browser.open(f"{site.url}/?namespace={team}", site.user(f"view@{team}"))
    assert browser.driver.get_cookies()
    browser.driver.delete_all_cookies()

    browser.update()

    assert browser.driver.get_cookies() == []
