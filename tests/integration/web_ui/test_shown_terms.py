"""What the pages about lifetimes, requests and bindings say is what the server does."""

from datetime import UTC, datetime, timedelta

import pytest

from apis.garden.v1beta1.gardener.shoot import CREATION_TIME, EXPIRATION
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_claim, a_meter, a_quota, a_request, a_shoot
from tests.helpers.ui.callouts import EFFECT, EMPTY, ERROR, SUCCESS, WARNING
from tests.helpers.ui.form_setup import home, items, user_view
from tests.helpers.ui.installation import ADMIN, Installation
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

__all__ = ["home"]  # Fixtures

pytestmark = pytest.mark.integration


def have_cluster(site: Installation, home: str, *, share: int, total: int | None = None) -> None:
    """Creates a Shoot whose binding lists a share and a total with these lifetimes."""
    site.have(
        a_quota(name="share", namespace=home, scope="project", days=share),
        a_quota(name="total", namespace=home, days=total),
        a_binding(namespace=home, quotas=["share", "total"], quota_namespace=home),
        a_shoot(namespace=home),
    )


def ask(site: Installation, home: str, name: str, **terms) -> None:
    request = a_request(name=name, namespace=home, quota="share", **terms)
    request["spec"]["quotaRef"]["namespace"] = home
    site.have(request)


def decide(site: Installation, home: str, name: str, decision: str = "Grant") -> None:
    site.api("PUT", f"namespaces/{home}/quotarequests/{name}/approval", {"decision": decision}).raise_for_status()


def change(site: Installation, home: str, quota: str, **spec: object) -> None:
    site.api("PATCH", f"namespaces/{home}/quotas/{quota}", {"spec": spec}).raise_for_status()


def age_at_expiration(site: Installation, home: str, name: str = "shoot") -> int:
    metadata = site.api("GET", f"namespaces/{home}/shoots/{name}").json()["metadata"]
    age = parse_rfc3339(metadata["annotations"][EXPIRATION]) - parse_rfc3339(metadata["creationTimestamp"])
    return round(age / timedelta(days=1))


def expire_at_age(site: Installation, home: str, days: int, name: str = "shoot") -> None:
    path = f"namespaces/{home}/shoots/{name}"
    date = parse_rfc3339(site.api("GET", path).json()["metadata"]["creationTimestamp"]) + timedelta(days)
    site.api("PATCH", path, {"metadata": {"annotations": {EXPIRATION: format_rfc3339(date)}}}).raise_for_status()


def member(site: Installation, home: str, path: str) -> Reader:
    return Reader(site.url, site.user(f"edit@{home}"), path)


def test_only_a_pending_request_needs_a_decision_and_the_others_say_how_they_ended(site, home) -> None:
    site.cluster.add_namespace(home, labels={"team": home})
    site.have(a_quota(name="share", namespace=home, scope="shared", selects={"team": home}))
    names = ("first", "second", "third", "fourth")
    for name in names:
        ask(site, home, name, metrics={"cpu": "1"})
    for name, decision in (("second", "Grant"), ("third", "Deny"), ("fourth", "Grant"), ("fourth", "Deny")):
        decide(site, home, name, decision)

    pages = [member(site, home, f"/requests/{home}/{name}") for name in names]

    assert [bool(page.texts(EMPTY)) for page in pages] == [True, False, False, False]
    assert [page.texts("h2 .badge") for page in pages] == [["Pending"], ["Granted"], ["Denied"], ["Revoked"]]
    start = user_view(site, home)
    start.press("Overview")
    start.shows("#attention li", "Revoked", f"{home}/fourth")

    site.api("DELETE", f"namespaces/{home}/quotas/share").raise_for_status()
    wait_until(lambda: member(site, home, f"/requests/{home}/second").texts("h2 .badge") == ["Expired"])
    expired = member(site, home, f"/requests/{home}/second")
    assert not expired.texts(EMPTY)
    expired.shows("dd", "quota", "deleted")


def review_binding(site: Installation, home: str, quota: str, namespace: str = "") -> Reader:
    page = Reader(site.url, ADMIN, f"/quotas/{home}/{quota}/bind")
    page.fill({"Bind to namespace": namespace or home, "Account": "account"})
    page.press("Bind")
    return page


