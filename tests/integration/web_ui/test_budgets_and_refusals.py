"""The budget, the refusals and the evictions of a quota and of a namespace, and the forms that enforce a quota.

The server's clock stands at noon on Wednesday, 13 December 2090. Each team has a weekly budget of 500, and two
namespaces. Since before that week, a pod with 2 GPUs has cost 3.00 an hour in `TEAM-a`, and one with 1 GPU has
cost 1.00 in `TEAM-b`. A pod with 4 GPUs is pending in `TEAM-a`.
"""

import csv
from collections.abc import Iterator
from datetime import UTC, datetime
from xml.etree.ElementTree import Element

import pytest

from tests.helpers.clients.api import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_claim, a_quota
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.callouts import EFFECT, WARNING
from tests.helpers.ui.installation import ADMIN, Installation, fetch, installed
from tests.helpers.ui.reader import Reader, text_of
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

GPU = "requests.nvidia.com/gpu"
TEAMS = {"steady": "Deny", "trial": "Warn", "edited": "Deny", "evicted": "Deny"}


def a_pod(namespace: str, name: str, gpus: int, cost: int) -> Object:
    reference = {"cluster": "east", "resource": "pods", "name": name, "workload": f"Job/{name}"}
    amounts = {GPU: str(gpus), "cost": str(cost)}
    return a_claim(name, amounts, namespace=namespace, binding=None, objectRef=reference)


def set_status(site: Installation, namespace: str, name: str, **status: object) -> None:
    path = f"namespaces/{namespace}/quotaclaims/{name}/status"
    site.api("PATCH", path, {"status": status}).raise_for_status()


def spec_of(site: Installation, team: str) -> Object:
    spec: Object = site.api("GET", f"namespaces/platform/quotas/{team}").json()["spec"]
    return spec


def add_team(site: Installation, team: str, action: str) -> None:
    quota = a_quota(
        name=team, namespace="platform", scope="shared", metrics={GPU: "8", "cost": "100"}, selects={"team": team}
    )
    quota["spec"] |= {"action": action, "budget": {"metrics": {"cost": "500"}, "period": "Week"}}
    running = (a_pod(f"{team}-a", "train", 2, 3), a_pod(f"{team}-b", "serve", 1, 1))
    for namespace in (f"{team}-a", f"{team}-b"):
        site.cluster.add_namespace(namespace, labels={"team": team})
    site.have(quota, *running, a_pod(f"{team}-a", "waiting", 4, 6))
    for pod in running:
        metadata = pod["metadata"]
        set_status(site, metadata["namespace"], metadata["name"], running=pod["spec"]["metrics"])


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    directory = tmp_path_factory.mktemp("ui")
    clock = SetClock(directory / "now", datetime(2090, 12, 9, tzinfo=UTC))
    with installed(directory, program=clock.program()) as site:
        for team, action in TEAMS.items():
            add_team(site, team, action)
        site.have(
            a_quota(
                name="each", namespace="platform", scope="project", metrics={"cost": "50"}, selects={"team": "edited"}
            )
        )
        clock.set(datetime(2090, 12, 13, 12, tzinfo=UTC))
        for namespace, status in (("steady-a", 403), ("steady-b", 403), ("trial-a", 201)):
            pod = a_pod(namespace, "greedy", 5, 1)
            assert site.api("POST", f"namespaces/{namespace}/quotaclaims", pod).status_code == status
        wait_until(lambda: len(site.api("GET", "refusals").json()["items"]) == 3)
        yield site


def element(page: Reader, path: str) -> Element:
    found = page.page.find(f".//{path}")
    assert found is not None, page.text()
    return found


def budget_figures(page: Reader) -> list[str]:
    return [text_of(tile) for tile in element(page, "section[@aria-label='Budget']").iter("strong")]


def spending_by_day(page: Reader) -> list[str]:
    """Returns the amounts in the tooltips of the budget's chart."""
    titles = element(page, "section[@aria-label='Budget']").iter("title")
    return [text_of(title).split()[-1] for title in titles]


def rows_in(page: Reader, element_id: str) -> list[list[str]]:
    body = element(page, f"*[@id='{element_id}']//tbody")
    return [[text_of(cell) for cell in row] for row in body]


@pytest.mark.parametrize("path", ["/quotas/platform/steady", "/namespaces/steady-a"])
def test_spending_climbs_through_the_period_and_the_forecast_leaves_out_pending_pods(site, path) -> None:
    page = Reader(site.url, ADMIN, path)

    assert spending_by_day(page) == ["96.00", "192.00", "240.00"]
    assert budget_figures(page) == ["240.00", str(4 * 24 * 7), "4.00 per hour"]


