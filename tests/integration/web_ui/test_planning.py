"""Tests capacity, unused quota and a class of forty, on a server whose clock is stopped on 11 December 2090."""

import csv
from collections.abc import Iterator
from datetime import UTC, datetime

import pytest

from tests.helpers.clients.api import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_claim, a_meter, a_metered_cluster, a_quota, a_request, an_entry
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.installation import ADMIN, Installation, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

GPU = "requests.nvidia.com/gpu"
LAB = {"department": "lab"}
STUDENTS = [f"student-{number:02}" for number in range(40)]


def team_quota(name: str, gpus: int) -> Object:
    return a_quota(
        name=name,
        namespace="lab",
        scope="shared",
        metrics={GPU: str(gpus)},
        selects={"team": name},
        parent="company/lab",
    )


def run_pod(site: Installation, namespace: str, metrics: dict[str, str]) -> None:
    pod = {"cluster": "east", "resource": "pods", "name": "pod"}
    site.have(a_claim("pod", metrics, namespace=namespace, binding=None, objectRef=pod))
    site.api(
        "PATCH", f"namespaces/{namespace}/quotaclaims/pod/status", {"status": {"running": metrics}}
    ).raise_for_status()


def add_department(site: Installation) -> None:
    for team in ("busy", "idle", "new", "restored"):
        site.cluster.add_namespace(team, labels=LAB | {"team": team})
    for student in STUDENTS:
        site.cluster.add_namespace(student, labels=LAB | {"team": "class"})
    department = a_quota(name="lab", namespace="company", scope="shared", metrics={GPU: "64"}, selects=LAB)
    department["spec"]["budget"] = {"metrics": {"cost": "90000"}}
    course = team_quota("class", 0)
    course["spec"] |= {"scope": "project", "metrics": {"pods": "1"}}
    course["spec"]["budget"] = {"metrics": {"cost": "50"}, "period": "Once"}
    site.have(department, course, team_quota("busy", 8), team_quota("idle", 5), team_quota("restored", 4))


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    directory = tmp_path_factory.mktemp("ui")
    clock = SetClock(directory / "now", datetime(2090, 11, 1, tzinfo=UTC))
    with installed(directory, program=clock.program()) as site:
        site.have(a_meter(), a_metered_cluster())
        add_department(site)
        run_pod(site, "busy", {GPU: "6", "cost": "6"})
        run_pod(site, "restored", {GPU: "1"})
        run_pod(site, STUDENTS[5], {"pods": "1"})
        for student in STUDENTS[-2:]:
            run_pod(site, student, {"pods": "1", "cost": "1"})

        clock.set(datetime(2090, 12, 6, tzinfo=UTC))
        for student in STUDENTS[-2:]:
            site.api("DELETE", f"namespaces/{student}/quotaclaims/pod").raise_for_status()
        site.api("DELETE", "namespaces/lab/quotas/restored").raise_for_status()
        wait_until(lambda: site.api("GET", "namespaces/lab/quotas/restored").status_code == 404)
        site.have(team_quota("new", 9), team_quota("restored", 4))
        run_pod(site, "new", {GPU: "9"})

        clock.set(datetime(2090, 12, 11, tzinfo=UTC))
        status = {"meters": [an_entry()], "allocatable": {"nvidia.com/gpu": "32"}}
        site.api("PATCH", "meteredclusters/east/status", {"status": status}).raise_for_status()
        yield site


def test_the_overview_and_top_say_how_full_each_cluster_is(site, capsys) -> None:
    assert Reader(site.url, ADMIN).texts("#capacity tbody tr") == ["east 16 of 32 50%"]
    assert site.plugin(ADMIN, "top", "-A") == 0
    assert mentions(capsys.readouterr().out.splitlines()[-1], "east", "16 of 32")


def test_a_part_of_the_usage_is_not_compared_with_the_whole(site, capsys) -> None:
    assert not Reader(site.url, site.user("operator@lab"), "/?namespace=lab").select("#capacity")
    for part in ("namespace=busy", "label=team=busy"):
        assert "Unused" not in Reader(site.url, ADMIN, f"/bill?by=quota&{part}").rows()[0]
    assert site.plugin(ADMIN, "top", "--quota=lab/busy") == 0
    assert "of 32" not in capsys.readouterr().out


def test_one_click_ranks_the_teams_by_their_unused_gpus(site) -> None:
    page = Reader(site.url, ADMIN)

    page.press("Find unused quota")

    assert [(row["Quota"], row["Average"], row["Limit"], row["Unused"]) for row in page.rows()[:5]] == [
        ("company/lab", "8.55", "64", "45.45"),
        ("lab/idle", "0", "5", "5"),
        ("lab/restored", "1", "4", "3"),
        ("lab/busy", "6", "8", "2"),
        ("lab/new", "9", "9", "0"),
    ]


