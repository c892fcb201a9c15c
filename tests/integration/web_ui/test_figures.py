"""Tests figures that are easy to get wrong. The server's clock stands at 01:00 on 1 November 2090.

Since 1 October, `vision` has cost 100 an hour, and `sandbox` 1. `vision` used its 8 GPUs until the end of October.
"""

import csv
from collections.abc import Iterator
from datetime import UTC, datetime

import pytest

from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_claim, a_meter, a_metered_cluster, a_quota, an_entry
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.callouts import WARNING
from tests.helpers.ui.installation import ADMIN, Installation, installed
from tests.helpers.ui.reader import Reader

pytestmark = pytest.mark.integration

GPU = "requests.nvidia.com/gpu"
NOW = datetime(2090, 11, 1, 1, tzinfo=UTC)


def add_department(site: Installation) -> None:
    department = a_quota(name="research", namespace="finance", scope="shared", metrics={GPU: "8"}, selects={})
    department["spec"]["budget"] = {"metrics": {"cost": "500000"}}
    site.have(department)
    for team, cost in (("vision", "100"), ("sandbox", "1")):
        site.cluster.add_namespace(team, labels={"team": team})
        site.have(a_claim("work", {"cost": cost}, namespace=team, binding=None))


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    directory = tmp_path_factory.mktemp("ui")
    clock = SetClock(directory / "now", datetime(2090, 10, 1, tzinfo=UTC))
    with installed(directory, program=clock.program()) as site:
        add_department(site)
        site.have(a_claim("train", {GPU: "8"}, namespace="vision", binding=None))
        clock.set(datetime(2090, 11, 1, tzinfo=UTC))
        site.api("DELETE", "namespaces/vision/quotaclaims/train").raise_for_status()
        clock.set(NOW)
        status = {"meters": [an_entry()], "allocatable": {"nvidia.com/gpu": "32"}}
        site.have(a_meter(), a_metered_cluster())
        site.api("PATCH", "meteredclusters/east/status", {"status": status}).raise_for_status()
        yield site


def test_the_web_ui_looks_for_unused_quota_in_the_last_30_days(site) -> None:
    page = Reader(site.url, ADMIN)

    page.press("Find unused quota")

    page.shows("h1", "2090-10-03", "2090-11-01")
    assert page.rows()[0]["Unused"] == "0.01"


@pytest.mark.parametrize(("period", "unused"), [((), "0.01"), (("--month=2090-11",), "8.00")])
def test_the_plugin_does_too_unless_a_period_is_chosen(site, capsys, period, unused: str) -> None:
    assert site.plugin(ADMIN, "report", "-A", "--unused=gpu", "-o", "csv", *period, now=NOW) == 0

    assert [row["unused"] for row in csv.DictReader(capsys.readouterr().out.splitlines())] == [unused]


def test_a_years_bill_says_when_its_records_begin(site, capsys) -> None:
    Reader(site.url, ADMIN, "/bill?from=2090-01-01&to=2090-12-31").shows(WARNING, "begins", "2090-10-01")
    assert site.plugin(ADMIN, "report", "-A", "--from=2090-01-01", "--to=2090-12-31", "-o", "csv") == 0
    assert mentions(capsys.readouterr().err, "begins", "2090-10-01")


def test_a_report_has_a_quotas_current_spending_for_the_plugins_list(site, capsys) -> None:
    (report,) = site.api("GET", "usagereports?groupBy=quota").json()["items"]
    budget = report["rows"][0]["quota"]["status"]["budget"]

    assert (budget["observedTime"], budget["metrics"]["cost"]["spent"]) == (report["observedTime"], "101.00")
    assert site.plugin(ADMIN, "-A", "-o", "wide") == 0
    assert "101.00/500000.00" in capsys.readouterr().out


@pytest.mark.slow
def test_what_a_team_spent_before_it_got_a_child_quota_is_not_put_on_other_namespaces(tmp_path) -> None:
    clock = SetClock(tmp_path / "now", datetime(2090, 10, 1, tzinfo=UTC))
    with installed(tmp_path, program=clock.program()) as site:
        add_department(site)
        clock.set(datetime(2090, 10, 11, tzinfo=UTC))
        site.have(a_quota(name="vision", scope="shared", selects={"team": "vision"}, parent="finance/research"))
        clock.set(datetime(2090, 10, 12, tzinfo=UTC))

        rows = {row["Quota"]: row for row in Reader(site.url, ADMIN).rows()}

    rest = rows["(no child quota) sandbox"]
    assert rest["Spent"] == rest["Forecast"] == "\N{EN DASH}"
