"""No first screen is calm while a team is refused, and none stays red once the cause is gone.

The department `research` uses 238 of its 240 GPUs, and has refused a Job for 4 in `safety-train`. The lead of that
team only has a role in `safety-dev`. The team's own quota has no limits.
"""

from collections.abc import Iterator

import pytest

from admission.quota.model.selection import MAX_CHILD_QUOTAS
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_claim, a_quota, a_request
from tests.helpers.ui.callouts import ERROR
from tests.helpers.ui.installation import ADMIN, Installation, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.ui.team_setup import TEAM_REPORTS
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

GPU = "requests.nvidia.com/gpu"
LEAD = "lead"


def a_shared_quota(key: str, metrics: dict[str, str], parent: str | None = None, **selects: str) -> Object:
    namespace, name = key.split("/")
    return a_quota(name=name, namespace=namespace, scope="shared", metrics=metrics, selects=selects, parent=parent)


def refuse(site: Installation, namespace: str, job: str, metrics: dict[str, str]) -> None:
    reference = {"resource": "pods", "name": job, "workload": f"Job/{job}"}
    claim = a_claim(job, metrics, namespace=namespace, binding=None, objectRef=reference)
    assert site.api("POST", f"namespaces/{namespace}/quotaclaims", claim).status_code == 403


def appoint_lead(site: Installation) -> None:
    others_may = site.cluster.may

    def may(spec: Object) -> bool:
        asked = spec.get("resourceAttributes", {})
        if spec["user"] == LEAD and (asked.get("namespace"), asked.get("name")) == ("research", "safety"):
            return f"{asked['resource']}/{asked.get('subresource')}" in TEAM_REPORTS
        return others_may(spec | {"user": "edit@safety-dev"} if spec["user"] == LEAD else spec)

    site.cluster.may = may
    site.user(LEAD)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    with installed(tmp_path_factory.mktemp("ui")) as site:
        appoint_lead(site)
        for namespace in ("safety-dev", "safety-train", "safety-interns", "speech-train"):
            team, purpose = namespace.split("-")
            site.cluster.add_namespace(namespace, labels={"department": "research", "team": team, "purpose": purpose})
        site.cluster.add_namespace("shop", labels={"team": "shop"})
        safety = a_shared_quota("research/safety", {}, "platform/research", team="safety")
        safety["spec"]["metrics"] = {}
        site.have(
            a_shared_quota("platform/research", {GPU: "240"}, department="research"),
            safety,
            a_shared_quota("safety/interns", {"requests.cpu": "1"}, "research/safety", purpose="interns"),
            a_shared_quota("platform/shop", {GPU: "6"}, team="shop"),
        )
        site.have(a_claim("work", {GPU: "238"}, namespace="speech-train", binding=None))
        refuse(site, "safety-train", "evaluate", {GPU: "4"})
        refuse(site, "safety-interns", "homework", {"requests.cpu": "2"})
        refuse(site, "speech-train", "whisper", {GPU: "4"})
        refuse(site, "shop", "rank", {GPU: "8"})
        wait_until(lambda: len(site.api("GET", "refusals").json()["items"]) == 4)
        yield site


def first_lines(site: Installation, capsys: pytest.CaptureFixture[str], user: str, home: str) -> str:
    """Returns what `kubectl quota` prints before its first table."""
    assert site.plugin(user, home=home) == 0
    return capsys.readouterr().out.partition("METRIC")[0]


def test_a_lead_sees_the_departments_refusal_from_the_teams_other_namespace(site, capsys) -> None:
    page = Reader(site.url, LEAD, "/?namespace=safety-dev")

    for text in (page.texts(".items li")[0], first_lines(site, capsys, LEAD, "safety-dev")):
        assert mentions(text, "platform/research", "238 of 240", "Job/evaluate", "4 GPUs", "safety-train")
    assert page.texts(".items .over")[0] == "Refused"
    assert "speech" not in page.text()


def test_a_lead_sees_a_refusal_by_a_child_of_the_teams_quota(site) -> None:
    Reader(site.url, LEAD, "/?namespace=safety-dev").shows(".items li", "safety/interns", "Job/homework")


def test_a_quota_without_limits_lists_the_refusals_by_its_parent(site) -> None:
    Reader(site.url, LEAD, "/quotas/research/safety").shows("#refusals tr", "Job/evaluate", "safety-train")


@pytest.mark.parametrize("user", [ADMIN, "operator@research"])
def test_the_overview_of_some_quotas_has_the_refusals_by_their_parent(site, user: str) -> None:
    page = Reader(site.url, site.user(user), "/?namespace=research")

    assert mentions(page.texts(".items li")[0], "research/safety", "platform/research", "Job/evaluate")
    assert page.select(".items a")[0].attrib["href"] == "/quotas/research/safety#refusals"
    assert "speech" not in page.text("attention")