def bound(site: Installation, home: str) -> list[int]:
    """Returns the number of quotas in each binding."""
    return [len(binding.get("quotas", ())) for binding in items(site, home, "crosssecretbindings")]


def test_a_lifetime_that_changed_during_the_review_is_shown_before_it_is_bound(site, home) -> None:
    site.have(a_quota(name="share", namespace=home, scope="project", days=7))
    site.have(a_binding(namespace=home, quota_namespace=home), a_shoot(namespace=home))
    page = review_binding(site, home, "share")
    page.shows(EFFECT, "7 days")
    change(site, home, "share", clusterLifetimeDays=3)

    page.press("Bind anyway")

    assert bound(site, home) == [0]
    page.shows(EFFECT, "3 days")
    site.have(a_claim(name="more-usage", namespace=home, metrics={"cpu": "1"}))
    page.press("Bind anyway")
    assert bound(site, home) == [1]


def test_the_last_possible_day_is_not_fixed_by_a_grant_that_the_page_did_not_show(site, home) -> None:
    have_cluster(site, home, share=14)
    expire_at_age(site, home, 10)
    page = member(site, home, f"/clusters/{home}/shoot/extend")
    page.fill({"Last day": page.control("Last day").attrib["max"]})
    for name in ("first", "second"):
        ask(site, home, name, days=7)
    decide(site, home, "first")

    page.press("Extend the cluster")

    assert (page.status, age_at_expiration(site, home)) == (409, 10)
    page.shows("p", "21 days")
    page.fill({"Last day": page.control("Last day").attrib["max"]})
    page.press("Extend the cluster")
    decide(site, home, "second")
    wait_until(lambda: age_at_expiration(site, home) == 28)


def test_approve_asks_again_after_another_grant_but_not_after_new_usage(site, home) -> None:
    site.cluster.add_namespace(home, labels={"team": home})
    site.have(a_quota(name="share", namespace=home, scope="shared", metrics={"gpu": "4"}, selects={"team": home}))
    for name in ("first", "second", "third"):
        ask(site, home, name, metrics={"gpu": "4"})
    page, denial = (Reader(site.url, ADMIN, f"/requests/{home}/{name}") for name in ("first", "third"))
    page.shows(".increase", "from 4 to 8")
    decide(site, home, "second")

    page.press("Approve")

    assert (page.status, items(site, home, "appliedquotas")[0]["status"]["hard"]) == (409, {"gpu": "8"})
    page.shows(".increase", "from 8 to 12")
    site.have(a_claim("job", {"gpu": "1"}, namespace=home, binding=None))
    page.press("Approve")
    denial.press("Deny")
    assert [request["status"]["phase"] for request in items(site, home, "quotarequests")] == [
        "Granted",
        "Granted",
        "Denied",
    ]


def test_request_more_prefers_the_fullest_quota_that_refuses(site, home) -> None:
    site.cluster.add_namespace(home, labels={"team": home})
    for name, metrics in (("warns", {"gpu": "2"}), ("share", {"gpu": "4"}), ("roomy", {"cpu": "100"})):
        site.have(a_quota(name=name, namespace=home, scope="shared", metrics=metrics, selects={"team": home}))
    change(site, home, "warns", action="Warn")
    site.have(a_claim("job", {"gpu": "2", "cpu": "1"}, namespace=home, binding=None))
    page = member(site, home, f"/namespaces/{home}")

    page.press("Request more")

    assert page.url.endswith(f"quota={home}/share")
    member(site, home, f"/namespaces/{home}/ask").shows("h2", f"{home}/share", "Suggested")


def test_the_request_form_names_the_shorter_lifetime_of_the_total(site, home) -> None:
    have_cluster(site, home, share=29, total=8)

    hint = member(site, home, f"/namespaces/{home}/ask?quota={home}/share").hint("Days of lifetime")

    assert mentions(hint, "8 days", f"{home}/total")
    assert not mentions(hint, 29)


