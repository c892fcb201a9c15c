"""An edit that changes when Shoots are deleted says so: in its response, in a dry run, and in the web UI."""

import sys
from datetime import timedelta
from types import SimpleNamespace
from uuid import uuid4

import pytest

from admission.plugins.gardener.deletion_confirmation import CONFIRMS_DELETION
from apis.garden.v1beta1.gardener.shoot import CONFIRMATION, CREATION_TIME, EXPIRATION
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_quota, a_request, a_shoot
from tests.helpers.ui.callouts import EFFECT, ERROR, WARNING
from tests.helpers.ui.installation import ADMIN, Installation
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

SHORTER = ("1 existing Shoot", "deleted earlier", "7 days")
LATER = ("1 existing Shoot", "later")
UNLIMITED = ("1 existing Shoot", "no longer expire")
GRANTED = ("existing Shoots", "later", "chose")


@pytest.fixture
def project(site: Installation) -> str:
    """A namespace with a Shoot under the quota `trial`, and with some other quotas."""
    name = f"project-{uuid4().hex[:8]}"
    site.have(
        a_quota(name="trial", namespace=name, scope="project", days=14),
        a_quota(name="short", namespace=name, days=7),
        a_quota(name="long", namespace=name, days=30),
        a_quota(name="plain", namespace=name),
        a_binding(namespace=name, quotas=["trial"], quota_namespace=name),
        a_shoot(namespace=name),
    )
    return name


def warnings(site: Installation, method: str, path: str, body: Object) -> str:
    """Makes a request, and returns its warnings, which a dry run must also get."""
    dry_run, real = (site.api(method, f"namespaces/{path}{query}", body) for query in ("?dryRun=All", ""))
    assert real.ok, real.text
    assert dry_run.headers.get("Warning") == real.headers.get("Warning")
    return real.headers.get("Warning", "")


def lifespan(shoot: Object) -> timedelta:
    metadata = shoot["metadata"]
    return parse_rfc3339(metadata["annotations"][EXPIRATION]) - parse_rfc3339(metadata["creationTimestamp"])


def have_request(site: Installation, project: str, **terms) -> None:
    request = a_request(namespace=project, quota="trial", **terms)
    request["spec"]["quotaRef"]["namespace"] = project
    site.have(request)


@pytest.mark.parametrize(
    ("quota", "days", "facts"),
    [("trial", 7, SHORTER), ("plain", 7, SHORTER), ("trial", 30, LATER), ("trial", None, UNLIMITED)],
)
def test_changing_a_lifetime(site, project: str, quota: str, days: int | None, facts: tuple[str, ...]) -> None:
    if quota == "plain":
        both = {"quotas": [{"namespace": project, "name": name} for name in ("trial", "plain")]}
        site.api("PATCH", f"namespaces/{project}/crosssecretbindings/binding", both).raise_for_status()
    page = Reader(site.url, ADMIN, f"/quotas/{project}/{quota}/edit")
    page.fill({"Lifetime in days": str(days or "")})
    page.press("Save")
    page.shows(EFFECT, *facts)

    edit = ("PATCH", f"{project}/quotas/{quota}", {"spec": {"clusterLifetimeDays": days}})
    assert mentions(warnings(site, *edit), *facts)
    assert warnings(site, *edit) == ""


@pytest.mark.parametrize(
    ("quotas", "expected"),
    [
        (["trial", "short"], [SHORTER]),
        (["short"], [SHORTER]),
        (["long"], [LATER]),
        (["plain"], [UNLIMITED]),
        (["trial", "plain"], []),
    ],
)
def test_changing_the_quotas_of_a_binding(site, project: str, quotas: list[str], expected: list[object]) -> None:
    site.have(a_binding(name="unused", namespace=project, quotas=["trial"], quota_namespace=project))
    patch = {"quotas": [{"namespace": project, "name": name} for name in quotas]}

    text = warnings(site, "PATCH", f"{project}/crosssecretbindings/binding", patch)

    assert [facts for facts in (SHORTER, LATER, UNLIMITED) if mentions(text, *facts)] == expected
    assert "existing Shoot" not in warnings(site, "PATCH", f"{project}/crosssecretbindings/unused", patch)


