"""The overview: its table of quotas, the month's numbers, and the first steps of each kind of user.

The server's clock stands at midnight on 11 December 2090. Since 1 November, each namespace has paid its `HOURLY` cost.
"""

from collections.abc import Iterator
from datetime import UTC, datetime
from urllib.parse import parse_qs, urlsplit

import pytest

from tests.helpers.clients.api import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_claim, a_meter, a_quota
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.installation import ADMIN, OPERATOR, RULES, Installation, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.ui.totals import number_in
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

GPU = "requests.nvidia.com/gpu"
HOURLY = {"train": 3, "notebooks": 1, "speech": 2, "shop": 5, "sandbox": 1}
LABELS = {
    "train": {"department": "research", "team": "vision"},
    "notebooks": {"department": "research", "team": "vision"},
    "speech": {"department": "research", "team": "speech"},
    "shop": {"department": "sales"},
    "sandbox": {},
}
EMPTY = "\N{EN DASH}"
DEPARTMENT_ADMIN = "dora"
"""Has the shipped role in the empty namespace `sales-leads`, and may divide `finance/sales`."""


def a_team_quota(key: str, gpus: int, budget: int = 0, parent: str | None = None, **selects: str) -> Object:
    namespace, name = key.split("/")
    metrics = {GPU: str(gpus)}
    quota = a_quota(name=name, namespace=namespace, scope="shared", metrics=metrics, selects=selects, parent=parent)
    if budget:
        quota["spec"]["budget"] = {"period": "Month", "metrics": {"cost": str(budget)}}
    return quota


def allow_department_admin(site: Installation) -> None:
    others = site.cluster.may

    def may(spec: Object) -> bool:
        if spec["user"] != DEPARTMENT_ADMIN or "resourceAttributes" not in spec:
            return bool(others(spec))
        asked = spec["resourceAttributes"]
        resource = "/".join(filter(None, (asked["resource"], asked.get("subresource"))))
        if (asked.get("namespace"), asked.get("name")) == ("finance", "sales"):
            reports = {("get", f"quotas/{name}") for name in ("usage", "bill", "refusals", "requests")}
            return (asked["verb"], resource) in {("divide", "quotas"), *reports}
        rules = RULES["quotaapi:department-admin"] if asked.get("namespace") == "sales-leads" else ()
        return any(resource in rule["resources"] and asked["verb"] in rule["verbs"] for rule in rules)

    site.cluster.may = may


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    directory = tmp_path_factory.mktemp("ui")
    clock = SetClock(directory / "now", datetime(2090, 11, 1, tzinfo=UTC))
    with installed(directory, program=clock.program(), arguments=["--currency=EUR"]) as site:
        allow_department_admin(site)
        for name, labels in LABELS.items():
            site.cluster.add_namespace(name, labels=labels)
        site.have(
            a_team_quota("finance/research", 20, department="research"),
            a_team_quota("finance/sales", 10, budget=9000, department="sales"),
            a_team_quota("leads/vision", 8, 2400, "finance/research", team="vision"),
            a_team_quota("leads/speech", 4, 960, "finance/research", team="speech"),
            *(
                a_claim("job", {"cost": str(size), GPU: str(size)}, namespace=name, binding=None)
                for name, size in HOURLY.items()
            ),
        )
        clock.set(datetime(2090, 12, 11, tzinfo=UTC))
        pending = a_claim("queued", {"cost": "50", GPU: "3", "pods": "1"}, namespace="train", binding=None)
        pending["spec"]["objectRef"] = {"cluster": "main", "resource": "pods", "name": "queued"}
        site.have(pending)
        yield site


def quotas(page: Reader) -> dict[str, dict[str, str]]:
    """Returns the rows by the name of their quota, which is empty for the namespaces without one."""
    return {row["Quota"].split()[0].replace("(no", ""): row for row in page.rows()}


def done_steps(page: Reader) -> list[str]:
    steps = (step for step in page.page.iter("li") if "done" in step.get("class", "").split())
    return [step.attrib["id"].removeprefix("step-") for step in steps]


def test_the_quotas_form_a_tree_with_the_largest_spenders_first(site) -> None:
    page = Reader(site.url, ADMIN)

    assert list(quotas(page)) == ["finance/research", "leads/vision", "leads/speech", "finance/sales", ""]
    assert page.texts(".depth-1 a") == ["leads/vision", "leads/speech"]


@pytest.mark.parametrize("path", ["/", "/?quotas-sort=name", "/usage?by=quota"])
def test_the_row_without_a_quota_is_not_counted_as_one(site, path: str) -> None:
    page = Reader(site.url, ADMIN, path)

    assert "" in quotas(page)
    page.shows("h2", "Quotas", 4)


def test_the_bill_does_not_count_the_row_without_a_quota_either(site) -> None:
    page = Reader(site.url, ADMIN, "/bill?by=quota")

    assert "" in quotas(page)
    assert page.count() == 4


