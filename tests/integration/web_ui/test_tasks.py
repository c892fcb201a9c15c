"""Longer tasks, updates and the keyboard. Each test has its own namespaces."""

from collections import Counter
from random import Random
from urllib.parse import urlencode
from uuid import uuid4

import pytest

from apis.garden.v1beta1.gardener.secretbindings import ALLOW_MISSING
from apis.meta.encoding.codec import encode_yaml
from tests.helpers.clients.api import Object, path_of
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_quota, a_request, a_shoot, a_worker
from tests.helpers.objects.review_cases import NAMESPACE, WORLD, Cases
from tests.helpers.ui.callouts import EFFECT, EMPTY, ERROR, SUCCESS, WARNING
from tests.helpers.ui.hostile import HOSTILE
from tests.helpers.ui.installation import ADMIN, Installation
from tests.helpers.ui.reader import Reader

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(600)]


@pytest.fixture
def home(site: Installation) -> str:
    """An administrator's namespace with an account."""
    name = f"s{uuid4().hex[:6]}"
    site.cluster.add_namespace(name)
    site.cluster.secrets.add((name, "account"))
    return name


@pytest.fixture
def namespace(site: Installation, home: str) -> str:
    """It uses 8 cpus of its `share` of 20, and of a `total` of 100."""
    name = f"p{home}"
    site.have(
        a_quota(name="share", namespace=home, scope="project"),
        a_quota(name="total", namespace=home, metrics={"cpu": "100"}),
        a_binding(namespace=name, quotas=["share", "total"], quota_namespace=home),
        a_shoot(namespace=name, workers=[a_worker(maximum=4)]),
    )
    return name


def request_of(namespace: str, home: str, name: str = "more", **spec: object) -> Object:
    request = a_request(name=name, namespace=namespace, metrics={"cpu": "4"})
    request["spec"] |= {"quotaRef": {"namespace": home, "name": "share"}, **spec}
    return request


def test_an_open_page_shows_a_quota_that_is_created_bound_and_raised(site, browser, home) -> None:
    site.cluster.add_namespace("newcomer")
    browser.open(f"{site.url}/?namespace={home}", ADMIN)
    browser.is_live()
    page = Reader(site.url, ADMIN, f"/?namespace={home}")

    page.press("New quota")
    page.press("For a cloud account")
    page.fill({"Namespace": home, "Name": "trial", "cpu": "3000", "memory": "200G"})
    page.fill({"Bind to namespace": "newcomer", "Account": "account"})
    page.press("Create")
    browser.updates_to("up to 3,000 each")
    page.press("Edit")
    page.fill({"cpu": "4000"})
    page.press("Save")

    browser.updates_to("up to 4,000 each")
    browser.sees("up to 186.26 each")  # GiB
    (applied,) = site.api("GET", "namespaces/newcomer/appliedquotas").json()["items"]
    assert applied["status"]["hard"] == {"cpu": "4000", "memory": "200G"}


def test_a_user_sees_others_use_a_shared_quota_and_keeps_typing(site, browser, home, namespace) -> None:
    browser.keyboard = True
    browser.open(f"{site.url}/namespaces/{namespace}", site.user(f"view@{namespace}"))
    browser.fill({"Search clusters": "late"})
    browser.sees("Nothing matches")

    site.have(a_binding(namespace=home, quotas=["total"], quota_namespace=home))
    site.have(a_shoot(machines=45, namespace=home))
    browser.updates_to("98 of 100")
    site.have(a_shoot(name="latest", namespace=namespace))
    browser.updates_to("latest")

    assert browser.run("return document.activeElement.value") == "late"


def test_the_focus_follows_a_link_that_moves(site, browser, home, namespace) -> None:
    browser.open(f"{site.url}/?namespace={home}", ADMIN)
    browser.is_live()
    browser.run("arguments[0].focus()", browser.control(f"{home}/share"))

    site.have(a_quota(name="first", namespace=home))
    browser.updates_to(f"{home}/first", "#quotas tbody tr")

    assert browser.run("return document.activeElement.textContent") == f"{home}/share"


def test_a_lower_limit_is_saved_only_as_it_was_confirmed(site, home, namespace) -> None:
    page = Reader(site.url, ADMIN, f"/quotas/{home}/share/edit")
    page.fill({"cpu": "6"})
    page.press("Save")
    assert f"{namespace} (8 of 6)" in page.text()
    page.fill({"cpu": "4"})
    page.press("Save anyway")
    assert f"{namespace} (8 of 4)" in page.text()
    assert site.api("GET", f"namespaces/{home}/quotas/share").json()["metadata"]["generation"] == 1

    page.press("Save anyway")
    assert "Over limit" in page.text()


def test_a_warning_of_the_api_comes_before_the_write(site, home) -> None:
    page = Reader(site.url, ADMIN, f"/quotas/new-for-account?namespace={home}")
    page.fill({"Name": "tiny", "memory": "200"})
    page.press("Create")

    page.shows(EFFECT, "Warning: memory:", 200, "Gi")
    assert site.api("GET", f"namespaces/{home}/quotas/tiny").status_code == 404