def test_the_pages_that_bind_and_unbind_warn_before_they_change_anything(site, project: str) -> None:
    path = f"namespaces/{project}/crosssecretbindings/binding"
    before = site.api("GET", path).json()
    query = f"bindToNamespace={project}&kind=CrossSecretBinding&binding=binding"

    Reader(site.url, ADMIN, f"/quotas/{project}/trial/unbind?{query}").shows(WARNING, *UNLIMITED)
    page = Reader(site.url, ADMIN, f"/quotas/{project}/short/bind")
    page.submit({"bindToNamespace": project, "secretRef.name": "account"})
    page.shows(EFFECT, *SHORTER)

    assert site.api("GET", path).json() == before


def test_losing_one_of_two_lifetimes_promises_no_unlimited_life(site, project: str) -> None:
    def bind(*names: str) -> str:
        patch = {"quotas": [{"namespace": project, "name": name} for name in names]}
        return warnings(site, "PATCH", f"{project}/crosssecretbindings/binding", patch)

    bind("trial", "long")
    unbound = bind("trial")
    bind("trial", "long")
    removed = warnings(site, "PATCH", f"{project}/quotas/long", {"spec": {"clusterLifetimeDays": None}})

    assert "existing Shoot" not in unbound + removed


def test_a_shorter_lifetime_is_confirmed_once(site, project: str) -> None:
    page = Reader(site.url, ADMIN, f"/quotas/{project}/trial/edit")
    page.fill({"Lifetime in days": "7"})
    page.press("Save")

    effect, cluster = page.texts(EFFECT)
    assert mentions(effect, *SHORTER)
    assert page.texts(".clusters li") == [cluster]


def test_granting_days(site, project: str) -> None:
    have_request(site, project, days=30)
    approval = f"{project}/quotarequests/request/approval"

    Reader(site.url, ADMIN, f"/requests/{project}/request").shows(WARNING, *GRANTED, "revoked")
    assert mentions(warnings(site, "PUT", approval, {"decision": "Grant"}), *GRANTED, "44 days", "revoked")
    assert warnings(site, "PUT", approval, {"decision": "Deny"}) == ""


def test_a_grant_with_an_end_says_beforehand_that_clusters_outlast_it(site, project: str, capsys, monkeypatch) -> None:
    have_request(site, project, metrics={"cpu": "2"})
    monkeypatch.setattr(sys, "stdin", SimpleNamespace(readline=lambda: "n\n"))
    facts = ("not stopped", "14 more days")

    assert site.plugin(ADMIN, "approve", f"{project}/request", "--until=2099-04-30") == 1
    page = Reader(site.url, ADMIN, f"/requests/{project}/request")
    page.fill({"Last day": "2099-04-30"})
    page.press("Approve")

    assert mentions(capsys.readouterr().err, *facts)
    page.shows(EFFECT, *facts)
    assert site.api("GET", f"namespaces/{project}/quotarequests/request").json()["status"]["phase"] == "Pending"


def test_show_has_the_lifetime_and_includes_a_namespaces_granted_days(site, project: str, capsys) -> None:
    def shown(user: str, quota: str) -> str:
        assert site.plugin(user, "show", quota, home=project) == 0
        return " ".join(capsys.readouterr().out.split())

    # The quota is in another namespace, so a viewer only sees its AppliedQuota.
    site.have(
        a_quota(name=project, scope="project", days=14),
        a_binding(name="other", namespace=project, quotas=[project]),
        a_request(namespace=project, quota=project, days=30),
    )
    site.api("PUT", f"namespaces/{project}/quotarequests/request/approval", {"decision": "Grant"}).raise_for_status()

    assert mentions(shown(ADMIN, project), "Lifetime 14 days")
    assert mentions(shown(site.user(f"view@{project}"), project), "Lifetime 44 days")
    assert "Lifetime" not in shown(ADMIN, "plain")