@pytest.mark.parametrize(("share", "age"), [(29, 3), (29, 8), (8, 8)])
def test_extend_promises_no_grant_for_a_total(site, home, share: int, age: int) -> None:
    have_cluster(site, home, share=share, total=8)
    if age < 8:
        expire_at_age(site, home, age)

    text = member(site, home, f"/clusters/{home}/shoot/extend").text()

    assert mentions(text, f"{home}/total", "8 days")
    assert not mentions(text, "automatically")
    assert not mentions(text, "Request a longer lifetime")


def test_extend_says_that_the_lifetime_of_a_cluster_in_its_grace_period_has_ended(site, home) -> None:
    have_cluster(site, home, share=14)
    began = datetime.now(UTC) - timedelta(10)
    shoot = a_shoot("old", namespace=home)
    shoot["metadata"]["annotations"] = {CREATION_TIME: format_rfc3339(began)}
    site.have(shoot)
    change(site, home, "share", clusterLifetimeDays=5)

    page = member(site, home, f"/clusters/{home}/old/extend")

    page.shows(f"{WARNING} p", "5 days", "ended", f"{began + timedelta(5):%F}")


def test_a_second_click_on_the_switch_reports_the_same_success(site, home) -> None:
    site.have(a_quota(name="share", namespace=home))
    change(site, home, "share", action="Warn")
    page = Reader(site.url, ADMIN, f"/quotas/{home}/share/action")
    form = page.page, page.url
    page.press("Switch to Deny")

    page.page, page.url = form
    page.press("Switch to Deny")

    page.shows(SUCCESS, "refuses")
    assert items(site, home, "quotas")[0]["spec"]["action"] == "Deny"


def press_twice(page: Reader, button: str) -> None:
    form = page.page, page.url
    page.press(button)
    page.page, page.url = form
    page.press(button)


def test_a_second_click_on_save_reports_the_same_success(site, home) -> None:
    site.have(a_quota(name="share", namespace=home))
    page = Reader(site.url, ADMIN, f"/quotas/{home}/share/edit")
    page.fill({"cpu": "30"})

    press_twice(page, "Save")

    page.shows(SUCCESS, "saved")


def test_a_second_click_on_save_for_prices_reports_the_same_success(site) -> None:
    selector = {"matchLabels": {"metered": "yes"}}
    site.have(a_meter("services", prices=[{"metric": "services", "perHour": "1"}], namespaceSelector=selector))
    page = Reader(site.url, ADMIN, "/meters/services/prices")
    page.fill({"Price per hour 1": "2"})
    page.press("Preview")

    press_twice(page, "Save these prices" if page.select(WARNING) else "Save")

    page.shows(SUCCESS, "saved")


@pytest.fixture
def namesakes(site: Installation, home: str) -> str:
    """A namespace with two bindings called `account`. Each has a Shoot, and a quota with its own lifetime."""
    team = f"t{home}"
    site.have(
        a_quota(name="lent", namespace=home, scope="project", days=5),
        a_quota(name="own", namespace=team, scope="project", days=60),
    )
    for name, kind, owner in (("lent", "SecretBinding", home), ("own", "PrivateSecretBinding", team)):
        site.have(a_binding(name="account", namespace=team, kind=kind, quotas=[name], quota_namespace=owner))
        site.have(a_shoot(name, namespace=team, binding="account", binding_kind=kind))
    return team


def test_a_binding_does_not_count_the_clusters_of_its_namesake(site, home, namesakes) -> None:
    for path in (
        f"/namespaces/{namesakes}/end-access?account={home}/account",
        f"/quotas/{home}/lent/unbind?bindToNamespace={namesakes}&kind=SecretBinding&binding=account",
    ):
        Reader(site.url, ADMIN, path).shows("form p", "1 cluster")


@pytest.mark.parametrize("client", ["web", "plugin"])
def test_a_cluster_is_not_bounded_by_the_quota_of_its_bindings_namesake(site, home, namesakes, client) -> None:
    expire_at_age(site, namesakes, 10, "own")

    if client == "web":
        assert not mentions(member(site, namesakes, f"/clusters/{namesakes}/own").text(), f"{home}/lent")
        page = member(site, namesakes, f"/clusters/{namesakes}/own/extend")
        page.fill({"Last day": page.control("Last day").attrib["max"]})
        page.press("Extend the cluster")
    else:
        assert site.plugin(site.user(f"edit@{namesakes}"), "extend", "own", home=namesakes) == 0

    assert age_at_expiration(site, namesakes, "own") == 60


