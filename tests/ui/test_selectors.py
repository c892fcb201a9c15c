"""Quotas with a selector, their own metrics, and claims, in a browser. Each test has its own namespace."""

import re
from collections.abc import Iterator
from typing import cast
from uuid import uuid4

import pytest

from admission.quota.selection import MAX_QUOTAS
from apis.garden.v1beta1.price_confirmation import PRICE_CONFIRMATION
from apis.garden.v1beta1.wire.quota import RawQuota
from quotaapi.console.web.models.attention import Rank, unenforced_items
from quotaapi.console.web.models.object_columns import enforcement
from tests.builders import a_claim, a_meter, a_quota, a_request
from tests.harness.api import Object
from tests.ui.installation import ADMIN, OPERATOR, Installation
from tests.ui.reader import Reader
from tests.waiting import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(600)]

LICENSES = "example.com/licenses"
GPU = "requests.nvidia.com/gpu"
LABELS = "Labels of the namespaces"


@pytest.fixture
def team(site: Installation) -> str:
    """The name of a namespace, and the value of its label `team`."""
    name = f"t{uuid4().hex[:6]}"
    site.cluster.add_namespace(name, labels={"team": name})
    return name


def quota_of(team: str, name: str = "budget") -> Object:
    metrics = {LICENSES: "5", "requests.cpu": "10"}
    return a_quota(
        name=name, namespace=team, scope="shared", metrics=metrics, selects={"team": team}
    )


def stored_spec(site: Installation, team: str) -> Object:
    spec: Object = site.api("GET", f"namespaces/{team}/quotas/budget").json()["spec"]
    return spec


def test_an_admin_creates_a_quota_with_a_selector_and_sees_who_uses_it(site, browser, team) -> None:
    browser.keyboard = True
    browser.open(f"{site.url}/quotas/new?namespace={team}", ADMIN)
    browser.fill({"Name": "budget", LABELS: f"team={team}", "requests.cpu": "10"})
    browser.press("Limit other metrics", navigates=False)
    browser.fill({"Metric 1": LICENSES, "Limit 1": "5"})
    browser.press("Continue")
    browser.sees(f"It selects 1 namespace: {team}.")
    browser.sees("Warning: the quota is not enforced: no Meter counts requests.cpu")

    browser.press("Create this quota")
    browser.sees("This quota is not enforced: no Meter counts requests.cpu")
    assert "in force" not in browser.text()
    site.have(a_claim("build-4711", {LICENSES: "2"}, namespace=team, binding=None))

    browser.sees("2 of 5")
    browser.sees("build-4711")
    assert stored_spec(site, team) == quota_of(team)["spec"] | {"contact": ADMIN}
    assert not browser.offers("Bind to a namespace")


def test_an_edit_keeps_the_selector_and_the_other_metrics(site, team) -> None:
    quota = quota_of(team)
    expression = {"key": "stage", "operator": "NotIn", "values": ["test", "dev"]}
    quota["spec"]["namespaceSelector"]["matchExpressions"] = [expression]
    site.have(quota)

    page = Reader(site.url, ADMIN, f"/quotas/{team}/budget/edit")
    page.fill({LICENSES: "6"})
    page.press("Save")

    quota["spec"]["metrics"][LICENSES] = "6"
    assert stored_spec(site, team) == quota["spec"]


def test_another_selector_must_be_confirmed(site, team) -> None:
    site.have(quota_of(team))
    page = Reader(site.url, ADMIN, f"/quotas/{team}/budget/edit")

    page.fill({LABELS: "team=other"})
    page.press("Save")
    assert f"The labels change from team={team} to team=other" in page.text()
    assert stored_spec(site, team) == quota_of(team)["spec"]
    page.press("Save anyway")

    assert stored_spec(site, team)["namespaceSelector"] == {"matchLabels": {"team": "other"}}


