"""Tests charts, budgets and reports on a server whose clock is stopped at noon on 10 December 2090.

Since 1 November, `blue` and `red` have paid 1.00 and 2.00 an hour for 4 and 8 CPUs. The year is far in the
future, so that the web UI's own clock never carries a budget forward.
"""

import re
from collections.abc import Iterator
from datetime import UTC, datetime
from urllib.parse import quote, urljoin
from uuid import uuid4

import pytest

from tests.helpers.clients.api import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_claim, a_priced_profile, a_quota, a_shoot
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.callouts import EFFECT, ERROR
from tests.helpers.ui.hostile import HOSTILE
from tests.helpers.ui.installation import ADMIN, Installation, fetch, installed
from tests.helpers.ui.reader import Reader, text_of

pytestmark = pytest.mark.integration

USER = "view@blue"
TOTAL = "/quotas/garden-trial/total"
SHARE = "/quotas/garden-trial/share"
CROWD = 12
LONG_METRIC = f"{'w' * 60}.example.com/{'W' * 60}"
BILL_OF_TOTAL = "/bill?quota=garden-trial/total"


def budgeted(quota: Object, metrics: dict[str, str], **more: str) -> Object:
    quota["spec"]["budget"] = {"metrics": metrics, **more}
    return quota


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    directory = tmp_path_factory.mktemp("ui")
    clock = SetClock(directory / "now", datetime(2090, 11, 1, tzinfo=UTC))
    with installed(directory, program=clock.program()) as site:
        total = a_quota(name="total", metrics={"cpu": "50", "example.com/disk": "1Ti"})
        site.have(
            a_priced_profile(small="0.5", gp2="0"),
            budgeted(total, {"cost": "5000"}),
            budgeted(a_quota(name="share", scope="project"), {"cost": "400"}),
        )
        for machines, namespace in ((2, "blue"), (4, "red")):
            binding = a_binding(namespace=namespace, quotas=["share", "total"])
            site.have(binding, a_shoot(machines=machines, namespace=namespace))
        site.have(a_claim(metrics={"example.com/disk": "10Gi", LONG_METRIC: "1"}, namespace="red"))
        crowd = a_quota(name="crowd", namespace="garden-crowd", scope="shared", selects={"in": "crowd"})
        for number in range(CROWD):
            site.cluster.add_namespace(f"c{number}", labels={"in": "crowd"})
        site.have(crowd, *(a_claim(metrics={"cpu": "100m"}, namespace=f"c{n}", binding=None) for n in range(CROWD)))
        clock.set(datetime(2090, 12, 10, 12, tzinfo=UTC))
        site.user(USER)
        yield site


def rows_of(page: Reader, caption: str) -> list[str]:
    table = next(table for table in page.page.iter("table") if caption in table.get("aria-label", ""))
    return [text_of(row) for row in table.iter("tr")]


def download(page: Reader, name: str, user: str = ADMIN) -> str:
    answer = fetch("GET", urljoin(page.url, page.control(name).attrib["href"]), user)
    assert answer.headers["Content-Type"].startswith("text/csv")
    return answer.text


@pytest.mark.slow
def test_an_admin_sees_last_weeks_usage_in_two_clicks(site) -> None:
    page = Reader(site.url, ADMIN)

    for name in ("garden-trial/total", "CPUs"):
        page.press(name)

    header, today, yesterday, *earlier = rows_of(page, "CPUs, average per day")
    assert header == "Day red blue Total"
    assert (today, yesterday) == ("Sun 10 Dec, so far 8 4 12", "Sat 9 Dec 8 4 12")
    assert len(earlier) == 28
    assert "Limit: 50" in page.text("history")
    assert not page.select("#history form")
    assert page.texts("#history .button") == ["Open the bill"]


def test_an_admin_learns_what_a_namespace_cost_last_month_in_two_clicks(site) -> None:
    page = Reader(site.url, ADMIN)

    page.press("Bill")
    page.press("Previous month, November")

    page.shows("h1", "November 2090")
    red, blue, *_, total = page.rows()
    assert [(row["Namespace"], row["Cost"]) for row in (red, blue, total)] == [
        ("red", "1,440.00"),
        ("blue", "720.00"),
        ("Total", "2,160.00"),
    ]


def test_a_report_covers_a_quarter_or_any_days(site) -> None:
    page = Reader(site.url, ADMIN, BILL_OF_TOTAL)

    page.press("This quarter")
    assert page.rows()[-1]["Cost"] == "2,844.00"
    page.fill({"First day": "2090-11-30", "Last day": "2090-12-01"})
    page.press("Show these days")
    page.shows("h1", "2090-11-30", "2090-12-01")
    assert page.rows()[-1]["Cost"] == "144.00"


