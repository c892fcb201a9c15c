"""The weekly tasks of an administrator and a user in the web UI.

Each takes at most four clicks from the start page.

The administrator uses a kubeconfig, and everyone else is behind a proxy. Following a link or pressing a
button counts as a click, but typing doesn't. No task changes anything that another task checks.
"""

import csv
from calendar import monthrange
from collections.abc import Callable, Iterator
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from operator import itemgetter

import pytest

from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.group import GARDEN_V1BETA1
from apis.meta.encoding.codec import encode_yaml
from tests.helpers.kubernetes.cluster import RealCluster
from tests.helpers.kubernetes.departments import QUOTA_NAMESPACE, TEAMS, WARNED_TEAM
from tests.helpers.kubernetes.institute import GPU, Institute, running_institute
from tests.helpers.kubernetes.people import refusal
from tests.helpers.network.ports import reserved_port
from tests.helpers.objects import gardener_objects
from tests.helpers.objects.builders import a_claim
from tests.helpers.ui.browser import Browser, chromium
from tests.helpers.ui.callouts import EFFECT, WARNING
from tests.helpers.ui.installation import running_ui

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

MAX_CLICKS = 4
DOWNLOAD = "return fetch(arguments[0]).then((answer) => answer.text())"
READ_TABLE = """
    const firstLine = (cell) => cell.innerText.trim().split("\\n")[0].trim();
    const [head, ...rows] = [...document.querySelector(arguments[0]).rows].map((row) => [...row.cells].map(firstLine));
    return rows.map((row) => Object.fromEntries(head.map((title, index) => [title, row[index]])));
"""


class Task:
    """A visit that begins on the start page, and fails if it takes too many clicks."""

    def __init__(self, browser: Browser) -> None:
        self._browser = browser
        self._clicks: list[str] = []
        self.max_clicks = MAX_CLICKS
        self.fill = browser.fill
        self.sees = browser.sees
        self.update = browser.update
        self.shows = browser.shows
        self.text = browser.text
        self.offers = browser.offers

    def click(self, name: str, *, shows: tuple[str, str] | None = None) -> None:
        """Presses a control. If that changes the page in place, `shows` has a text to wait for and its selector."""
        self._count(name)
        self._browser.press(name, navigates=shows is None)
        if shows:
            self.sees(*shows)

    def download(self, name: str) -> str:
        """Follows a link to a file, which counts as a click, and returns the file."""
        self._count(name)
        return str(self._browser.run(DOWNLOAD, self._browser.control(name).get_attribute("href")))

    def label(self, selector: str) -> str:
        """Returns the accessible name of a control, for one whose wording is not the point."""
        return str(self._browser.run("return document.querySelector(arguments[0]).ariaLabel", selector))

    def unfold(self, selector: str) -> None:
        """Opens the numbers below a chart, so that the test can read them.

        A person would read the chart itself, so this doesn't count as a click.
        """
        self._browser.run("document.querySelector(arguments[0]).open = true", selector)

    def attribute(self, selector: str, name: str) -> str:
        script = "return document.querySelector(arguments[0]).getAttribute(arguments[1])"
        return str(self._browser.run(script, selector, name))

    def table(self, selector: str = "main table") -> list[dict[str, str]]:
        """Returns the rows of a table, with the first line of each cell by its heading."""
        return list(self._browser.run(READ_TABLE, selector))

    def _count(self, name: str) -> None:
        self._clicks.append(name)
        assert len(self._clicks) <= self.max_clicks, self._clicks


@pytest.fixture(
    scope="module",
    params=[pytest.param(3, id="90 pods"), pytest.param(50, id="1500 pods", marks=pytest.mark.exhaustive)],
)
def institute(request, kube_bin, tmp_path_factory) -> Iterator[Institute]:
    with running_institute(kube_bin, tmp_path_factory.mktemp("institute"), request.param) as running:
        yield running


@pytest.fixture(scope="module")
def cluster(institute: Institute) -> RealCluster:
    return institute.cluster


