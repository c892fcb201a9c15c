"""Pages and the plugin answer in their own terms, and say all that the user needs for the next step."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from apis.meta.encoding import codec
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_binding, a_claim, a_priced_profile, a_quota, a_shoot, a_worker
from tests.helpers.ui.callouts import EFFECT, ERROR, WARNING
from tests.helpers.ui.form_setup import ask, home, namespace, team, unchanged
from tests.helpers.ui.installation import ADMIN, Installation, installed
from tests.helpers.ui.reader import Reader

__all__ = ["home", "namespace", "team", "unchanged"]  # Fixtures

pytestmark = pytest.mark.integration

API_TEXT = re.compile(r"spec\.|quotas:|whenSpent|\bExpire\b|was removed|omit the metric|is forbidden|requested: ")


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    with installed(tmp_path_factory.mktemp("ui"), arguments=["--currency=EUR"]) as site:
        site.have(a_priced_profile(small="0.5", gp2="0"))
        yield site


def text_of(obj: object) -> str:
    return codec.encode(obj).decode()


def member(site: Installation, namespace: str, path: str) -> Reader:
    return Reader(site.url, site.user(f"edit@{namespace}"), path)


def change(site: Installation, home: str, quota: str, **spec: object) -> None:
    site.api("PATCH", f"namespaces/{home}/quotas/{quota}", {"spec": spec}).raise_for_status()


def test_a_review_uses_the_words_of_its_form(site, unchanged) -> None:
    page = Reader(site.url, ADMIN, f"/quotas/{unchanged[0]}/total/edit")
    page.fill({"Budget in EUR": "500", "When it is spent": "Expire", "Lifetime in days": "", "gpu": ""})

    page.press("Preview")

    assert not API_TEXT.findall(page.texts(WARNING)[0])
    page.shows(EFFECT, "cost budget", "no limit")
    page.shows(EFFECT, "When it is spent", "all projects")
    page.shows(EFFECT, "Lifetime in days", "removed")
    page.shows(EFFECT, "gpu", "removed")
    page.shows(".differences", "When it is spent", "Delete clusters")


def test_unbinding_is_described_as_something_that_has_not_happened(site, unchanged) -> None:
    home, namespace = unchanged
    page = Reader(site.url, ADMIN, f"/quotas/{home}/share")

    page.press(f"Unbind {namespace}/binding")

    assert not API_TEXT.findall(page.text())
    page.shows(WARNING, f"{home}/share", "limits stop applying")


def test_an_error_gives_advice_that_suits_a_form(site, home, namespace) -> None:
    change(site, home, "share", budget={"metrics": {"cost": "500"}})
    page = member(site, namespace, f"/namespaces/{namespace}/ask?quota={home}/share")

    page.submit({"spec.budget.metrics[cost]": "0", "spec.reason": "a test", "suffix": "a"})

    assert not API_TEXT.findall(page.texts(ERROR)[0])
    page.shows(ERROR, "cost budget", "greater than 0")


@pytest.mark.parametrize(
    ("documents", "facts"),
    [([""] * 2, ["more than one document", "kubectl quota why"]), (["elsewhere"], ["namespace elsewhere"])],
)
def test_a_manifest_that_cannot_be_checked_here_gets_the_reason(site, unchanged, documents, facts) -> None:
    namespace = unchanged[1]
    page = member(site, namespace, f"/namespaces/{namespace}/fit")
    page.fill({"Manifest": "\n---\n".join(text_of(a_shoot(namespace=own or namespace)) for own in documents)})

    page.press("Check the manifest")

    assert mentions(page.error_at("Manifest"), *facts)


def test_the_plugin_names_both_namespaces_of_a_manifest(site, unchanged, tmp_path: Path, capsys) -> None:
    namespace = unchanged[1]
    file = tmp_path / "cluster.json"
    file.write_text(text_of(a_shoot(namespace="elsewhere")))

    assert site.plugin(ADMIN, "why", "-f", str(file), "-n", namespace) == 1

    assert mentions(capsys.readouterr().err, "elsewhere", namespace, "-n")


def test_a_verdict_names_the_overrun_that_a_request_must_cover(site, home, team, tmp_path: Path, capsys) -> None:
    change(site, home, "each", metrics={"pods": "60"})
    site.have(a_claim("more", {"pods": "37"}, namespace=team, binding=None))
    change(site, home, "each", metrics={"pods": "32"})
    page = member(site, team, f"/namespaces/{team}/fit-amounts")
    page.fill({"Number of pods": "2"})

    page.press("Check")

    page.shows("#verdict li", "needs 2", "8 over", 32)
    page.shows("h2", "Request 10 more")
    file = tmp_path / "claim.json"
    file.write_text(text_of(a_claim("new", {"pods": "2"}, namespace=team, binding=None)))
    assert site.plugin(ADMIN, "why", "-f", str(file)) == 3
    assert mentions(" ".join(capsys.readouterr().out.split()), "needs 2", "8 over", "40 of 32")


def test_a_refused_move_says_what_must_change(site, home, namespace) -> None:
    site.have(a_quota(name="small", namespace=home, scope="project", metrics={"cpu": "4"}, days=1))
    page = Reader(site.url, ADMIN, f"/quotas/{home}/small/bind")

    page.submit({"bindToNamespace": namespace, "secretRef.name": "account"})

    (error,) = page.texts(ERROR)
    assert "ask the owner" not in error
    assert not API_TEXT.findall(error)
    page.shows(f"{ERROR} p", "needs 8", f"{home}/small", "4 of 4")
    page.shows(f"{ERROR} p", f"{home}/small", "must be raised")


def test_extend_is_only_offered_if_it_leads_to_an_action(site, home, namespace) -> None:
    site.api("PATCH", f"namespaces/{home}/quotas/total", {"spec": {"clusterLifetimeDays": 7}}).raise_for_status()
    site.have(a_shoot("last", namespace=namespace, workers=[a_worker()]))
    path = f"/clusters/{namespace}/last"
    page = member(site, namespace, path)

    assert "Extend" not in page.texts("a")
    page.press("Why you can't extend it")
    page.shows(WARNING, f"{home}/total", "7 days", "the help desk")
    assert "Extend" in Reader(site.url, ADMIN, path).texts("a")


def test_bindings_with_the_same_name_show_their_kinds(site, home, namespace) -> None:
    site.have(a_binding(namespace=namespace, kind="SecretBinding", quotas=["share", "total"], quota_namespace=home))
    page = Reader(site.url, ADMIN, f"/quotas/{home}/share")

    for kind in ("SecretBinding", "CrossSecretBinding"):
        page.shows("tr", "binding", kind, f"{home}/account")
    page.press(f"Unbind {namespace}/binding (SecretBinding)")
    page.shows("h1", "SecretBinding", f"{namespace}/binding")


def test_a_requests_money_has_separators_and_its_currency(site, home, namespace, capsys) -> None:
    change(site, home, "share", budget={"metrics": {"cost": "4000"}})
    change(site, home, "total", budget={"metrics": {"cost": "520000"}})
    ask(site, namespace, home, budget={"metrics": {"cost": "1500"}})
    amounts = ("4,000.00 EUR", "5,500.00 EUR", "1,500.00 EUR", "520,000.00 EUR")

    page = Reader(site.url, ADMIN, f"/requests/{namespace}/more")

    page.shows(".increase", *amounts)
    page.shows("dd", "1,500.00 EUR")
    assert site.plugin(ADMIN, "approve", f"{namespace}/more", "--yes") == 0
    assert mentions(" ".join(capsys.readouterr().err.split()), *amounts)
    page.open(f"/requests/{namespace}/more")
    page.press("Take back")
    page.shows(EFFECT, "takes back", "1,500.00 EUR")


def test_a_setting_without_effect_is_not_called_forbidden(site, home, namespace) -> None:
    page = Reader(site.url, ADMIN, f"/quotas/{home}/share/edit")
    page.fill({"Budget in EUR": "5", "Period": "Day", "When it is spent": "Expire"})

    page.press("Save")

    page.shows(ERROR, "When it is spent: clusters are deleted", "longer period")


def test_approving_again_shows_the_change_from_the_present_limits(site, home, namespace, capsys) -> None:
    ask(site, namespace, home, metrics={"cpu": "8"}, additionalLifetimeDays=2)

    def approve(*flags: str) -> str:
        assert site.plugin(ADMIN, "approve", f"{namespace}/more", "--yes", *flags) == 0
        return " ".join(capsys.readouterr().err.split())

    assert mentions(approve(), "from 20 to 28 (8 more)", "from 28 to 30 (2 more)")
    assert mentions(approve(), "cpu: stays at 28", "lifetime: stays at 30")
    assert mentions(approve("--metric", "cpu=3", "--days", "0"), "from 28 to 23 (5 less)", "from 30 to 28 (2 less)")
    assert mentions(approve("--metric", "cpu=0", "--days", "1"), "from 23 to 20 (3 less)", "from 28 to 29 (1 more)")
