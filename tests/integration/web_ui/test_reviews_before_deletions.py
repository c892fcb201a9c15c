"""A review that leads to a deletion names the clusters and their new date, to whoever may see them."""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from uuid import uuid4

import pytest

from apis.garden.v1beta1.gardener.secretbindings import NOTIFY
from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.meta.types.times import format_rfc3339
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_correction, a_priced_profile, a_quota, a_request, a_shoot
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.callouts import EFFECT, ERROR, WARNING
from tests.helpers.ui.installation import ADMIN, Installation, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

HOME = "garden-trial"
CLUSTERS = ".clusters li"


@pytest.fixture(scope="module")
def clock(tmp_path_factory: pytest.TempPathFactory) -> SetClock:
    return SetClock(tmp_path_factory.mktemp("clock") / "now", datetime(2090, 1, 1, tzinfo=UTC))


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory, clock: SetClock) -> Iterator[Installation]:
    with installed(tmp_path_factory.mktemp("ui"), program=clock.program()) as site:
        site.have(a_priced_profile(small="1", gp2="0"))
        yield site


class Project:
    """A namespace with its own share, whose budget deletes clusters. Its cluster costs 1 an hour, and lives 14 days."""

    def __init__(self, site: Installation, clock: SetClock, budget: int, grants: int = 0) -> None:
        self.site = site
        self.clock = clock
        self.name = f"project-{uuid4().hex[:8]}"
        self.share = f"{HOME}/{self.name}"
        self.member = site.user(f"edit@{self.name}")
        share = a_quota(name=self.name, scope="project", days=14, metrics={"cpu": "1000"})
        share["spec"]["budget"] = {"metrics": {"cost": str(budget)}, "period": "Once", "whenSpent": "Expire"}
        site.have(share, a_binding(namespace=self.name, quotas=[self.name]), a_shoot(namespace=self.name))
        for number in range(grants):
            site.have(a_request(name=f"grant-{number}", namespace=self.name, quota=self.name, budget={"cost": "100"}))
            self.call("PUT", f"quotarequests/grant-{number}/approval", {"decision": "Grant"})
        self.first_day = f"{clock.now:%F}"
        self.wait(hours=6)

    def wait(self, hours: int) -> None:
        self.clock.set(self.clock.now + timedelta(hours=hours))

    @property
    def grace_end(self) -> datetime:
        return self.clock.now + timedelta(1)

    def call(self, method: str, path: str, body: object = None) -> Object:
        response = self.site.api(method, f"namespaces/{self.name}/{path}", body)
        assert response.ok, response.text
        return response.json()

    def require_deadline_on(self, page: Reader) -> None:
        """Checks that a review gives the cluster the end of the grace period, and no other date."""
        (cluster,) = page.texts(CLUSTERS)
        assert mentions(cluster, f"{self.name}/shoot", f"{self.grace_end:%F %H:%M} UTC")
        said = " ".join(page.texts(".callout"))
        assert not any(mentions(said, comfort) for comfort in ("keep running", "If the lower budget"))

    def wait_for_deadline(self) -> None:
        deadline = format_rfc3339(self.grace_end)
        wait_until(lambda: self.call("GET", "shoots/shoot")["metadata"]["annotations"][EXPIRATION] == deadline)

    def end_access(self) -> Reader:
        return Reader(self.site.url, ADMIN, f"/namespaces/{self.name}/end-access?account={HOME}/account")


def test_a_budget_that_is_left_spent_is_reviewed_once_with_the_grace_period(site, clock) -> None:
    project = Project(site, clock, budget=1000)
    page = Reader(site.url, ADMIN, f"/quotas/{project.share}/edit")
    page.fill({"Budget in money": "5"})

    page.press("Save")
    project.require_deadline_on(page)
    project.wait(hours=6)
    page.press("Save anyway")

    project.wait_for_deadline()


def test_a_project_that_has_moved_to_another_quota_is_not_named(site, clock) -> None:
    moved = Project(site, clock, budget=1000, grants=1)
    staying = f"with-{moved.name}"
    site.have(a_binding(namespace=staying, quotas=[moved.name]), a_shoot(namespace=staying))
    site.have(a_quota(name=f"next-{moved.name}", scope="project"))
    moved.call("PATCH", "crosssecretbindings/binding", {"quotas": [{"namespace": HOME, "name": f"next-{moved.name}"}]})
    moved.wait(hours=6)
    path = f"namespaces/{HOME}/quotas/{moved.name}"
    lower = {"spec": {"budget": {"metrics": {"cost": "5"}}}}

    site.api("PATCH", path, lower).raise_for_status()
    revoked = site.api("DELETE", f"namespaces/{moved.name}/quotarequests/grant-0")
    lower["spec"]["budget"]["metrics"]["cost"] = "4"
    warnings = site.api("PATCH", path, lower).headers["Warning"]

    assert f" {moved.name} (" not in warnings
    assert mentions(warnings, f"in {staying}", f"{staying}/shoot")
    assert revoked.headers.get("Warning") is None


def test_end_access_names_the_clusters_for_all_grants_together(site, clock) -> None:
    project = Project(site, clock, budget=5, grants=2)

    page = project.end_access()
    project.require_deadline_on(page)
    project.wait(hours=6)
    page.press("End the access")

    project.wait_for_deadline()


def test_end_access_announces_no_deadline_while_the_base_budget_lasts(site, clock) -> None:
    project = Project(site, clock, budget=7, grants=2)
    page = project.end_access()
    page.shows(WARNING, "may be deleted", f"{project.name}/shoot", f"{clock.now + timedelta(13.75):%F %H:%M}")

    project.wait(hours=6)
    page.press("End the access")

    page.shows(ERROR, "nothing was saved")
    project.require_deadline_on(page)


