"""What a team sees, whose namespace `vision-dev` has spent 582 of the team's 58,685."""

import re
from collections.abc import Iterator
from datetime import UTC, datetime

import pytest

from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_job_claim, a_quota
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.installation import ADMIN, Installation, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.ui.team_setup import TEAM_REPORTS
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

MEMBER = "edit@vision-dev"
LEAD = "lead"
"""Like the member, the lead has no role in `vision-prod`."""
TRAVELLER = "traveller"
"""May read all namespaces whose names begin with `lab-`."""
HOME = "/?namespace=vision-dev"
COOKIE = "quotaapi-ui-home"
JOBS = {"vision-dev": ("notebook", "5.82"), "vision-prod": ("train", "581.03"), "speech": ("whisper", "590")}


def add_users(site: Installation) -> None:
    others_may = site.cluster.may

    def may(spec: Object) -> bool:
        asked = spec.get("resourceAttributes", {})
        namespace = asked.get("namespace", "")
        if spec["user"] == TRAVELLER and namespace.startswith("lab-"):
            return others_may(spec | {"user": f"view@{namespace}"})
        if spec["user"] == LEAD and (namespace, asked.get("name")) == ("research", "vision"):
            return f"{asked['resource']}/{asked.get('subresource')}" in TEAM_REPORTS
        return others_may(spec | {"user": MEMBER} if spec["user"] in (LEAD, TRAVELLER) else spec)

    site.cluster.may = may
    for user in (MEMBER, LEAD, TRAVELLER):
        site.user(user)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    directory = tmp_path_factory.mktemp("ui")
    clock = SetClock(directory / "now", datetime(2090, 11, 1, tzinfo=UTC))
    with installed(directory, program=clock.program()) as site:
        add_users(site)
        for team in ("vision", "speech"):
            quota = a_quota(
                name=team, namespace="research", scope="shared", metrics={"cost": "900"}, selects={"team": team}
            )
            quota["spec"]["budget"] = {"metrics": {"cost": "500000"}, "period": "Month"}
            site.have(quota)
        for namespace, (job, cost) in JOBS.items():
            site.cluster.add_namespace(namespace, labels={"team": namespace.partition("-")[0]})
            site.have(a_job_claim(job, cost, namespace))
        site.api("GET", "bills?groupBy=workload").raise_for_status()
        clock.set(datetime(2090, 11, 5, 4, tzinfo=UTC))
        for namespace in ("vision-prod", "speech"):
            claim = a_job_claim("sweep", "400", namespace)
            assert site.api("POST", f"namespaces/{namespace}/quotaclaims", claim).status_code == 403
        wait_until(lambda: len(site.api("GET", "refusals").json()["items"]) == 2)
        yield site


@pytest.mark.parametrize("user", [MEMBER, LEAD])
def test_each_figure_says_whose_spending_it_is(site, user: str) -> None:
    page = Reader(site.url, user, HOME)

    of_team, own = (tile for tile in page.texts(".tiles li") if tile.startswith("Spent"))

    assert mentions(of_team, "research/vision", "58,685.00")
    assert mentions(own, "vision-dev", "582.00")


@pytest.mark.parametrize(
    ("user", "namespace", "last_point"),
    [
        (MEMBER, "vision-dev", []),
        ("view@vision-prod", "vision-prod", []),
        (LEAD, "vision-dev", ["58,685.00"]),
        (ADMIN, "vision-dev", ["58,685.00"]),
        ("view@speech", "speech", []),
    ],
)
def test_no_chart_mixes_a_namespace_with_its_team(site, user: str, namespace: str, last_point: list[str]) -> None:
    page = Reader(site.url, site.user(user), f"/namespaces/{namespace}")

    assert [text.split()[-1] for text in page.texts(".budget title")[-1:]] == last_point
    assert page.select(".budget .reference")
    assert not page.select("#history .reference")
    page.shows("#history h2", namespace)


