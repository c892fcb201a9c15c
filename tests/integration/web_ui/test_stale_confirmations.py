"""A confirmation only applies to the objects and the warnings that its page showed."""

import pytest

from apis.meta.clock import utc_now
from quotaapi.console.web.models.selections import MAX_NAMED
from tests.helpers.clients.api import Object
from tests.helpers.objects.builders import a_binding, a_claim, a_correction, a_quota, a_shoot
from tests.helpers.ui.callouts import EFFECT, WARNING
from tests.helpers.ui.form_setup import home, items
from tests.helpers.ui.installation import ADMIN, Installation
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

__all__ = ["home"]  # Fixtures

pytestmark = pytest.mark.integration

BUDGET = {"metrics": {"cost": "100"}, "period": "Once", "whenSpent": "Evict"}


def team_quota(home: str, **spec: object) -> Object:
    quota = a_quota(namespace=home, scope="shared", metrics={"cost": "5"}, selects={"team": home})
    quota["spec"] |= spec
    return quota


def spend(site: Installation, home: str, amount: str) -> None:
    correction = a_correction(f"{home}-{amount}", home, f"{utc_now():%Y-%m-%d}", {"cost": amount})
    correction["spec"]["quotas"] = [{"namespace": home, "name": "quota"}]
    site.have(correction)


@pytest.mark.parametrize("form", ["edit", "action"])
def test_a_budget_that_was_spent_after_the_review_is_shown_before_it_evicts(site, home, form) -> None:
    site.have(team_quota(home, budget=BUDGET, action="Warn"))
    page = Reader(site.url, ADMIN, f"/quotas/{home}/quota/{form}")
    if form == "edit":
        page.fill({"Action": "Deny"})
        page.press("Preview")
    button, callout = ("Save anyway", EFFECT) if form == "edit" else ("Switch to Deny", WARNING)
    spend(site, home, "150")

    page.press(button)

    assert items(site, home, "quotas")[0]["spec"]["action"] == "Warn"
    page.shows(callout, "already spent")
    # Spending grows all the time, which must not keep anyone from confirming.
    spend(site, home, "1")
    page.press(button)
    assert items(site, home, "quotas")[0]["spec"]["action"] == "Deny"


def page_with_an_outdated_warning(site: Installation, home: str) -> Reader:
    """Opens the form that switches to Deny while a limit is exceeded, and then releases that usage."""
    site.cluster.add_namespace(f"{home}-team", labels={"team": home})
    site.have(team_quota(home, budget=BUDGET, action="Warn"))
    site.have(a_claim("job", {"cost": "9"}, namespace=f"{home}-team", binding=None))
    page = Reader(site.url, ADMIN, f"/quotas/{home}/quota/action")
    page.shows(WARNING, "already exceeded")
    site.api("DELETE", f"namespaces/{home}-team/quotaclaims/job").raise_for_status()
    return page


def test_a_warning_that_replaces_another_is_shown(site, home) -> None:
    page = page_with_an_outdated_warning(site, home)
    spend(site, home, "150")

    page.press("Switch to Deny")

    assert items(site, home, "quotas")[0]["spec"]["action"] == "Warn"
    page.shows(WARNING, "already spent")


def test_a_warning_that_has_gone_needs_no_second_review(site, home) -> None:
    page = page_with_an_outdated_warning(site, home)

    page.press("Switch to Deny")

    assert items(site, home, "quotas")[0]["spec"]["action"] == "Deny"


@pytest.mark.parametrize("count", [1, MAX_NAMED + 1])
def test_a_new_quota_is_reviewed_again_if_it_would_select_another_namespace(site, home, count) -> None:
    for number in range(count):
        site.cluster.add_namespace(f"{home}-{number}", labels={"team": home})
    page = Reader(site.url, ADMIN, "/quotas/new")
    page.fill({"Name": "quota", "Namespace": home, "Labels of the namespaces": f"team={home}", "pods": "5"})
    page.press("Continue")
    site.cluster.add_namespace(f"{home}-later", labels={"team": home})

    page.press("Create this quota")

    assert items(site, home, "quotas") == []
    page.shows(EFFECT, f"{count + 1} namespaces")
    page.press("Create this quota")
    assert len(items(site, home, "quotas")) == 1


def test_a_new_quota_is_reviewed_again_under_another_name(site, home) -> None:
    page = Reader(site.url, ADMIN, "/quotas/new")
    page.fill({"Name": "first", "Namespace": home, "Labels of the namespaces": f"team={home}", "pods": "5"})
    page.press("Continue")

    page.fill({"Name": "second"})
    page.press("Create this quota")

    assert items(site, home, "quotas") == []
    page.press("Create this quota")
    assert [quota["metadata"]["name"] for quota in items(site, home, "quotas")] == ["second"]