@pytest.mark.parametrize(("user", "path"), [(ADMIN, "/?namespace=safety-train"), (LEAD, "/quotas/research/safety")])
def test_the_page_of_a_namespace_or_quota_has_a_callout_about_an_urgent_refusal(site, user: str, path: str) -> None:
    Reader(site.url, user, path).shows(ERROR, "platform/research", "Job/evaluate", "4 GPUs")


def test_a_refusal_stops_being_urgent_once_a_grant_leaves_enough(site, capsys) -> None:
    user = site.user("view@shop")
    for name, gpus, badge in (("leaves-7", "1", "Refused"), ("leaves-10", "3", "Refused earlier")):
        request = a_request(name=name, namespace="shop", metrics={GPU: gpus})
        request["spec"]["quotaRef"] = {"namespace": "platform", "name": "shop"}
        site.have(request)
        assert site.plugin(ADMIN, "approve", f"shop/{name}", "--yes") == 0
        capsys.readouterr()

        badges = Reader(site.url, user, "/?namespace=shop").texts(".items .badge")

        assert [text for text in badges if "Refused" in text] == [badge]
        assert ("Job/rank" in first_lines(site, capsys, user, "shop")) == (badge == "Refused")
        assert bool(Reader(site.url, user, "/namespaces/shop").select("#refused")) == (badge == "Refused")


def test_a_team_sees_that_too_many_quotas_select_its_namespace(site, capsys) -> None:
    user = site.user("view@crowded")
    site.have(a_shared_quota("platform/sales", {}, team="crowded"))
    for number in range(MAX_CHILD_QUOTAS + 1):
        site.have(a_shared_quota(f"sales/team-{number}", {}, "platform/sales", team="crowded"))
    site.cluster.add_namespace("crowded", labels={"team": "crowded"})

    refuse(site, "crowded", "forecast", {GPU: "1"})
    wait_until(lambda: site.api("GET", "namespaces/crowded/refusals").json()["items"])

    page = Reader(site.url, user, "/?namespace=crowded")
    for text in (page.texts(".items li")[0], first_lines(site, capsys, user, "crowded")):
        assert mentions(text, "Too many quotas", "Job/forecast")
        assert "0 quotas" not in text
    (row,) = page.texts("#refusals tbody tr")
    assert "Too many quotas" in row
    assert "Job/forecast" in row
    assert "0 quotas" not in row
    assert page.texts(".items .over")[0] == "Refused"
    assert site.plugin(user, "refusals", home="crowded") == 0
    advice = capsys.readouterr().err
    assert "selectors" in advice
    assert "quotaclaims" not in advice


def test_the_row_without_a_child_quota_is_not_counted_as_a_quota(site) -> None:
    page = Reader(site.url, ADMIN, "/?quotas=platform/research")

    assert len(page.rows()) == 3
    page.shows("#quotas h2", 2)


@pytest.fixture(scope="module")
def _quiet_team(site: Installation) -> None:
    site.cluster.add_namespace("quiet", labels={"team": "quiet"})
    site.have(a_shared_quota("platform/quiet", {"example.com/licenses": "6"}, team="quiet"))


@pytest.mark.usefixtures("_quiet_team")
@pytest.mark.parametrize(
    ("user", "path"),
    [(ADMIN, "/namespaces/quiet"), (ADMIN, "/quotas/platform/quiet"), ("view@quiet", "/?namespace=quiet")],
)
def test_a_page_without_refusals_only_speaks_for_limits_and_budgets(site, user: str, path: str) -> None:
    page = Reader(site.url, site.user(user), path)

    page.shows("#refusals", "limit", "budget", "kubectl quota why")
    assert page.text().count("other reasons") == 1


def test_a_quota_for_bindings_mentions_neither_pods_nor_parents_under_refusals(site) -> None:
    site.have(a_quota(name="trial-project", scope="project", metrics={"cpu": "20"}))

    text = Reader(site.url, ADMIN, "/quotas/garden-trial/trial-project").text("refusals")

    assert [word for word in ("pods", "parent", "above") if word in text] == []


@pytest.mark.usefixtures("_quiet_team")
@pytest.mark.parametrize("scope", ["--namespace=quiet", "--quota=platform/quiet"])
def test_the_plugin_without_refusals_only_speaks_for_limits_and_budgets(site, capsys, scope: str) -> None:
    assert site.plugin(ADMIN, "refusals", scope) == 0

    assert mentions(capsys.readouterr().err, "limit", "budget", "kubectl quota why")