def test_a_child_is_not_said_to_select_namespaces_outside_its_parent(site, team) -> None:
    parent = f"{team}/budget"
    department = f"{team}-dept"
    child = a_quota(name=team, namespace=department, scope="shared", selects={}, parent=parent)
    site.cluster.add_namespace(department)
    site.cluster.add_namespace(f"{team}-outside")
    site.have(quota_of(team), child)

    shown = Reader(site.url, ADMIN, f"/quotas/{department}/{team}").text()
    form = Reader(site.url, ADMIN, f"/quotas/{department}/{team}/edit")
    form.fill({LABELS: "team=other"})
    form.press("Save")

    assert f"selects all namespaces within {parent}" in shown
    assert f"{team}-outside" not in shown
    assert f"its parent {parent}" in form.text()


def test_the_view_of_a_quota_names_its_namespaces_to_someone_who_cannot_list_them(
    site, team
) -> None:
    page = Reader(site.url, site.user(OPERATOR), f"/quotas/new?namespace={team}")
    page.fill({"Name": "budget", LABELS: f"team={team}", "CPUs": "10", "Budget in money": "500"})
    page.press("Continue")
    assert f"It selects the namespaces with the labels team={team}." in page.text()

    page.press("Create this quota")

    assert stored_spec(site, team)["budget"]["metrics"] == {"cost": "500"}
    wait_until(lambda: f"Namespaces {team}" in Reader(site.url, OPERATOR, page.url).text())


def test_a_child_quota_is_created_from_the_view_of_its_parent_and_shown_in_the_tree(
    site, team
) -> None:
    site.cluster.add_namespace(department := f"{team}-dept")
    site.have(quota_of(team), a_claim("build", {LICENSES: "2"}, namespace=team, binding=None))
    page = Reader(site.url, ADMIN, f"/quotas/{team}/budget")

    page.press("Divide")
    assert page.hint(LICENSES) == "The parent has 5."
    page.fill({"Name": "child", "Namespace": department, LABELS: "*", LICENSES: "7"})
    page.press("Continue")
    assert f"add up to {LICENSES}=7, but the parent has only 5" in page.text()
    page.press("Create this quota")

    wait_until(
        lambda: "2 of 5 7 allocated Overcommitted by 2" in Reader(site.url, ADMIN, page.url).text()
    )


def test_the_server_warns_before_a_grant_overcommits_a_parent_and_before_it_is_deleted(
    site, team
) -> None:
    site.cluster.add_namespace(home := f"{team}-dept")
    child = a_quota(
        name="child",
        namespace=home,
        scope="project",
        metrics={LICENSES: "4"},
        selects={},
        parent=f"{team}/budget",
    )
    request = a_request(name="more", namespace=team, metrics={LICENSES: "3"})
    request["spec"]["quotaRef"] = {"namespace": home, "name": "child"}
    site.have(quota_of(team), child)
    site.have(request)

    page = Reader(site.url, ADMIN, f"/requests/{team}/more")
    assert f"{LICENSES}=7, but the parent has only 5" in page.text()
    page.fill({LICENSES: "2"})
    page.press("Grant")
    assert f"{LICENSES}=6, but the parent has only 5" in page.text()
    stored = site.api("GET", f"namespaces/{team}/quotarequests/more").json()
    assert stored["status"]["phase"] == "Pending"
    page.press("Confirm")

    quota = f"/quotas/{team}/budget"
    wait_until(lambda: "4 + 2 granted" in Reader(site.url, ADMIN, quota).text())
    assert f"{home}/child" in Reader(site.url, ADMIN, f"{quota}/delete").text()
    stored = site.api("GET", f"namespaces/{team}/quotas/budget").json()
    assert "deletionTimestamp" not in stored["metadata"]


@pytest.fixture
def prices(site: Installation) -> Iterator[Reader]:
    """The form for the prices of the Meter pods, which has one for CPUs and one for GPUs."""
    listed = [{"metric": "requests.cpu", "perHour": "0.04"}, {"metric": GPU, "perHour": "2.50"}]
    site.have(a_meter(prices=listed, namespaceSelector={"matchLabels": {"metered": "yes"}}))
    yield Reader(site.url, ADMIN, "/meters/pods/prices")
    site.api("DELETE", "meters/pods").raise_for_status()
    wait_until(lambda: site.api("GET", "meters/pods").status_code == 404)


