"""The plugin, the web UI and the forecast agree on the day on which a budget deletes a cluster, and so it happens."""

import re
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path

import pytest
from yarl import URL

from apis.garden.v1beta1.gardener.shoot import EXPIRATION, SPENT_BUDGETS
from apis.meta.encoding.codec import decode_json
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from apis.meta.unstructured import text_at
from quotaapi.console.web.models.attention import MAX_LISTED, Topic
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_claim, a_priced_profile, a_quota, a_shoot
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.callouts import WARNING
from tests.helpers.ui.installation import ADMIN, Installation, fetch, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

NOW = datetime(2026, 3, 3, tzinfo=UTC)
REASON = ("garden-trial/tight", "is running out")


def start_project(site: Installation, name: str, *, left: int, days: int | None, when_spent: str = "Expire") -> None:
    """Creates a namespace and a share of the same name, and a cluster that costs 1 an hour."""
    share = a_quota(name=name, scope="project", days=days)
    share["spec"]["budget"] = {"metrics": {"cost": str(left)}, "period": "Month", "whenSpent": when_spent}
    site.have(share, a_binding(namespace=name, quotas=[name]), a_shoot(namespace=name))


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    directory = tmp_path_factory.mktemp("ends")
    with installed(directory, program=SetClock(directory / "clock", NOW).program()) as installation:
        installation.have(a_priced_profile(small="1", gp2="0"))
        start_project(installation, "tight", left=24, days=28)
        start_project(installation, "endless", left=40, days=None)
        start_project(installation, "brief", left=17 * 24, days=6, when_spent="Deny")
        start_project(installation, "extended", left=10_000, days=13)
        yield installation


def run(site: Installation, capsys, namespace: str, *arguments: str, code: int = 0) -> str:
    assert site.plugin(site.user(f"edit@{namespace}"), *arguments, home=namespace, now=NOW) == code
    printed = capsys.readouterr()
    return " ".join((printed.out + printed.err).split())


@pytest.mark.parametrize("command", [(), ("show", "tight"), ("expiring", "--days", "7")])
def test_the_plugin_says_that_the_budget_deletes_the_cluster(site: Installation, capsys, command) -> None:
    text = run(site, capsys, "tight", *command)

    assert mentions(text, "in 2 days", "2026-03-05", *REASON) or mentions(text, "2026-03-05T00:00:00Z", *REASON)
    assert not mentions(text, "in 28 days")


def test_the_sponsor_sees_it_in_the_quota(site: Installation, capsys) -> None:
    assert site.plugin(ADMIN, "show", "garden-trial/tight", now=NOW) == 0

    assert mentions(capsys.readouterr().out, "When spent", "tight/shoot", "2026-03-05", *REASON)


def test_a_budget_that_deletes_clusters_does_not_call_a_whole_month_its_forecast(site: Installation) -> None:
    page = Reader(site.url, site.user("edit@tight"), "/namespaces/tight")

    page.shows(".budget li", "If no cluster ends", f"{29 * 24}", "by the end of the month")


def test_scripts_get_the_earlier_time_and_its_reason(site: Installation, capsys) -> None:
    assert site.plugin(ADMIN, "expiring", "-A", "--days", "7", "-o", "json", now=NOW) == 0

    items = decode_json(capsys.readouterr().out.encode()).value["items"]
    assert [(item["name"], item["expirationTime"], item.get("reason")) for item in items] == [
        ("tight/shoot", "2026-03-05T00:00:00Z", "BudgetRunningOut"),
        ("endless/shoot", "2026-03-05T16:00:00Z", "BudgetRunningOut"),
        ("brief/shoot", "2026-03-09T00:00:00Z", "Expiration"),
    ]


def test_extend_warns_whether_it_succeeds_or_not(site: Installation, capsys) -> None:
    assert mentions(run(site, capsys, "endless", "extend", "shoot", code=1), "2026-03-05", "is running out")

    assert site.plugin(ADMIN, "extend", "tight/shoot", "--days", "1", now=NOW) == 0

    assert mentions(capsys.readouterr().err, "2026-03-05", *REASON)


def test_the_web_ui_shows_the_prediction_and_still_offers_to_extend(site: Installation) -> None:
    member = site.user("edit@tight")
    for user, path in ((ADMIN, "/"), (member, "/namespaces/tight")):
        assert mentions(Reader(site.url, user, path).text(), "budget of garden-trial/tight is running out")
    page = Reader(site.url, member, "/clusters/tight/shoot")
    page.shows(WARNING, "in 2 days", *REASON)

    page.press("Extend")

    page.shows(WARNING, "in 2 days", *REASON)


def test_the_metric_leaves_the_prediction_out(site: Installation) -> None:
    shoot = site.api("GET", "namespaces/endless/shoots/shoot").json()

    assert not text_at(shoot, "metadata", "annotations", EXPIRATION)
    server = site.cluster.server
    metrics = fetch("GET", f"{server.url}/metrics", ADMIN, verify=str(server.authorities.serving.path)).text
    series = "".join(line for line in metrics.splitlines() if "next_expiration" in line)
    assert ("tight" in series, "endless" in series) == (True, False)