def test_a_team_member_sees_the_whole_budget_without_their_own_days_in_its_chart(site) -> None:
    page = Reader(site.url, site.user("view@steady-a"), "/namespaces/steady-a")

    assert spending_by_day(page) == []
    assert budget_figures(page)[0] == "240.00"
    assert "steady-b" not in page.text()


def test_running_and_pending_are_shown_apart(site) -> None:
    quota = Reader(site.url, ADMIN, "/quotas/platform/steady")
    namespace = Reader(site.url, ADMIN, "/namespaces/steady-a")
    form = Reader(site.url, ADMIN, "/quotas/platform/steady/edit")

    assert "3 running, 4 pending" in quota.text("usage")
    assert rows_in(quota, "namespaces") == [
        ["steady-a", "9.00 of which 6.00 pending", "6 of which 4 pending"],
        ["steady-b", "1.00", "1"],
    ]
    assert "2 running, 4 pending" in namespace.text()
    assert "3 running, 4 pending" in form.hint("GPUs")
    assert "240.00" in form.hint("Budget in money")


@pytest.mark.parametrize(("user", "home"), [(ADMIN, ""), ("operator@platform", "platform")])
def test_the_table_of_quotas_says_how_much_of_the_usage_is_pending(site, user: str, home: str) -> None:
    page = Reader(site.url, site.user(user), f"/?namespace={home}")

    rows = {row["Quota"].split()[0]: row for row in page.rows()}
    assert rows["platform/steady"]["GPUs"] == "7 of 8 of which 4 pending"
    assert rows["platform/each"]["GPUs"] == "7 of which 4 pending"


def test_a_quota_with_the_scope_project_is_one_row_for_all_its_namespaces(site) -> None:
    (row,) = Reader(site.url, ADMIN, "/?quotas=platform/each").rows()

    assert row["Spent"] == f"{4 * 108}.00"


def test_the_page_of_a_quota_leaves_exports_to_the_bill(site) -> None:
    page = Reader(site.url, ADMIN, "/quotas/platform/steady")

    assert "Export CSV" not in page.texts("a")
    assert any(link.get("href", "").startswith("/bill?quota=platform/steady") for link in page.select("a"))


def test_a_limit_needs_attention_if_it_is_exceeded_or_has_just_refused_something(site) -> None:
    page = Reader(site.url, ADMIN, "/?attention=Limits")

    assert page.texts(".items a") == ["platform/steady", "platform/trial"]
    page.shows(".items li", "platform/trial", "12 of 8", "of which 9 pending")
    page.shows("#quotas tr", "platform/trial", "12 of 8", "of which 9 pending")


def test_the_export_of_the_table_of_quotas_has_used_and_pending_amounts_and_limits(site) -> None:
    page = Reader(site.url, ADMIN)

    exported = fetch("GET", site.url + page.control("Export CSV").attrib["href"], ADMIN)

    rows = {row["Quota"]: row for row in csv.DictReader(exported.text.splitlines())}
    steady = rows["platform/steady"]
    assert [steady[column] for column in ("GPUs", "GPUs pending", "GPUs limit")] == ["gpu 7", "gpu-pending 4", "8"]
    assert 0 < int(steady["Budget (% used)"]) < 100


@pytest.mark.parametrize("by", ["quota", "namespace"])
def test_the_export_of_usage_has_numbers_only_if_they_add_up(site, by: str) -> None:
    exported = fetch("GET", f"{site.url}/usage?quota=platform/steady&by={by}&export=usage", ADMIN)

    cells = [cell for row in csv.reader(exported.text.splitlines()) for cell in row]
    assert ("gpu 3" in cells) == (by == "quota")
    assert any(map(str.isdigit, cells)) == (by == "namespace")


def test_the_form_for_a_new_quota_shows_the_usage_of_the_team_that_it_selects(site) -> None:
    page = Reader(site.url, ADMIN, "/quotas/new?namespace=platform")
    page.fill({"Name": "second", "Labels of the namespaces": "team=steady", "GPUs": "2"})

    page.press("Continue")

    assert "3 running, 4 pending" in page.hint("GPUs")
    assert "7 of 2" in text_of(element(page, "div[@role='alert']"))


def test_a_quota_has_the_refusals_of_all_its_namespaces_and_a_namespace_only_its_own(site) -> None:
    of_quota = rows_in(Reader(site.url, ADMIN, "/quotas/platform/steady"), "refusals")
    user = site.user("view@steady-a")
    (of_namespace,) = rows_in(Reader(site.url, user, "/namespaces/steady-a"), "refusals")

    assert sorted(row[1] for row in of_quota) == ["steady-a", "steady-b"]
    assert (of_namespace[0], *of_namespace[-3:]) == ("Job/greedy", "5 GPUs", "Refused", "1")
    assert "platform/steady" in of_namespace[2]