def test_the_plugin_ranks_the_quotas_that_existed_in_an_earlier_period(site, capsys) -> None:
    assert site.plugin(ADMIN, "report", "-A", "--unused=gpu", "--month=2090-11", "-o", "csv") == 0

    assert list(csv.reader(capsys.readouterr().out.splitlines()))[1:] == [
        ["company/lab", "7.00", "64.00", "47.00"],
        ["lab/idle", "0.00", "5.00", "5.00"],
        ["lab/restored", "1.00", "4.00", "3.00"],
        ["lab/busy", "6.00", "8.00", "2.00"],
    ]
    assert site.plugin(ADMIN, "report", "-A", "--unused=memory", "--month=2090-11") == 1


@pytest.mark.parametrize(("scope", "has_parent"), [("-A", True), ("--quota=lab/busy", False)])
def test_the_plugin_explains_a_parents_unused_quota(site, capsys, scope: str, has_parent: bool) -> None:
    assert site.plugin(ADMIN, "report", scope, "--unused=gpu", "--month=2090-11") == 0

    assert ("children" in capsys.readouterr().err) == has_parent


def test_a_restored_quota_that_was_idle_on_the_first_day_is_averaged_over_the_whole_period(site, capsys) -> None:
    period = ("--from=2090-10-22", "--to=2090-12-10")

    assert site.plugin(ADMIN, "report", "--quota=lab/restored", "--unused=gpu", *period, "-o", "csv") == 0

    assert list(csv.reader(capsys.readouterr().out.splitlines()))[1:] == [["lab/restored", "0.80", "4.00", "3.20"]]


@pytest.mark.parametrize("path", ["/", "/bill"])
def test_the_chart_of_the_company_can_show_gpus(site, path: str) -> None:
    page = Reader(site.url, ADMIN, path)

    page.press("Chart of GPUs")

    page.shows("figcaption", "GPUs", "average")
    page.shows(".plot title", "5 Dec", "Total: 7")
    page.shows(".plot title", "6 Dec", "Total: 16")


def test_a_class_lists_every_student_with_the_overdrawn_ones_first(site, capsys) -> None:
    page = Reader(site.url, ADMIN, "/quotas/lab/class")
    assert site.plugin(ADMIN, "show", "lab/class") == 0
    printed = [line for line in capsys.readouterr().out.splitlines() if line.startswith("student-")]

    for rows in (page.texts("#namespaces tbody tr"), printed):
        names = [row.split()[0] for row in rows]
        assert (names[:3], sorted(names)) == ([*STUDENTS[-2:], STUDENTS[5]], STUDENTS)


def test_a_department_shows_a_budget_whose_period_differs_from_its_own(site) -> None:
    Reader(site.url, ADMIN, "/quotas/company/lab").shows(".tree tr", "lab/class", 40, "50.00")


@pytest.mark.slow
def test_a_student_who_uses_the_whole_limit_does_not_look_overdrawn(site, browser) -> None:
    browser.open(f"{site.url}/quotas/lab/class", ADMIN)

    colour = "return getComputedStyle(document.querySelector(arguments[0])).color"
    assert browser.run(colour, "#namespaces .full") != browser.run(colour, "#namespaces .over")


def test_a_request_that_has_ended_is_refused(site) -> None:
    request = a_request(namespace="busy", metrics={GPU: "1"}, until="2090-12-10T00:00:00Z")
    request["spec"]["quotaRef"] = {"namespace": "lab", "name": "busy"}

    answer = site.api("POST", "namespaces/busy/quotarequests", request)

    assert [cause["field"] for cause in answer.json()["details"]["causes"]] == ["spec.expirationTime"]


@pytest.mark.parametrize("expressions", [None, [{"key": "team", "operator": "NotIn", "values": ["busy"]}]])
def test_a_child_cannot_spread_over_the_cluster_by_losing_its_parent(site, expressions) -> None:
    spec = {"namespaceSelector": {"matchLabels": None, "matchExpressions": expressions}}
    path = "namespaces/lab/quotas/idle?dryRun=All"

    assert site.api("PATCH", path, {"spec": spec}).ok
    answer = site.api("PATCH", path, {"spec": spec | {"parentRef": None}})

    assert [cause["field"] for cause in answer.json()["details"]["causes"]] == ["spec.parentRef"]
