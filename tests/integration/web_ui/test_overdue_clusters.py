"""A cluster that became overdue during an outage is shown as such, and an extension really saves it."""

from collections.abc import Iterator
from datetime import timedelta

import pytest

from apis.garden.v1beta1.gardener.shoot import EXPIRATION
from apis.meta.types.times import format_rfc3339
from apis.meta.unstructured import text_at
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.fakes.clock import NOW
from tests.helpers.objects.builders import a_binding, a_claim, a_profile, a_quota, a_shoot
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.callouts import ERROR, WARNING
from tests.helpers.ui.installation import ADMIN, Installation, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

pytestmark = pytest.mark.integration

BACK = NOW + timedelta(days=40)
MEMBER = "edit@garden-dev"
BUDGET = {"metrics": {"cpu": "1"}, "period": "Once"}
SPENT: dict[str, Object] = {
    "deadline": {"budget": BUDGET | {"whenSpent": "Expire"}},
    "deny": {"clusterLifetimeDays": 14, "budget": BUDGET},
    "warn": {"clusterLifetimeDays": 14, "budget": BUDGET, "action": "Warn"},
    "other-metric": {"clusterLifetimeDays": 14, "budget": BUDGET | {"metrics": {"gpu": "1"}}},
    "expire": {"budget": BUDGET | {"whenSpent": "Expire"}},
    "expire-short": {"clusterLifetimeDays": 42, "budget": BUDGET | {"whenSpent": "Expire"}},
    "expire-long": {"clusterLifetimeDays": 90, "budget": BUDGET | {"whenSpent": "Expire"}},
}
"""The specs of quotas whose budgets are spent before the outage. Each has a namespace of the same name."""


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    """Has Shoots with a lifetime of 14 days. The one called `early` has a chosen date before that."""
    directory = tmp_path_factory.mktemp("overdue")
    clock = SetClock(directory / "clock", NOW)
    early = a_shoot("early")
    early["metadata"]["annotations"] = {EXPIRATION: format_rfc3339(NOW + timedelta(days=3))}
    with installed(directory, program=clock.program()) as installation:
        installation.have(a_profile(), a_quota(days=14), a_binding(quotas=["quota"]))
        installation.have(early, a_shoot("form"), a_shoot("plugin"))
        spend_budgets(installation, clock)
        installation.cluster.server.stop()
        clock.set(BACK)
        installation.cluster.server.start()
        yield installation


def spend_budgets(site: Installation, clock: SetClock) -> None:
    for name, spec in SPENT.items():
        site.have(a_quota(name=name, days=spec.get("clusterLifetimeDays")), a_binding(namespace=name, quotas=[name]))
        site.have(a_shoot(namespace=name), a_claim(metrics={"gpu": "1"}, namespace=name))
    clock.set(NOW + timedelta(hours=2))
    for name, spec in SPENT.items():
        site.api("PATCH", f"namespaces/garden-trial/quotas/{name}", {"spec": spec}).raise_for_status()
    wait_until(lambda: all("" < date_of(site, "shoot", name) < format_rfc3339(BACK) for name in SPENT))


def date_of(site: Installation, name: str, namespace: str = "garden-dev") -> str:
    shoot = site.api("GET", f"namespaces/{namespace}/shoots/{name}").json()
    return text_at(shoot, "metadata", "annotations", EXPIRATION)


def test_an_overdue_cluster_is_shown_and_listed(site: Installation, capsys) -> None:
    Reader(site.url, site.user(MEMBER), "/clusters/garden-dev/early").shows(ERROR, "overdue")

    assert site.plugin(ADMIN, "expiring", "-A", "--days", "1", now=BACK) == 0
    assert any(mentions(line, "garden-dev/early", "overdue") for line in capsys.readouterr().out.splitlines())


def test_the_form_suggests_a_day_in_the_future(site: Installation) -> None:
    page = Reader(site.url, ADMIN, "/clusters/garden-dev/form/extend")

    page.press("Extend the cluster")

    assert date_of(site, "form") > format_rfc3339(BACK)


def test_the_plugin_counts_the_days_from_now(site: Installation) -> None:
    assert site.plugin(ADMIN, "extend", "garden-dev/plugin", "--days", "2", now=BACK) == 0

    assert date_of(site, "plugin") == format_rfc3339(BACK + timedelta(days=2))