def test_the_plugin_says_whose_spending_it_prints(site, capsys) -> None:
    def lines(user: str, *arguments: str) -> list[str]:
        assert site.plugin(user, *arguments, home="vision-dev") == 0
        return "".join(capsys.readouterr()).splitlines()

    (budget,) = (line for line in lines(MEMBER) if "58685" in line.replace(",", ""))
    assert mentions(budget, "research/vision", "<all>")
    title, _, row, *_ = lines(MEMBER, "report", "--month=2090-11")
    assert mentions(title, "vision-dev")
    assert mentions(row, "582.00")
    assert any("--quota research/vision" in line for line in lines(LEAD))
    assert not any("--quota" in line for line in lines(MEMBER))


@pytest.mark.parametrize("tab", ["Usage", "Bill"])
def test_a_lead_starts_from_the_team(site, tab: str) -> None:
    page = Reader(site.url, LEAD, HOME)

    page.press(tab)
    page.press("By workload")

    assert page.texts(".sortable tbody th bdi")[:4] == ["train", "Job in vision-prod", "notebook", "Job in vision-dev"]


def test_a_lead_follows_a_refusal_into_a_namespace_in_which_they_have_no_role(site) -> None:
    page = Reader(site.url, LEAD, HOME)

    page.press("Refusals of research/vision")
    page.shows("#refusals tr", "Job/sweep", "vision-prod", "400.00")
    page.press("vision-prod")

    page.shows("#refusals tr", "Job/sweep")
    page.shows("#partial", "research/vision")


@pytest.mark.slow
def test_the_links_on_the_teams_pages_work_and_show_no_other_team(site) -> None:
    page = Reader(site.url, LEAD, HOME)
    links = set()
    for path in ("/", "/quotas/research/vision", "/namespaces/vision-prod", "/usage", "/search?q=e"):
        page.open(path)
        links |= {path, *(link.attrib["href"] for link in page.select("a"))}

    for link in sorted(link for link in links if link.startswith("/") and not re.search("from=|export=|-sort=", link)):
        page.open(link)
        assert page.status == 200, link
        assert "speech" not in page.text(), link
    for path in ("/namespaces/speech", "/quotas/research/speech", "/bill?namespace=speech", "/usage?namespace=speech"):
        page.open(path)
        assert page.status == 403, path


def test_a_link_to_the_teams_usage_needs_no_choice_of_a_namespace(site) -> None:
    Reader(site.url, LEAD, "/usage?quota=research/vision").shows("tr.total", "586.85")


def offered(page: Reader) -> list[str]:
    page.open("/namespace")
    return page.texts(".choose a")


def test_the_last_ten_namespaces_are_offered_with_the_latest_first(site) -> None:
    page = Reader(site.url, TRAVELLER)
    for number in (*range(11), 5):
        page.open(f"/?namespace=lab-{number}")
    page.open("/namespaces/lab-visited")
    page.open("/namespaces/speech")

    assert offered(page) == [f"lab-{name}" for name in (5, "visited", 10, 9, 8, 7, 6, 4, 3, 2)]


def test_the_next_user_of_a_browser_only_gets_the_namespaces_that_they_may_read(site) -> None:
    earlier = Reader(site.url, TRAVELLER, HOME)
    earlier.open("/?namespace=lab-secret")
    page = Reader(site.url, MEMBER)
    page.cookies = earlier.cookies

    page.open("/")

    assert page.texts("h1") == offered(page) == ["vision-dev"]
    assert "lab-secret" not in page.texts("body")[0]
    assert offered(earlier) == ["vision-dev", "lab-secret"]


def test_a_forged_cookie_grants_nothing_and_causes_few_reviews(site, monkeypatch) -> None:
    page = Reader(site.url, MEMBER)
    names = ["speech", "<b>", "a/b", "%2e", "", "x" * 64, "vision-dev", *(f"n{number}" for number in range(500))]
    page.cookies = {COOKIE: ".".join(names)}
    reviewed = set()
    decide = site.cluster.may

    def may(spec: Object) -> bool:
        reviewed.add(spec.get("resourceAttributes", {}).get("namespace", ""))
        return bool(decide(spec))

    monkeypatch.setattr(site.cluster, "may", may)

    assert offered(page) == ["vision-dev"]
    assert reviewed == {"", "speech", "vision-dev", "n0", "n1", "n2"}