def test_a_quota_is_switched_to_deny_and_back(site) -> None:
    page = Reader(site.url, ADMIN, "/quotas/platform/trial")
    before = spec_of(site, "trial")
    assert rows_in(page, "refusals")[0][-2] == "Warned"

    page.press("Switch to Deny")
    assert "12 of 8" in page.text()
    assert spec_of(site, "trial") == before
    page.press("Switch to Deny")
    assert spec_of(site, "trial") == before | {"action": "Deny"}

    page.press("Switch to Warn")
    stale = Reader(site.url, ADMIN, "/quotas/platform/trial/action")
    page.press("Switch to Warn")
    stale.press("Switch to Warn")
    assert (stale.url, spec_of(site, "trial")) == (page.url, before)


def test_a_quota_that_warns_says_which_rules_for_shoots_still_apply(site) -> None:
    quota = a_quota(name="shoots", namespace="platform", days=7)
    quota["spec"]["machineTypes"] = ["small"]
    site.have(quota)
    page = Reader(site.url, ADMIN, "/quotas/platform/shoots/action")
    page.shows(WARNING, "Lifetime in days", "Warn")

    page.press("Switch to Warn")

    page.shows(WARNING, "machine types", "lifetime")


def test_eviction_needs_a_confirmation_and_its_grace_period_can_be_reset(site) -> None:
    path = "/quotas/platform/edited/edit"
    page = Reader(site.url, ADMIN, path)
    page.fill({"When it is spent": "Evict", "Grace period": "1m", "Period": "Quarter"})
    page.press("Save")
    assert "5m" in page.hint("Grace period")

    page.fill({"Grace period": "2h"})
    page.press("Save")
    assert spec_of(site, "edited")["budget"]["whenSpent"] == "Deny"
    page.shows(EFFECT, "500 a week", "500 a quarter")
    page.press("Save anyway")
    budget = {"metrics": {"cost": "500"}, "period": "Quarter", "whenSpent": "Evict"}
    assert spec_of(site, "edited")["budget"] == budget | {"gracePeriod": "2h"}

    page.open(path)
    page.fill({"Grace period": ""})
    page.press("Save")
    page.press("Save anyway")  # No meter runs here, so the server warns that nothing is evicted.
    assert spec_of(site, "edited")["budget"] == budget


@pytest.fixture(scope="module")
def _notices(site: Installation) -> None:
    budget = {"metrics": {"cost": "100"}, "whenSpent": "Evict"}
    path = "namespaces/platform/quotas/evicted"
    site.api("PATCH", path, {"spec": {"budget": budget}}).raise_for_status()
    for namespace, name, hour in (("evicted-a", "train", 14), ("evicted-b", "serve", 13)):
        notice = {
            "quotaRef": {"namespace": "platform", "name": "evicted"},
            "metric": "cost",
            "scheduledTime": f"2090-12-13T{hour}:00:00Z",
        }
        set_status(site, namespace, name, eviction=notice)


@pytest.mark.usefixtures("_notices")
def test_the_pods_with_a_notice_are_listed_with_the_earliest_first(site) -> None:
    def evictions(user: str, path: str) -> list[tuple[str, str]]:
        rows = rows_in(Reader(site.url, site.user(user), path), "evictions")
        return [(row[0].partition("Job/")[0], row[-1].split()[-2]) for row in rows]

    assert evictions(ADMIN, "/quotas/platform/evicted") == [("serve", "13:00"), ("train", "14:00")]
    assert evictions("view@evicted-a", "/namespaces/evicted-a") == [("train", "14:00")]
    assert Reader(site.url, ADMIN, "/quotas/platform/steady").page.find(".//*[@id='evictions']") is None


@pytest.mark.usefixtures("_notices")
@pytest.mark.parametrize(
    ("user", "home", "pods", "hour"), [(ADMIN, "", "2 pods", 13), ("view@evicted-a", "evicted-a", "1 pod", 14)]
)
def test_upcoming_evictions_are_the_first_thing_that_needs_attention(site, user, home, pods, hour) -> None:
    page = Reader(site.url, site.user(user), f"/?namespace={home}")

    assert mentions(page.texts(".items li")[0], "platform/evicted", "Eviction", pods)
    assert page.select(".items time")[0].get("datetime") == f"2090-12-13T{hour}:00:00Z"


@pytest.mark.slow
@pytest.mark.usefixtures("_notices")
@pytest.mark.parametrize("path", ["/quotas/platform/evicted", "/namespaces/steady-a"])
def test_the_views_are_accessible_in_light_and_dark_and_on_a_phone(site, browser, path) -> None:
    browser.open(site.url + path, ADMIN)

    for scheme, width in (("light", 1280), ("dark", 390)):
        browser.emulate(scheme, width)
        assert browser.violations() == []
        assert not browser.overflows()
