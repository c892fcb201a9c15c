"""A confirmation holds while its effects on existing clusters stay the same, and a sponsor's notice is final."""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from uuid import uuid4

import pytest

from apis.garden.v1beta1.gardener.secretbindings import NOTIFY
from apis.garden.v1beta1.gardener.shoot import CREATION_TIME, EXPIRATION, SPENT_BUDGETS
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from apis.meta.values import Object
from tests.helpers.clients.api import GROUP_PATH
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_request, a_shoot
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.callouts import EFFECT, ERROR, WARNING
from tests.helpers.ui.installation import ADMIN, Installation, fetch, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

NOT_SAVED = "nothing was saved"


@pytest.fixture(scope="module")
def clock(tmp_path_factory: pytest.TempPathFactory) -> SetClock:
    return SetClock(tmp_path_factory.mktemp("clock") / "now", datetime(2090, 1, 1, tzinfo=UTC))


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory, clock: SetClock) -> Iterator[Installation]:
    with installed(tmp_path_factory.mktemp("ui"), program=clock.program()) as site:
        site.have(a_profile())
        yield site


class Project:
    """A namespace whose binding lists `share`, with a lifetime of 28 days. Dates are in days since its start."""

    def __init__(self, site: Installation, clock: SetClock) -> None:
        self.site = site
        self.name = f"project-{uuid4().hex[:8]}"
        self.start = clock.now
        self.member = site.user(f"edit@{self.name}")
        site.have(
            a_quota(name="share", namespace=self.name, scope="project", days=28),
            a_quota(name="short", namespace=self.name, scope="project", days=7),
            a_binding(namespace=self.name, quotas=["share"], quota_namespace=self.name),
        )

    def time(self, day: float) -> str:
        return format_rfc3339(self.start + timedelta(day))

    def minute(self, day: float) -> str:
        return f"{self.start + timedelta(day):%F %H:%M} UTC"

    def call(self, method: str, path: str, body: object = None) -> Object:
        response = self.site.api(method, f"namespaces/{self.name}/{path}", body)
        assert response.ok, response.text
        return response.json()

    def create(self, name: str = "shoot", *, born: float = 0, date: float | None = None, binding="binding") -> None:
        shoot = a_shoot(name, namespace=self.name, binding=binding)
        chosen = {} if date is None else {EXPIRATION: self.time(date)}
        shoot["metadata"]["annotations"] = {CREATION_TIME: self.time(born), **chosen}
        self.site.have(shoot)

    def annotations(self, name: str = "shoot") -> dict[str, str]:
        return self.call("GET", f"shoots/{name}")["metadata"]["annotations"]

    def date(self, name: str = "shoot") -> float:
        return (parse_rfc3339(self.annotations(name)[EXPIRATION]) - self.start) / timedelta(1)

    def set_date(self, user: str, day: float | None) -> int:
        """Sets or removes the date of the first Shoot as this user, and returns the status code."""
        server = self.site.cluster.server
        return fetch(
            "PATCH",
            f"{server.url}{GROUP_PATH}/namespaces/{self.name}/shoots/shoot",
            user,
            json={"metadata": {"annotations": {EXPIRATION: None if day is None else self.time(day)}}},
            headers={"Content-Type": "application/merge-patch+json"},
            verify=str(server.authorities.serving.path),
        ).status_code

    def ask(self, quota: str, days: int) -> None:
        request = a_request(namespace=self.name, quota=quota, days=days)
        request["spec"]["quotaRef"]["namespace"] = self.name
        self.site.have(request)

    def decide(self, decision: str) -> None:
        self.call("PUT", "quotarequests/request/approval", {"decision": decision})

    def list_quotas(self, *names: str) -> None:
        self.call("PATCH", "crosssecretbindings/binding", {"quotas": [{"name": name} for name in names]})

    def review(self, form: str, days: int = 7) -> Reader:
        """Returns the review of a lifetime of 7 days, which comes from editing `share` or from binding `short`."""
        if form == "edit":
            page = Reader(self.site.url, ADMIN, f"/quotas/{self.name}/share/edit")
            page.fill({"Lifetime in days": str(days)})
            page.press("Save")
        else:
            page = Reader(self.site.url, ADMIN, f"/quotas/{self.name}/short/bind")
            page.fill({"Bind to namespace": self.name, "Account": "account"})
            page.press("Bind")
        return page

    def confirm(self, page: Reader, form: str) -> bool:
        """Presses a review's button, and returns whether that saved the change. If not, the page must say so."""
        before = self._terms()
        page.press("Save anyway" if form == "edit" else "Bind anyway")
        is_saved = self._terms() != before
        assert mentions(page.text(), NOT_SAVED) is not is_saved
        return is_saved

    def _terms(self) -> object:
        return self.call("GET", "quotas/share")["spec"], self.call("GET", "crosssecretbindings/binding")["quotas"]


@pytest.fixture
def project(site: Installation, clock: SetClock) -> Project:
    return Project(site, clock)


forms = pytest.mark.parametrize("form", ["edit", "bind"])


@forms
def test_a_revoked_grant_needs_another_review(project: Project, form: str) -> None:
    quota = "share" if form == "edit" else "short"
    project.list_quotas(quota)
    project.ask(quota, days=30)
    project.decide("Grant")
    project.list_quotas("share")
    project.create(born=-10, date=60)
    page = project.review(form)
    page.shows(EFFECT, project.minute(27))

    project.decide("Deny")

    assert not project.confirm(page, form)
    page.shows(EFFECT, project.minute(1))
    assert project.confirm(page, form)
    wait_until(lambda: project.date() == 1)