@pytest.fixture(scope="module")
def start(institute: Institute, cluster: RealCluster) -> Iterator[Callable[[str], Task]]:
    """Yields a function that opens the start page for the first time.

    With a token, it goes through the proxy. Without one, it acts as the administrator.
    """
    address = f"127.0.0.1:{reserved_port(cluster)}"
    behind_proxy = (
        *(f"--listen={address}", f"--origin=http://{address}", "--trusted-proxy=127.0.0.1"),
        *(f"--server={cluster.url}", f"--certificate-authority={cluster.kube.path}"),
    )
    with (
        running_ui(f"--kubeconfig={institute.admin}") as local,
        running_ui(*behind_proxy) as proxied,
        chromium() as browser,
    ):

        def opened(token: str) -> Task:
            browser.open("about:blank")
            browser.devtools("Network.clearBrowserCookies")
            browser.devtools("Network.setExtraHTTPHeaders", headers={})
            browser.open(proxied if token else local, token)
            return Task(browser)

        yield opened


@pytest.fixture
def admin(start) -> Task:
    task: Task = start("")
    task.sees("Needs attention")
    return task


def in_namespace(task: Task, namespace: str) -> Task:
    """Answers the question of a first visit behind a proxy, which takes one of the clicks."""
    task.fill({"Namespace": namespace})
    task.click("Open")
    return task


@pytest.fixture
def user(start, institute: Institute) -> Task:
    return in_namespace(start(institute.user), "students")


def test_an_admin_creates_a_quota_for_the_namespaces_of_a_team(admin, cluster) -> None:
    admin.click("New quota")
    admin.fill({"Name": "shop", "Namespace": "research", "Labels of the namespaces": "team=shop"})
    admin.fill({"requests.cpu": "64"})
    admin.click("Continue")
    admin.sees("shop-ci, shop-prod")
    assert "ml-training" not in admin.text()
    admin.shows(EFFECT, "not enforced", "Meter pods", "warns")
    admin.click("Create this quota")

    spec = cluster.get("quotas.garden.sapcloud.io", "shop", "-n", "research")["spec"]
    assert (spec["scope"], spec["metrics"]) == ("shared", {"requests.cpu": "64"})
    assert spec["namespaceSelector"] == {"matchLabels": {"team": "shop"}}


def test_an_admin_attaches_a_namespace_to_an_account_and_its_total(admin, cluster) -> None:
    admin.click("research/lab")
    admin.click(admin.text("main a[href$='/bind']"))
    admin.fill({"Bind to namespace": "newcomers"})
    admin.click("Bind")

    (binding,) = cluster.get("secretbindings,crosssecretbindings", "-n", "newcomers")["items"]
    assert binding["secretRef"] == {"namespace": "research", "name": "aws-account"}
    assert sorted(quota["name"] for quota in binding["quotas"]) == ["lab", "total"]


def test_an_admin_finds_who_uses_most_gpus(admin) -> None:
    admin.click("Usage")
    admin.click("GPUs", shows=("GPUs", "th[aria-sort=descending]"))

    first = [(row["Namespace"], row["GPUs"]) for row in admin.table()[:3]]
    assert first == [("genomics", "5"), ("robotics", "4"), ("climate", "2")]


def test_an_admin_finds_what_expires_this_week(admin) -> None:
    assert "workshop" in admin.text("#attention")
    assert "hackathon" not in admin.text("#attention")


def test_an_admin_sees_the_usage_of_last_week(admin, institute) -> None:
    admin.click("research/total")
    admin.click("GPUs", shows=("GPUs, average per day", "figcaption"))
    admin.unfold("#history details")

    _today, *past = admin.table("#history table")[:7]
    days = {row["Day"][:3]: (row["robotics"], row["Total"]) for row in past}
    # Four more GPUs ran for half of that day.
    assert days.pop(f"{institute.now - timedelta(days=3):%a}") == ("6", "13")
    assert list(days.values()) == [("4", "11")] * 5


