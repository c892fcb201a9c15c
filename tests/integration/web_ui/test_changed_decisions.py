"""A decision on a quota request only changes what its author mentions, and only in the state that they saw."""

import sys
from types import SimpleNamespace

import pytest
from selenium.webdriver.common.keys import Keys

from tests.helpers.clients.api import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_shoot, a_worker
from tests.helpers.ui.callouts import EFFECT, ERROR, WARNING
from tests.helpers.ui.form_setup import ask, home, items, namespace
from tests.helpers.ui.installation import ADMIN, Installation
from tests.helpers.ui.reader import Reader

__all__ = ["home", "namespace"]  # Fixtures

pytestmark = pytest.mark.integration

END = "2099-03-31T08:00:00Z"
GRANTED = {"metrics": {"cpu": "4"}, "budget": {"metrics": {"gpu": "10"}}, "expirationTime": END}
MESSAGE = "Half of it.\nAsk again in April."


def decide(site: Installation, namespace: str, verdict: str, **fields: object) -> None:
    path = f"namespaces/{namespace}/quotarequests/more/approval"
    site.api("PUT", path, {"decision": verdict, **fields}).raise_for_status()


def status(site: Installation, namespace: str) -> Object:
    (request,) = items(site, namespace, "quotarequests")
    found: Object = request["status"]
    return found


@pytest.fixture
def pending(site: Installation, home: str, namespace: str) -> str:
    """A namespace whose request `more` asks for something of every kind."""
    spec = {"metrics": {"memory": "100Gi"}, "budget": {"metrics": {"gpu": "100", "memory": "1Pi"}}}
    site.api("PATCH", f"namespaces/{home}/quotas/share", {"spec": spec}).raise_for_status()
    metrics = {"cpu": "8", "gpu": "2", "memory": "64Gi"}
    budget = {"metrics": {"gpu": "50", "memory": "1Ti"}}
    ask(site, namespace, home, metrics=metrics, budget=budget, additionalLifetimeDays=3)
    return namespace


@pytest.fixture
def granted(site: Installation, pending: str) -> str:
    """The same namespace, after a part of its request was granted."""
    decide(site, pending, "Grant", **GRANTED, additionalLifetimeDays=0, message=MESSAGE)
    return pending


def test_approve_keeps_what_it_does_not_mention(site, granted) -> None:
    expected: Object = dict(GRANTED)
    for flag, change in (
        ("--yes", {}),
        ("--metric=gpu=1", {"metrics": {"cpu": "4", "gpu": "1"}}),
        ("--until=2099-04-30", {"expirationTime": "2099-04-30T23:59:59Z"}),
        ("--days=2", {"additionalLifetimeDays": 2}),
        ("--budget=gpu=20", {"budget": {"metrics": {"gpu": "20"}}}),
        ("--metric=cpu=0", {"metrics": {"gpu": "1"}}),
    ):
        assert site.plugin(ADMIN, "approve", f"{granted}/more", "--yes", flag) == 0

        expected |= change
        stored = status(site, granted)
        assert (stored["granted"], stored.get("message")) == (expected, MESSAGE), flag


def test_empty_values_remove_the_date_and_the_message_of_a_grant(site, granted) -> None:
    assert site.plugin(ADMIN, "approve", f"{granted}/more", "--yes", "--until", "", "--message", "") == 0

    stored = status(site, granted)
    assert stored["granted"] == {"metrics": GRANTED["metrics"], "budget": GRANTED["budget"]}
    assert "message" not in stored


def test_deny_names_the_grant_that_it_revokes_and_a_later_approval_starts_afresh(site, granted, capsys) -> None:
    for was_granted in (True, False):
        assert site.plugin(ADMIN, "deny", f"{granted}/more", "--message=No") == 0
        assert mentions(capsys.readouterr().out, "denied", "revoked", "cpu: 4") == was_granted

    assert site.plugin(ADMIN, "approve", f"{granted}/more", "--yes") == 0

    stored = status(site, granted)
    assert stored["granted"]["metrics"] == {"cpu": "8", "gpu": "2", "memory": "64Gi"}
    assert "message" not in stored