def stored_prices(site: Installation) -> object:
    return site.api("GET", "meters/pods").json()["spec"].get("prices")


def test_prices_are_added_changed_and_removed(site, prices) -> None:
    prices.fill({"Metric 3": GPU, "Price per hour 3": "0.35", "Node labels 3": "gpu=t4, zone=a"})
    prices.press("Add a row")
    prices.fill({"Metric 4": "requests.memory", "Price per hour 4": "0.005", "Per 4": "1Gi"})
    prices.fill({"Remove 1": "on", "Price per hour 3": "3"})

    prices.press("Save")

    assert stored_prices(site) == [
        {"metric": GPU, "perHour": "0.35", "nodeLabels": {"gpu": "t4", "zone": "a"}},
        {"metric": GPU, "perHour": "3"},
        {"metric": "requests.memory", "perHour": "0.005", "per": "1Gi"},
    ]
    assert "GPUs 0.35 each gpu=t4, zone=a GPUs 3 each all others" in prices.text()


def test_a_refused_price_is_explained_at_its_field_although_rows_have_moved(prices) -> None:
    prices.fill({"Remove 1": "on", "Node labels 2": "gpu=t4"})

    prices.press("Save")

    assert "add an entry that covers all other nodes" in prices.hint("Node labels 1")


def test_a_doubtful_price_must_be_confirmed(site, prices) -> None:
    before = stored_prices(site)
    prices.fill({"Metric 3": "requests.memory", "Price per hour 3": "0.005"})

    prices.press("Save")
    assert "1Gi" in prices.hint("Per 3")
    prices.fill({"Per 3": "1"})
    prices.press("Save")
    assert "less than a megabyte" in prices.text()
    assert stored_prices(site) == before
    prices.press("Save these prices")

    assert stored_prices(site) != before


@pytest.mark.parametrize(
    "annotations", [{}, {"owner": "finance"}, {PRICE_CONFIRMATION: f"{GPU}=250"}]
)
def test_a_steep_increase_is_saved_once_that_very_price_is_confirmed(
    site, prices, annotations
) -> None:
    site.api("PATCH", "meters/pods", {"metadata": {"annotations": annotations}}).raise_for_status()
    before = stored_prices(site)
    prices.fill({"Price per hour 2": "2500"})

    prices.press("Save")
    assert "tenfold, to 2500" in prices.text()
    prices.fill({"Price per hour 2": "250"})
    prices.press("Save these prices")
    assert stored_prices(site) == before
    prices.press("Save these prices")

    meter = site.api("GET", "meters/pods").json()
    assert meter["spec"]["prices"][1] == {"metric": GPU, "perHour": "250"}
    assert meter["metadata"]["annotations"] == annotations | {PRICE_CONFIRMATION: f"{GPU}=250"}


def test_the_hourly_cost_is_shown_before_and_after_new_prices(site, prices) -> None:
    path = "namespaces/costly/quotaclaims/web"
    pod = {"cluster": "east", "resource": "pods", "name": "web"}
    amounts = {"requests.cpu": "100", "cost": "4"}
    site.have(a_claim("web", amounts, namespace="costly", binding=None, objectRef=pod))
    site.api("PATCH", f"{path}/status", {"status": {"running": amounts}}).raise_for_status()
    before = stored_prices(site)

    try:
        prices.fill({"Price per hour 1": "0.05"})
        prices.press("Save")
        assert re.findall(r"\d+\.\d+", prices.text("cost")) == ["4.00", "5.00", "25.0"]
        assert stored_prices(site) == before
        prices.press("Save these prices")
        assert stored_prices(site) != before
    finally:
        site.api("DELETE", path).raise_for_status()


def test_prices_do_not_replace_those_that_were_saved_meanwhile(site, prices) -> None:
    others = [{"metric": "requests.cpu", "perHour": "0.1"}]
    site.api("PATCH", "meters/pods", {"spec": {"prices": others}}).raise_for_status()
    prices.fill({"Price per hour 2": "9"})

    prices.press("Save")

    assert "Someone has changed this Meter" in prices.text()
    assert stored_prices(site) == others
    assert prices.control("Price per hour 2").get("value") == "9"


