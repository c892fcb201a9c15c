"""Each page about a project says that its access to an account has ended, and only for that account."""

import pytest

from tests.helpers.objects.builders import a_binding, a_quota, a_request, a_shoot
from tests.helpers.ui.callouts import EFFECT, SUCCESS, WARNING
from tests.helpers.ui.form_setup import home, items
from tests.helpers.ui.installation import ADMIN, Installation
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

__all__ = ["home"]  # Fixtures

pytestmark = pytest.mark.integration


@pytest.fixture
def project(site: Installation, home: str) -> str:
    """A namespace on two accounts, with a Shoot on `account`, and a pending request for the quota of each."""
    requests = [a_request(name=name, namespace=home, quota=name, metrics={"cpu": "2"}) for name in ("share", "other")]
    for request in requests:
        request["spec"]["quotaRef"]["namespace"] = home
    site.have(
        *(a_quota(name=name, namespace=home, scope="project") for name in ("share", "other")),
        a_binding(name="account", namespace=home, quotas=["share"], quota_namespace=home),
        a_binding(name="other", namespace=home, quotas=["other"], quota_namespace=home, secret="other"),
        a_shoot(namespace=home, binding="account"),
        *requests,
    )
    return home


def end_access(site: Installation, project: str, account: str = "account") -> None:
    page = Reader(site.url, ADMIN, f"/namespaces/{project}/end-access?account={project}/{account}")
    page.press("End the access")
    page.shows(SUCCESS, "ended")


def test_end_access_lists_the_pending_requests_for_that_account(site, project: str) -> None:
    page = Reader(site.url, ADMIN, f"/namespaces/{project}/end-access?account={project}/account")

    assert page.texts("#pending li") == ["share: 2 more CPUs"]


@pytest.mark.parametrize(
    "path",
    [
        "/requests/{0}/share",
        "/quotas/{0}/share/unbind?bindToNamespace={0}&kind=CrossSecretBinding&binding=account",
        "/namespaces/{0}/ask?quota={0}/share",
        "/namespaces/{0}/ask",
        "/clusters/{0}/shoot",
    ],
)
def test_a_page_says_that_access_has_ended(site, project: str, path: str) -> None:
    assert " ended" not in Reader(site.url, ADMIN, path.format(project)).text()

    end_access(site, project)

    page = Reader(site.url, ADMIN, path.format(project))
    page.shows(".near", "ended")
    assert "can still use" not in page.text()
    assert " ended" not in Reader(site.url, ADMIN, f"/requests/{project}/other").text()


def test_a_request_knows_even_after_the_binding_is_gone(site, project: str) -> None:
    end_access(site, project, "other")
    wait_until(lambda: len(items(site, project, "crosssecretbindings")) == 1)

    Reader(site.url, ADMIN, f"/requests/{project}/other").shows(WARNING, "access", "ended")


def test_binding_again_names_the_new_binding_and_the_one_that_has_ended(site, project: str) -> None:
    end_access(site, project)
    page = Reader(site.url, ADMIN, f"/quotas/{project}/share/bind")
    page.fill({"Bind to namespace": project, "Account": "account"})

    page.press("Bind")
    page.shows(EFFECT, "CrossSecretBinding account", "can't grow")
    page.shows(EFFECT, "SecretBinding account-2", "manifests")
    assert items(site, project, "secretbindings") == []
    page.press("Bind anyway")

    page.shows(SUCCESS, "SecretBinding account-2")
    site.have(a_shoot("new", namespace=project, binding="account-2", binding_kind="SecretBinding"))
    member = Reader(site.url, site.user(f"edit@{project}"), f"/namespaces/{project}")
    member.shows(WARNING, "binding account has ended", "SecretBinding account-2")
    assert "Access to the account" not in member.text()
    for path in (f"/requests/{project}/share", f"/clusters/{project}/new"):
        assert " ended" not in Reader(site.url, ADMIN, path).text()