@pytest.mark.parametrize(("amount", "is_lower"), [("6", False), ("2", True)])
def test_the_form_keeps_the_rest_of_a_grant_and_says_what_changes(site, granted, amount: str, is_lower: bool) -> None:
    page = Reader(site.url, ADMIN, f"/requests/{granted}/more")
    page.fill({"CPUs": amount})
    page.press("Approve")
    effects = " ".join(page.texts(EFFECT))
    page.press("Confirm")

    stored = status(site, granted)
    assert (stored["granted"], stored.get("message")) == (GRANTED | {"metrics": {"cpu": amount}}, MESSAGE)
    assert mentions(effects, "4 more CPUs", f"{amount} more CPUs")
    assert mentions(effects, "lower limit") == is_lower


@pytest.mark.parametrize("other", [{"verdict": "Deny"}, {"verdict": "Grant", "metrics": {"cpu": "1"}}])
def test_approve_does_not_replace_a_decision_that_was_made_while_it_asked(site, pending, monkeypatch, other) -> None:
    decided = []

    def answer() -> str:
        decide(site, pending, **other)
        decided.append(status(site, pending))
        return "y\n"

    monkeypatch.setattr(sys, "stdin", SimpleNamespace(readline=answer))

    assert site.plugin(ADMIN, "approve", f"{pending}/more") == 1
    assert [status(site, pending)] == decided


def test_a_grant_that_the_page_did_not_show_is_not_withdrawn(site, pending) -> None:
    page = Reader(site.url, site.user(f"edit@{pending}"), f"/requests/{pending}/more/withdraw")
    decide(site, pending, "Grant", **GRANTED)

    page.press("Withdraw the request")

    assert page.status == 409
    assert status(site, pending)["granted"]["metrics"] == {"cpu": "4"}
    page.shows(WARNING, "4 more CPUs")
    page.press("Withdraw the request")
    assert not items(site, pending, "quotarequests")


def test_a_grant_that_the_page_did_not_show_is_not_taken_back(site, granted) -> None:
    page = Reader(site.url, ADMIN, f"/requests/{granted}/more")
    page.press("Take back")
    decide(site, granted, "Grant", metrics={"cpu": "1"})

    page.press("Confirm")

    assert (page.status, status(site, granted)["phase"]) == (409, "Granted")
    assert page.texts(ERROR)


def test_enter_reviews_an_amount_that_was_edited_after_take_back(site, browser, granted) -> None:
    browser.open(f"{site.url}/requests/{granted}/more", ADMIN)
    browser.press("Take back")

    browser.fill({"CPUs": "2"})
    browser.control("CPUs").send_keys(Keys.ENTER)

    browser.sees("2 more CPUs")
    assert status(site, granted)["granted"] == GRANTED
    browser.press("Confirm")
    assert status(site, granted)["granted"] == GRANTED | {"metrics": {"cpu": "2"}}
    assert status(site, granted)["message"] == MESSAGE


def test_an_edit_before_take_back_does_not_keep_the_grant(site, granted) -> None:
    page = Reader(site.url, ADMIN, f"/requests/{granted}/more")

    page.fill({"CPUs": "2"})
    page.press("Take back")
    page.press("Confirm")

    assert status(site, granted)["phase"] == "Denied"


@pytest.mark.parametrize(("typed", "stored"), [(MESSAGE, None), ("We need them back.", "We need them back.")])
def test_take_back_only_sends_a_message_that_was_written_for_it(site, granted, typed, stored) -> None:
    page = Reader(site.url, ADMIN, f"/requests/{granted}/more")

    page.fill({"Message": typed})
    page.press("Take back")
    page.press("Confirm")

    assert (status(site, granted)["phase"], status(site, granted).get("message")) == ("Denied", stored)


def test_a_size_without_a_suffix_gets_a_warning_before_it_is_granted(site, pending, monkeypatch, capsys) -> None:
    monkeypatch.setattr(sys, "stdin", SimpleNamespace(readline=lambda: "n\n"))
    for flag in ("--metric", "--budget"):
        assert site.plugin(ADMIN, "approve", f"{pending}/more", flag, "memory=32") == 1
        assert mentions(capsys.readouterr().err, 32, "suffix")

    page = Reader(site.url, ADMIN, f"/requests/{pending}/more")
    page.fill({"memory": "32"})
    page.press("Approve")

    page.shows(EFFECT, 32, "suffix")
    assert status(site, pending)["phase"] == "Pending"


