"""Quotas with a selector, their own metrics, and claims, in a browser. Each test has its own namespace."""

from uuid import uuid4

import pytest

from admission.quota.selection import MAX_QUOTAS
from tests.builders import a_claim, a_quota
from tests.harness.api import Object
from tests.ui.installation import SPONSOR, Installation
from tests.ui.reader import Reader

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(600)]

LICENSES = "example.com/licenses"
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


def test_a_sponsor_creates_a_quota_with_a_selector_and_sees_who_uses_it(
    site, browser, team
) -> None:
    browser.keyboard = True
    browser.open(f"{site.url}/quotas/new-for-team?namespace={team}", SPONSOR)
    browser.fill({"Name": "budget", LABELS: f"team={team}", "requests.cpu": "10"})
    browser.press("Limit other metrics", navigates=False)
    browser.fill({"Metric 1": LICENSES, "Limit 1": "5"})
    browser.press("Continue")
    browser.sees(f"It selects 1 namespace: {team}.")

    browser.press("Create this quota")
    browser.sees("This quota is not enforced: no Meter charges requests.cpu")
    assert "in force" not in browser.text()
    site.have(a_claim("build-4711", {LICENSES: "2"}, namespace=team, binding=None))

    browser.sees("2 of 5")
    browser.sees("build-4711")
    assert stored_spec(site, team) == quota_of(team)["spec"] | {"contact": SPONSOR}
    assert not browser.offers("Bind to a project")


def test_an_edit_keeps_the_selector_and_the_other_metrics(site, team) -> None:
    quota = quota_of(team)
    expression = {"key": "stage", "operator": "NotIn", "values": ["test", "dev"]}
    quota["spec"]["namespaceSelector"]["matchExpressions"] = [expression]
    site.have(quota)

    page = Reader(site.url, SPONSOR, f"/quotas/{team}/budget/edit")
    page.fill({LICENSES: "6"})
    page.press("Save")

    quota["spec"]["metrics"][LICENSES] = "6"
    assert stored_spec(site, team) == quota["spec"]


def test_another_selector_must_be_confirmed(site, team) -> None:
    site.have(quota_of(team))
    page = Reader(site.url, SPONSOR, f"/quotas/{team}/budget/edit")

    page.fill({LABELS: "team=other"})
    page.press("Save")
    assert f"The labels change from team={team} to team=other" in page.text()
    assert stored_spec(site, team) == quota_of(team)["spec"]
    page.press("Save anyway")

    assert stored_spec(site, team)["namespaceSelector"] == {"matchLabels": {"team": "other"}}


def test_a_child_is_not_said_to_select_namespaces_outside_its_parent(site, team) -> None:
    parent, head = f"{team}/budget", f"{team}-head"
    child = a_quota(name=team, namespace=head, scope="shared", selects={}, parent=parent)
    site.cluster.add_namespace(head)
    site.cluster.add_namespace(f"{team}-outside")
    site.have(quota_of(team), child)

    shown = Reader(site.url, SPONSOR, f"/quotas/{head}/{team}").text()
    form = Reader(site.url, SPONSOR, f"/quotas/{head}/{team}/edit")
    form.fill({LABELS: "team=other"})
    form.press("Save")

    assert f"selects all namespaces within {parent}" in shown
    assert f"{team}-outside" not in shown
    assert f"only namespaces that its parent {parent} selects too" in form.text()


def test_a_member_sees_claims_and_what_is_left(site, browser, team) -> None:
    site.have(quota_of(team))
    browser.open(f"{site.url}/projects/{team}", site.user(f"view@{team}"))
    browser.sees("No claims")

    site.have(a_claim("build-4711", {LICENSES: "2"}, namespace=team, binding=None))

    browser.sees("build-4711")
    browser.sees("3 left")
    browser.sees(f"Set by {team}/budget")


def test_a_member_is_told_that_a_quota_is_not_enforced(site, team, capsys) -> None:
    site.have(quota_of(team))
    member = site.user(f"view@{team}")
    said = f"quota {team}/budget is not enforced: no Meter charges requests.cpu"

    assert said in Reader(site.url, member, f"/projects/{team}").text()
    start = Reader(site.url, member, f"/?namespace={team}").text()
    assert "Not enforced" in start
    assert "Nothing needs attention" not in start
    assert site.plugin(member, "-n", team) == 0
    assert said in capsys.readouterr().err


def test_the_page_and_the_plugin_say_why_a_quota_is_not_enforced(
    site, browser, team, capsys
) -> None:
    site.have(a_claim(namespace=team, binding=None))
    site.have(*(quota_of(team, f"q{number:02}") for number in range(MAX_QUOTAS + 1)))
    reason = f"not enforced: more than {MAX_QUOTAS} quotas select"

    browser.open(f"{site.url}/quotas/{team}/q{MAX_QUOTAS}", SPONSOR)
    browser.sees(reason)
    browser.open(f"{site.url}/?namespace={team}", SPONSOR)
    browser.sees("Not enforced")

    assert site.plugin(SPONSOR, "top", "-A") == 0
    assert f"{team}/q{MAX_QUOTAS} is {reason}" in capsys.readouterr().err


def test_top_shows_claims_to_someone_who_may_not_list_shoots(
    site, team, capsys, monkeypatch
) -> None:
    site.have(a_claim("build-4711", namespace=team, binding=None))
    monkeypatch.setattr(site.cluster, "may", lambda asked: "shoots" not in str(asked))

    assert site.plugin(site.user(f"robot@{team}"), "top", "-n", team) == 0

    printed = capsys.readouterr()
    assert "build-4711" in printed.out
    assert "some clusters may be left out" in printed.err
