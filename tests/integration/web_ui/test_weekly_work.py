"""The start page, the tables, the detail view of a cluster and the search, for people with different rights."""

import asyncio
import csv
from datetime import UTC, datetime, timedelta
from uuid import uuid4

import pytest

from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from apis.meta.values import Object
from tests.helpers.clients.api import path_of
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_claim, a_meter, a_quota, a_request, a_shoot, a_worker
from tests.helpers.ui.callouts import ERROR, SUCCESS, WARNING
from tests.helpers.ui.hostile import HOSTILE
from tests.helpers.ui.installation import ADMIN, Installation, fetch
from tests.helpers.ui.reader import Reader, text_of
from tests.helpers.waiting import until

pytestmark = pytest.mark.integration

LOCAL = "operator@lab"
"""An administrator who has only the shipped role, in the namespace of their quotas."""
ADMINS = pytest.mark.parametrize("user", [ADMIN, LOCAL])


def cluster(name: str, namespace: str, hours: int = 0, **worker: object) -> Object:
    shoot = a_shoot(name, namespace=namespace, workers=[a_worker() | worker])
    if hours:
        expires = format_rfc3339(datetime.now(UTC) + timedelta(hours=hours))
        shoot["metadata"]["annotations"] = {EXPIRATION: expires}
    return shoot


def inside(shoot: Object, resource: str, name: str, metrics: dict[str, str]) -> Object:
    """Returns the claim of a Shoot's meter, for an object that does not run yet."""
    return a_claim(
        f"{resource}-{uuid4().hex}",
        metrics,
        namespace=shoot["metadata"]["namespace"],
        objectRef={"cluster": "east", "resource": resource, "name": name},
        shootRef={key: shoot["metadata"][key] for key in ("name", "uid")},
    )


@pytest.fixture(scope="module", autouse=True)
def _lab(site: Installation) -> None:
    """Tests read this, and change only what they create themselves."""
    share = {"cpu": "100", "gpu": "2"}
    request = a_request(name="more", namespace="vision", metrics={"gpu": "1"})
    request["spec"]["quotaRef"] = {"namespace": "lab", "name": "share"}
    site.have(
        a_quota(name="share", namespace="lab", scope="project", metrics=share, days=14),
        a_quota(name="total", namespace="lab", metrics={"cpu": "1000"}),
        a_binding(namespace="vision", quotas=["share", "total"], quota_namespace="lab"),
        a_binding(namespace="web", quotas=["share"], quota_namespace="lab"),
        cluster("training", "vision", machineType="gpu", autoScalerMax=2),
        cluster("preview", "web", hours=5, autoScalerMax=45),
        request,
        a_meter(),
    )
    training = site.api("GET", "namespaces/vision/shoots/training").json()
    site.have(
        inside(training, "nodes", "node-0", {"nodes.cpu": "4", "nodes.gpu": "1"}),
        inside(training, "persistentvolumeclaims", "data", {"requests.storage": "512Mi"}),
        inside(training, "pods", "trainer-0", {"requests.cpu": "250m"}),
    )


@pytest.fixture
def own(site: Installation) -> str:
    """A namespace that owns its own quota. Its clusters live for 14 days."""
    name = f"p{uuid4().hex[:6]}"
    site.have(
        a_quota(name="share", namespace=name, scope="project", days=14),
        a_binding(namespace=name, quotas=["share"], quota_namespace=name),
    )
    return name


def start(site: Installation, user: str, namespace: str = "lab") -> Reader:
    """Opens the start page of someone who has been here before."""
    page = Reader(site.url, site.user(user), f"/?namespace={namespace}")
    page.open("/")
    return page


def expiration(site: Installation, namespace: str) -> datetime:
    shoot = site.api("GET", f"namespaces/{namespace}/shoots/demo").json()
    return parse_rfc3339(shoot["metadata"]["annotations"][EXPIRATION])


@ADMINS
def test_the_start_page_has_all_that_needs_attention(site, user) -> None:
    page = Reader(site.url, site.user(user), "/?namespace=lab")

    def subjects(topic: str) -> list[str]:
        page.open(f"/?namespace=lab&attention={topic}")
        (items,) = (found for found in page.page.iter("ul") if found.get("class") == "items")
        return [text_of(item[0]) for item in items]

    assert "2 of 2" not in page.text("attention")
    assert subjects("Requests") == ["vision/more"]
    assert subjects("Expiring") == ["preview"]
    # Meters have no namespace, so a role in one does not show them.
    # After two minutes, the reports warn about the Meter too.
    enforcement = [name for name in subjects("Enforcement") if name != "Usage and bill"]
    assert enforcement == (["Meter pods", "web"] if user == ADMIN else ["web"])
    assert "lab/total" in page.text("attention")