def test_show_has_the_lifetime_once_on_a_terminal(site, project: str, capsys, monkeypatch) -> None:
    monkeypatch.setenv("TTY_COMPATIBLE", "1")

    assert site.plugin(ADMIN, "show", "trial", home=project) == 0

    printed = capsys.readouterr().out
    assert "░" in printed
    assert printed.count("14 days") == 1


def test_leaving_granted_days_behind_promises_no_later_date(site, project: str) -> None:
    have_request(site, project, days=60)
    site.api("PUT", f"namespaces/{project}/quotarequests/request/approval", {"decision": "Grant"}).raise_for_status()
    shoot = f"namespaces/{project}/shoots/shoot"
    wait_until(lambda: lifespan(site.api("GET", shoot).json()) == timedelta(days=74))
    patch = {"quotas": [{"namespace": project, "name": "long"}]}

    text = warnings(site, "PATCH", f"{project}/crosssecretbindings/binding", patch)

    assert mentions(text, "deleted", "30 days")
    assert not mentions(text, "later")


@pytest.mark.parametrize("when_spent", ["Expire", "Deny"])
def test_taking_back_a_budget_only_warns_of_deletions_under_expire(site, project: str, when_spent: str) -> None:
    budget = {"metrics": {"cpu": "1000"}, "whenSpent": when_spent}
    site.api("PATCH", f"namespaces/{project}/quotas/trial", {"spec": {"budget": budget}}).raise_for_status()
    have_request(site, project, budget={"cpu": "1000"})
    approval = f"{project}/quotarequests/request/approval"
    assert "deleted" not in warnings(site, "PUT", approval, {"decision": "Grant"})

    texts = []
    for user, button in ((ADMIN, "Take back"), (site.user(f"edit@{project}"), "Withdraw")):
        page = Reader(site.url, user, f"/requests/{project}/request")
        page.press(button)
        texts.append(page.text())
    texts.append(warnings(site, "PUT", approval, {"decision": "Grant", "budget": {"metrics": {"cpu": "1"}}}))
    texts.append(warnings(site, "PUT", approval, {"decision": "Deny"}))

    for text in texts:
        assert mentions(text, f"{project}/shoot", "deleted") == (when_spent == "Expire"), text
        assert "keep running" not in text


@pytest.mark.parametrize("annotation", [EXPIRATION, CREATION_TIME])
def test_creating_a_shoot_that_has_expired(site, project: str, annotation: str) -> None:
    shoot = a_shoot("old", namespace=project)
    shoot["metadata"]["annotations"] = {annotation: "2020-01-01T00:00:00Z"}

    refused = site.api("POST", f"namespaces/{project}/shoots", shoot)

    assert refused.status_code == 403
    assert mentions(refused.json()["message"], annotation, "expired")
    assert warnings(site, "POST", f"{project}/shoots", a_shoot("new", namespace=project)) == ""


def test_copying_a_shoot_to_an_account_without_quotas(site, project: str) -> None:
    site.have(a_binding(name="own", namespace=project, quota_namespace=project, secret="own"))
    annotations = site.api("GET", f"namespaces/{project}/shoots/shoot").json()["metadata"]["annotations"]
    copy = a_shoot("copy", namespace=project, binding="own")
    copy["metadata"]["annotations"] = annotations

    assert mentions(warnings(site, "POST", f"{project}/shoots", copy), annotations[EXPIRATION], "deleted")


def test_setting_a_date_that_has_passed(site, project: str) -> None:
    patch = {"metadata": {"annotations": {EXPIRATION: "2020-01-01T00:00:00Z"}}}

    refused = site.api("PATCH", f"namespaces/{project}/shoots/shoot", patch)

    assert refused.status_code == 403
    assert mentions(refused.json()["message"], EXPIRATION, "deleted")


def test_extend_says_that_a_grant_moves_the_date(site, project: str, capsys) -> None:
    member = site.user(f"edit@{project}")

    Reader(site.url, member, f"/clusters/{project}/shoot/extend").shows(WARNING, "granted", "automatically")
    assert site.plugin(member, "extend", "shoot", home=project) == 1
    assert mentions(capsys.readouterr().err, "grant", "automatically")


