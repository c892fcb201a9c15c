"""On every view of the web UI, each total is the sum of its rows as they are displayed, and pending pods cost nothing.

There are more namespaces than fit on one page, and all amounts lie between two cents, so that rounding each row
by itself would give a wrong sum. The pending pods are much larger than the running ones. `test_many_pods.py`
covers rows that are cut off.
"""

import re
from collections.abc import Iterator
from datetime import UTC, datetime
from decimal import Decimal
from urllib.parse import parse_qsl, urljoin, urlsplit

import pytest

from quotaapi.console.web.application import LIVE_VIEWS
from quotaapi.console.web.models.paging import LONG_PAGE
from tests.helpers.clients.api import Object
from tests.helpers.objects.builders import a_claim, a_meter, a_quota, an_object
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.installation import ADMIN, Installation, installed
from tests.helpers.ui.reader import Reader, text_of
from tests.helpers.ui.totals import comparisons, number_in, remainders, wrong_totals

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(600)]

GPU = "requests.nvidia.com/gpu"
NAMESPACES = [f"team-{number:02}" for number in range(LONG_PAGE + 8)]
RUNNING = {"cost": "1.0041", GPU: "1", "requests.cpu": "334m", "requests.memory": "100Mi", "pods": "1"}
PENDING = {"cost": "500", GPU: "8", "requests.cpu": "64334m", "requests.memory": "700Mi", "pods": "1"}
WITH_MORE_PODS = NAMESPACES[:3]
RUNNING_PODS = len(NAMESPACES) + 2 * len(WITH_MORE_PODS)
HOMES = {ADMIN: "", "department-admin@leads": "leads", "view@team-00": "team-00"}


def add_pod(site: Installation, namespace: str, workload: str, number: int, amounts: Object) -> None:
    name = f"{workload}-{number}"
    reference: Object = {"cluster": "east", "resource": "pods", "namespace": namespace, "name": name}
    reference |= {"workload": f"Job/{workload}", "labels": {"owner": f"owner-{number}"}}
    site.have(a_claim(name, amounts, namespace=namespace, binding=None, objectRef=reference))
    if amounts is RUNNING:
        path = f"namespaces/{namespace}/quotaclaims/{name}/status"
        site.api("PATCH", path, {"status": {"running": amounts}}).raise_for_status()


def a_team_quota(name: str, namespace: str, parent: str | None = None, **selects: str) -> Object:
    quota = a_quota(
        name=name, namespace=namespace, scope="shared", metrics={GPU: "200"}, selects=selects, parent=parent
    )
    quota["spec"]["budget"] = {"metrics": {"cost": "1M"}, "period": "Month"}
    return quota


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    directory = tmp_path_factory.mktemp("ui")
    clock = SetClock(directory / "now", datetime(2090, 11, 29, tzinfo=UTC))
    with installed(directory, program=clock.program(), arguments=["--currency=EUR"]) as site:
        for number, name in enumerate(NAMESPACES):
            labels = {"department": "research", "team": "ab"[number % 2]} if number < 8 else {}
            site.cluster.add_namespace(name, labels=labels)
        site.have(
            a_meter(labels=["owner"]),
            a_team_quota("research", "finance", department="research"),
            a_team_quota("a", "leads", "finance/research", team="a"),
            a_team_quota("b", "leads", "finance/research", team="b"),
        )
        for name in NAMESPACES:
            add_pod(site, name, "serve", 0, RUNNING)
        for name in WITH_MORE_PODS:
            add_pod(site, name, "serve", 1, RUNNING)
            add_pod(site, name, "train", 0, RUNNING)
            add_pod(site, name, "train", 1, PENDING)
            add_pod(site, name, "queued", 0, PENDING)
        clock.set(datetime(2090, 12, 4, 7, tzinfo=UTC))
        spec = {"namespace": "team-00", "date": "2090-12-02", "metrics": {"cost": "-7.775"}}
        credit = an_object("Correction", name="credit", namespace="", spec=spec | {"reason": "An outage."})
        site.api("POST", "corrections", credit).raise_for_status()
        yield site


def kind_of_screen(url: str) -> tuple[object, ...] | None:
    """Returns the same value for addresses that differ only in names, sort order or period.

    The value is None for forms and files.
    """
    address = urlsplit(url)
    query = dict(parse_qsl(address.query, keep_blank_values=True))
    patterns = (re.sub(r"\{\w+:(.*?)\}", r"\1", route) for route in LIVE_VIEWS)
    route = next((pattern for pattern in patterns if re.fullmatch(pattern, address.path)), None)
    if route is None or "export" in query:
        return None
    filters = [name for name in ("within", "namespace", "label", "quota") if name in query]
    pages = {value for name, value in query.items() if name.endswith("-page")} - {"1"}
    return route, query.get("by", "").partition(":")[0], *filters[:1], *pages