def test_an_edit_conflicts_with_another_edit_but_not_with_usage(site, home, namespace) -> None:
    page = Reader(site.url, ADMIN, f"/quotas/{home}/total/edit")
    site.have(a_shoot(name="another", namespace=namespace))
    page.press("Preview")
    assert (page.status, len(page.select(f"form {SUCCESS}"))) == (200, 1)

    site.api("PATCH", f"namespaces/{home}/quotas/total", {"spec": {"metrics": {"gpu": "0"}}})
    page.press("Save")
    assert page.status == 409
    page.shows(ERROR, "changed", "quota")


def test_a_decision_is_about_the_request_that_was_read(site, home, namespace) -> None:
    path = f"namespaces/{namespace}/quotarequests/more"
    until = "2099-03-31T08:00:00Z"
    site.have(request_of(namespace, home, expirationTime=until))
    page = Reader(site.url, ADMIN, f"/requests/{namespace}/more")
    assert "Requested by" in page.text()
    assert site.api("GET", path).json()["status"]["requestedBy"] in page.text()
    site.api("DELETE", path)
    site.have(request_of(namespace, home, expirationTime=until, reason="something else"))

    page.press("Approve")
    assert "something else" in page.text()
    assert site.api("GET", path).json()["status"]["phase"] == "Pending"
    page.press("Approve")
    assert site.api("GET", path).json()["status"]["granted"]["expirationTime"] == until


def test_a_deleted_quota_and_a_deleted_binding_say_why_they_stay(site, home, namespace) -> None:
    page = Reader(site.url, ADMIN, f"/quotas/{home}/share/delete")
    assert mentions(page.text(), f"{namespace}/binding", "stays in effect")
    assert "no longer apply" not in page.text()
    page.press("Delete the quota")
    page.shows(SUCCESS, "deleted", "binding")
    site.api("DELETE", f"namespaces/{namespace}/crosssecretbindings/binding")

    quota = Reader(site.url, ADMIN, f"/quotas/{home}/share")
    of_namespace = Reader(site.url, ADMIN, f"/namespaces/{namespace}")

    quota.shows(WARNING, "deleted", "binding")
    quota.shows("td small", "Access ended")
    assert not any(link.attrib["href"].endswith("/bind") for link in quota.select("a"))
    of_namespace.shows(WARNING, f"{home}/account", "binding binding")


def test_deleting_an_unused_quota_is_said_to_end_its_limits(site, home) -> None:
    site.have(a_quota(name="unused", namespace=home))

    assert "no longer apply" in Reader(site.url, ADMIN, f"/quotas/{home}/unused/delete").text()


def test_the_life_of_a_quota_by_keyboard(site, browser, home) -> None:
    browser.keyboard = True
    browser.open(f"{site.url}/?namespace={home}", ADMIN)
    browser.press("New quota")
    site.have(a_binding(namespace=home, quota_namespace=home), a_shoot(namespace=home))
    browser.press("For a cloud account")
    browser.fill({"Name": "q", "Scope": "One", "cpu": "9"})
    browser.press("Create")
    browser.press("Bind to a namespace")
    browser.fill({"Bind to namespace": home, "Account": "account"})
    browser.press("Bind")
    browser.press("Bind anyway")
    browser.sees("One total")
    browser.press("Edit")
    browser.fill({"cpu": "10"})
    browser.press("Save")
    browser.sees("2 of 10")
    browser.press("Unbind")
    browser.shows("form p", "1 cluster", f"{home}/q")
    browser.shows(ERROR, f"{home}/account", "limit")
    browser.press("Unbind the quota")
    browser.press("Delete")
    browser.press("Delete the quota")
    browser.sees("The quota was deleted")
    browser.open(f"{site.url}/search?q={home}")
    browser.press(home)
    browser.shows(EMPTY, "No quota")


def test_access_is_ended_by_keyboard(site, browser, home, namespace) -> None:
    browser.keyboard = True
    browser.open(f"{site.url}/namespaces/{namespace}", ADMIN)

    browser.press("End access")
    browser.press("End the access")

    browser.shows(WARNING, f"{home}/account", "ended")


def test_a_binding_that_waits_for_its_quota_is_pointed_out(site, home) -> None:
    binding = a_binding(name="early", namespace=home, quotas=["later"], quota_namespace=home)
    binding["metadata"]["annotations"] = {ALLOW_MISSING: "true"}
    site.have(binding)

    page = Reader(site.url, site.user(f"view@{home}"), f"/namespaces/{home}")

    page.shows(WARNING, f"{home}/early", f"{home}/later")