def test_an_admin_learns_what_a_namespace_cost_last_month(admin) -> None:
    admin.click("Bill")
    admin.click("Last month")
    admin.click("climate")

    machines, *_, total = admin.table()
    month = datetime.strptime(admin.text("h1").split(" for ")[1], "%B %Y")  # noqa: DTZ007
    hours = 2 * 24 * monthrange(month.year, month.month)[1]
    assert (machines["Quantity"], machines["Unit price"]) == (f"{hours:,.2f}", "2.50")
    assert total["Cost"] == f"{2.5 * hours:,.2f}"


def test_an_admin_finds_the_workload_and_the_person_that_use_most(admin) -> None:
    def largest(title: str) -> tuple[str, int]:
        """Pods never start here, because there is no kubelet."""
        *rows, _total = admin.table()
        cpus = {row[title]: row["Pending CPUs"] for row in rows if "(no" not in row[title]}
        return max(((name, int(text)) for name, text in cpus.items() if text.isdigit()), key=itemgetter(1))

    admin.click("Usage")
    admin.click("By workload")
    assert largest("Workload") == ("web", 6)

    admin.click("By label owner")
    assert largest("owner") == ("ben", 8)


def test_an_admin_exports_the_last_quarter(admin) -> None:
    admin.click("Bill")
    admin.click("Last quarter")

    rows = csv.DictReader(admin.download("Export CSV").splitlines())
    (climate,) = (row for row in rows if row["namespace"] == "climate")
    first = date.fromisoformat(climate["from"])
    last = date.fromisoformat(climate["to"])
    days = (last - first).days + 1
    assert (first.day, first.month % 3, days // 10) == (1, 1, 9)
    assert last < datetime.now(UTC).date()
    assert climate["cost"] == f"{2 * 2.5 * 24 * days:.2f}"


def test_an_admin_grants_half_of_a_request(admin, cluster) -> None:
    admin.sees("4 more GPUs", "#attention")
    admin.click("climate/more-gpus")
    admin.sees("from 8 to 12 (4 more)")
    admin.fill({"GPUs": "2"})
    admin.click("Approve")

    status = cluster.get("quotarequest", "more-gpus", "-n", "climate")["status"]
    assert (status["phase"], status["decidedBy"]) == ("Granted", "sam")
    assert status["granted"] == {"metrics": {"gpu": "2"}}


def test_an_admin_ends_the_access_of_a_namespace(admin, cluster) -> None:
    admin.click("research/course")
    admin.click(admin.label("main a[href^='/namespaces/visitors/end-access']"))
    admin.click("End the access")

    assert "deletionTimestamp" in cluster.get("crosssecretbinding", "aws", "-n", "visitors")["metadata"]
    admin.shows(WARNING, "research/aws-account", "ended")
    assert not admin.offers("Request more of research/course")
    assert "being deleted" in refused_cluster(cluster, "visitors", "small", 1)


def test_an_admin_with_rights_in_one_namespace_is_not_told_of_missing_rights(start, institute) -> None:
    task = in_namespace(start(institute.local_admin), "research")

    task.sees("workshop", "#attention")
    task.sees("11 of 16")
    assert "need permission" not in task.text().lower()


def test_a_user_sees_the_remaining_quota(user) -> None:
    user.shows(".remaining li:nth-child(1)", "CPUs", "14 left", "6 of 20", "research/course")
    user.shows(".remaining li:nth-child(2)", "GPUs", "1 left", "0 of 1", "research/course")
    user.shows(".terms dd", "7 more days", "research/course")
    assert not any(map(user.offers, ("New quota", "End access")))


def test_a_user_gets_from_a_refusal_to_a_sent_request(user, cluster) -> None:
    assert "exceeded quota: course" in refused_cluster(cluster, "students", "gpu", 3)

    user.click("Would it fit?")
    user.fill({"Machine type": "aws/aws/gpu", "Maximum machines": "3"})
    user.click("Check")
    user.shows("#verdict.over", "GPUs", "research/course")
    user.click("Send the request")

    requests = cluster.get("quotarequests", "-n", "students")["items"]
    (sent,) = (request for request in requests if request["status"]["phase"] == "Pending")
    assert sent["spec"]["quotaRef"] == {"namespace": "research", "name": "course"}
    assert sent["spec"]["metrics"] == {"cpu": "10", "gpu": "2"}
    assert sent["status"]["requestedBy"] == "system:serviceaccount:students:eve"


def test_a_users_cluster_gets_the_days_that_were_granted(user, cluster, institute) -> None:
    def expiration() -> datetime:
        annotations = cluster.get("shoot", "thesis", "-n", "students")["metadata"]["annotations"]
        return datetime.fromisoformat(annotations[EXPIRATION])

    cluster.wait(lambda: expiration() == institute.now + timedelta(days=4 + 7))
    user.click("thesis")
    user.click("Extend")

    user.sees("21 days")


def test_an_admin_sets_prices_and_a_budget_for_a_team(admin, cluster) -> None:
    admin.max_clicks = 5  # Three for the prices, and two for the quota.
    admin.click("Set prices")
    admin.fill({"Price per hour 1": "0.04", "Price per hour 3": "2.50"})
    admin.click("Save, and give a team a budget")
    admin.shows(EFFECT, "would cost", "per hour")
    admin.click("Save these prices")
    admin.fill({"Namespace": "platform"})
    admin.fill({"Name": "money", "Labels of the namespaces": "team=ml", "Budget in money": "5000"})
    admin.fill({"GPUs": "100"})
    admin.click("Continue")
    admin.click("Create this quota")

    assert cluster.get("meter", "pods")["spec"]["prices"] == [
        {"metric": "requests.cpu", "perHour": "0.04"},
        {"metric": GPU, "perHour": "2.50"},
    ]
    admin.sees("5,000.00 a month")
    spec = cluster.get("quotas.garden.sapcloud.io", "money", "-n", "platform")["spec"]
    assert spec["namespaceSelector"] == {"matchLabels": {"team": "ml"}}


def test_an_admin_learns_that_a_quota_is_not_enforced_and_why(admin) -> None:
    admin.shows("#quotas th", "platform/ml", "Not enforced")
    admin.click("platform/ml")
    admin.shows(".callout[role=status]", "not enforced", "Meter pods", "warns")
    admin.click("Meter pods")

    admin.sees("Only warns")
    admin.sees("no meter has reported yet")


def test_a_department_admin_divides_her_quota(start, institute, cluster) -> None:
    department_admin = in_namespace(start(institute.department_admin), "ml-leads")

    department_admin.click("Divide platform/ml")
    department_admin.fill({"Name": "training", "Labels of the namespaces": "*"})
    department_admin.fill({"GPUs": "20"})
    department_admin.click("Continue")
    department_admin.shows(EFFECT, "parent", "platform/ml", 8)
    department_admin.shows(".field small", "parent", 8)
    department_admin.click("Create this quota")

    department_admin.sees("20 allocated", ".tree")
    department_admin.sees("Overcommitted by 12", ".tree")
    assert department_admin.offers("Divide platform/ml")
    spec = cluster.get("quotas.garden.sapcloud.io", "training", "-n", "ml-leads")["spec"]
    assert spec["parentRef"] == {"namespace": "platform", "name": "ml"}


def test_a_team_gets_from_a_refusal_to_a_sent_request(start, institute, cluster) -> None:
    claim = encode_yaml(a_claim("job", {GPU: "11"}, namespace="ml-training", binding=None))
    refused = cluster.kubectl("create", "-f", "-", stdin=claim, check=False)
    assert "exceeded quota: ml" in refusal(refused)
    user = in_namespace(start(institute.team_member), "ml-training")

    user.click("Would it fit?")
    user.fill({"GPUs": "11"})
    user.click("Check")
    user.click("Send the request")

    (sent,) = cluster.get("quotarequests", "-n", "ml-training")["items"]
    assert sent["spec"]["quotaRef"] == {"namespace": "platform", "name": "ml"}
    assert sent["spec"]["metrics"] == {GPU: "3"}


@pytest.fixture
def administrator(admin: Task) -> Task:
    """The administrator of thirty teams, who gets only three clicks for each task."""
    admin.max_clicks = 3
    return admin


def test_an_administrator_finds_the_team_that_will_overrun_its_budget_first(administrator, institute) -> None:
    administrator.click("Runs out", shows=("Runs out", "th[aria-sort]"))
    teams = [row["Quota"].split()[0] for row in administrator.table("#quotas table")]
    assert teams[:2] == [f"{QUOTA_NAMESPACE}/team-11", f"{QUOTA_NAMESPACE}/team-28"]

    administrator.click(teams[0])

    end = institute.now + timedelta(days=3)
    administrator.sees(f"{end.day} {end:%b}", ".budget .forecast")


def test_an_administrator_sees_the_cost_of_last_month_by_department(administrator, institute) -> None:
    administrator.click("Bill")
    administrator.click("Last month")
    administrator.click("By department")

    month = datetime.strptime(administrator.text("h1").split(" for ")[1], "%B %Y")  # noqa: DTZ007
    hours = 24 * monthrange(month.year, month.month)[1]
    expected = dict.fromkeys(TEAMS.values(), Decimal(0))
    for team, department in TEAMS.items():
        expected[department] += hours * institute.departments.hourly_cost(team)
    costs = {row["Department"]: row["Cost"] for row in administrator.table()}
    assert {name: Decimal(costs[name].replace(",", "")) for name in expected} == expected


def test_an_administrator_sees_what_exceeded_the_quota_of_a_team_yesterday(administrator, institute) -> None:
    administrator.click(f"{QUOTA_NAMESPACE}/{WARNED_TEAM}")

    administrator.sees("Job/migrate", "#refusals")
    rows = administrator.table("#refusals table")
    assert [(row["Workload"], row["Exceeded"]) for row in rows] == [
        ("Job/backfill", "CPU limit"),
        ("Job/migrate", "CPU limit"),
    ]
    yesterday = institute.now - timedelta(days=1)
    assert administrator.attribute("#refusals time", "datetime").startswith(f"{yesterday:%F}")


def test_an_administrator_switches_one_team_to_deny(administrator, cluster) -> None:
    def specs() -> dict[str, dict[str, object]]:
        quotas = cluster.get("quotas.garden.sapcloud.io", "-n", QUOTA_NAMESPACE)["items"]
        return {quota["metadata"]["name"]: quota["spec"] for quota in quotas}

    before = specs()
    assert before[WARNED_TEAM]["action"] == "Warn"

    administrator.click(f"{QUOTA_NAMESPACE}/{WARNED_TEAM}")
    administrator.click("Switch to Deny")
    administrator.click("Switch to Deny")

    assert specs() == before | {WARNED_TEAM: before[WARNED_TEAM] | {"action": "Deny"}}


def test_an_administrator_credits_a_team(administrator, institute, cluster) -> None:
    # This day is before last month, whose cost another task checks.
    day = f"{institute.now - timedelta(days=65):%F}"

    administrator.click("Credit a team")
    administrator.fill({"Namespace or quota": "team-30", "Day or month": day})
    administrator.fill({"Amount": "12.50", "Reason": "The nodes were down."})
    administrator.click("Review the correction")
    administrator.click("Add the correction")

    (correction,) = cluster.get("corrections")["items"]
    spec = correction["spec"]
    assert (spec["namespace"], spec["date"]) == ("team-30", day)
    assert Decimal(spec["metrics"]["cost"]) == Decimal("-12.50")
    assert correction["status"]["createdBy"] == "sam"
    administrator.sees("The nodes were down.")


def test_an_open_view_follows_the_api(user, cluster) -> None:
    user.sees("Updated", "#updated")

    patch = '{"spec": {"contact": "the dean"}}'
    cluster.kubectl("patch", "quotas.garden.sapcloud.io", "total", "-n", "research", "--type=merge", "-p", patch)
    user.update()

    user.shows("tr", "research/total", "the dean")


def refused_cluster(cluster: RealCluster, project: str, machine_type: str, machines: int) -> str:
    """Returns the message with which the API refuses to create a cluster."""
    shoot = gardener_objects.shoot(project, "new", machine_type, machines) | {"apiVersion": str(GARDEN_V1BETA1)}
    return refusal(cluster.kubectl("create", "-f", "-", stdin=encode_yaml(shoot), check=False))