@pytest.mark.parametrize(
    ("asked", "facts"),
    [("finance/research", ("leads/speech", "still apply", "2 left")), ("leads/speech", ("finance/research", "9 more"))],
)
def test_the_request_form_says_how_much_the_other_quota_has_left(site, asked: str, facts: tuple[str, ...]) -> None:
    form = Reader(site.url, ADMIN, f"/namespaces/speech/ask?quota={asked}")

    assert mentions(form.hint("GPUs"), *facts)


def test_sorting_ranks_the_quotas_of_all_depths_and_can_be_undone(site) -> None:
    page = Reader(site.url, ADMIN)
    tree = list(quotas(page))

    page.press("Runs out")
    ends = [(name, row["Runs out"]) for name, row in quotas(page).items()]

    assert ends[:3] == [("leads/speech", "21 Dec"), ("leads/vision", "26 Dec"), ("finance/research", EMPTY)]
    assert not page.select(".depth-1")
    page.press("Show as a tree")
    assert list(quotas(page)) == tree


def test_a_row_counts_pending_pods_against_the_limit_but_not_in_the_forecast(site) -> None:
    vision = quotas(Reader(site.url, ADMIN))["leads/vision"]

    assert vision["GPUs"] == "7 of 8 of which 3 pending"
    assert number_in(vision["Spent"]) == 4 * 24 * 10
    assert vision["Forecast"] == f"{4 * 24 * 31:,}"
    assert vision["Budget"] == "40% of 2,400"


@pytest.mark.parametrize(("column", "days"), [("Spent", 10), ("Forecast", 31)])
def test_the_top_level_rows_add_up_to_the_headlines(site, column: str, days: int) -> None:
    page = Reader(site.url, ADMIN)
    (headline,) = page.texts(f"#{column.lower()} strong")

    amounts = [number_in(quotas(page)[name][column]) for name in ("finance/research", "finance/sales", "")]

    assert sum(amounts) == number_in(headline) == 12 * 24 * days


def test_the_month_is_compared_with_the_previous_one(site) -> None:
    page = Reader(site.url, ADMIN)

    assert f"{12 * 24 * 30:,}.00 EUR" in page.text("month")
    assert "3%" in page.text("forecast")
    assert "12.00 EUR" in page.text("hourly")


@pytest.fixture(scope="module")
def _refusals(site: Installation) -> None:
    """The team `leads/vision` is refused twice by its own quota, and once by its department's.

    The namespace `shop` is refused once by `finance/sales`.
    """
    limit = {"spec": {"metrics": {"requests.cpu": "1"}}}
    site.api("PATCH", "namespaces/finance/quotas/research", limit).raise_for_status()
    for namespace, metric in (("notebooks", GPU), ("notebooks", GPU), ("train", "requests.cpu")):
        claim = a_claim("large", {metric: "5"}, namespace=namespace, binding=None)
        assert site.api("POST", f"namespaces/{namespace}/quotaclaims", claim).status_code == 403
    claim = a_claim("large", {GPU: "6"}, namespace="shop", binding=None)
    assert site.api("POST", "namespaces/shop/quotaclaims", claim).status_code == 403
    wait_until(lambda: sum(item["count"] for item in site.api("GET", "refusals").json()["items"]) == 4)


@pytest.mark.usefixtures("_refusals")
@pytest.mark.parametrize(
    ("user", "home", "quota", "expected"),
    [
        (ADMIN, "", "finance/research", {"notebooks": "2", "train": "1"}),
        (ADMIN, "", "leads/vision", {"notebooks": "2"}),
        ("operator@finance", "finance", "finance/research", {"notebooks": "2", "train": "1"}),
        ("operator@leads", "leads", "leads/vision", {"notebooks": "2"}),
        (DEPARTMENT_ADMIN, "sales-leads", "finance/sales", {"shop": "1"}),
    ],
)
def test_the_number_of_refusals_leads_to_those_refusals_and_the_parents(
    site, user: str, home: str, quota: str, expected: dict[str, str]
) -> None:
    page = Reader(site.url, site.user(user), f"/?namespace={home}")
    number = quotas(page)[quota]["Refusals"]

    page.press(number)

    assert int(number) == sum(map(int, expected.values()))
    by_parent = {"train": "1"} if quota == "leads/vision" else {}
    assert {row["Namespace"]: row["Attempts"] for row in page.rows()} == expected | by_parent
    assert page.texts("#refusals h2 .badge") == [str(int(number) + len(by_parent))]
    page.shows("#refusals small", "attempt", "kubectl quota why")
    assert mentions(page.text("refusals"), "overview", "parent") == (quota == "leads/vision")


