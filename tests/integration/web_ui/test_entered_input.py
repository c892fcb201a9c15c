"""A form only sends what the user has entered, and its review shows all of that."""

from collections.abc import Iterator

import pytest

from tests.helpers.clients.api import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_claim, a_meter, a_quota, a_request
from tests.helpers.ui.callouts import EFFECT, WARNING
from tests.helpers.ui.form_setup import home, items
from tests.helpers.ui.installation import ADMIN, Installation
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

__all__ = ["home"]  # Fixtures

pytestmark = pytest.mark.integration

GPU = "requests.nvidia.com/gpu"
LABELS = "Labels of the namespaces"


@pytest.fixture
def team(site: Installation, home: str) -> str:
    """A namespace whose quota `team` allows 2 GPUs and 5 pods."""
    site.cluster.add_namespace(home, labels={"department": home, "team": f"analytics-{home}"})
    metrics = {GPU: "2", "pods": "5"}
    site.have(a_quota(name="team", namespace=home, scope="shared", metrics=metrics, selects={"department": home}))
    return home


def reviewed(page: Reader) -> dict[str, str]:
    return dict(zip(page.texts(".differences dt"), page.texts(".differences dd"), strict=True))


def decide(site: Installation, team: str, **decision: str) -> None:
    request = a_request(name="more", namespace=team, quota="team", metrics={GPU: "3"})
    request["spec"]["quotaRef"]["namespace"] = team
    site.have(request)
    site.api("PUT", f"namespaces/{team}/quotarequests/more/approval", decision).raise_for_status()


def test_a_request_has_only_what_was_entered(site, team: str) -> None:
    site.have(a_claim("work", {"pods": "4", "cost": "50"}, namespace=team, binding=None))
    tighter = {"spec": {"metrics": {"pods": "1"}, "budget": {"metrics": {"cost": "1n"}, "period": "Month"}}}
    site.api("PATCH", f"namespaces/{team}/quotas/team", tighter).raise_for_status()
    page = Reader(site.url, site.user(f"edit@{team}"), f"/namespaces/{team}")

    page.press("Request more")
    page.fill({"GPUs": "8", "Reason": "Training"})
    page.press("Send the request")

    (request,) = items(site, team, "quotarequests")
    assert request["spec"] == {
        "quotaRef": {"namespace": team, "name": "team"},
        "metrics": {GPU: "8"},
        "reason": "Training",
    }


def test_the_review_of_a_new_quota_shows_its_amounts_and_doubts_their_suffixes(site, team: str) -> None:
    page = Reader(site.url, ADMIN, f"/quotas/new?namespace={team}")
    page.fill({"Name": "new", LABELS: f"department={team}", "CPUs": "40Gi", "GPUs": "0.5", "Budget in money": "5m"})

    page.press("Continue")

    expected = {"Name": f"{team}/new", "requests.cpu": "40Gi", GPU: "0.5", "cost budget": "5m"}
    assert expected.items() <= reviewed(page).items()
    page.shows(EFFECT, "40Gi", "42949672960")
    page.shows(EFFECT, "0.005", "cent")


def test_the_reviews_of_a_request_and_of_its_approval_show_the_terms(site, team: str) -> None:
    page = Reader(site.url, site.user(f"edit@{team}"), f"/namespaces/{team}/ask")
    page.fill({"GPUs": "4Ki", "pods": "1200", "Reason": "Training", "Last day": "2090-01-31"})
    page.press("Send the request")
    assert reviewed(page) == {GPU: "4Ki", "pods": "1200", "Last day": "2090-01-31", "Reason": "Training"}
    page.press("Send it anyway")
    (request,) = items(site, team, "quotarequests")

    approval = Reader(site.url, ADMIN, f"/requests/{team}/{request['metadata']['name']}")
    approval.fill({"GPUs": "2Ki", "pods": ""})
    approval.press("Approve")

    assert reviewed(approval) == {GPU: "2Ki", "Last day": "2090-01-31"}


@pytest.mark.parametrize(
    ("typed", "stored"),
    [("1,250.50", "1250.50"), ("1,250,000", "1250000"), ("1,250", ""), ("1,5", ""), ("0,125", ""), ("1.250,50", "")],
)
def test_a_comma_may_only_separate_thousands(site, team: str, typed: str, stored: str) -> None:
    page = Reader(site.url, ADMIN, f"/quotas/{team}/team/edit")
    page.fill({"Budget in money": typed})

    page.press("Preview")

    if stored:
        assert float(reviewed(page)["cost budget"].split()[-1]) == float(stored)
    else:
        assert "comma" in page.error_at("Budget in money")


def test_the_review_of_a_child_says_that_it_selects_nothing(site, team: str) -> None:
    site.cluster.add_namespace(f"{team}-outside", labels={"team": f"outside-{team}"})
    page = Reader(site.url, ADMIN, f"/quotas/new?namespace={team}-outside&parent={team}/team")

    page.fill({"Name": "child", LABELS: f"team=analitics-{team}", "GPUs": "1"})
    page.press("Continue")
    page.shows(EFFECT, "doesn't select any")
    page.shows(EFFECT, "Did you mean", f"team=analytics-{team}")

    page.fill({LABELS: f"team=outside-{team}"})
    page.press("Continue")
    page.shows(EFFECT, "doesn't select any")

    page.fill({LABELS: "*"})
    page.press("Continue")
    page.shows(EFFECT, "1 namespace", team)


