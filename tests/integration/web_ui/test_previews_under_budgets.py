"""No preview promises a date that a budget can prevent, or announces a deletion that the change itself lifts."""

import re
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime, time, timedelta
from pathlib import Path
from uuid import uuid4

import pytest

from apis.garden.v1beta1.gardener.shoot import EXPIRATION, SPENT_BUDGETS
from apis.meta.encoding import codec
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from apis.meta.unstructured import dict_at
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_priced_profile, a_quota, a_request, a_shoot, an_object
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.callouts import EFFECT, WARNING
from tests.helpers.ui.installation import ADMIN, Installation, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

LATEST = "at the latest"


@pytest.fixture(scope="module")
def clock(tmp_path_factory: pytest.TempPathFactory) -> SetClock:
    return SetClock(tmp_path_factory.mktemp("clock") / "now", datetime(2090, 1, 1, tzinfo=UTC))


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory, clock: SetClock) -> Iterator[Installation]:
    with installed(tmp_path_factory.mktemp("ui"), program=clock.program()) as site:
        site.have(a_priced_profile(small="1", gp2="0"))
        yield site


def a_budget(amount: str, metric: str = "cost", when_spent: str = "Expire") -> Object:
    return {"metrics": {metric: amount}, "period": "Once", "whenSpent": when_spent}


class Project:
    """A namespace with its own share. Its cluster costs 1 an hour, and dates are in days since its start."""

    def __init__(self, site: Installation, clock: SetClock) -> None:
        self.site = site
        self.clock = clock
        self.name = f"project-{uuid4().hex[:8]}"
        self.share = f"garden-trial/{self.name}"
        self.member = site.user(f"edit@{self.name}")
        self.start = clock.now

    def begin(self, budget: Object | None, days: int | None = 14, **spec: object) -> None:
        share = a_quota(name=self.name, scope="project", days=days)
        share["spec"] |= spec | ({"budget": budget} if budget else {})
        self.site.cluster.add_namespace(self.name, labels={"team": self.name})
        self.site.have(share, a_binding(namespace=self.name, quotas=[self.name]), a_shoot(namespace=self.name))

    def spend(self, days: int | None = 14, when_spent: str = "Expire", metric: str = "cost") -> None:
        """Begins with a budget that is spent after two hours."""
        self.begin(None, days)
        self.clock.set(self.clock.now + timedelta(hours=2))
        patch = {"spec": {"budget": a_budget("1", metric, when_spent)}}
        self.site.api("PATCH", f"namespaces/garden-trial/quotas/{self.name}", patch).raise_for_status()
        wait_until(lambda: when_spent != "Expire" or SPENT_BUDGETS in self.annotations())

    def time(self, day: float) -> str:
        return format_rfc3339(self.start + timedelta(day))

    def day(self, day: float) -> str:
        return self.time(day)[:10]

    def minute(self, day: float) -> str:
        return f"{self.start + timedelta(day):%F %H:%M} UTC"

    def call(self, method: str, path: str, body: object = None) -> Object:
        response = self.site.api(method, f"namespaces/{self.name}/{path}", body)
        assert response.ok, response.text
        return response.json()

    def annotations(self) -> Object:
        return dict_at(self.call("GET", "shoots/shoot"), "metadata", "annotations")

    def review(self, shoot: Object) -> Object:
        return self.call("POST", "quotareviews", an_object("QuotaReview", name="review", spec={"shoot": shoot}))[
            "status"
        ]

    def page(self, user: str, action: str = "") -> Reader:
        return Reader(self.site.url, user, f"/clusters/{self.name}/shoot{action}")

    def run(self, capsys: pytest.CaptureFixture[str], user: str, *arguments: str, code: int = 0) -> str:
        assert self.site.plugin(user, *arguments, home=self.name, now=self.clock.now) == code
        printed = capsys.readouterr()
        return " ".join((printed.out + printed.err).split())


@pytest.fixture
def project(site: Installation, clock: SetClock) -> Project:
    return Project(site, clock)


def controls(page: Reader) -> Sequence[str]:
    return [*page.texts("a.button"), *page.texts("button")]


