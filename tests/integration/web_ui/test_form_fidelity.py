"""A form stores what it shows, keeps what the user didn't touch, and writes nothing in a preview."""

import pytest

from tests.helpers.objects.builders import a_binding, a_quota
from tests.helpers.ui.form_setup import home, items
from tests.helpers.ui.installation import ADMIN, Installation
from tests.helpers.ui.notices import EFFECT
from tests.helpers.ui.reader import Reader

__all__ = ["home"]  # Fixtures

pytestmark = pytest.mark.integration


def create_and_bind_share(site: Installation, home: str, query: str) -> Reader:
    page = Reader(site.url, ADMIN, f"/quotas/new-for-account{query}")
    page.fill({"Namespace": home, "Name": "share", "cpu": "16", "Bind to namespace": home, "Account": "account"})
    page.press("Create")
    return page


def bound_quotas(site: Installation, home: str) -> list[str]:
    return [quota["name"] for binding in items(site, home, "secretbindings") for quota in binding["quotas"]]


def test_the_first_share_of_an_account_is_bound_with_the_total_that_the_form_shows(site, home) -> None:
    site.have(a_quota(name="total", namespace=home))

    create_and_bind_share(site, home, f"?namespace={home}")

    assert bound_quotas(site, home) == ["share", "total"]


def test_a_total_that_the_form_could_not_show_must_be_confirmed(site, home) -> None:
    site.have(a_quota(name="total", namespace=home))

    page = create_and_bind_share(site, home, "?namespace=default")
    page.shows(EFFECT, f"{home}/total")
    assert bound_quotas(site, home) == []
    page.press("Bind anyway")

    assert bound_quotas(site, home) == ["share", "total"]


@pytest.mark.parametrize(("used", "added"), [((), []), (("first", "first", "second"), ["first"])])
def test_several_totals_are_pointed_out_before_a_binding_is_created(site, home, used, added) -> None:
    site.have(a_quota(name="first", namespace=home), a_quota(name="second", namespace=home))
    for index, total in enumerate(used):
        site.have(a_binding(namespace=f"{home}-{index}", quotas=[total], quota_namespace=home))

    page = create_and_bind_share(site, home, f"?namespace={home}")
    page.shows(EFFECT, f"{home}/first", f"{home}/second")
    assert bound_quotas(site, home) == []
    page.press("Bind anyway")

    assert bound_quotas(site, home) == ["share", *added]


def test_a_confirmation_does_not_cover_a_total_that_was_created_afterwards(site, home) -> None:
    site.have(a_quota(name="share", namespace=home, scope="project"), a_quota(name="first", namespace=home))
    page = Reader(site.url, ADMIN, f"/quotas/{home}/share/bind")
    page.fill({"Bind to namespace": home, "Account": "account"})
    site.have(a_binding(name="old", namespace=home, quota_namespace=home))
    page.press("Bind")
    page.shows(EFFECT, "won't count", f"{home}/first")
    site.have(a_binding(namespace=f"{home}-other", quotas=["first"], quota_namespace=home))

    page.press("Bind anyway")

    page.shows(EFFECT, f"{home}/old", f"{home}/share", f"{home}/first")
    assert [binding.get("quotas", []) for binding in items(site, home, "crosssecretbindings")] == [[]]
