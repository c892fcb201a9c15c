"""The server, the web UI and the plugin always show what refuses, and only call unenforced what is."""

from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest

from apis.meta.encoding import codec
from apis.meta.values import Object
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import (
    a_binding,
    a_claim,
    a_meter,
    a_metered_cluster,
    a_profile,
    a_quota,
    a_shoot,
    an_entry,
)
from tests.helpers.server.set_clock import SetClock
from tests.helpers.ui.callouts import EFFECT, SUCCESS, WARNING
from tests.helpers.ui.form_setup import home
from tests.helpers.ui.installation import ADMIN, Installation, installed
from tests.helpers.ui.reader import Reader
from tests.helpers.waiting import wait_until

__all__ = ["home"]  # Fixtures

pytestmark = pytest.mark.integration

CPU = "requests.cpu"
LICENSES = "example.com/licenses"
MONTHS_END = datetime(2090, 11, 30, 12, tzinfo=UTC)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Installation]:
    """An installation twelve hours before a month ends. Its Meter `pods` is ready, but has no prices."""
    directory = tmp_path_factory.mktemp("ui")
    with installed(directory, program=SetClock(directory / "now", MONTHS_END).program()) as installation:
        installation.have(a_meter(), a_metered_cluster())
        cluster = installation.api("GET", "meteredclusters/east").json() | {"status": {"meters": [an_entry()]}}
        installation.api("PUT", "meteredclusters/east/status", cluster).raise_for_status()
        yield installation


@pytest.fixture
def profile(site: Installation) -> Iterator[None]:
    """A CloudProfile. While there is one, Shoots may spend a cost budget even if pods have no prices."""
    site.have(a_profile())
    yield
    site.api("DELETE", "cloudprofiles/aws").raise_for_status()
    wait_until(lambda: not site.api("GET", "cloudprofiles?resourceVersion=0").json()["items"])


@pytest.fixture
def team(site: Installation, home: str) -> str:
    """A namespace whose labels `team` and `department` are both the name of the administrator's namespace."""
    site.cluster.add_namespace(f"t{home}", labels={"team": home, "department": home})
    return f"t{home}"


def selecting(home: str, name: str, label: str = "team", **spec: object) -> Object:
    quota = a_quota(name=name, namespace=home, scope="shared", metrics={LICENSES: "100"}, selects={label: home})
    quota["spec"] |= spec
    return quota


def bound(home: str, name: str, **spec: object) -> Object:
    quota = a_quota(name=name, namespace=home, scope="project", metrics={"cpu": "4"})
    quota["spec"] |= spec
    return quota


def budget(metric: str, hours: int, **fields: str) -> Object:
    return {"metrics": {metric: str(hours)}, "period": "Month", **fields}


def printed(site: Installation, capsys, user: str, *arguments: str, namespace: str) -> str:
    site.plugin(user, *arguments, home=namespace, now=MONTHS_END)
    output = capsys.readouterr()
    return " ".join((output.out + output.err).split())


@pytest.mark.parametrize("hours", [80, 8000], ids=["runs out", "lasts until it renews"])
def test_a_budget_that_warns_does_not_hide_the_one_that_refuses(site, home, team, capsys, hours: int) -> None:
    site.have(
        selecting(home, "soft", action="Warn", budget=budget(LICENSES, 20)),
        selecting(home, "hard", "department", budget=budget(LICENSES, hours)),
    )
    site.have(a_claim(metrics={LICENSES: "10"}, namespace=team, binding=None))
    member = site.user(f"view@{team}")

    page = Reader(site.url, member, f"/namespaces/{team}")

    page.shows(".remaining li", f"0 of {hours:,} spent", f"Set by {home}/hard", f"{home}/soft only warns", "0 of 20")
    page.shows(".budget", f"{home}/hard", "new workloads are refused")
    assert "get a warning" not in page.text()
    assert mentions(printed(site, capsys, member, namespace=team), f"{home}/hard", f"{home}/soft only warns")