def test_a_review_gives_the_latest_date_and_names_the_budget(project: Project, capsys, tmp_path: Path) -> None:
    project.begin(a_budget("48"))
    manifest = tmp_path / "shoot.json"
    manifest.write_bytes(codec.encode(a_shoot("new", namespace=project.name)))
    page = Reader(project.site.url, project.member, f"/namespaces/{project.name}/fit")

    page.fill({"Manifest": manifest.read_text()})
    page.press("Check the manifest")
    printed = project.run(capsys, project.member, "why", "-f", str(manifest))

    assert mentions(page.text(), "in 14 days", LATEST, f"budget of {project.share}")
    assert mentions(printed, project.day(14), LATEST, f"budget of {project.share}")


@pytest.mark.parametrize(
    ("budget", "spec", "is_named"),
    [
        (a_budget("48"), {}, True),
        (a_budget("48", "gpu"), {}, False),
        (a_budget("48", when_spent="Deny"), {}, False),
        (a_budget("48"), {"action": "Warn"}, False),
    ],
)
def test_a_review_only_names_budgets_that_can_delete_the_cluster(project: Project, budget, spec, is_named) -> None:
    project.begin(budget, days=None, **spec)
    department = a_quota(name=f"all-{project.name}", scope="shared", selects={"team": project.name})
    department["spec"]["budget"] = a_budget("1000")
    project.site.have(department)

    for name in ("new", "shoot"):
        status = project.review(a_shoot(name, namespace=project.name))
        assert status.get("expiringBudgets") == [f"garden-trial/all-{project.name}", *[project.share] * is_named]


def test_a_review_drops_a_deadline_that_the_update_lifts(project: Project) -> None:
    project.spend(metric="cpu")
    shoot = project.call("GET", "shoots/shoot")

    unchanged = project.review(shoot)
    shoot["spec"] = a_shoot(machines=0)["spec"]
    emptied = project.review(shoot)

    assert unchanged["expirationTime"] == project.annotations()[EXPIRATION]
    assert (emptied["allowed"], emptied["expirationTime"]) == (True, project.time(14))


def test_a_chosen_date_is_only_the_latest(project: Project) -> None:
    project.begin(a_budget("48"))
    shoot = a_shoot("new", namespace=project.name)
    shoot["metadata"]["annotations"] = {EXPIRATION: project.time(10)}

    assert any(mentions(warning, project.time(10), LATEST) for warning in project.review(shoot)["warnings"])


def test_an_unbind_announces_no_deletion_that_it_lifts(project: Project) -> None:
    project.spend()
    deadline = f"{parse_rfc3339(project.annotations()[EXPIRATION]):%F %H:%M}"
    page = Reader(project.site.url, ADMIN, f"/quotas/{project.share}")

    page.press("Unbind")

    page.shows(WARNING, f"{project.name}/shoot", "no longer expire")
    assert deadline not in page.text()


def test_an_edit_names_the_clusters_under_a_lower_budget(project: Project) -> None:
    project.begin(a_budget("1000"))
    page = Reader(project.site.url, ADMIN, f"/quotas/{project.share}/edit")

    page.fill({"Budget in money": "48"})
    page.press("Save")

    page.shows(EFFECT, f"{project.name}/shoot", project.minute(14), LATEST)


@pytest.mark.parametrize("is_new", [True, False])
def test_a_selector_names_the_clusters_that_it_brings_under_a_budget(project: Project, is_new: bool) -> None:
    project.begin(None)
    path = "namespaces/garden-trial/quotas"
    quota = a_quota(name=f"all-{project.name}", scope="shared", selects={"team": "nobody"})
    quota["spec"]["budget"] = a_budget("48")
    if not is_new:
        project.site.have(quota)
        path += f"/all-{project.name}"
    quota["spec"]["namespaceSelector"] = {"matchLabels": {"team": project.name}}

    answer = project.site.api("POST" if is_new else "PATCH", f"{path}?dryRun=All", quota)

    assert mentions(answer.headers.get("Warning", ""), "1 existing Shoot", f"{project.name}/shoot", LATEST)


def test_a_member_sees_one_end_and_can_request_more_budget(project: Project, capsys) -> None:
    project.begin(a_budget("24"))

    page = project.page(project.member, "/extend")
    printed = project.run(capsys, project.member, "extend", "shoot", code=1)

    assert set(re.findall(r"\d{4}-\d\d-\d\d", page.text())) == {project.day(2)}
    assert [name for name in controls(page) if "Request" in name] == ["Request more budget"]
    page.press("Request more budget")
    assert mentions(page.text(), project.share, "Budget in money")
    assert mentions(printed, project.day(2), "--budget", project.share)
    assert not mentions(printed, "--days")


