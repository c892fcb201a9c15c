"""Tests the web UI in an installation with pods and no CloudProfile. Its quotas overlap, and one has children."""

import re
from collections.abc import Iterator

import pytest

from quotaapi.console.web.application import FORM_VIEWS, LIVE_VIEWS
from tests.helpers.clients.api import Object
from tests.helpers.objects.builders import a_claim, a_meter, a_quota, a_request
from tests.helpers.ui.installation import ADMIN, Installation, fetch, installed
from tests.helpers.ui.reader import Reader, crawl
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

USER = "edit@vision"
GPU = "requests.nvidia.com/gpu"
LABELS = {
    "vision": {"department": "research", "gpus": "yes"},
    "speech": {"department": "research"},
    "shop": {"gpus": "yes"},
}
GARDENER = re.compile(r".{0,60}(shoot|binding|\bbind|cloudprofile|cloud account|lifetime).{0,60}")
ONLY_WITH_PROFILES = "/clusters/|bind$|/fit$|/end-access$|/new-for-account$"


def pod(namespace: str, name: str, owner: str, gpus: int) -> Object:
    ref: Object = {"cluster": "6f1c0d2e", "resource": "pods", "namespace": namespace, "name": name}
    ref |= {"workload": f"Job/{name.partition('-')[0]}", "labels": {"owner": owner}}
    metrics = {GPU: str(gpus), "requests.cpu": "2", "pods": "1"}
    return a_claim(name, metrics, namespace=namespace, binding=None, objectRef=ref)


def team(name: str, selects: dict[str, str], namespace: str = "platform") -> Object:
    metrics = {GPU: "20"}
    return a_quota(name=name, namespace=namespace, scope="shared", metrics=metrics, selects=selects)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    with installed(tmp_path_factory.mktemp("ui")) as site:
        for name, labels in LABELS.items():
            site.cluster.add_namespace(name, labels=labels)
        child = team("child", {"gpus": "yes"}, "leads")
        child["spec"]["parentRef"] = {"namespace": "platform", "name": "research"}
        request = a_request(name="more", namespace="vision", metrics={GPU: "2"})
        request["spec"]["quotaRef"] = {"namespace": "platform", "name": "research"}
        site.have(
            a_meter(labels=["owner"]),
            team("research", {"department": "research"}),
            team("gpus", {"gpus": "yes"}),
            child,
            pod("vision", "train-0", "ada", 3),
            pod("vision", "train-1", "ada", 3),
            pod("speech", "tune-0", "ben", 4),
            pod("shop", "rank-0", "ben", 5),
            request,
        )
        too_large = pod("vision", "large-0", "ada", 21)
        assert site.api("POST", "namespaces/vision/quotaclaims", too_large).status_code == 403
        wait_until(lambda: site.api("GET", "refusals").json()["items"])
        site.user(USER)
        yield site


@pytest.mark.slow
def test_no_view_speaks_of_shoots_bindings_or_cloudprofiles(site) -> None:
    pages = list[str]()
    routes = set[str]()
    for user, start in ((ADMIN, "/"), (USER, "/?namespace=vision")):
        found = crawl(site, user, start, "/namespace", "/search?q=train")
        pages += found.values()
        pages += (fetch("GET", site.url + path, user).text for path in ("/nowhere", "/quotas/a/b"))
        for path in found:
            routes.add(route := route_of(path))
            if route in FORM_VIEWS and not route.endswith(("/delete", "/withdraw", "/prices")):
                # Without its fields, a form comes back with errors.
                answer = fetch("POST", site.url + path, user, headers={"Origin": site.url})
                pages.append(answer.text)

    every = LIVE_VIEWS | FORM_VIEWS
    assert routes == {view for view in every if not re.search(ONLY_WITH_PROFILES, view)}
    assert {found[0] for page in pages for found in GARDENER.finditer(page.lower())} == set()


def route_of(path: str) -> str:
    patterns = {re.sub(r"\{\w+:(.*?)\}", r"\1", view): view for view in LIVE_VIEWS | FORM_VIEWS}
    return next(view for pattern, view in patterns.items() if re.fullmatch(pattern, path.split("?")[0]))


def test_without_money_the_overview_has_no_costs_and_does_not_add_up_overlapping_quotas(site) -> None:
    page = Reader(site.url, ADMIN)

    assert [list(row) for row in page.rows()] == [["Quota", "GPUs", "CPUs", "Refusals"]] * 4
    assert [row["GPUs"].split()[0] for row in page.rows()] == ["11", "10", "6", "4"]
    assert page.rows()[3]["Quota"].startswith("(no child quota)")


def test_pods_are_not_grouped_by_creator(site) -> None:
    assert "Creator" not in Reader(site.url, ADMIN, "/usage").text()


def test_a_team_member_sees_how_much_of_a_shared_limit_the_other_namespaces_use(site) -> None:
    page = Reader(site.url, USER, "/namespaces/vision")
    page.shows(".remaining li", "11 of 20", "platform/gpus")

    page.press("Who uses it?")

    assert page.texts("#shared tr")[1:] == ["vision 6", "Other namespaces 5", "Total 11"]
    assert "shop" not in page.text()


@pytest.mark.parametrize(
    ("user", "query", "expected"),
    [
        (ADMIN, "", [("ben", "2", "9"), ("ada", "2", "6")]),
        (ADMIN, "quota=platform/research", [("ada", "2", "6"), ("ben", "1", "4")]),
        (ADMIN, "namespace=shop", [("ben", "1", "5")]),
        (USER, "namespace=vision", [("ada", "2", "6")]),
    ],
)
def test_usage_by_label_counts_each_object_once(site, user, query, expected) -> None:
    page = Reader(site.url, user, "/namespaces/vision")
    page.open(f"/usage?{query}")

    page.press("By label owner")

    *rows, _total = page.rows()
    assert [(row["owner"], row["Pending objects"], row["Pending GPUs"]) for row in rows] == expected


def test_the_usage_of_another_namespace_is_refused_and_not_shown_as_empty(site) -> None:
    page = Reader(site.url, USER, "/namespaces/vision")

    page.open("/usage?namespace=shop")

    assert page.status == 403


def test_a_table_of_pods_has_no_empty_column_and_does_not_name_the_only_cluster(site) -> None:
    first, *_ = Reader(site.url, ADMIN, "/usage?by=object").rows()

    assert list(first) == ["Name", "Namespace", "Pending GPUs", "Pending CPUs"]
    assert "6f1c0d2e" not in first["Name"]