def test_a_budget_that_the_page_did_not_show_is_not_deleted(site, home) -> None:
    site.have(team_quota(home))
    page = Reader(site.url, ADMIN, f"/quotas/{home}/quota/delete")
    site.api("PATCH", f"namespaces/{home}/quotas/quota", {"spec": {"budget": BUDGET}}).raise_for_status()

    page.press("Delete the quota")

    assert (page.status, len(items(site, home, "quotas"))) == (409, 1)
    page.shows(WARNING, "budget", "cost")
    page.press("Delete the quota")
    wait_until(lambda: not items(site, home, "quotas"))


def test_a_binding_that_replaced_the_one_on_the_page_keeps_its_quota(site, home) -> None:
    site.have(a_quota(namespace=home), a_binding(namespace=home, quotas=["quota"], quota_namespace=home))
    query = f"bindToNamespace={home}&kind=CrossSecretBinding&binding=binding"
    page = Reader(site.url, ADMIN, f"/quotas/{home}/quota/unbind?{query}")
    site.api("DELETE", f"namespaces/{home}/crosssecretbindings/binding").raise_for_status()
    wait_until(lambda: not items(site, home, "crosssecretbindings"))
    site.have(a_binding(namespace=home, quotas=["quota"], quota_namespace=home, secret="production"))

    page.press("Unbind the quota")

    assert items(site, home, "crosssecretbindings")[0].get("quotas") == [{"namespace": home, "name": "quota"}]
    page.shows(".callout", f"{home}/production")


def test_a_lifetime_that_the_page_did_not_show_is_not_unbound(site, home) -> None:
    site.have(a_quota(namespace=home, days=1), a_binding(namespace=home, quotas=["quota"], quota_namespace=home))
    query = f"bindToNamespace={home}&kind=CrossSecretBinding&binding=binding"
    page = Reader(site.url, ADMIN, f"/quotas/{home}/quota/unbind?{query}")
    site.have(a_shoot(namespace=home))

    page.press("Unbind the quota")

    assert items(site, home, "crosssecretbindings")[0].get("quotas")
    page.shows(WARNING, f"{home}/shoot", "no longer expire")
    page.press("Unbind the quota")
    assert not items(site, home, "crosssecretbindings")[0].get("quotas")


def test_a_binding_that_the_review_did_not_show_gets_no_lifetime(site, home) -> None:
    site.have(a_quota(name="share", namespace=home, scope="project", days=1))
    site.have(a_binding(namespace=home, quota_namespace=home))
    page = Reader(site.url, ADMIN, f"/quotas/{home}/share/bind")
    page.fill({"Bind to namespace": home, "Account": "account"})
    page.press("Bind")
    site.have(a_binding(name="later", namespace=home, quota_namespace=home), a_shoot(namespace=home, binding="later"))

    page.press("Bind anyway")

    assert not any(binding.get("quotas") for binding in items(site, home, "crosssecretbindings"))
    page.shows(EFFECT, f"{home}/later")
    page.press("Bind anyway")
    assert all(binding.get("quotas") for binding in items(site, home, "crosssecretbindings"))


def test_a_binding_that_replaced_the_reviewed_one_is_shown_before_it_is_bound(site, home) -> None:
    site.have(a_quota(name="share", namespace=home, scope="project"), a_binding(namespace=home, quota_namespace=home))
    page = Reader(site.url, ADMIN, f"/quotas/{home}/share/bind")
    page.fill({"Bind to namespace": home, "Account": "account"})
    page.press("Bind")
    site.api("DELETE", f"namespaces/{home}/crosssecretbindings/binding").raise_for_status()
    wait_until(lambda: not items(site, home, "crosssecretbindings"))
    site.have(a_binding(name="later", namespace=home, quota_namespace=home))

    page.press("Bind anyway")

    assert not items(site, home, "crosssecretbindings")[0].get("quotas")
    page.shows(EFFECT, f"{home}/later")


def test_the_warnings_about_a_new_binding_are_shown_before_it_is_created(site, home) -> None:
    other = a_binding(namespace=f"{home}-other", quotas=["total"], quota_namespace=home)
    site.have(a_quota(name="total", namespace=home), other)
    page = Reader(site.url, ADMIN, f"/quotas/new-for-account?namespace={home}")
    page.fill({"Name": "second", "Scope": "secret", "cpu": "4", "Bind to namespace": home, "Account": "account"})

    page.press("Create")

    assert items(site, home, "secretbindings") == []
    page.shows(EFFECT, f"{home}/total")
    page.press("Bind anyway")
    assert len(items(site, home, "secretbindings")) == 1