@pytest.mark.usefixtures("profile")
def test_each_account_shows_the_budget_that_refuses_and_the_one_that_deletes(site, home, team) -> None:
    site.have(
        selecting(home, "soft", action="Warn", budget=budget("cpu", 2)),
        bound(home, "hard", budget=budget("cpu", 4)),
        bound(home, "final", scope="secret", budget=budget("cpu", 8, whenSpent="Expire", period="Once")),
        bound(home, "other", action="Warn", budget=budget("cpu", 1)),
        a_binding(name="first", namespace=team, quotas=["hard", "final"], quota_namespace=home),
        a_binding(name="second", namespace=team, quotas=["other"], quota_namespace=home, secret="other"),
        a_shoot(namespace=team, binding="first"),
    )

    page = Reader(site.url, site.user(f"view@{team}"), f"/namespaces/{team}")

    page.shows(".remaining li", f"Set by {home}/hard", f"{home}/soft only warns", f"{home}/final deletes clusters")
    page.shows(".remaining li", "0 of 2 spent", f"Set by {home}/soft", "which only warns")


def test_a_quota_with_a_budget_but_no_prices_is_partly_enforced(site, home, team, capsys) -> None:
    quota = selecting(home, "team", metrics={CPU: "4"}, budget=budget("cost", 100))
    facts = ("partly enforced", "nothing counts cost", f"still limits {CPU}")
    member = site.user(f"view@{team}")

    created = site.api("POST", f"namespaces/{home}/quotas", quota)

    assert mentions(created.headers["Warning"], *facts)
    wait_until(lambda: "nothing counts" in site.api("GET", f"namespaces/{home}/quotas/team").text)
    pages = {
        ".callout": Reader(site.url, ADMIN, f"/quotas/{home}/team"),
        "#attention": Reader(site.url, ADMIN, f"/?namespace={home}"),
        WARNING: Reader(site.url, member, f"/namespaces/{team}"),
    }
    for selector, page in pages.items():
        page.shows(selector, *facts[1:])
        assert "partly enforced" in page.text().lower()
        assert "not enforced" not in page.text().lower()
    assert mentions(printed(site, capsys, member, namespace=team), *facts)

    site.api("PATCH", f"namespaces/{home}/quotas/team", {"spec": {"metrics": {CPU: None}}}).raise_for_status()

    wait_until(lambda: "is not enforced" in Reader(site.url, ADMIN, f"/quotas/{home}/team").text())


@pytest.mark.usefixtures("profile")
def test_a_quota_with_a_mistaken_volume_class_is_partly_enforced(site, home, team) -> None:
    volume = a_profile()["spec"]["aws"]["constraints"]["volumeTypes"][0]["name"]
    site.have(
        bound(home, "share", metrics={"cpu": "4", f"storage.{volume}": "1Gi"}),
        a_binding(namespace=team, quotas=["share"], quota_namespace=home),
    )

    wait_until(lambda: "NothingCharges" in site.api("GET", f"namespaces/{home}/quotas/share").text)

    for path in (f"/quotas/{home}/share", f"/namespaces/{team}"):
        Reader(site.url, ADMIN, path).shows(".callout", "partly enforced", "still limits cpu")


@pytest.fixture
def tree(site: Installation, home: str, team: str) -> None:
    """The quotas `HOME/parent`, `HOME-child/child` and `HOME-grandchild/grandchild`, which all select `team`."""
    site.have(selecting(home, "parent", "department"), selecting(home, "elsewhere", "division"))
    parent = f"{home}/parent"
    for name in ("child", "grandchild"):
        place = f"{home}-{name}"
        site.have(a_quota(name=name, namespace=place, scope="shared", selects={"team": home}, parent=parent))
        parent = f"{place}/{name}"


