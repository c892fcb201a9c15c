"""A team member uses the web UI in Chromium, behind the chart's oauth2-proxy. All their rights come from a group."""

from base64 import b64decode
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.helpers.documented import example
from tests.helpers.etcd.inspection import running_etcd
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.environment import served
from tests.helpers.objects.builders import a_claim, a_core, a_quota
from tests.helpers.ui.browser import Browser, chromium
from tests.helpers.ui.callouts import SUCCESS
from tests.helpers.ui.installation import fetch, running_ui
from tests.helpers.ui.single_sign_on import CLIENT_SECRET, SCOPES, SingleSignOn

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]

TEAMS = {"vision-dev": "vision", "vision-prod": "vision", "speech": "speech"}
SIGN_IN = "Sign in with OpenID Connect"
HOME = "/namespaces/vision-dev"
METRIC = "example.com/licenses"


@pytest.fixture(scope="module")
def sso(kube_bin: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[SingleSignOn]:
    sso = SingleSignOn(tmp_path_factory.mktemp("provider"))
    with sso.provider():
        yield sso


@pytest.fixture(scope="module")
def cluster(kube_bin: Path, sso: SingleSignOn, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealCluster]:
    directory = tmp_path_factory.mktemp("sso")
    ui = (f"--listen=127.0.0.1:{sso.ui_port}", f"--origin={sso.url}", "--trusted-proxy=127.0.0.1")
    with (
        running_etcd(directory / "etcd") as etcd,
        RealCluster(kube_bin, directory / "cluster", etcd.endpoint, [sso.api_server_flag()]) as cluster,
        served(cluster, directory, etcd.endpoint),
        running_ui(*ui, f"--server={cluster.url}", f"--certificate-authority={cluster.kube.path}"),
    ):
        add_teams(cluster)
        yield cluster


def add_teams(cluster: RealCluster) -> None:
    cluster.apply(
        a_core("Namespace", "research"),
        *(
            a_core("Namespace", name) | {"metadata": {"name": name, "labels": {"team": team}}}
            for name, team in TEAMS.items()
        ),
        *(
            a_quota(name=team, namespace="research", scope="shared", metrics={METRIC: "8"}, selects={"team": team})
            for team in ("vision", "speech")
        ),
    )
    cluster.shell(example("docs/tasks/roles.md", "team-reports"))
    cluster.kubectl("create", "rolebinding", "team", "-n", "vision-dev", "--clusterrole=edit", "--group=vision")
    cluster.kubectl("wait", "squota", "--all", "-n", "research", "--for=condition=Ready")
    cluster.apply(*(a_claim("work", {METRIC: "1", "cost": "3600"}, namespace=name, binding=None) for name in TEAMS))


@pytest.fixture(scope="module")
def secret(cluster: RealCluster) -> dict[str, str]:
    """The guide's Secret, for the client that may not ask for the scope `groups`."""
    cluster.shell(example("docs/tasks/ui.md", "proxy-secret"), CLIENT_ID="strict", CLIENT_SECRET=CLIENT_SECRET)
    data = cluster.get("secret", "quotaapi-ui", "-n", "quotaapi")["data"]
    return {name: b64decode(value).decode() for name, value in data.items()}


@pytest.fixture(scope="module")
def the_browser() -> Iterator[Browser]:
    with chromium() as browser:
        browser.devtools("Security.setIgnoreCertificateErrors", ignore=True)
        yield browser


@pytest.fixture
def browser(the_browser: Browser) -> Browser:
    the_browser.open("about:blank")
    the_browser.forget_visitor()
    return the_browser


def sign_in(browser: Browser) -> None:
    browser.press(SIGN_IN)
    browser.press("Continue as Alice")
    browser.sees("alice@example.com", "header")


def send_request(browser: Browser, reason: str) -> None:
    browser.fill({METRIC: "2", "Reason": reason})
    browser.press("Send the request")


def requesters(cluster: RealCluster, reason: str) -> list[str]:
    requests = cluster.get("quotarequests", "-n", "vision-dev")["items"]
    return [request["status"]["requestedBy"] for request in requests if request["spec"]["reason"] == reason]


@pytest.mark.parametrize(
    ("client", "overrides"),
    [
        pytest.param("short-lived", ["--cookie-refresh=4s"], id="shortened times"),
        pytest.param("strict", [], id="real times", marks=pytest.mark.exhaustive),
    ],
)
def test_a_member_reads_the_bill_requests_quota_and_signs_out(cluster, sso, secret, browser, client, overrides) -> None:
    def accepts_first_token() -> bool:
        return fetch("GET", f"{cluster.url}/api", sso.issued_tokens()[0], verify=str(cluster.kube.path)).ok

    with sso.proxy(secret | {"OAUTH2_PROXY_CLIENT_ID": client, "OAUTH2_PROXY_SCOPE": SCOPES[client]}, *overrides):
        browser.open(sso.url + HOME)
        sign_in(browser)
        # Browsers don't let other hosts in the same domain set a cookie with this prefix.
        assert any(cookie["name"].startswith("__Host-quotaapi-session") for cookie in browser.driver.get_cookies())
        browser.press("Bill of research/vision")
        assert sorted(browser.texts(".sortable tbody th")) == ["vision-dev", "vision-prod"]
        assert browser.violations() == []
        browser.open(f"{sso.url}/bill?quota=research/speech&namespace=speech")
        browser.sees("Access denied")

        browser.open(sso.url + HOME)
        cluster.wait(lambda: not accepts_first_token(), seconds=400)
        browser.update()
        browser.is_live()
        browser.press("Request more")
        send_request(browser, client)
        browser.shows(SUCCESS, "sent")
        assert requesters(cluster, client) == ["alice@example.com"]

        browser.press("Sign out")
        browser.open(sso.url + HOME)
        assert browser.offers(SIGN_IN)


def test_a_form_leads_to_signing_in_again_after_the_session_has_ended(cluster, sso, secret, browser) -> None:
    with sso.proxy(secret):
        browser.open(f"{sso.url}{HOME}/ask")
        sign_in(browser)
        browser.forget_visitor()

        send_request(browser, "Late")

        assert requesters(cluster, "Late") == []
        sign_in(browser)
        send_request(browser, "Late")
        assert requesters(cluster, "Late") == ["alice@example.com"]


def test_a_stale_window_asks_to_sign_in_and_does_not_disturb_another(sso, secret, browser) -> None:
    with sso.proxy(secret):
        browser.open(sso.url + HOME)
        sign_in(browser)
        browser.is_live()
        signing_in = browser.driver.current_window_handle
        browser.driver.switch_to.new_window("window")
        stale = browser.driver.current_window_handle
        browser.open(sso.url + HOME)
        browser.is_live()
        browser.driver.switch_to.window(signing_in)
        browser.forget_visitor()
        browser.open(sso.url + HOME)
        browser.press(SIGN_IN)

        browser.driver.switch_to.window(stale)
        browser.run("document.dispatchEvent(new Event('visibilitychange'))")
        browser.control(SIGN_IN)
        browser.driver.close()
        browser.driver.switch_to.window(signing_in)
        browser.press("Continue as Alice")

        browser.sees("alice@example.com", "header")


@pytest.mark.exhaustive
def test_a_copied_cookie_that_renews_itself_ends_with_the_providers_session(cluster, sso, secret, browser) -> None:
    with sso.proxy(secret | {"OAUTH2_PROXY_CLIENT_ID": "short-day"}, "--cookie-refresh=4s"):
        browser.open(sso.url + HOME)
        sign_in(browser)
        copied = {cookie["name"]: cookie["value"] for cookie in browser.driver.get_cookies()}
        browser.press("Sign out")
        issued = len(sso.issued_tokens())

        def is_rejected() -> bool:
            answer = fetch("GET", f"{sso.url}/oauth2/auth", cookies=copied)
            copied.update({cookie.name: cookie.value for cookie in answer.cookies})
            return answer.status_code == 401

        cluster.wait(is_rejected, seconds=400)

        assert len(sso.issued_tokens()) > issued


def test_the_strict_client_really_rejects_the_scope_groups(sso, secret, browser) -> None:
    with sso.proxy(secret | {"OAUTH2_PROXY_SCOPE": "openid email groups"}):
        browser.open(sso.url)
        browser.press(SIGN_IN)

        assert "error=invalid_scope" in browser.driver.current_url
