"""What the pages say about grants of a quota that is deleted, or that no longer selects the namespace."""

import pytest

from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_quota
from tests.helpers.ui.form_setup import ask, home, items
from tests.helpers.ui.installation import ADMIN, Installation
from tests.helpers.ui.notices import SUCCESS, WARNING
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