def test_the_review_of_an_edited_child_names_whom_it_no_longer_limits(site, team: str) -> None:
    labels = {"team": f"analytics-{team}"}
    site.cluster.add_namespace(f"{team}-outside", labels=labels)
    site.have(a_quota(name="child", namespace=f"{team}-outside", scope="shared", selects=labels, parent=f"{team}/team"))
    page = Reader(site.url, ADMIN, f"/quotas/{team}-outside/child/edit")

    page.fill({LABELS: "team=suport"})
    page.press("Save")

    assert f"No longer limited: {team}." in page.texts(EFFECT)


@pytest.mark.parametrize(
    ("button", "fields", "limit"), [("Take back", {}, 2), ("Approve", {"GPUs": "1"}, 3), ("Withdraw", {}, 2)]
)
def test_lowering_a_grant_that_is_in_use_warns_like_lowering_the_limit(site, team, button, fields, limit) -> None:
    decide(site, team, decision="Grant")
    site.have(a_claim("work", {GPU: "5"}, namespace=team, binding=None))
    page = Reader(site.url, ADMIN, f"/requests/{team}/more")

    page.fill(fields)
    page.press(button)

    page.shows(WARNING, GPU, "exceeded", f"5 of {limit}")


def test_a_grant_is_compared_with_its_own_namespace_and_with_the_other_grants(site, home: str) -> None:
    site.cluster.add_namespace(home, labels={"department": home})
    site.have(a_quota(namespace=home, scope="project", metrics={"pods": "2"}, selects={"department": home}))
    for name in ("first", "second"):
        request = a_request(name=name, namespace=home, metrics={"pods": "2"})
        request["spec"]["quotaRef"]["namespace"] = home
        site.have(request)
        site.api("PUT", f"namespaces/{home}/quotarequests/{name}/approval", {"decision": "Grant"}).raise_for_status()
    site.have(a_claim("work", {"pods": "4"}, namespace=home, binding=None))

    first, second = (
        site.api("PUT", f"namespaces/{home}/quotarequests/{name}/approval", {"decision": "Deny"}).headers
        for name in ("first", "second")
    )

    assert "Warning" not in first
    assert mentions(second["Warning"], "pods", home, "4 of 2")


def test_a_member_learns_of_a_denial_and_reads_the_message(site, team: str) -> None:
    decide(site, team, decision="Deny", message="Ask again in May.")
    page = Reader(site.url, site.user(f"edit@{team}"), f"/?namespace={team}")

    page.shows("#attention li", "Denied", f"{team}/more", "Ask again in May.")
    page.press("Requests")

    (row,) = page.rows()
    assert (row["Team's reason"], row["Approver's message"]) == ("a test", "Ask again in May.")


@pytest.fixture
def prices(site: Installation) -> Iterator[Reader]:
    """The form for the prices of pods, with three for GPUs."""
    listed = [
        {"metric": GPU, "perHour": "3", "nodeLabels": {"product": "A100"}},
        {"metric": GPU, "perHour": "1", "nodeLabels": {"product": "T4"}},
        {"metric": GPU, "perHour": "2"},
    ]
    site.have(a_meter(prices=listed, namespaceSelector={"matchLabels": {"metered": "yes"}}))
    yield Reader(site.url, ADMIN, "/meters/pods/prices")
    site.api("DELETE", "meters/pods").raise_for_status()
    wait_until(lambda: site.api("GET", "meters/pods").status_code == 404)


@pytest.mark.parametrize(
    ("more", "order"),
    [
        ({"Node labels 4": "spot=true,product = T4"}, ["3", "0.5", "1", "2"]),
        ({"Node labels 4": "product=A100, spot=true"}, ["0.5", "3", "1", "2"]),
        ({"Node labels 4": "spot=true"}, ["3", "1", "0.5", "2"]),
    ],
)
def test_a_new_price_goes_before_the_first_row_that_would_hide_it(site, prices, more, order) -> None:
    prices.fill({"Metric 4": GPU, "Price per hour 4": "0.5", **more})

    prices.press("Save")

    stored: list[Object] = site.api("GET", "meters/pods").json()["spec"]["prices"]
    assert [price["perHour"] for price in stored] == order


@pytest.mark.parametrize("more", [{}, {"Node labels 4": "spot=true"}])
def test_a_price_without_a_metric_asks_for_one(prices, more) -> None:
    prices.fill({"Price per hour 4": "1", **more})

    prices.press("Save")

    assert mentions(prices.error_at("Metric 4"), "metric", "requests.cpu")
    assert "the last price" not in prices.text()


def test_the_prices_of_pods_offer_the_metrics_of_pods_and_warn_of_others(site, prices) -> None:
    offered = set(prices.choices("Metric 4"))
    assert {"requests.cpu", "requests.memory", GPU, "pods"} <= offered
    assert offered.isdisjoint({"gpu", "cpu", "shoots", "cost", "requests.storage"})

    prices.fill({"Metric 4": "gpu", "Price per hour 4": "1"})
    prices.press("Save")

    prices.shows(EFFECT, "no effect", "gpu", GPU)
    assert len(site.api("GET", "meters/pods").json()["spec"]["prices"]) == 3