def test_the_life_of_a_request_by_keyboard(site, browser, home, namespace) -> None:
    user = site.user(f"edit@{namespace}")
    browser.keyboard = True
    browser.open(site.url, user)
    browser.fill({"Namespace": namespace})
    browser.press("Open")
    browser.press("Would it fit?")
    browser.fill({"Machine type": "large", "Maximum machines": "5"})
    browser.press("Check")
    browser.shows("#verdict li", "3 machines")
    browser.press("Send the request")
    (request,) = site.api("GET", f"namespaces/{namespace}/quotarequests").json()["items"]
    name = f"{namespace}/{request['metadata']['name']}"

    browser.open(f"{site.url}/requests?requests={namespace}", ADMIN)
    browser.press(name)
    browser.fill({"CPUs": "4"})
    browser.press("Approve")
    browser.sees("from 20 to 24 (4 more)")
    browser.press("Take back")
    browser.shows(EFFECT, namespace, "4 more CPUs")
    browser.press("Confirm")
    browser.sees("Revoked")

    browser.open(f"{site.url}/requests/{name}", user)
    assert not browser.offers("Approve")
    browser.press("Withdraw")
    browser.press("Withdraw the request")
    browser.sees("No requests")


def test_hostile_texts_are_shown_and_never_executed(site, browser, home, namespace) -> None:
    def shown() -> list[str]:
        assert browser.run("return incidents") == []
        assert not browser.overflows()
        return list(browser.run("return [...document.querySelectorAll('bdi')].map(e => e.innerText)"))

    together = " ".join(HOSTILE)
    expected = " ".join(HOSTILE.values())
    named = {f"n{number}": text for number, text in enumerate(HOSTILE)}
    browser.emulate(width=360)
    browser.open(f"{site.url}/quotas/{home}/share", ADMIN)
    browser.is_live()
    patch = {"metadata": {"annotations": named}, "spec": {"machineTypes": [together], "contact": together[:250]}}
    site.api("PATCH", f"namespaces/{home}/quotas/share", patch).raise_for_status()
    browser.updates_to("n29")
    assert {expected, *HOSTILE.values()} <= set(shown())
    browser.press("Edit")
    assert "<base href=" in browser.control("Other machine types").get_property("value")

    site.have(*(request_of(namespace, home, name, reason=text) for name, text in named.items()))
    browser.open(f"{site.url}/namespaces/{namespace}")
    first = shown()
    browser.press("Next", navigates=False)
    browser.sees("Page 2 of 2")
    assert set(HOSTILE.values()) <= {*first, *shown()}

    for page, fields, button in (
        (f"/namespaces/{namespace}/fit-amounts", {"cpu": together}, "Check"),
        (f"/namespaces/{namespace}/fit", {"Manifest": together}, "Check the manifest"),
        (
            "/quotas/new",
            {"Namespace": home, "Labels of the namespaces": "*", "Metric 1": together, "Limit 1": "1"},
            "Continue",
        ),
    ):
        browser.open(site.url + page)
        browser.run("for (const each of document.querySelectorAll('details')) each.open = true")
        browser.run("for (const each of document.forms) each.noValidate = true")
        browser.fill(fields)
        browser.press(button)
        browser.until(lambda: browser.texts(f"{ERROR}[role=alert]:not(#verdict)"), "error")
        shown()
    browser.open(f"{site.url}/namespaces/{namespace}/end-access?{urlencode({'account': together})}")
    browser.sees("<script>alert(1)</script>")
    shown()

    decision = {"decision": "Deny", "message": together}
    site.api("PUT", f"namespaces/{namespace}/quotarequests/n0/approval", decision).raise_for_status()
    browser.open(f"{site.url}/requests/{namespace}/n0")
    assert expected in shown()

    name = "<img/src=x/onerror=alert(1)>\u202e@nowhere"
    site.cluster.tokens["hostile"] = {"username": name, "groups": []}
    browser.open(site.url, "hostile")
    assert name.replace("\u202e", "[U+202E]") in shown()

    browser.open(f"{site.url}/quotas/new-for-account", ADMIN)
    browser.fill({"Namespace": together, "Name": together})
    browser.press("Create")
    browser.sees("<script>alert(1)</script> <img src=x")
    shown()
    # If escaping failed, the policy would stop the script, and this test would hear of it.
    browser.run("document.body.innerHTML = '<img src=x onerror=alert(1)>'")
    assert browser.until(lambda: browser.run("return incidents"), "report") == ["script-src-attr"]


def test_the_verdict_is_that_of_the_create_in_100_random_cases(site) -> None:
    site.have(*WORLD[1:])
    cases = Cases(Random(14), list("abcdef"))
    created = []
    verdicts: Counter[bool] = Counter()
    page = Reader(site.url, site.user(f"edit@{NAMESPACE}"), f"/namespaces/{NAMESPACE}/fit")
    for number in range(100):
        shoot = cases.shoot()
        shoot["metadata"] = {"namespace": NAMESPACE, "name": f"case-{number}"}

        page.fill({"Manifest": encode_yaml(shoot).decode()})
        page.press("Check the manifest")
        answer = site.api("POST", path_of(shoot), shoot)

        assert page.fits() == answer.ok, answer.text
        verdicts[answer.ok] += 1
        if answer.ok:
            created.append(f"{path_of(shoot)}/case-{number}")
        elif created:
            site.api("DELETE", created.pop(0))
    assert min(verdicts[True], verdicts[False]) >= 20