@forms
def test_a_new_cluster_needs_another_review_if_it_is_affected(project: Project, form: str) -> None:
    project.create()
    page = project.review(form)

    project.create("second")
    assert not project.confirm(page, form)
    page.shows(EFFECT, "2 existing Shoots")

    project.create("brief", date=3)
    assert project.confirm(page, form)


def test_a_later_date_that_no_longer_comes_needs_another_review(project: Project) -> None:
    project.create()
    page = project.review("edit", days=40)
    page.shows(EFFECT, project.minute(40))

    assert project.set_date(project.member, 20) == 200

    assert not project.confirm(page, "edit")
    assert project.confirm(page, "edit")


@forms
def test_the_clock_and_spending_need_no_other_review(project: Project, clock: SetClock, form: str) -> None:
    total = a_quota(name="total", namespace=project.name)
    total["spec"]["budget"] = {"metrics": {"cpu": "20"}, "whenSpent": "Expire"}
    project.site.have(total)
    project.list_quotas("share", "total")
    project.create("old", born=-10)
    project.create("reaches-the-grace-period", born=-5.75)
    project.create("is-spared-later", born=-10, date=1.25)
    project.create("expires", born=-10, date=0.25)
    page = project.review(form)
    page.shows(EFFECT, "3 existing Shoots")

    clock.set(clock.now + timedelta(hours=12))
    for name in ("expires", "old"):
        # The controllers' timers don't follow this clock, but an update wakes them.
        project.site.api("PATCH", f"namespaces/{project.name}/shoots/{name}", {"metadata": {"labels": {"a": "b"}}})
    wait_until(lambda: len(project.call("GET", "shoots")["items"]) == 3)
    wait_until(lambda: SPENT_BUDGETS in project.annotations("old"))

    assert project.confirm(page, form)


def test_a_field_that_changed_after_the_review_gets_a_review_that_says_so(project: Project) -> None:
    project.create()
    page = project.review("edit")
    assert not mentions(page.text(), NOT_SAVED)

    page.fill({"Lifetime in days": "5"})

    assert not project.confirm(page, "edit")
    page.shows(EFFECT, project.minute(5))


def test_unbinding_needs_another_review_after_a_new_cluster(project: Project) -> None:
    project.create()
    query = f"bindToNamespace={project.name}&kind=CrossSecretBinding&binding=binding"
    page = Reader(project.site.url, ADMIN, f"/quotas/{project.name}/share/unbind?{query}")
    project.create("second")

    page.press("Unbind the quota")

    page.shows(ERROR, NOT_SAVED)
    page.shows(WARNING, "2 existing Shoots")


def test_a_binding_keeps_its_address_when_it_is_moved_and_unbound(project: Project) -> None:
    address = {NOTIFY: "blue@example.com"}
    project.call("PATCH", "crosssecretbindings/binding", {"metadata": {"annotations": address}})
    project.create()
    query = f"bindToNamespace={project.name}&kind=CrossSecretBinding&binding=binding"

    project.review("bind").press("Bind anyway")
    Reader(project.site.url, ADMIN, f"/quotas/{project.name}/short/unbind?{query}").press("Unbind the quota")

    binding = project.call("GET", "crosssecretbindings/binding")
    assert (binding["quotas"], binding["metadata"]["annotations"]) == ([], address)


def give_notice(project: Project) -> None:
    project.call("DELETE", "crosssecretbindings/binding")
    assert project.set_date(ADMIN, 7) == 200


def test_after_a_notice_only_the_sponsor_postpones_a_date(project: Project) -> None:
    project.create()
    give_notice(project)

    steps = [(project.member, 14), (project.member, 5), (project.member, 6), (project.member, None), (ADMIN, 14)]
    results = [(project.set_date(user, day), project.date()) for user, day in steps]

    assert results == [(403, 7), (200, 5), (403, 5), (200, 5), (200, 14)]


def test_a_notice_leaves_the_projects_other_account_alone(project: Project) -> None:
    other = a_binding(name="other", namespace=project.name, quotas=["share"], quota_namespace=project.name, secret="b")
    project.site.have(other)
    project.create(date=7, binding="other")
    project.create("ending")
    project.call("DELETE", "crosssecretbindings/binding")

    assert project.site.plugin(project.member, "extend", "shoot", home=project.name, now=project.start) == 0
    assert project.date() == 28


@pytest.mark.parametrize("date", [7, 40])
def test_extend_says_that_the_access_has_ended(project: Project, capsys, date: int) -> None:
    project.create()
    give_notice(project)
    project.set_date(ADMIN, date)
    path = f"/clusters/{project.name}/shoot/extend"

    for flags in ((), ("--days", "3")):
        assert project.site.plugin(project.member, "extend", "shoot", *flags, home=project.name, now=project.start) == 1
        error = capsys.readouterr().err
        assert mentions(error, "access", "ended", f"{project.name}/share")
        assert not mentions(error, "kubectl quota request")
    page = Reader(project.site.url, project.member, path)
    page.shows(WARNING, "access", "ended", "owner")
    assert not page.select("a.button")

    page = Reader(project.site.url, ADMIN, path)
    page.fill({"Last day": project.time(50)[:10]})
    page.press("Extend the cluster")
    assert project.date() == 50