def test_namesakes_have_their_own_remaining_quota(site, namesakes, capsys) -> None:
    assert site.plugin(site.user(f"edit@{namesakes}"), home=namesakes) == 0

    lines = capsys.readouterr().out.splitlines()
    assert any(mentions(line, "PrivateSecretBinding/account", "60 days") for line in lines)


def test_a_total_that_is_being_deleted_is_named_before_a_binding_goes_without_it(site, home) -> None:
    have_cluster(site, home, share=7)
    site.api("DELETE", f"namespaces/{home}/quotas/total").raise_for_status()
    site.cluster.add_namespace(other := f"{home}-other")

    page = review_binding(site, home, "share", other)

    assert items(site, other, "secretbindings") == []
    page.shows(EFFECT, f"{home}/total", "deleted", "exceed")


def test_a_form_says_which_bindings_it_changed_before_one_was_refused(site, home) -> None:
    site.have(a_quota(name="total", namespace=home, metrics={"cpu": "5"}))
    for name in ("first", "second"):
        site.have(a_binding(name=name, namespace=home, quota_namespace=home))
        site.have(a_shoot(name, 2, namespace=home, binding=name))
    page = review_binding(site, home, "total")

    page.press("Bind anyway")

    assert bound(site, home) == [1, 0]
    (made,) = page.texts(f"{ERROR} li")
    assert mentions(made, f"{home}/first", f"{home}/total")


def test_a_review_names_each_change_to_a_quota(site, home) -> None:
    site.have(a_quota(name="share", namespace=home, metrics={"cpu": "20", "gpu": "4"}, days=14))
    page = Reader(site.url, ADMIN, f"/quotas/{home}/share/edit")
    page.fill({"cpu": "30", "gpu": "", "Lifetime in days": "7", "Contact": "Sam"})

    page.press("Save")

    assert sorted(page.texts(f"{WARNING} dd")) == ["14 → 7", "20 → 30", "4 → removed", "not set → Sam"]


@pytest.mark.parametrize("fields", [{"Period": "Week"}, {"When it is spent": "Evict"}, {"Grace period": "2h"}])
def test_the_settings_of_a_budget_need_an_amount(site, home, fields) -> None:
    site.have(a_quota(name="share", namespace=home, scope="shared", selects={"team": home}))
    page = Reader(site.url, ADMIN, f"/quotas/{home}/share/edit")
    page.fill(fields)

    page.press("Save")

    assert page.status == 422
    assert mentions(page.error_at("Budget in money"), "amount")


def test_a_quota_without_a_budget_is_saved_without_a_question(site, home) -> None:
    site.have(a_quota(name="share", namespace=home))
    page = Reader(site.url, ADMIN, f"/quotas/{home}/share/edit")
    page.fill({"cpu": "30"})

    page.press("Save")

    page.shows(SUCCESS, "saved")
    spec = items(site, home, "quotas")[0]["spec"]
    assert (spec["metrics"], spec.get("budget")) == ({"cpu": "30"}, None)


def test_a_budget_is_removed_by_clearing_its_amount(site, home) -> None:
    site.have(a_quota(name="share", namespace=home))
    change(site, home, "share", budget={"metrics": {"cpu": "100"}, "period": "Week"})
    page = Reader(site.url, ADMIN, f"/quotas/{home}/share/edit")
    page.fill({"CPU budget": ""})

    page.press("Save")
    page.press("Save anyway")

    assert "budget" not in items(site, home, "quotas")[0]["spec"]


def test_a_save_during_an_outage_can_be_sent_again(site, home) -> None:
    site.have(a_quota(name="share", namespace=home))
    page = Reader(site.url, ADMIN, f"/quotas/{home}/share/edit")
    page.fill({"cpu": "30"})
    site.cluster.server.stop()
    try:
        page.press("Save")
    finally:
        site.cluster.server.start()

    assert page.status == 503
    page.press("Send it again")

    assert items(site, home, "quotas")[0]["spec"]["metrics"] == {"cpu": "30"}
