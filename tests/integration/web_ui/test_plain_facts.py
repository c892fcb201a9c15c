"""A page says what a figure or a date stands for, and offers nothing that must fail. It is January 2091."""

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

import pytest

from tests.helpers.clients.api import path_of
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot, a_worker, an_object
from tests.helpers.server.held_selection import HeldSelection
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.callouts import ERROR, SUCCESS, WARNING
from tests.helpers.ui.form_setup import ask, home, items, namespace, team
from tests.helpers.ui.installation import ADMIN, Installation, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

__all__ = ["home", "namespace", "team"]  # Fixtures

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def clock(tmp_path_factory: pytest.TempPathFactory) -> SetClock:
    return SetClock(tmp_path_factory.mktemp("clock") / "now", datetime(2091, 1, 9, tzinfo=UTC))


@pytest.fixture(scope="module")
def selection(tmp_path_factory: pytest.TempPathFactory, clock: SetClock) -> HeldSelection:
    return HeldSelection(tmp_path_factory.mktemp("selection") / "held", clock)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory, selection: HeldSelection) -> Iterator[Installation]:
    with installed(tmp_path_factory.mktemp("ui"), program=selection.program) as site:
        site.have(a_profile())
        yield site


def test_the_largest_size_is_not_put_down_to_the_quota_if_a_limit_range_sets_it(site, namespace) -> None:
    limits = [{"type": "Worker", "max": {"machines": "4"}}]
    site.have(an_object("ShootLimitRange", name="sizes", namespace=namespace, spec={"limits": limits}))
    page = Reader(site.url, site.user(f"edit@{namespace}"), f"/namespaces/{namespace}/fit")
    page.fill({"Machine type": "aws/aws/small"})

    page.press("Check")

    page.shows("#verdict li", "fits with up to 4 machines")
    assert "remaining quota" not in page.text("verdict")


def test_a_new_quota_says_that_it_is_still_counting(site, selection, home, team, capsys) -> None:
    site.have(a_quota(name="parent", namespace=home, scope="shared", metrics={"pods": "9"}, selects={"team": team}))
    child = a_quota(name="child", namespace=team, scope="shared", metrics={"pods": "4"}, selects={"team": team})
    child["spec"]["parentRef"] = {"namespace": home, "name": "parent"}
    paths = (f"/quotas/{team}/child", f"/quotas/{home}/parent", f"/?quotas={team}/child")

    with selection.held():
        created = site.api("POST", path_of(child), child)
        assert created.ok, created.text
        texts = [Reader(site.url, ADMIN, path).text() for path in paths]
        site.plugin(ADMIN, "show", "child", "-n", team)
        texts.append("".join(capsys.readouterr()))

    for text in texts:
        assert "still counting" in text.lower()
        for claim in ("0 of 4", "Nothing counts", "Applies to nothing", "apply to no namespace"):
            assert claim not in text
    conditions = created.json()["status"]["conditions"]
    assert [condition["reason"] for condition in conditions] == ["Progressing", "Counting"]
    wait_until(lambda: "counting" not in Reader(site.url, ADMIN, paths[0]).text())
    Reader(site.url, ADMIN, paths[0]).shows("#usage li", "3 of 4")


def test_a_quota_whose_limit_was_edited_keeps_its_usage(site, selection, home, team) -> None:
    with selection.held():
        site.api("PATCH", f"namespaces/{home}/quotas/each", {"spec": {"metrics": {"pods": "6"}}}).raise_for_status()

        Reader(site.url, ADMIN, f"/quotas/{home}/each").shows("#usage li", "3 of 6")


def test_after_its_access_has_ended_a_project_sees_its_own_usage(site, home, namespace) -> None:
    green = f"green-{home}"
    site.have(
        a_binding(namespace=green, quotas=["total"], quota_namespace=home),
        a_shoot(namespace=green, workers=[a_worker(maximum=1)]),
    )
    site.api("DELETE", f"namespaces/{green}/crosssecretbindings/binding").raise_for_status()

    tile = Reader(site.url, site.user(f"view@{green}"), f"/namespaces/{green}").tiles()["CPUs"]

    assert tile.amount == "2 in use"
    assert "10 of 100 in use in total" in tile.text


@pytest.mark.parametrize("earlier", ["", "Grant", "Deny"])
def test_a_request_whose_last_day_has_passed_says_that_it_has_run_out(site, clock, home, namespace, earlier) -> None:
    ask(site, namespace, home, metrics={"cpu": "8"}, expirationTime=f"{clock.now.date()}T23:59:59Z")
    approval = f"namespaces/{namespace}/quotarequests/more/approval"
    if earlier:
        site.api("PUT", approval, {"decision": earlier}).raise_for_status()
    opened_before = Reader(site.url, ADMIN, f"/requests/{namespace}/more")
    clock.set(clock.now + timedelta(days=1))

    for user in (ADMIN, site.user(f"edit@{namespace}")):
        page = Reader(site.url, user, f"/requests/{namespace}/more")
        page.shows(WARNING, "has run out")
        assert page.select("main button") == []
    opened_before.press("Approve")
    opened_before.shows(ERROR, "has run out")
    assert mentions(site.api("PUT", approval, {"decision": "Grant"}).json()["message"], "ran out", "new one")


def test_the_advice_for_one_months_budget_gives_the_day_that_the_field_needs(site, home, namespace) -> None:
    budget = {"budget": {"metrics": {"cpu": "100000"}}}
    site.api("PATCH", f"namespaces/{home}/quotas/share", {"spec": budget}).raise_for_status()
    ask(site, namespace, home, **budget)
    page = Reader(site.url, ADMIN, f"/requests/{namespace}/more")

    page.shows(WARNING, "this month only", "2091-01-31")
    assert "2091-02-01" not in page.text()
    page.fill({"Last day": "2091-01-31"})
    page.press("Approve")

    page.shows(SUCCESS, "in effect")
    assert "every month" not in page.text()
    assert items(site, namespace, "quotarequests")[0]["status"]["granted"]["expirationTime"] == "2091-01-31T23:59:59Z"