@pytest.mark.parametrize("is_spent", [False, True])
def test_without_a_lifetime_a_member_is_offered_no_extension(project: Project, is_spent: bool) -> None:
    if is_spent:
        project.spend(days=None)
    else:
        project.begin(a_budget("24"), days=None)

    offered = controls(project.page(project.member))

    assert ("Extend" in offered, "Request more budget" in offered) == (False, True)
    assert ("Extend" in controls(project.page(ADMIN))) == is_spent


def test_a_member_is_told_whom_to_ask_about_a_total(project: Project) -> None:
    project.begin(None)
    total = a_quota(name=f"total-{project.name}")
    total["spec"] |= {"budget": a_budget("24"), "contact": "sue@example.com"}
    project.site.have(total, a_binding(name="second", namespace=project.name, quotas=[total["metadata"]["name"]]))
    project.site.have(a_shoot("other", namespace=project.name, binding="second"))

    other = Reader(project.site.url, project.member, f"/clusters/{project.name}/other")

    assert mentions(other.text(), "sue@example.com")
    assert "Request more budget" not in controls(other)
    assert not mentions(project.page(project.member, "/extend").text(), "budget")


def test_an_extension_names_a_budget_that_it_would_make_run_out(project: Project, capsys) -> None:
    project.begin(a_budget(str(15 * 24)))

    assert mentions(project.page(ADMIN, "/extend").text(), LATEST, f"budget of {project.share}")
    assert mentions(project.run(capsys, ADMIN, "extend", "shoot", "--days", "1"), LATEST, f"budget of {project.share}")


def test_a_sponsor_sees_how_far_a_spent_budget_lets_them_extend(project: Project, capsys) -> None:
    project.spend()
    page = project.page(ADMIN, "/extend")

    assert page.control("Last day").get("max") == project.day(14)
    assert mentions(page.text(), project.day(14), "raised")
    refusal = project.run(capsys, ADMIN, "extend", "shoot", "--days", "20", code=1)
    assert mentions(refusal, project.day(14), project.share, "raised")

    page.fill({"Last day": project.day(14)})
    page.press("Extend the cluster")

    assert project.annotations()[EXPIRATION] == project.time(14)


@pytest.mark.parametrize(("days", "is_named"), [("1", False), ("40", True)])
def test_a_spent_budget_can_come_first_again_after_it_renews(project: Project, capsys, days, is_named) -> None:
    project.spend(days=None)
    patch = {"spec": {"budget": {"period": "Month"}}}
    project.site.api("PATCH", f"namespaces/garden-trial/quotas/{project.name}", patch).raise_for_status()

    assert mentions(project.run(capsys, ADMIN, "extend", "shoot", "--days", days), LATEST) == is_named


def test_a_sponsor_gets_no_form_that_a_spent_budget_would_refuse(project: Project) -> None:
    project.spend(when_spent="Deny")

    page = project.page(ADMIN, "/extend")

    page.shows(WARNING, project.share, "raised")
    assert [name for name in controls(page) if name.startswith(("Extend", "Request", "Raise"))] == ["Raise the budget"]


def test_more_days_are_granted_with_a_word_about_the_budget(project: Project, capsys) -> None:
    project.begin(a_budget("48"))
    project.site.have(a_request(namespace=project.name, quota=project.name, days=7))

    texts = (
        Reader(project.site.url, project.member, f"/namespaces/{project.name}/ask").text(),
        Reader(project.site.url, project.member, f"/requests/{project.name}/request").text(),
        project.run(capsys, ADMIN, "approve", "request", "--yes"),
    )

    assert [mentions(text, f"budget of {project.share}", "deleted") for text in texts] == [True] * 3


