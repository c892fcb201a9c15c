"""What the pages say about grants of a quota that is deleted, or that no longer selects the namespace."""

import pytest

from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_quota
from tests.helpers.ui.callouts import SUCCESS, WARNING
from tests.helpers.ui.form_setup import ask, home, items
from tests.helpers.ui.installation import ADMIN, Installation
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

__all__ = ["home"]  # Fixtures

pytestmark = pytest.mark.integration


@pytest.fixture
def team(site: Installation, home: str) -> str:
    """A namespace that asks for 8 more pods than the 4 of its shared quota."""
    name = f"t{home}"
    site.cluster.add_namespace(name, labels={"team": name})
    site.have(a_quota(name="share", namespace=home, scope="shared", metrics={"pods": "4"}, selects={"team": name}))
    ask(site, name, home, metrics={"pods": "8"})
    return name


@pytest.fixture
def former_team(site: Installation, home: str, team: str) -> str:
    change = {"spec": {"namespaceSelector": {"matchLabels": {"team": "another"}}}}
    site.api("PATCH", f"namespaces/{home}/quotas/share", change).raise_for_status()
    wait_until(lambda: not items(site, team, "appliedquotas"))
    return team


def test_a_grant_is_not_said_to_keep_a_deleted_quota_in_effect(site, home, team) -> None:
    Reader(site.url, ADMIN, f"/requests/{team}/more").press("Approve")

    page = Reader(site.url, ADMIN, f"/quotas/{home}/share/delete")

    page.shows(WARNING, f"{team}/more")
    assert "no longer apply" in page.text()
    page.press("Delete the quota")
    page.shows(SUCCESS, "deleted")
    assert "binding" not in page.texts(SUCCESS)[0]
    wait_until(lambda: not items(site, home, "quotas"))


def test_a_finalizer_is_said_to_keep_a_deleted_quota_in_effect(site, home, team) -> None:
    change = {"metadata": {"finalizers": ["example.com/keep"]}}
    site.api("PATCH", f"namespaces/{home}/quotas/share", change).raise_for_status()

    page = Reader(site.url, ADMIN, f"/quotas/{home}/share/delete")

    assert mentions(page.text(), "still apply", "example.com/keep")
    page.press("Delete the quota")
    assert len(items(site, team, "appliedquotas")) == 1
    assert "binding" not in Reader(site.url, ADMIN, f"/quotas/{home}/share").texts(WARNING)[0]


@pytest.mark.parametrize("role", ["administrator", "approver"])
def test_a_request_from_a_former_namespace_shows_how_the_shared_quota_rises(site, home, former_team, role) -> None:
    user = ADMIN if role == "administrator" else site.user(f"approver@{home}")
    page = Reader(site.url, user, f"/requests/{former_team}/more")

    page.shows(".increase", "from 4 to 12")
    page.press("Approve")

    assert items(site, home, "quotas")[0]["status"]["hard"] == {"pods": "12"}
    page.shows(".increase", "from 4 to 12")


def test_a_team_that_cannot_read_its_former_quota_is_not_told_that_nothing_changes(site, former_team) -> None:
    page = Reader(site.url, site.user(f"edit@{former_team}"), f"/requests/{former_team}/more")

    assert "nothing would change" not in page.text()
    assert "no longer applies" in page.text()


def test_the_plugin_shows_how_a_former_namespace_raises_the_shared_quota(site, former_team, capsys) -> None:
    assert site.plugin(ADMIN, "approve", "more", "--yes", home=former_team) == 0

    assert mentions(capsys.readouterr().err, "from 4 to 12", "no longer applies")