def test_a_member_is_not_offered_an_extension_that_has_passed(site: Installation) -> None:
    member = site.user(MEMBER)

    Reader(site.url, member, "/clusters/garden-dev/early/extend").shows(WARNING, "14 days", "ended", "owner")
    assert site.plugin(member, "extend", "garden-dev/early", now=BACK) == 1


def test_the_plugin_recommends_no_request_for_the_budget_of_an_account(site: Installation, capsys) -> None:
    assert site.plugin(site.user("edit@deadline"), "extend", "deadline/shoot", now=BACK) == 1

    error = capsys.readouterr().err
    assert mentions(error, "budget", "garden-trial/deadline", "owner")
    assert not mentions(error, "kubectl quota request")


def test_the_plugin_does_not_say_that_an_overdue_cluster_expires_later(site: Installation, capsys) -> None:
    day = (BACK - timedelta(days=2)).date().isoformat()

    assert site.plugin(ADMIN, "extend", "garden-dev/early", "--until", day, now=BACK) == 1

    assert mentions(capsys.readouterr().err, "--until", "past")


@pytest.mark.parametrize("name", ["deny", "expire-short"])
def test_the_form_says_that_a_spent_budget_must_be_raised_first(site: Installation, name: str) -> None:
    page = Reader(site.url, ADMIN, f"/clusters/{name}/shoot/extend")
    page.shows(WARNING, f"garden-trial/{name}", "budget", "raised")
    assert mentions(page.text(), "beyond") == (name == "expire-short")
    assert ("Extend the cluster" in page.texts("button")) == (name == "expire-short")

    version = {field.get("name"): field.get("value") for field in page.select("input")}.get("version", "")
    page.submit({"version": version, "until": (BACK + timedelta(days=7)).date().isoformat()})

    assert date_of(site, "shoot", name) < format_rfc3339(BACK)
    page.shows(WARNING, f"garden-trial/{name}", "budget", "raised")


@pytest.mark.parametrize("name", ["warn", "other-metric", "expire", "expire-long"])
def test_the_form_asks_for_no_budget_if_the_server_accepts_its_day(site: Installation, name: str) -> None:
    page = Reader(site.url, ADMIN, f"/clusters/{name}/shoot/extend")
    assert not page.select(WARNING)

    page.press("Extend the cluster")

    assert date_of(site, "shoot", name) > format_rfc3339(BACK)


def test_a_member_is_not_told_to_act_before_a_deadline_that_has_passed(site: Installation) -> None:
    page = Reader(site.url, site.user("edit@deadline"), "/clusters/deadline/shoot/extend")

    page.shows(WARNING, "budget", "raised", "soon")
    assert date_of(site, "shoot", "deadline")[:4] not in " ".join(page.texts(WARNING))
    assert not mentions(page.text(), "before then")


def a_terminating(site: Installation, plural: str, obj: Object) -> str:
    obj["metadata"]["finalizers"] = ["example.com/hold"]
    site.have(obj)
    name = text_at(obj, "metadata", "name")
    site.api("DELETE", f"namespaces/garden-dev/{plural}/{name}").raise_for_status()
    return f"garden-dev/{name}"


def test_the_plugin_says_that_a_cluster_or_claim_is_being_deleted(site: Installation, capsys) -> None:
    claim = a_claim("ending", expirationTime=format_rfc3339(BACK + timedelta(days=1)))
    for name in (a_terminating(site, "shoots", a_shoot("going")), a_terminating(site, "quotaclaims", claim)):
        assert site.plugin(ADMIN, "extend", name, "--days", "3", now=BACK) == 1
        assert mentions(capsys.readouterr().err, name, "being deleted")


def test_the_form_offers_no_request_for_a_cluster_that_is_being_deleted(site: Installation) -> None:
    site.have(a_quota(name="own", scope="project", days=14), a_binding(name="own", quotas=["own"]))
    name = a_terminating(site, "shoots", a_shoot("leaving", binding="own"))

    page = Reader(site.url, site.user(MEMBER), f"/clusters/{name}/extend")

    page.shows(WARNING, "being deleted")
    assert not mentions(page.text(), "Request")