def test_the_bill_continues_a_chart_for_other_periods(site) -> None:
    page = Reader(site.url, ADMIN, TOTAL)

    for name in ("CPUs", "Open the bill", "Previous month, November"):
        page.press(name)

    page.shows("figcaption", "CPUs, average per day")


def test_the_start_page_has_the_spending_of_the_month_and_counts_nothing_twice(site) -> None:
    page = Reader(site.url, ADMIN)

    assert f"{3 * 228}.00" in page.text("spent")
    assert f"Forecast {3 * 24 * 31:,} " in page.text("forecast")
    spent = {row["Quota"].split()[0]: row["Spent"] for row in page.rows()}
    assert spent["garden-trial/total"] == "684.00"
    assert "Total" not in spent


def test_the_report_has_the_csv_of_the_plugin(site, capsys) -> None:
    assert site.plugin(ADMIN, "report", "-A", "--month=2090-11", "-o", "csv") == 0

    exported = download(Reader(site.url, ADMIN, "/bill?month=2090-11"), "Export CSV")
    assert '"blue"' in exported
    assert exported == capsys.readouterr().out


def test_a_user_sees_the_budget_that_ends_first_and_only_the_own_costs(site) -> None:
    page = Reader(site.url, USER, "/namespaces/blue")

    budget = page.tiles()["Cost budget"]
    assert budget.amount == "172.00 left"
    assert mentions(budget.text, "17 Dec", "1 Jan", "garden-trial/share")
    assert re.search(r"November\D+720\.00\D+December\D+228\.00", page.text("history"))
    assert rows_of(page, "Cost per day")[:3:2] == ["Day blue", "Sat 9 Dec 24.00"]
    page.press("November")
    assert "Cost 720.00" in page.text()
    assert '"red"' not in download(page, "Export CSV", USER)
    page.open("/?namespace=blue")
    page.open(BILL_OF_TOTAL)
    assert "Cost 228.00" in page.text()


def test_an_overdrawn_budget_shows_on_the_namespace(site) -> None:
    page = Reader(site.url, ADMIN, "/namespaces/red")

    assert page.tiles()["Cost budget"].amount == "56.00 overdrawn"
    page.shows(".remaining .forecast", "56.00", "1 Jan")


def test_a_spent_budget_refuses_any_cost_and_leads_to_an_empty_request(site) -> None:
    verdict = Reader(site.url, ADMIN, "/namespaces/red/fit-amounts")
    verdict.fill({"cost": "1"})
    verdict.press("Check")
    page = Reader(site.url, ADMIN, "/namespaces/red")

    page.press("Request more budget")

    assert not verdict.fits()
    assert [page.control(label).get("value") for label in ("Budget in money", "Last day")] == ["", ""]
    assert "1 Jan" in page.hint("Budget in money")
    assert "each period" in page.hint("Last day")


def test_shares_are_not_added_up(site) -> None:
    rows = rows_of(Reader(site.url, ADMIN, SHARE), "Cost per day")

    assert (rows[0], rows[2]) == ("Day red blue", "Sat 9 Dec 48.00 24.00")


def test_a_metric_whose_limit_is_a_size_is_charted_in_gib(site) -> None:
    page = Reader(site.url, ADMIN, f"{TOTAL}?metric=example.com/disk")

    assert rows_of(page, "disk in GiB")[2] == "Sat 9 Dec 10"
    assert "Limit: 1,024" in page.text("history")


def test_a_chart_adds_up_more_namespaces_than_it_has_colours(site) -> None:
    page = Reader(site.url, ADMIN, "/quotas/garden-crowd/crowd")

    assert rows_of(page, "CPUs")[2].endswith(f" {CROWD / 10:g}")


def test_an_admin_without_rights_in_a_namespace_sees_its_history_and_cost(site) -> None:
    page = Reader(site.url, site.user("operator@garden-trial"), "/?namespace=garden-trial")

    for name in ("Bill", "blue", "Last month"):
        page.press(name)

    assert "Cost 720.00" in page.text()
    assert "1,440.00" not in page.text().replace("1,440.00 machine hours", "")  # That is what `red` has paid.


