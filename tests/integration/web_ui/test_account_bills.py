"""A sponsor who only has a role in the account's namespace reads its bill in the web UI and with the plugin.

On 1 October 2090, Ann started `dev` and Bob `ml` on the account `aws`, and Cy started `secret` on `gcp`. Ann also ran a
`secret` there, in the first hour of the next day. Today is 4 October, and all clusters expire in two days. A machine
costs 1 an hour. Cy has a credit that left the budget of the team `lab` alone.
"""

import csv
import re
from collections import Counter
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from operator import itemgetter
from urllib.parse import urljoin

import pytest

from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_correction, a_priced_profile, a_quota, a_shoot
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.callouts import ERROR
from tests.helpers.ui.installation import ADMIN, Installation, fetch, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.ui.totals import wrong_totals

pytestmark = pytest.mark.integration

START = datetime(2090, 10, 1, tzinfo=UTC)
NOW = START + timedelta(3)
SPONSOR = "operator@garden-trial"
BILL = "/bill?quota=garden-trial/aws"
REPORT = ("report", "--quota=garden-trial/aws")


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    directory = tmp_path_factory.mktemp("ui")
    clock = SetClock(directory / "now", START)
    with installed(directory, program=clock.program(), arguments=["--currency=EUR"]) as site:
        site.user(SPONSOR)
        site.cluster.add_namespace("cy", labels={"team": "lab"})
        lab = a_quota(name="lab", namespace="elsewhere", scope="shared", selects={"team": "lab"})
        with_budgets = [a_quota(name="aws", days=5), lab]
        for quota in with_budgets:
            quota["spec"]["budget"] = {"period": "Month", "metrics": {"cost": "5000"}}
        site.have(
            a_priced_profile(small="1", gp2="0"),
            *with_budgets,
            a_quota(name="gcp", namespace="elsewhere", days=5),
            *(a_binding(namespace=project, quotas=["aws"]) for project in ("ann", "bob")),
            *(
                a_binding(name="gcp", namespace=own, quotas=["gcp"], quota_namespace="elsewhere")
                for own in ("ann", "cy")
            ),
            a_shoot("secret", 1, namespace="cy", binding="gcp"),
            a_shoot("dev", 2, namespace="ann"),
            a_shoot("ml", 1, namespace="bob"),
        )
        clock.set(START + timedelta(1))
        site.have(a_shoot("secret", 1, namespace="ann", binding="gcp"))
        clock.set(START + timedelta(1, hours=1))
        site.api("DELETE", "namespaces/ann/shoots/secret").raise_for_status()
        clock.set(NOW)
        credit = a_correction("credit", "cy", "2090-10-01", {"cost": "-5"})
        credit["spec"]["quotas"] = []
        site.have(credit)
        yield site


def test_the_invoice_has_each_clusters_machine_types(site) -> None:
    page = Reader(site.url, SPONSOR, BILL)

    page.shows("#items tr", "Machines of type small", "ann/dev", "144.00")
    page.shows("#items tr", "Machines of type small", "bob/ml", "72.00")
    assert not any(row["Item"].startswith("Other") for row in page.rows())
    assert wrong_totals(page.page) == []
    assert "secret" not in page.text()

    page.press("By cluster")

    assert [(row["Cluster"].split("Cost")[0], row["Cost"]) for row in page.rows()] == [
        ("ann/dev", "144.00"),
        ("bob/ml", "72.00"),
        ("Total", "216.00"),
    ]


@pytest.mark.parametrize("day", ["01", "02"])
def test_the_link_from_a_day_leads_to_its_shoots(site, day: str) -> None:
    page = Reader(site.url, SPONSOR, BILL)

    page.press(f"What ran on 2090-10-{day}")

    shoots = [row["Workload"].partition("Shoot in")[0] for row in page.rows() if "Shoot" in row["Workload"]]
    assert shoots == ["dev", "ml"]
    assert page.rows()[-1]["Cost"] == "72.00"


@pytest.mark.parametrize(
    ("link", "output", "columns"),
    [
        ("Export CSV", ("--by=item", "-o", "csv"), ("cluster", "item", "cost EUR")),
        ("Export FOCUS", ("-o", "focus"), ("x_Cluster", "ChargeDescription", "BilledCost")),
    ],
)
def test_the_files_of_the_web_ui_and_the_plugin_have_the_same_items(site, capsys, link, output, columns) -> None:
    page = Reader(site.url, SPONSOR, BILL)

    exported = fetch("GET", urljoin(page.url, page.control(link).attrib["href"]), SPONSOR).text

    assert site.plugin(SPONSOR, *REPORT, *output, now=NOW) == 0
    assert exported == capsys.readouterr().out
    costs = Counter()
    for cluster, item, cost in map(itemgetter(*columns), csv.DictReader(exported.splitlines())):
        costs[cluster, item] += Decimal(cost)
    assert +costs == {("ann/dev", "Machines of type small"): 144, ("bob/ml", "Machines of type small"): 72}
    assert "secret" not in exported