def test_extend_does_not_contradict_a_sponsors_extension(site: Installation, capsys) -> None:
    assert site.plugin(ADMIN, "extend", "extended/shoot", "--days", "7", now=NOW) == 0
    capsys.readouterr()

    texts = [
        Reader(site.url, user, "/clusters/extended/shoot/extend").text() for user in (site.user("edit@extended"), ADMIN)
    ]
    texts.append(run(site, capsys, "extended", "extend", "shoot", code=1))

    for text in texts:
        assert mentions(text, "2026-03-23", "13 days")
        assert not mentions(text, "2026-03-16")


@pytest.mark.slow
def test_the_overview_counts_all_that_expires_but_only_reads_the_earliest(tmp_path: Path) -> None:
    count = MAX_LISTED + 2
    ends = (format_rfc3339(NOW + timedelta(hours=count - number)) for number in range(count))
    claims = [a_claim(f"c-{number:03}", binding=None, expirationTime=end) for number, end in enumerate(ends)]
    with installed(tmp_path, program=SetClock(tmp_path / "clock", NOW).program()) as site:
        site.have(a_quota(scope="shared", selects={}, metrics={"example.com/licenses": "1000"}), *claims)

        page = Reader(site.url, ADMIN, f"/?attention={Topic.EXPIRING}")

    names = re.findall(r"c-(\d+)", page.text("attention"))
    assert list(map(int, names)) == list(range(count - 1, 1, -1))
    assert mentions(page.text("attention"), count, "2 less urgent")


@pytest.mark.slow
def test_the_cluster_is_deleted_as_predicted_and_the_bill_meets_the_forecast(tmp_path: Path, capsys) -> None:
    clock = SetClock(tmp_path / "clock", NOW)
    with installed(tmp_path, program=clock.program()) as site:
        site.have(a_priced_profile(small="1", gp2="0"))
        start_project(site, "only", left=40, days=28)
        (ending,) = decode_json(run(site, capsys, "only", "expiring", "-o", "json").encode()).value["items"]
        predicted = parse_rfc3339(ending["expirationTime"])
        month = "namespaces/only/bills?from=2026-03-01&to=2026-03-31"
        forecast = site.api("GET", month).json()["items"][0]["forecast"]["cost"]

        def annotation(name: str) -> str:
            return text_at(site.api("GET", "namespaces/only/shoots/shoot").json(), "metadata", "annotations", name)

        clock.set(NOW + timedelta(hours=40))
        wait_until(lambda: annotation(SPENT_BUDGETS))
        assert annotation(EXPIRATION) == format_rfc3339(predicted)
        clock.set(predicted)
        wait_until(lambda: site.api("GET", "namespaces/only/shoots/shoot").status_code == 404)
        clock.set(datetime(2026, 4, 1, tzinfo=UTC))
        billed = site.api("GET", month).json()["items"][0]["total"]["spent"]["cost"]

    assert predicted == NOW + timedelta(hours=64)
    assert Decimal(billed) == Decimal(forecast) == 64


def test_the_callout_about_a_spent_budget_says_that_it_deletes_clusters(tmp_path: Path) -> None:
    clock = SetClock(tmp_path / "clock", NOW)
    with installed(tmp_path, program=clock.program()) as site:
        site.have(a_priced_profile(small="1", gp2="0"))
        start_project(site, "tight", left=2, days=28)
        start_project(site, "kept", left=2, days=28, when_spent="Deny")
        clock.set(NOW + timedelta(hours=3))

        def callout(namespace: str) -> str:
            return " ".join(Reader(site.url, ADMIN, f"/namespaces/{namespace}").texts(".callout.over"))

        assert mentions(callout("tight"), "is spent", "will be deleted")
        assert mentions(callout("kept"), "is spent")
        assert not mentions(callout("kept"), "deleted")


def test_the_plugin_only_reads_what_it_shows_of_a_program(tmp_path: Path, capsys) -> None:
    """The clusters of the three projects end after two, three and six days."""
    with installed(tmp_path, program=SetClock(tmp_path / "clock", NOW).program()) as site:
        site.have(a_priced_profile(small="1", gp2="0"))
        start_project(site, "tight", left=120, days=28)
        for name, clusters in (("first", 5), ("second", 2)):
            site.have(a_binding(namespace=name, quotas=["tight"]))
            site.have(*(a_shoot(f"c{number}", namespace=name) for number in range(clusters)))
        site.api("DELETE", "namespaces/second/crosssecretbindings/binding").raise_for_status()
        site.cluster.forwarded = requests = []

        assert site.plugin(ADMIN, "show", "garden-trial/tight", now=NOW) == 0
        assert site.plugin(ADMIN, "-A", now=NOW) == 0

    printed = capsys.readouterr()
    assert re.findall(r"The cluster (\S+)", printed.out) == ["first/c0", "first/c1", "first/c2"]
    assert mentions(printed.out, "5 later expirations", "--days 7")
    assert mentions(printed.err, "second/binding is being deleted")
    urls = list(map(URL, requests))
    assert [url.query["limit"] for url in urls if "endsBefore" in url.query] == ["3"]
    assert all(url.query for url in urls if url.path.endswith("/v1beta1/appliedquotas"))