def walk(page: Reader) -> Iterator[Reader]:
    """Opens one screen of each kind that links lead to."""
    waiting = [page.url]
    seen = {kind_of_screen(page.url), None}
    while waiting:
        page.open(waiting.pop(0))
        assert page.status == 200, (page.url, page.text())
        yield page
        for link in page.page.iter("a"):
            url = urljoin(page.url, link.attrib["href"])
            if (kind := kind_of_screen(url)) not in seen:
                seen.add(kind)
                waiting.append(url)


@pytest.mark.parametrize("user", HOMES)
def test_every_total_is_the_sum_of_its_rows(site, user: str) -> None:
    start = Reader(site.url, site.user(user), f"/?namespace={HOMES[user]}")
    checked = set()
    with_remainder = set()
    wrong = {}

    for page in walk(start):
        if any(len(comparison.parts) > 1 for comparison in comparisons(page.page)):
            checked.add(urlsplit(page.url).path)
        if others := list(remainders(page)):
            with_remainder.add(urlsplit(page.url).path)
        if faults := wrong_totals(page.page) + [found for found in others if not found.adds_up]:
            wrong[page.url] = faults

    assert wrong == {}
    assert checked >= {"/usage", "/bill"}
    assert with_remainder >= ({"/usage", "/bill"} if user == ADMIN else set())


def test_the_rows_of_the_overview_are_within_a_cent_of_their_parents_and_the_month(site) -> None:
    page = Reader(site.url, ADMIN)
    spent = {row["Quota"].split()[0]: number_in(row["Spent"]) for row in page.rows()}
    (month,) = page.texts("#spent strong")

    # Each row is that of the bill by quota, whose rows can overlap, and are therefore rounded one by one.
    assert spent["finance/research"] > 0
    assert abs(spent["leads/a"] + spent["leads/b"] - spent["finance/research"]) <= Decimal("0.01")
    assert abs(spent["finance/research"] + spent["(no"] - number_in(month)) <= Decimal("0.01")


def test_the_hourly_cost_on_the_overview_is_the_total_of_the_usage_table(site) -> None:
    page = Reader(site.url, ADMIN)
    (hourly,) = (tile for tile in page.page.iter() if tile.get("data-total-of") == "Per hour")

    page.press("Usage")

    assert number_in(text_of(hourly)) == number_in(page.rows()[-1]["Cost"]) > 0


@pytest.mark.parametrize(
    "by", ["namespace", "label:department", "workload", "creator", "cluster", "object-label:owner"]
)
def test_usage_counts_only_running_pods_and_shows_pending_ones_beside_them(site, by: str) -> None:
    total = Reader(site.url, ADMIN, f"/usage?by={by}").rows()[-1]

    assert number_in(total["Cost"]) == round(RUNNING_PODS * Decimal(RUNNING["cost"]), 2)
    assert number_in(total["GPUs"]) == RUNNING_PODS
    assert number_in(total["Pending GPUs"]) == 2 * len(WITH_MORE_PODS) * int(PENDING[GPU])


@pytest.mark.parametrize("by", ["workload", "object"])
def test_a_workload_that_has_never_started_is_ranked_last(site, by: str) -> None:
    rows = Reader(site.url, ADMIN, f"/usage?namespace=team-00&by={by}").rows()

    named = {next(iter(row.values())): row for row in rows}
    (queued,) = (row for name, row in named.items() if name.startswith("queued"))
    assert [number_in(queued[title]) for title in ("Cost", "GPUs", "Pending GPUs")] == [0, 0, 8]
    ranked = [number_in(row["Cost"]) for name, row in named.items() if name != "Total"]
    assert ranked == sorted(ranked, reverse=True)
    assert number_in(rows[0]["Cost"]) > 0


def test_a_search_keeps_the_total_and_adds_up_the_rows_that_it_hides(site) -> None:
    page = Reader(site.url, ADMIN, "/usage?usage=team-01")

    assert [row["GPUs"] for row in page.rows()] == ["3", str(RUNNING_PODS - 3), str(RUNNING_PODS)]
    assert {comparison.adds_up for comparison in remainders(page)} == {True}


@pytest.mark.parametrize(
    ("address", "steps"),
    [
        ("/usage?by=label:team", ["a", "team-00", "train"]),
        ("/usage?by=label:team", ["(no team)", "team-10"]),
        ("/usage?by=quota", ["leads/b", "team-01", "serve"]),
        ("/usage?by=object-label:owner&namespace=team-00", ["owner-1"]),
        ("/bill?by=label:team&month=2090-11", ["b", "team-01"]),
        ("/bill?by=quota", ["leads/b", "team-01"]),
    ],
)
def test_the_details_of_a_row_add_up_to_that_row(site, address: str, steps: list[str]) -> None:
    page = Reader(site.url, ADMIN, address)
    column = "GPU hours" if address.startswith("/bill") else "GPUs"

    for name in steps:
        (clicked,) = (row for row in page.rows() if re.match(rf"{re.escape(name)}( Job|$)", next(iter(row.values()))))
        page.press(name)
        details = [row for row in page.rows() if "Total" not in row.values()]
        assert sum(number_in(row[column]) for row in details) == number_in(clicked[column]) > 0