@pytest.mark.usefixtures("tree")
@pytest.mark.parametrize(
    ("edited", "field", "affected"),
    [
        ("parent", "namespaceSelector", ["child", "grandchild"]),
        ("child", "parentRef", ["grandchild"]),
        ("grandchild", "namespaceSelector", ["grandchild"]),
    ],
)
def test_an_edit_names_the_child_quotas_that_stop_applying(site, home, team, edited, field, affected) -> None:
    values = {"namespaceSelector": {"matchLabels": {"site": "north"}}, "parentRef": {"name": "elsewhere"}}
    place = home if edited == "parent" else f"{home}-{edited}"
    path = f"namespaces/{place}/quotas/{edited}?dryRun=All"

    warnings = site.api("PATCH", path, {"spec": {field: values[field]}}).headers.get("Warning", "")

    assert mentions(warnings, *(f"{home}-{name}/{name} no longer applies to {team}" for name in affected))


@pytest.mark.usefixtures("tree")
def test_an_edit_that_keeps_the_childrens_namespaces_gets_no_warning(site, home) -> None:
    selector = {"matchLabels": {"team": home}}

    edited = site.api("PATCH", f"namespaces/{home}/quotas/parent", {"spec": {"namespaceSelector": selector}})

    assert "no longer" not in edited.headers.get("Warning", "")


@pytest.mark.usefixtures("tree")
def test_a_child_quota_that_applies_to_nothing_is_marked(site, home, team, capsys) -> None:
    assert "Applies to nothing" not in Reader(site.url, ADMIN, f"/?quotas={home}").text()
    form = Reader(site.url, ADMIN, f"/quotas/{home}/parent/edit")
    form.fill({"Labels of the namespaces": "department=another"})

    form.press("Save")
    warned = form.texts(EFFECT)
    form.press("Save anyway")

    wait_until(lambda: not site.api("GET", f"namespaces/{team}/appliedquotas").json()["items"])
    Reader(site.url, ADMIN, f"/?quotas={home}").shows("#quotas th", f"{home}-child/child", "Applies to nothing")
    Reader(site.url, ADMIN, f"/quotas/{home}/parent").shows(".tree th", f"{home}-child/child", "Applies to nothing")
    assert any(mentions(text, f"{home}-child/child", team) for text in warned)
    for arguments in (["show", f"{home}/parent"], ["show", f"{home}-child/child"], ["-A"]):
        shown = printed(site, capsys, ADMIN, *arguments, namespace=home)
        assert shown.count(f"apply to no namespace: {home}-child/child") == 1


@pytest.fixture
def project(site: Installation, home: str, team: str, profile: None) -> str:
    """A namespace on two accounts. Its cluster `old` uses half of the 4 CPUs of the first."""
    old = a_shoot("old", namespace=team, binding="first")
    old["metadata"]["finalizers"] = ["example.com/teardown"]
    site.have(
        bound(home, "share", scope="secret"),
        bound(home, "other"),
        a_binding(name="first", namespace=team, quotas=["share"], quota_namespace=home),
        a_binding(name="second", namespace=team, quotas=["other"], quota_namespace=home, secret="other"),
        old,
    )
    return team


@pytest.mark.parametrize("form", ["fit", "fit-amounts"])
@pytest.mark.parametrize("ended", [["first"], ["first", "second"]], ids=" and ".join)
def test_would_it_fit_says_that_access_has_ended(site, project, form: str, ended: list[str]) -> None:
    for binding in ended:
        site.api("DELETE", f"namespaces/{project}/crosssecretbindings/{binding}").raise_for_status()

    page = Reader(site.url, site.user(f"edit@{project}"), f"/namespaces/{project}/{form}")

    page.shows(WARNING, "Access to the account", "has ended", "first")
    assert "No quota limits" not in page.text()


def delete_cluster(site: Installation, namespace: str, name: str) -> None:
    path = f"namespaces/{namespace}/shoots/{name}"
    confirmed = {"metadata": {"annotations": {"confirmation.garden.sapcloud.io/deletion": "true"}}}
    site.api("PATCH", path, confirmed).raise_for_status()
    site.api("DELETE", path).raise_for_status()
    wait_until(lambda: "deletionTimestamp" in site.api("GET", f"{path}?resourceVersion=0").text)


