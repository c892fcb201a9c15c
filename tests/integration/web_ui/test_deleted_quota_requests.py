"""Deleting a quota names its pending requests, and those then say that nothing can be granted."""

import pytest

from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_quota
from tests.helpers.ui.callouts import WARNING
from tests.helpers.ui.form_setup import ask, home, items, namespace
from tests.helpers.ui.installation import ADMIN, Installation
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

__all__ = ["home", "namespace"]  # Fixtures

pytestmark = pytest.mark.integration


@pytest.fixture
def selected(site: Installation, home: str) -> str:
    """A namespace that the quota `share` selects."""
    name = f"t{home}"
    site.cluster.add_namespace(name, labels={"team": name})
    site.have(a_quota(name="share", namespace=home, scope="shared", metrics={"cpu": "5"}, selects={"team": name}))
    return name


@pytest.mark.parametrize("fixture", ["selected", "namespace"])
def test_a_pending_request_is_named_and_then_says_that_its_quota_is_gone(site, home, request, fixture: str) -> None:
    """A binding keeps the quota of `namespace` terminating."""
    team = request.getfixturevalue(fixture)
    ask(site, team, home, metrics={"cpu": "8"})
    page = Reader(site.url, ADMIN, f"/quotas/{home}/share/delete")
    page.shows(WARNING, f"{team}/more", "pending")

    page.press("Delete the quota")

    for user in (ADMIN, site.user(f"edit@{team}")):
        page = Reader(site.url, user, f"/requests/{team}/more")
        page.shows(WARNING, "quota", "deleted")
        assert not page.select(".increase")
        assert not mentions(page.text(), "still raises")
        assert [name for name in page.texts("form button") if name in ("Approve", "Deny")] == ["Deny"] * (user == ADMIN)


def test_a_request_without_its_quota_can_be_denied(site, home, selected) -> None:
    ask(site, selected, home, metrics={"cpu": "8"})
    site.api("DELETE", f"namespaces/{home}/quotas/share").raise_for_status()

    Reader(site.url, ADMIN, f"/requests/{selected}/more").press("Deny")

    assert items(site, selected, "quotarequests")[0]["status"]["phase"] == "Denied"


def test_a_user_who_may_not_read_the_requests_only_gets_their_number(site, home, selected, monkeypatch) -> None:
    ask(site, selected, home, metrics={"cpu": "8"})
    user = site.user(f"operator@{home}")
    may = site.cluster.may
    monkeypatch.setattr(
        site.cluster,
        "may",
        lambda spec: spec.get("resourceAttributes", {}).get("subresource") != "requests" and may(spec),
    )

    page = Reader(site.url, user, f"/quotas/{home}/share/delete")

    page.shows(WARNING, "1 pending request")
    assert selected not in page.text()


def test_a_grant_that_ended_with_its_quota_still_shows_its_amount(site, home, selected) -> None:
    ask(site, selected, home, metrics={"cpu": "8"})
    decision = {"decision": "Grant", "metrics": {"cpu": "3"}}
    site.api("PUT", f"namespaces/{selected}/quotarequests/more/approval", decision).raise_for_status()

    site.api("DELETE", f"namespaces/{home}/quotas/share").raise_for_status()

    wait_until(lambda: items(site, selected, "quotarequests")[0]["status"]["phase"] == "Expired")
    assert mentions(Reader(site.url, ADMIN, f"/requests/{selected}/more").text(), "3 more CPUs")