def test_the_start_page_is_calm_if_nothing_needs_attention(site, own) -> None:
    page = start(site, f"view@{own}", own)

    assert page.select("#attention.calm")
    assert "20 left" in page.text()


def test_a_namespace_is_asked_for_once_and_no_page_lacks_a_right(site) -> None:
    page = Reader(site.url, site.user(LOCAL))
    page.fill({"Namespace": "web"})
    page.press("Open")
    assert "“web”" in page.text()
    page.fill({"Namespace": "lab"})
    page.press("Open")

    for link in ("lab/share", "vision", "training", "Requests", "vision/more", "Overview"):
        page.press(link)
        assert page.status == 200
        assert "need permission" not in page.text()


def test_the_namespace_of_an_approver_is_found_without_asking(site) -> None:
    page = Reader(site.url, site.user("approver@lab"))

    page.shows("h1", "Overview", "lab")


def test_a_remembered_namespace_gives_another_person_nothing(site) -> None:
    page = Reader(site.url, site.user("view@web"))
    page.cookies = start(site, LOCAL).cookies

    page.open("/")

    assert page.control("Namespace").get("name") == "namespace"
    assert not page.select("#attention")


def test_an_admin_without_the_role_of_an_approver_is_told_how_to_get_it(site) -> None:
    page = start(site, LOCAL)

    page.press("vision/more")

    assert "from 2 to 3 (1 more)" in page.text()
    assert f"--clusterrole=quotaapi:approver --user={LOCAL}" in page.text()
    assert not list(page.page.iter("button"))


@ADMINS
def test_one_click_shows_who_uses_most_gpus_and_nothing_counts_twice(site, user) -> None:
    page = start(site, user)

    page.press("Usage")

    first = page.rows()[0]
    assert [first[title] for title in ("Namespace", "Clusters", "GPUs")] == ["vision", "1", "2"]


@ADMINS
def test_the_export_has_each_object_once_with_plain_numbers(site, user) -> None:
    page = start(site, user)
    page.open("/usage?by=object&objects=vision&objects-sort=-pending:cpu")

    address = site.url + page.control("Export CSV of objects").attrib["href"]
    rows = list(csv.DictReader(fetch("GET", address, user, cookies=page.cookies).text.splitlines()))

    assert sorted(row["Name"] for row in rows) == ["data", "node-0", "trainer-0", "training"]
    assert [rows[0][title] for title in ("Type", "In", "Pending CPUs")] == ["pod", "training", "0.25"]
    assert {row["Creator"] for row in rows} == {ADMIN}


def test_the_bindings_and_requests_of_a_quota_are_sorted_and_exported(site) -> None:
    page = start(site, LOCAL)
    page.open("/quotas/lab/share?bindings-sort=-namespace")

    def exported(key: str) -> list[dict[str, str]]:
        address = site.url + page.control(f"Export CSV of {key}").attrib["href"]
        text = fetch("GET", address, LOCAL, cookies=page.cookies).text
        return list(csv.DictReader(text.splitlines()))

    assert [row["Namespace"] for row in exported("bindings")] == ["web", "vision"]
    page.press("Requests")
    (request,) = exported("requests")
    assert [request[column] for column in ("Request", "Requested by", "Requested", "Decision")] == [
        *("vision/more", ADMIN, "1 more GPU", "Pending")
    ]


@pytest.mark.parametrize(("user", "namespace"), [(LOCAL, "lab"), ("view@vision", "vision")])
def test_a_cluster_shows_what_runs_beside_the_worst_case(site, user, namespace) -> None:
    page = start(site, user, namespace)

    page.press("Usage")
    page.press("By object")
    page.press("training")

    assert "Machines 1 running, 2 reserved" in page.text()
    assert "GPUs 1 running, 2 reserved" in page.text()
    assert "Volumes 0.5 GiB in use" in page.text()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "found"),
    [("TOTAL", "lab/total"), ("web", "preview"), ("trainer", "trainer-0"), ("more", "vision/more"), ("sam@", ADMIN)],
)
def test_one_search_finds_every_kind(site, words, found) -> None:
    page = start(site, LOCAL)

    page.open(f"/search?q={words}")
    page.press(found)

    assert page.status == 200


def test_a_user_finds_nothing_of_another_namespace(site) -> None:
    page = start(site, "view@web", "web")

    page.open("/search?q=vision")

    assert "Nothing matches" in page.text()


def test_a_user_extends_a_cluster_in_three_clicks_until_its_lifetime_ends(site, own) -> None:
    site.have(cluster("demo", own, hours=5))
    before = expiration(site, own)
    page = start(site, f"edit@{own}", own)

    for control in ("demo", "Extend", "Extend the cluster"):
        page.press(control)
    assert expiration(site, own) == before + timedelta(days=7)

    page.press("Extend")
    last = page.control("Last day").attrib["max"]
    for day, fault in (("2999-01-01", last), ("2001-01-01", "after")):
        page.fill({"Last day": day})
        page.press("Extend the cluster")
        assert mentions(page.error_at("Last day"), fault)
    page.fill({"Last day": last})
    page.press("Extend the cluster")
    page.press("Extend")
    page.shows(WARNING, f"{own}/share", "14 days")
    page.press("Request a longer lifetime")
    assert page.status == 200