@pytest.mark.parametrize(
    ("button", "fields", "confirm"),
    [("Take back", {}, "Confirm"), ("Approve", {"Cost budget": "0.5"}, "Confirm"), ("Withdraw", {}, "")],
)
def test_ending_or_lowering_a_grant_names_the_clusters(site, clock, button: str, fields, confirm: str) -> None:
    project = Project(site, clock, budget=5, grants=1)
    page = Reader(site.url, ADMIN if confirm else project.member, f"/requests/{project.name}/grant-0")
    page.fill(fields)

    page.press(button)
    project.require_deadline_on(page)
    project.wait(hours=6)
    page.press(confirm or "Withdraw the request")

    project.wait_for_deadline()


@pytest.mark.parametrize("client", ["kubectl", "kubectl with a finalizer", "plugin"])
def test_other_clients_get_the_same_warning(site, clock, capsys, client: str) -> None:
    project = Project(site, clock, budget=5, grants=1)
    if "finalizer" in client:
        project.call("PATCH", "quotarequests/grant-0", {"metadata": {"finalizers": ["example.com/keep"]}})

    if client == "plugin":
        assert site.plugin(ADMIN, "deny", f"{project.name}/grant-0", now=clock.now) == 0
        text = capsys.readouterr().err
    else:
        text = site.api("DELETE", f"namespaces/{project.name}/quotarequests/grant-0").headers["Warning"]

    assert mentions(text, "1 existing Shoot", f"{project.name}/shoot", format_rfc3339(project.grace_end))
    project.wait_for_deadline()


@pytest.mark.parametrize("is_undo", [False, True])
def test_a_correction_that_uses_up_a_budget_names_the_clusters(site, clock, is_undo: bool) -> None:
    project = Project(site, clock, budget=8)
    if is_undo:
        site.have(a_correction(project.name, project.name, f"{clock.now:%Y-%m}", {"cost": "-5"}))
        project.wait(hours=6)
        page = Reader(site.url, ADMIN, f"/bill/correction?undoes={project.name}")
    else:
        page = Reader(site.url, ADMIN, f"/bill/correction?namespace={project.name}&date={project.first_day}")
        page.fill({"Type": "charge", "Amount": "1", "Reason": "A gap."})
        page.press("Review the correction")
        assert page.texts(CLUSTERS) == []
        page.fill({"Amount": "2"})
    page.fill({"Reason": "A gap."})

    page.press("Review the correction")
    project.require_deadline_on(page)
    page.press("Add the correction")

    project.wait_for_deadline()


@pytest.mark.parametrize("change", ["correction", "new quota"])
def test_a_confirmation_does_not_cover_a_cluster_that_its_review_lacked(site, clock, change: str) -> None:
    project = Project(site, clock, budget=8)
    if change == "correction":
        page = Reader(site.url, ADMIN, f"/bill/correction?namespace={project.name}&date={project.first_day}")
        page.fill({"Type": "charge", "Amount": "2", "Reason": "A gap."})
        review, confirm = "Review the correction", "Add the correction"
    else:
        site.cluster.add_namespace(project.name, labels={"team": project.name})
        page = Reader(site.url, ADMIN, f"/quotas/new?namespace={HOME}")
        page.fill({"Name": f"over-{project.name}", "Labels of the namespaces": f"team={project.name}"})
        page.fill({"Budget in money": "5", "When it is spent": "Expire"})
        review, confirm = "Continue", "Create this quota"
    wait_until(lambda: page.press(review) or page.texts(CLUSTERS))
    site.have(a_shoot("second", namespace=project.name))

    page.press(confirm)

    assert {text.split()[0] for text in page.texts(CLUSTERS)} == {f"{project.name}/second", f"{project.name}/shoot"}


def test_a_review_lists_all_the_clusters(site, clock) -> None:
    project = Project(site, clock, budget=100_000)
    names = [f"cluster-with-a-long-name-{number}" for number in range(63)]
    site.have(*(a_shoot(name, namespace=project.name) for name in names))
    page = Reader(site.url, ADMIN, f"/quotas/{project.share}/edit")
    page.fill({"Lifetime in days": "7"})

    page.press("Save")

    listed = [text.split()[0] for text in page.texts(CLUSTERS)]
    assert sorted(listed) == sorted(f"{project.name}/{name}" for name in (*names, "shoot"))


def test_binding_again_says_that_nobody_will_be_told(site, clock) -> None:
    project = Project(site, clock, budget=1000)
    project.call("PATCH", "crosssecretbindings/binding", {"metadata": {"annotations": {NOTIFY: "blue@example.com"}}})
    project.end_access().press("End the access")
    page = Reader(site.url, ADMIN, f"/quotas/{project.share}/bind")
    page.fill({"Bind to namespace": project.name, "Account": "account"})

    page.press("Bind")
    page.shows(EFFECT, "nobody", "told", NOTIFY)
    page.press("Bind anyway")

    page.shows(WARNING, "nobody", "told", NOTIFY)
    rows = [row for row in page.texts("tr") if f"{HOME}/account" in row]
    facts = [[fact for fact in ("ended", "blue@example.com", "nobody") if mentions(row, fact)] for row in rows]
    assert sorted(facts) == [["ended", "blue@example.com"], ["nobody"]]


def test_the_overview_says_that_a_budget_counts_earlier_spending(site, clock) -> None:
    Project(site, clock, budget=1000)

    text = Reader(site.url, ADMIN, "/").text()

    assert mentions(text, "budget also counts", "earlier in the period")
    assert not mentions(text, "from when it was set")