@pytest.mark.usefixtures("_refusals")
@pytest.mark.parametrize(("user", "home"), [("operator@finance", "finance"), (DEPARTMENT_ADMIN, "sales-leads")])
def test_the_namespace_of_a_refusal_leads_to_a_view_that_the_user_can_open(site, user: str, home: str) -> None:
    page = Reader(site.url, site.user(user), f"/?namespace={home}")

    page.press("finance/sales")
    page.press("shop")

    assert (page.status, urlsplit(page.url).path) == (200, "/namespaces/shop")
    assert "job" in page.texts("th bdi")


@pytest.mark.parametrize("path", ["/quotas/finance/research", "/quotas/leads/vision", "/namespaces/train"])
def test_a_department_admin_cannot_open_another_department(site, path: str) -> None:
    page = Reader(site.url, site.user(DEPARTMENT_ADMIN), "/?namespace=sales-leads")

    page.open(path)

    assert page.status == 403


def test_a_department_admin_without_quotas_sees_the_one_to_divide_and_no_other(site) -> None:
    user = site.user(DEPARTMENT_ADMIN)
    page = Reader(site.url, user, "/?namespace=sales-leads")

    assert list(quotas(page)) == ["finance/sales"]
    assert "research" not in page.text()
    page.press("finance/sales")
    assert page.status == 200
    page.open("/")
    page.press("New quota")
    assert page.control("Parent quota").get("value") == "finance/sales"


def test_the_main_button_of_a_user_requests_more_of_the_tightest_quota(site) -> None:
    editor, viewer = (Reader(site.url, site.user(f"{role}@train"), "/?namespace=train") for role in ("edit", "view"))

    def main_links(page: Reader) -> list[str]:
        return [link.attrib["href"] for link in page.page.iter("a") if "primary" in link.get("class", "")]

    (link,) = map(urlsplit, main_links(editor))
    assert (link.path, parse_qs(link.query)) == ("/namespaces/train/ask", {"quota": ["leads/vision"]})
    assert main_links(viewer) == []


def test_a_request_that_names_no_quota_offers_the_quotas_of_the_namespace(site) -> None:
    several, only, none = (
        Reader(site.url, site.user(f"edit@{name}"), f"/namespaces/{name}/ask") for name in ("train", "shop", "sandbox")
    )

    assert "primary" in several.control("Request more of leads/vision").attrib["class"]
    several.press("Request more of finance/research")

    for page, quota in ((several, "finance/research"), (only, "finance/sales")):
        assert parse_qs(urlsplit(page.url).query) == {"quota": [quota]}
        assert page.control("Send the request").tag == "button"
    assert (none.status, none.page.find(".//main//form")) == (200, None)


def test_an_empty_installation_shows_which_first_steps_are_done(tmp_path) -> None:
    with installed(tmp_path) as site:

        def overview() -> Reader:
            return Reader(site.url, ADMIN)

        assert overview().text("first-steps")
        assert done_steps(overview()) == []
        meter = a_meter()
        meter["spec"]["namespaceSelector"] = {"matchLabels": {"metered": "true"}}
        site.have(meter)
        assert done_steps(overview()) == ["meter"]
        assert "metered=true" in overview().text("step-namespaces")
        site.cluster.add_namespace("shop", labels={"metered": "true"})
        prices = {"spec": {"prices": [{"metric": "requests.cpu", "perHour": "0.04"}]}}
        site.api("PATCH", "meters/pods", prices).raise_for_status()
        assert done_steps(overview()) == ["meter", "namespaces", "prices"]
        site.have(a_team_quota("platform/shop", 1, metered="true"))
        assert done_steps(overview()) == []


def test_a_namespace_with_a_billing_label_needs_attention_until_it_is_metered(tmp_path) -> None:
    with installed(tmp_path) as site:

        def items() -> str:
            """The operator may not list namespaces, so only the server can know."""
            return Reader(site.url, site.user(OPERATOR)).text("attention")

        site.cluster.add_namespace("unlabelled")
        site.cluster.add_namespace("kube-system", labels={"team": "platform"})
        site.cluster.add_namespace("forgotten", labels={"team": "shop"})
        site.have(a_meter(namespaceSelector={"matchLabels": {"metered": "true"}}))

        wait_until(lambda: "namespace forgotten metered=true" in items())
        assert "forgotten" not in site.api("GET", "namespaces/unlabelled/usagereports").text

        everything = {"spec": {"namespaceSelector": {"matchLabels": None}}}
        site.api("PATCH", "meters/pods", everything).raise_for_status()
        wait_until(lambda: "forgotten" not in items())


def test_a_limit_on_the_gpus_of_shoots_adds_no_second_chart_of_gpus(site) -> None:
    site.have(a_quota(name="trial", namespace="finance", metrics={"gpu": "0"}))
    try:
        page = Reader(site.url, ADMIN)
    finally:
        site.api("DELETE", "namespaces/finance/quotas/trial").raise_for_status()

    charted = [parse_qs(urlsplit(link.get("href", "")).query).get("metric") for link in page.select("a")]
    assert [GPU] in charted
    assert ["gpu"] not in charted