def test_a_claim_for_a_cluster_elsewhere_has_no_link_to_a_missing_page(site, own) -> None:
    stands_for = {"resource": "clusters", "name": "elsewhere"}
    site.have(a_claim(metrics={"cpu": "1"}, namespace=own, objectRef=stands_for))

    page = Reader(site.url, ADMIN, f"/usage?by=object&namespace={own}")

    assert "elsewhere" in page.text()
    assert not any("elsewhere" in link.attrib["href"] for link in page.page.iter("a"))


def test_the_objects_of_another_namespace_are_refused_and_not_shown_as_empty(site, own) -> None:
    page = start(site, f"edit@{own}", own)

    page.open(f"/usage?by=object&namespace={own}")
    assert page.status == 200
    page.open("/usage?by=object&namespace=vision")
    assert page.status == 403


def test_a_pasted_deployment_is_sent_to_the_check_of_amounts(site, own) -> None:
    page = Reader(site.url, ADMIN, f"/namespaces/{own}/fit")

    page.fill({"Manifest": "kind: Deployment"})
    page.press("Check the manifest")

    assert mentions(page.error_at("Manifest"), "pods", "amounts")


def test_amounts_do_not_fit_because_their_binding_has_just_been_deleted(site, own) -> None:
    page = Reader(site.url, ADMIN, f"/namespaces/{own}/fit-amounts")
    binding = a_binding(namespace=own)
    site.api("DELETE", f"{path_of(binding)}/{binding['metadata']['name']}")

    page.fill({"cpu": "1000000"})
    page.press("Check")

    page.shows(ERROR, "binding", "deleted")
    assert not page.select("#verdict")


def test_an_open_form_does_not_extend_a_new_cluster_of_the_same_name(site, own) -> None:
    site.have(cluster("demo", own, hours=5))
    page = Reader(site.url, site.user(f"edit@{own}"), f"/clusters/{own}/demo/extend")
    site.api("DELETE", f"namespaces/{own}/shoots/demo")
    site.have(cluster("demo", own, hours=6))
    before = expiration(site, own)

    page.press("Extend the cluster")

    assert page.status == 409
    page.shows(ERROR, "replaced")
    assert expiration(site, own) == before


def test_a_spent_budget_stops_a_user_but_not_the_admin(site, own) -> None:
    budget = {"metrics": {"cpu": "1n"}, "period": "Once", "whenSpent": "Expire"}
    site.have(cluster("demo", own))
    regular = expiration(site, own)
    site.api("PATCH", f"namespaces/{own}/quotas/share", {"spec": {"budget": budget}})
    asyncio.run(until(lambda: expiration(site, own) < regular, in_thread=True))
    deadline = expiration(site, own)
    path = f"/clusters/{own}/demo/extend"

    assert "Budget spent" in start(site, f"edit@{own}", own).text("attention")
    Reader(site.url, f"edit@{own}", path).shows(WARNING, "budget", f"{own}/share", "spent")
    Reader(site.url, ADMIN, path).press("Extend the cluster")
    assert expiration(site, own) == deadline + timedelta(days=7)


@pytest.mark.slow
def test_tables_search_and_extend_work_by_keyboard_among_hostile_names(site, browser, own) -> None:
    site.have(cluster("demo", own, hours=5))
    demo = site.api("GET", f"namespaces/{own}/shoots/demo").json()
    site.have(*(inside(demo, "pods", name, {"requests.cpu": "1"}) for name in HOSTILE))
    browser.keyboard = True
    browser.emulate(width=360)

    def shown() -> set[str]:
        assert browser.run("return incidents") == []
        assert not browser.overflows()
        return set(browser.run("return [...document.querySelectorAll('bdi')].map(e => e.textContent)"))

    browser.open(f"{site.url}/usage?by=object&namespace={own}&objects-sort=name", ADMIN)
    browser.press("CPUs", navigates=False)
    browser.sees("CPUs", "[aria-sort=descending]")
    first = shown()
    browser.press("Next", navigates=False)
    browser.sees("Page 2 of 2")
    assert set(HOSTILE.values()) <= first | shown()

    browser.fill({"Search everything": f"{own} <script>\n"})
    browser.sees("Results for")
    browser.is_live()
    shown()
    browser.press("<script>alert(1)</script>")
    shown()
    assert browser.violations() == []
    browser.press("Extend")
    browser.press("Extend the cluster")
    browser.shows(SUCCESS, "extended")