@pytest.mark.parametrize("command", ["request other --reason=x", "approve more --yes"])
def test_two_names_for_one_metric_are_a_usage_error(site, home, namespace, command: str, capsys) -> None:
    gpus = {"requests.nvidia.com/gpu": "8"}
    spec = {"metrics": {"gpu": None, **gpus}, "budget": {"metrics": gpus}}
    site.api("PATCH", f"namespaces/{home}/quotas/share", {"spec": spec}).raise_for_status()
    ask(site, namespace, home, metrics=gpus, budget={"metrics": gpus})
    arguments = (*command.split(), "-n", namespace, f"--quota={home}/share")

    for flag, name in (("--metric", "nvidia.com/gpu"), ("--budget", "requests.nvidia.com/gpu")):
        assert site.plugin(ADMIN, *arguments, flag, "gpu=1", flag, f"{name}=8") == 2
        assert mentions(capsys.readouterr().err, flag, "requests.nvidia.com/gpu")

    assert status(site, namespace)["phase"] == "Pending"


@pytest.mark.parametrize(("form", "button"), [("", "Confirm"), ("/withdraw", "Withdraw the request")])
def test_a_grant_is_not_taken_back_if_that_has_a_new_effect(site, home, granted, form, button) -> None:
    site.have(a_shoot("training", namespace=granted, workers=[a_worker(machine="gpu")]))
    page = Reader(site.url, ADMIN, f"/requests/{granted}/more{form}")
    if not form:
        page.press("Take back")
    expiring = {"spec": {"budget": {"whenSpent": "Expire"}}}
    site.api("PATCH", f"namespaces/{home}/quotas/share", expiring).raise_for_status()

    page.press(button)

    assert status(site, granted)["phase"] == "Granted"
    page.shows(WARNING if form else EFFECT, f"{granted}/training", "deleted")
    page.press(button)
    assert [request["status"]["phase"] for request in items(site, granted, "quotarequests")] != ["Granted"]


def test_denying_again_keeps_the_message_and_approving_drops_it(site, pending) -> None:
    decide(site, pending, "Deny", message=MESSAGE)

    Reader(site.url, ADMIN, f"/requests/{pending}/more").press("Deny")
    assert status(site, pending).get("message") == MESSAGE

    page = Reader(site.url, ADMIN, f"/requests/{pending}/more")
    page.press("Approve")
    assert (status(site, pending)["phase"], status(site, pending).get("message")) == ("Granted", None)


@pytest.mark.parametrize(("flags", "stored"), [((), MESSAGE), (("--message=",), None), (("--message=No",), "No")])
def test_deny_keeps_the_message_of_an_earlier_denial(site, pending, flags, stored) -> None:
    decide(site, pending, "Deny", message=MESSAGE)

    assert site.plugin(ADMIN, "deny", f"{pending}/more", *flags) == 0

    assert status(site, pending).get("message") == stored


def test_a_revoked_request_shows_what_had_been_granted(site, granted, capsys) -> None:
    member = site.user(f"edit@{granted}")
    for _ in range(2):
        decide(site, granted, "Deny")

        assert mentions(Reader(site.url, member, f"/requests/{granted}/more").text(), "4 more CPUs")
        assert mentions(Reader(site.url, member, f"/requests?namespace={granted}").text(), "4 more CPUs")
        assert site.plugin(member, "requests", home=granted) == 0
        assert mentions(capsys.readouterr().out, "cpu: 4", "revoked")
        assert (status(site, granted).get("granted"), status(site, granted)["endedGrant"]) == (None, GRANTED)

    decide(site, granted, "Grant")
    assert "endedGrant" not in status(site, granted)


def test_the_picker_and_the_server_agree_on_a_grants_last_day(site, home, namespace) -> None:
    ask(site, namespace, home, metrics={"cpu": "8"}, expirationTime=END)
    decide(site, namespace, "Grant", expirationTime="2099-03-01T00:00:00Z")
    page = Reader(site.url, ADMIN, f"/requests/{namespace}/more")

    page.fill({"Last day": END[:10]})
    assert page.control("Last day").get("max") == END[:10]
    page.press("Approve")
    page.press("Confirm")

    assert status(site, namespace)["granted"]["expirationTime"] == END