def test_hostile_choices_are_ignored_or_refused(site) -> None:
    text = quote(" ".join(HOSTILE))
    chosen = Reader(site.url, USER, f"/namespaces/blue?metric={text}&under={text}")
    month = Reader(site.url, ADMIN, f"/bill?month={text}")

    assert "Cost per day" in chosen.text("history")
    assert [script.get("src") for script in chosen.page.iter("script")] == ["/static/ui.js", "/static/back.js"]
    assert month.status == 400
    month.shows(ERROR, "month")


@pytest.fixture
def own(site: Installation) -> Iterator[str]:
    """The path of a quota that a test may change. Its budget has a metric that the form does not usually offer."""
    name = f"q{uuid4().hex[:6]}"
    site.have(budgeted(a_quota(name=name), {"memory": "100Gi", "gpus": "9"}, period="Once"))
    yield f"quotas/{name}"
    site.api("DELETE", f"namespaces/garden-trial/quotas/{name}")


def edited(site: Installation, own: str, fields: dict[str, str]) -> Reader:
    page = Reader(site.url, ADMIN, own.replace("quotas/", "/quotas/garden-trial/") + "/edit")
    page.fill(fields)
    page.press("Save")
    return page


def budget_of(site: Installation, own: str) -> object:
    return site.api("GET", f"namespaces/garden-trial/{own}").json()["spec"].get("budget")


def test_the_form_keeps_a_budget_and_extends_it(site, own) -> None:
    before = budget_of(site, own)
    edited(site, own, {"cpu": "30"})
    assert budget_of(site, own) == before

    more = {"Metric of the budget": "pods", "Amount times hours": "5", "Period": "Month"}
    page = edited(site, own, {"Budget in money": "1099.5", **more})
    page.shows(EFFECT, "pods budget", "no limit")
    page.press("Save anyway")

    assert "1,099.50 a month" in page.text()
    assert budget_of(site, own) == {
        "metrics": {"cost": "1099.5", "gpus": "9", "memory": "100Gi", "pods": "5"},
        "period": "Month",
        "whenSpent": "Deny",
    }


def test_a_budget_is_only_removed_after_a_confirmation(site, own) -> None:
    page = edited(site, own, {"Memory budget": "", "GPU budget": ""})
    page.shows(EFFECT, "budget", "memory", "removed")
    assert budget_of(site, own) is not None

    page.press("Save anyway")

    assert budget_of(site, own) is None


@pytest.mark.parametrize(("amount", "fact"), [("much", "0.5"), ("0", "greater"), ("-1", "0.5")])
def test_a_wrong_amount_is_explained_at_its_field(site, own, amount, fact) -> None:
    page = edited(site, own, {"Budget in money": amount})

    assert mentions(page.error_at("Budget in money"), fact)


def test_an_admin_is_warned_of_a_budget_that_would_delete_clusters(site) -> None:
    page = edited(site, "quotas/share", {"Budget in money": "0.5", "When it is spent": "Expire"})

    page.shows(EFFECT, "budget", "clusters", "deleted")
    assert "Save anyway" in page.text()


@pytest.mark.slow
@pytest.mark.parametrize("path", [TOTAL, f"/namespaces/red?metric={LONG_METRIC}", BILL_OF_TOTAL])
def test_a_view_with_history_is_accessible_in_light_and_dark_and_on_a_phone(site, browser, path) -> None:
    browser.open(site.url + path, ADMIN)
    browser.is_live()
    browser.run("for (const each of document.querySelectorAll('details')) each.open = true")

    for scheme, width in (("light", 1100), ("dark", 360)):
        browser.emulate(scheme, width)
        assert browser.violations() == []
        assert not browser.overflows()
    assert browser.run("return incidents") == []


@pytest.mark.slow
def test_the_keyboard_changes_the_chart_and_its_numbers_stay_open(site, browser) -> None:
    browser.keyboard = True
    browser.open(f"{site.url}/namespaces/blue", USER)
    browser.is_live()

    browser.press("Show the numbers", navigates=False)
    browser.press("CPUs", navigates=False)

    browser.sees("CPUs, average per day", "#history")
    assert browser.run("return [document.activeElement.text, document.querySelector('#history details').open]") == [
        "CPUs",
        True,
    ]


def test_the_list_of_all_quotas_has_the_same_spending_as_their_applied_quotas(site, capsys) -> None:
    # With a selector, the plugin reads the AppliedQuotas.
    assert site.plugin(ADMIN, "-A", "-l", "!absent", "-o", "wide") == 0
    expected = capsys.readouterr().out

    assert site.plugin(ADMIN, "-A", "-o", "wide") == 0

    assert "684" in expected
    assert capsys.readouterr().out == expected
