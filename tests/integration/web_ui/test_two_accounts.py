"""No form or command guesses which of a project's two cloud accounts is meant."""

import pytest

from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_quota, a_shoot
from tests.helpers.ui.form_setup import a_home
from tests.helpers.ui.installation import ADMIN, Installation
from tests.helpers.ui.reader import Reader

pytestmark = pytest.mark.integration


@pytest.fixture
def project(site: Installation) -> str:
    """A namespace with a share on each account. The share on `gcp` has the fewest CPUs left."""
    home = a_home(site)
    for account, cpus in (("aws", "4"), ("gcp", "1")):
        share = a_quota(name=f"{account}-share", namespace=home, scope="project", metrics={"cpu": cpus})
        share["spec"]["budget"] = {"period": "Month", "metrics": {"cpu": "9000"}}
        binding = a_binding(
            name=account, namespace=home, quotas=[f"{account}-share"], quota_namespace=home, secret=account
        )
        site.have(share, binding)
    return home


def test_a_refusals_hint_leads_to_the_quota_that_refused(site, project: str, capsys) -> None:
    refused = site.api("POST", f"namespaces/{project}/shoots", a_shoot("x", 3, namespace=project, binding="aws"))
    assert mentions(refused.json()["message"], f"kubectl quota request --quota {project}/aws-share")
    command = ("request", "more", "-n", project, "--metric=cpu=2", "--reason=A test")

    assert site.plugin(ADMIN, *command) == 1

    assert mentions(capsys.readouterr().err, f"--quota {project}/aws-share", f"--quota {project}/gcp-share")
    assert site.plugin(ADMIN, *command, f"--quota={project}/aws-share") == 0


def test_a_request_is_not_sent_to_the_only_share_if_another_account_has_a_total(site, project: str, capsys) -> None:
    site.have(a_quota(name="aws-total", namespace=project, metrics={"cpu": "4"}))
    patch = {"quotas": [{"namespace": project, "name": "aws-total"}]}
    site.api("PATCH", f"namespaces/{project}/crosssecretbindings/aws", patch).raise_for_status()

    assert site.plugin(ADMIN, "request", "more", "-n", project, "--metric=cpu=2", "--reason=A test") == 1

    assert mentions(capsys.readouterr().err, f"--quota {project}/gcp-share")


def test_request_more_asks_for_the_quota(site, project: str) -> None:
    page = Reader(site.url, ADMIN, f"/namespaces/{project}")

    page.press("Request more")

    for account in ("aws", "gcp"):
        page.shows("section.card", f"{project}/{account}-share", f"Bindings {account}")


def test_the_project_has_a_chart_for_each_accounts_budget(site, project: str) -> None:
    page = Reader(site.url, ADMIN, f"/namespaces/{project}")

    for account in ("aws", "gcp"):
        page.shows(".budget h2", f"{project}/{account}-share")


def test_would_it_fit_asks_for_the_binding_of_a_cluster(site, project: str) -> None:
    page = Reader(site.url, ADMIN, f"/namespaces/{project}/fit")

    page.submit({})

    assert "Choose" in page.error_at("Binding")


def test_would_it_fit_asks_for_the_binding_of_amounts(site, project: str) -> None:
    page = Reader(site.url, ADMIN, f"/namespaces/{project}/fit-amounts")

    page.press("Check")

    assert "Choose" in page.error_at("Binding")


def test_bind_proposes_no_account_for_a_share_that_is_used_with_both(site, project: str) -> None:
    patch = {"quotas": [{"namespace": project, "name": "aws-share"}]}
    site.api("PATCH", f"namespaces/{project}/crosssecretbindings/gcp", patch).raise_for_status()

    page = Reader(site.url, ADMIN, f"/quotas/{project}/aws-share/bind")

    field = page.control("Account")
    assert not field.get("value")
    assert not any("selected" in option.attrib for option in field.iter("option"))


def test_a_shares_limit_is_not_drawn_over_usage_on_a_binding_without_quotas(site, project: str) -> None:
    path = f"/namespaces/{project}?metric=cpu"
    patch = {"quotas": [{"namespace": project, "name": "aws-share"}]}
    site.api("PATCH", f"namespaces/{project}/crosssecretbindings/gcp", patch).raise_for_status()
    site.have(a_shoot("x", 1, namespace=project, binding="aws"))
    assert "Limit: 4" in Reader(site.url, ADMIN, path).text("history")

    site.have(a_binding(name="own", namespace=project, secret="own"))

    assert "Limit" not in Reader(site.url, ADMIN, path).text("history")