def test_more_budget_lifts_the_deadline_after_access_has_ended(project: Project, capsys) -> None:
    project.spend()
    project.call("DELETE", "crosssecretbindings/binding")
    project.site.have(a_request(namespace=project.name, quota=project.name, budget={"cost": "1000"}))
    page = project.page(project.member, "/extend")
    assert mentions(project.run(capsys, project.member, "extend", "shoot", code=1), "--budget")

    page.press("Request more budget")
    approval = Reader(project.site.url, ADMIN, f"/requests/{project.name}/request")
    printed = project.run(capsys, ADMIN, "approve", "request", "--yes")

    for text in (page.text(), approval.text(), printed):
        assert mentions(text, "has ended", "deadline")
        assert not mentions(text, "only helps")
    wait_until(lambda: project.annotations()[EXPIRATION] == project.time(14))


@pytest.mark.parametrize("selects", [True, False])
def test_a_wider_parent_names_the_clusters_that_come_under_a_descendants_budget(project: Project, selects) -> None:
    project.begin(None)
    name = f"all-{project.name}"
    division = f"division-{project.name}"
    labels = {"team": project.name}
    project.site.cluster.add_namespace(division)
    company = a_quota(name=name, scope="shared", selects={"team": "nobody"})
    department = a_quota(
        namespace=division, scope="shared", selects=labels if selects else {"a": "b"}, parent=f"garden-trial/{name}"
    )
    team = a_quota(namespace=project.name, scope="shared", selects={}, parent=f"{division}/quota")
    team["spec"]["budget"] = a_budget("48")
    project.site.have(company, department, team)
    wider = {"spec": {"namespaceSelector": {"matchLabels": labels}}}

    answer = project.site.api("PATCH", f"namespaces/garden-trial/quotas/{name}?dryRun=All", wider)

    assert answer.ok, answer.text
    warning = answer.headers.get("Warning", "")
    assert mentions(warning, f"{project.name}/shoot", LATEST, f"budget of {project.name}/quota") == selects


@pytest.mark.parametrize("metric", ["cost", "gpu"])
def test_a_member_is_not_sent_to_an_owner_whom_a_spent_budget_stops_too(project: Project, metric: str) -> None:
    project.spend(when_spent="Deny", metric=metric)

    text = project.page(project.member, "/extend").text()

    assert mentions(text, "owner can")
    assert mentions(text, f"budget of {project.share}", "raised") == (metric == "cost")


@pytest.mark.parametrize("days", [None, 11, 90])
def test_a_deadline_that_a_renewal_lifts_is_not_given_as_a_date(project: Project, days: int | None) -> None:
    """On the day after the renewal, either the lifetime of 11 days ends, or the budget's next grace period does."""
    renewal = datetime.combine((project.start.replace(day=1) + timedelta(63)).replace(day=1), time(), UTC)
    project.start = renewal - timedelta(10)
    project.clock.set(project.start)
    project.spend(days=days)
    patch = {"spec": {"budget": {"period": "Month"}}}
    project.site.api("PATCH", f"namespaces/garden-trial/quotas/{project.name}", patch).raise_for_status()
    postponed = renewal + timedelta(hours=1, minutes=23)
    project.call("PATCH", "shoots/shoot", {"metadata": {"annotations": {EXPIRATION: format_rfc3339(postponed)}}})

    for text in (project.page(user, action).text() for user in (project.member, ADMIN) for action in ("", "/extend")):
        assert not mentions(text, "01:23")
        assert mentions(text, f"{renewal + timedelta(1):%F}")


@pytest.mark.parametrize("metric", ["cost", "gpu"])
@pytest.mark.parametrize("flags", [(), ("--days", "3")])
def test_extend_does_not_send_a_member_to_an_owner_whom_a_spent_budget_stops(project, capsys, metric, flags) -> None:
    project.spend(when_spent="Deny", metric=metric)

    refusal = project.run(capsys, project.member, "extend", "shoot", *flags, code=1)

    assert mentions(refusal, f"budget of {project.share}", "raised") == (metric == "cost")


def test_a_sponsor_is_told_once_that_the_budget_is_spent(project: Project) -> None:
    project.spend()

    assert project.page(ADMIN, "/extend").text().count(f"budget of {project.share} is spent") == 1