def test_the_file_by_quota_books_each_accounts_cost_to_it(site, capsys) -> None:
    assert site.plugin(ADMIN, "report", "-A", "--by=quota", "-o", "csv", now=NOW) == 0

    costs = Counter()
    for row in csv.DictReader(capsys.readouterr().out.splitlines()):
        costs[row["quota"]] += Decimal(row["exclusive cost EUR"])
    assert +costs == {"garden-trial/aws": 216, "elsewhere/gcp": 73 - 5}


def test_a_credit_asks_for_its_account_in_the_web_ui_and_the_plugin(site, capsys) -> None:
    page = Reader(site.url, ADMIN, "/bill/correction?namespace=ann&date=2090-10-02")
    page.fill({"Amount": "6", "Reason": "An outage"})

    page.press("Review the correction")

    page.shows(ERROR, "elsewhere/gcp", "garden-trial/aws")

    page.fill({"Quotas": "garden-trial/aws"})
    page.press("Review the correction")

    page.shows("#budgets", "garden-trial/aws", "210.00")
    command = ("correct", "-n", "ann", "--date=2090-10-02", "--metric=cost=-6", "--reason=An outage", "--dry-run")
    assert site.plugin(ADMIN, *command, now=NOW) == 1
    assert mentions(capsys.readouterr().err, "elsewhere/gcp", "garden-trial/aws", "--quota")
    assert site.plugin(ADMIN, *command, "--quota=garden-trial/aws", now=NOW) == 0


def test_a_full_refund_in_the_web_ui_needs_no_quotas(site) -> None:
    page = Reader(site.url, ADMIN, "/bill/correction?namespace=ann&date=2090-10-02")
    page.fill({"Type": "refund", "Reason": "An outage"})

    page.press("Review the correction")

    page.shows("#effect li", "Credit", "-49.00")


def test_the_overview_ends_each_cluster_and_has_the_credit_that_left_the_budget_alone(site) -> None:
    rows = Reader(site.url, ADMIN, "/").rows()

    figures = {row["Quota"]: (row["Spent"], row["Forecast"]) for row in rows}
    assert (figures["garden-trial/aws"], figures["elsewhere/lab"]) == (("216.00", "360"), ("67.00", "115"))


def test_a_budget_says_that_its_forecast_is_at_the_current_rate(site) -> None:
    page = Reader(site.url, SPONSOR, "/quotas/garden-trial/aws")

    page.shows(".budget li", "At the current rate", f"{3 * 24 * 31:,}")
    # The overview has another figure under that name.
    assert not any("Forecast" in text for text in page.texts(".budget .tiles li"))


def test_only_the_totals_own_page_reads_the_spending_of_all_projects(site) -> None:
    def chart(user: str, path: str) -> str:
        (card,) = re.findall(
            r'<section class="card budget.*?</section>', fetch("GET", site.url + path, user).text, re.S
        )
        return card[card.index("<svg") :]

    without_history = chart(site.user("edit@ann"), "/namespaces/ann")

    assert chart(ADMIN, "/namespaces/ann") == without_history
    assert len(chart(ADMIN, "/quotas/garden-trial/aws")) > len(without_history)


@pytest.mark.slow
def test_the_bill_of_many_projects_opens_by_namespace_and_links_to_its_items(tmp_path) -> None:
    clock = SetClock(tmp_path / "now", START)
    projects = [f"project-{number}" for number in range(51)]
    with installed(tmp_path, program=clock.program()) as site:
        site.have(a_priced_profile(small="1", gp2="0"), a_quota(name="aws", metrics={"cpu": "200"}))
        site.have(*(a_binding(namespace=project, quotas=["aws"]) for project in projects))
        site.have(*(a_shoot("dev", 1, namespace=project) for project in projects))
        clock.set(NOW)

        page = Reader(site.url, ADMIN, BILL)

        page.shows("main table tr", "project-0", "72.00")
        assert "Machines of type small" not in fetch("GET", site.url + BILL, ADMIN).text
        assert "by=item" in fetch("GET", site.url + BILL, ADMIN).text
        Reader(site.url, ADMIN, f"{BILL}&by=item").shows("#items tr", "Machines of type small", "project-0/dev")