def test_a_refusal_names_the_projects_own_clusters_that_are_being_deleted(
    site, home, project, capsys, tmp_path: Path
) -> None:
    site.have(a_binding(name="first", namespace=home, quotas=["share"], quota_namespace=home))
    for name, namespace, binding in (("foreign", home, "first"), ("unrelated", project, "second")):
        shoot = a_shoot(name, namespace=namespace, binding=binding)
        shoot["metadata"]["finalizers"] = ["example.com/teardown"]
        site.have(shoot)
        delete_cluster(site, namespace, name)
    new = a_shoot("new", namespace=project, binding="first")
    assert "being deleted" not in site.api("POST", f"namespaces/{project}/shoots", new).json()["message"]
    delete_cluster(site, project, "old")
    member = site.user(f"edit@{project}")
    (tmp_path / "one.json").write_bytes(codec.encode(new))
    several = {"apiVersion": "v1", "kind": "List", "items": [new, a_shoot("next", namespace=project, binding="first")]}
    (tmp_path / "two.json").write_bytes(codec.encode(several))
    page = Reader(site.url, member, f"/namespaces/{project}/fit")

    page.submit({"manifest": codec.encode(new).decode()})
    answers = [
        site.api("POST", f"namespaces/{project}/shoots", new).json()["message"],
        page.text("verdict"),
        *(printed(site, capsys, member, "why", "-f", str(file), namespace=project) for file in tmp_path.iterdir()),
    ]

    for answer in answers:
        assert mentions(answer, "being deleted", "old")
        assert "foreign" not in answer
        assert "unrelated" not in answer


@pytest.mark.usefixtures("profile")
def test_a_forbidden_machine_type_is_explained_in_a_sentence(site, home, team) -> None:
    shoot = a_shoot(namespace=team)
    (worker,) = shoot["spec"]["cloud"]["aws"]["workers"]
    machines = a_profile()["spec"]["aws"]["constraints"]["machineTypes"]
    allowed = next(machine["name"] for machine in machines if machine["name"] != worker["machineType"])
    site.have(
        bound(home, "share", machineTypes=[allowed]), a_binding(namespace=team, quotas=["share"], quota_namespace=home)
    )
    page = Reader(site.url, site.user(f"edit@{team}"), f"/namespaces/{team}/fit")

    page.submit({"manifest": codec.encode(shoot).decode()})

    page.shows("#verdict li", f"{home}/share", "doesn't allow", worker["machineType"], worker["name"], allowed)
    assert "spec.cloud" not in page.text("verdict")


def test_deleting_a_namespaces_last_quota_leads_to_all_quotas(site, home) -> None:
    site.have(bound(home, "first"), bound(home, "last"), bound(f"x{home}", "kept"))

    for name, title in (("first", f"Overview of {home}"), ("last", "Overview")):
        page = Reader(site.url, ADMIN, f"/quotas/{home}/{name}/delete")
        page.press("Delete the quota")

        page.shows(SUCCESS, "deleted")
        assert page.texts("h1") == [title]


@pytest.mark.usefixtures("profile")
def test_whoever_created_a_cluster_is_called_its_creator(site, home, team, capsys) -> None:
    site.have(bound(home, "share", clusterLifetimeDays=1))
    site.have(a_binding(namespace=team, quotas=["share"], quota_namespace=home), a_shoot(namespace=team))

    for path in (f"/namespaces/{team}", f"/clusters/{team}/shoot", f"/search?q={ADMIN}"):
        text = Reader(site.url, ADMIN, path).text()
        assert "Creator" in text
        assert "Owner" not in text
    assert "CREATOR" in printed(site, capsys, ADMIN, "expiring", namespace=team)