@pytest.mark.parametrize("flags", [(), ("--days", "30")])
@pytest.mark.parametrize(("days", "is_requestable"), [(7, False), (14, False), (30, True)])
def test_extend_recommends_no_request_for_the_total_of_an_account(
    site, project: str, capsys, flags: tuple[str, ...], days: int, is_requestable: bool
) -> None:
    site.have(
        a_quota(name="whole", namespace=project, scope="secret", days=days),
        a_binding(name="both", namespace=project, quotas=["trial", "whole"], quota_namespace=project),
        a_shoot("limited", namespace=project, binding="both"),
    )

    assert site.plugin(site.user(f"edit@{project}"), "extend", "limited", *flags, home=project) == 1

    error = capsys.readouterr().err
    assert mentions(error, f"{project}/{'trial' if is_requestable else 'whole'}", "owner")
    assert mentions(error, "kubectl quota request") is is_requestable


def choose_date(site: Installation, project: str, *, day: int) -> str:
    """Makes the Shoot expire `day` days after its creation, and returns that time."""
    path = f"namespaces/{project}/shoots/shoot"
    created = parse_rfc3339(site.api("GET", path).json()["metadata"]["creationTimestamp"])
    date = format_rfc3339(created + timedelta(days=day))
    site.api("PATCH", path, {"metadata": {"annotations": {EXPIRATION: date}}}).raise_for_status()
    return date


def pages_that_name_a_choice(site: Installation, project: str) -> list[bool]:
    """Returns whether the cluster's page and the Extend page say that a user chose the date that they show."""
    member = site.user(f"edit@{project}")
    pages = (Reader(site.url, member, f"/clusters/{project}/shoot{path}") for path in ("", "/extend"))
    return [mentions(page.text(), "chose this date", "granted") for page in pages]


def test_the_pages_say_that_a_user_chose_the_date(site, project: str) -> None:
    assert pages_that_name_a_choice(site, project) == [False, False]

    choose_date(site, project, day=3)

    assert pages_that_name_a_choice(site, project) == [True, True]


@pytest.mark.parametrize(
    "spec",
    [{"clusterLifetimeDays": 2}, {"budget": {"metrics": {"cpu": "1m"}, "period": "Once", "whenSpent": "Expire"}}],
)
def test_the_pages_name_no_choice_if_the_cluster_expires_before_it(site, project: str, spec: Object) -> None:
    chosen = choose_date(site, project, day=3)

    site.api("PATCH", f"namespaces/{project}/quotas/trial", {"spec": spec}).raise_for_status()

    path = f"namespaces/{project}/shoots/shoot"
    wait_until(lambda: site.api("GET", path).json()["metadata"]["annotations"][EXPIRATION] < chosen)
    assert pages_that_name_a_choice(site, project) == [False, False]


def test_extend_promises_no_automatic_move_of_a_chosen_date(site, project: str) -> None:
    choose_date(site, project, day=7)
    site.api("PATCH", f"namespaces/{project}/quotas/trial", {"spec": {"clusterLifetimeDays": 7}}).raise_for_status()

    page = Reader(site.url, site.user(f"edit@{project}"), f"/clusters/{project}/shoot/extend")

    page.shows(WARNING, "7 days", "granted")
    assert not mentions(page.text(), "automatically")


def test_the_form_shows_that_deleting_a_quota_needs_a_confirmation(site: Installation, project: str) -> None:
    path = f"namespaces/{project}/quotas/trial"
    site.cluster.add_namespace(project, annotations={CONFIRMS_DELETION: "true"})
    wait_until(lambda: site.api("DELETE", f"{path}?dryRun=All").status_code == 403)

    page = Reader(site.url, ADMIN, f"/quotas/{project}/trial/delete")
    page.shows(ERROR, CONFIRMATION, "true")
    page.press("Delete the quota")

    page.shows(ERROR, CONFIRMATION, "true")
    assert "deletionTimestamp" not in site.api("GET", path).json()["metadata"]