@pytest.mark.parametrize("when_spent", ["Expire", "Deny"])
def test_a_spent_budget_is_not_described_as_one_that_will_be(project, capsys, tmp_path: Path, when_spent) -> None:
    project.spend(when_spent=when_spent)
    manifest = tmp_path / "shoot.json"
    manifest.write_bytes(codec.encode(project.call("GET", "shoots/shoot")))
    shorter = {"spec": {"clusterLifetimeDays": 7}}

    texts = {
        "plugin": project.run(capsys, project.member),
        "why": project.run(capsys, project.member, "why", "-f", str(manifest)),
        "namespace": Reader(project.site.url, project.member, f"/namespaces/{project.name}").text(),
        "ask": Reader(project.site.url, project.member, f"/namespaces/{project.name}/ask").text(),
        "quota": Reader(project.site.url, ADMIN, f"/quotas/{project.share}").text(),
        "warning": project.site.api(
            "PATCH", f"namespaces/garden-trial/quotas/{project.name}?dryRun=All", shorter
        ).headers["Warning"],
    }

    assert [name for name, text in texts.items() if "once the budget" in text.lower()] == []
    assert all(mentions(texts[name], "is spent") for name in texts if when_spent == "Expire")


@pytest.mark.parametrize(("amount", "is_spent"), [("100", True), ("154", True), ("155", False)])
def test_a_grant_that_leaves_the_budget_spent_says_so(project: Project, capsys, amount: str, is_spent: bool) -> None:
    project.begin(a_budget("46", when_spent="Deny"))
    project.clock.set(project.start + timedelta(hours=200))
    project.site.have(a_request(namespace=project.name, quota=project.name, budget={"cost": "500"}))
    page = Reader(project.site.url, ADMIN, f"/requests/{project.name}/request")
    assert page.select(".increase.ok")

    page.fill({"Cost budget": amount})
    page.press("Approve")

    if is_spent:
        page.shows(EFFECT, "still spent")
        page.press("Confirm")
        page.shows(".increase.over", "still spent", *["54.00"] * (amount == "100"))
    assert bool(page.select(".increase.ok")) is not is_spent
    assert mentions(project.run(capsys, ADMIN, "approve", "request", "--yes"), "still spent") == is_spent


def test_a_grant_that_leaves_a_limit_exceeded_says_so(project: Project) -> None:
    project.begin(None)
    lower = {"spec": {"metrics": {"cpu": "0"}}}
    project.site.api("PATCH", f"namespaces/garden-trial/quotas/{project.name}", lower).raise_for_status()
    project.site.have(a_request(namespace=project.name, quota=project.name, metrics={"cpu": "1"}))

    Reader(project.site.url, ADMIN, f"/requests/{project.name}/request").shows(".increase.over", "still", "limit")


@pytest.mark.parametrize(("expires", "first"), [(3, 4), (14 - 1 / 86400, 14)])
def test_extend_offers_the_first_day_that_it_accepts(project: Project, expires: float, first: int) -> None:
    project.start = datetime.combine(project.start + timedelta(1), time(12), UTC)
    project.clock.set(project.start)
    project.begin(None)
    project.call("PATCH", "shoots/shoot", {"metadata": {"annotations": {EXPIRATION: project.time(expires)}}})
    page = project.page(project.member, "/extend")

    assert page.control("Last day").get("min") == project.day(first)
    page.fill({"Last day": project.day(first)})
    page.press("Extend the cluster")

    assert project.annotations()[EXPIRATION] == project.time(first)


def test_a_review_lists_each_cluster_with_a_readable_date(project: Project) -> None:
    project.begin(a_budget("1000"))
    project.site.have(a_shoot("second", namespace=project.name))
    page = Reader(project.site.url, ADMIN, f"/quotas/{project.share}/edit")

    page.fill({"Lifetime in days": "7"})
    page.press("Save")

    (review,) = page.texts("form .callout")
    assert not re.search(r"spec\.|\dT\d", review)
    assert mentions(review, "2 existing Shoots", f"budget of {project.share}")
    rows = page.texts(".clusters li")
    for name, row in zip(("second", "shoot"), rows, strict=True):
        assert mentions(row, f"{project.name}/{name}", "in 7 days", project.minute(7), LATEST)


def test_a_spent_budget_leaves_the_extension_of_the_other_account_alone(project: Project, capsys) -> None:
    project.spend(when_spent="Deny")
    other = a_quota(name=f"other-{project.name}", scope="project", days=14)
    binding = a_binding(name="second", namespace=project.name, quotas=[other["metadata"]["name"]], secret="b")
    project.site.have(other, binding, a_shoot("other", namespace=project.name, binding="second"))

    assert not mentions(project.run(capsys, project.member, "extend", "other", code=1), "budget")