def test_a_request_begins_with_the_excess_and_its_warnings_must_be_confirmed(site, team) -> None:
    quota = quota_of(team)
    quota["spec"]["metrics"]["requests.memory"] = "8Gi"
    site.have(quota, a_claim("build", {LICENSES: "5"}, namespace=team, binding=None))
    lower = {"spec": {"metrics": {LICENSES: "3"}}}
    site.api("PATCH", f"namespaces/{team}/quotas/budget", lower).raise_for_status()
    page = Reader(
        site.url, site.user(f"edit@{team}"), f"/namespaces/{team}/ask?quota={team}/budget"
    )
    path = f"namespaces/{team}/quotarequests"

    page.fill({"Memory": "200", "Reason": "Builds."})
    page.press("Send the request")
    assert "did you forget a suffix such as Gi?" in page.text()
    assert site.api("GET", path).json()["items"] == []
    page.press("Send it anyway")

    (sent,) = site.api("GET", path).json()["items"]
    assert sent["spec"]["metrics"] == {LICENSES: "2", "requests.memory": "200"}


def test_a_quota_whose_meter_is_starting_is_not_called_unenforced() -> None:
    starting = {
        "type": "Enforced",
        "status": "Unknown",
        "message": "the Meter pods is not ready yet",
    }
    quota = cast("RawQuota", quota_of("blue") | {"status": {"conditions": [starting]}})

    assert enforcement(quota).text == "May not be enforced"
    assert [item.rank for item in unenforced_items([quota])] == [Rank.IN_DOUBT]


def test_a_user_sees_claims_and_the_remaining_quota(site, browser, team) -> None:
    site.have(quota_of(team))
    browser.open(f"{site.url}/namespaces/{team}", site.user(f"view@{team}"))
    browser.sees("Nothing here")

    site.have(a_claim("build-4711", {LICENSES: "2"}, namespace=team, binding=None))

    browser.sees("build-4711")
    browser.sees("3 left")
    browser.sees(f"Set by {team}/budget")


def test_a_user_is_told_that_a_quota_is_not_enforced(site, team, capsys) -> None:
    site.have(quota_of(team))
    user = site.user(f"view@{team}")
    said = f"quota {team}/budget is not enforced: no Meter counts requests.cpu"

    assert said in Reader(site.url, user, f"/namespaces/{team}").text()
    start = Reader(site.url, user, f"/?namespace={team}").text()
    assert "Not enforced" in start
    assert "Nothing needs attention" not in start
    assert site.plugin(user, "-n", team) == 0
    assert said in capsys.readouterr().err


def test_the_web_ui_and_the_plugin_say_why_a_quota_is_not_enforced(
    site, browser, team, capsys
) -> None:
    site.have(a_claim(namespace=team, binding=None))
    site.have(*(quota_of(team, f"q{number:02}") for number in range(MAX_QUOTAS + 1)))
    reason = f"not enforced: more than {MAX_QUOTAS} quotas select"

    browser.open(f"{site.url}/quotas/{team}/q{MAX_QUOTAS}", ADMIN)
    browser.sees(reason)
    browser.open(f"{site.url}/?namespace={team}", ADMIN)
    browser.sees("Not enforced")

    assert site.plugin(ADMIN, "top", "-A") == 0
    assert f"{team}/q{MAX_QUOTAS} is {reason}" in capsys.readouterr().err


def test_top_shows_claims_to_someone_who_may_not_list_shoots(
    site, team, capsys, monkeypatch
) -> None:
    site.have(a_claim("build-4711", namespace=team, binding=None))
    monkeypatch.setattr(site.cluster, "may", lambda asked: "shoots" not in str(asked))

    assert site.plugin(site.user(f"robot@{team}"), "top", "-n", team) == 0

    printed = capsys.readouterr()
    assert "build-4711" in printed.out
    assert "some clusters may be missing" in printed.err
