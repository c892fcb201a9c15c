"""The example chart for many projects, with lists as people type them."""

import pytest
import yaml

from apis.garden.v1beta1.gardener.secretbindings import NOTIFY, PROFILE_LABEL
from tests.helpers.facts import mentions
from tests.helpers.server.chart import run
from tests.helpers.server.process import ROOT

RED = "projects: [{namespace: garden-red, group: red}]"


def template(values: str, name: str = "bindings"):
    chart = str(ROOT / "hack/examples/projects")
    return run("helm", "template", chart, "-f", "-", "-s", f"templates/{name}.yaml", stdin=values)


def objects(values: str, name: str = "bindings") -> list[dict]:
    done = template(values, name)
    assert done.returncode == 0, done.stderr
    return list(yaml.safe_load_all(done.stdout))


def test_a_second_account_has_its_own_binding() -> None:
    (first,) = objects(RED)
    (second,) = objects(f"{RED}\naccount: {{binding: second, namespace: garden-second}}")

    assert (first["metadata"]["name"], second["metadata"]["name"]) == ("trial", "second")
    assert second["secretRef"]["namespace"] == "garden-second"


def test_a_project_can_have_another_share() -> None:
    bindings = objects("projects: [{namespace: a, group: a, share: large}, {namespace: b, group: b, share: }]")

    assert [binding["quotas"][1]["name"] for binding in bindings] == ["large", "trial-project"]


@pytest.mark.parametrize("address", ["a@example.com", "#quota-a"])
def test_a_project_can_have_an_address(address: str) -> None:
    bindings = objects(f'projects: [{{namespace: a, group: a, notify: "{address}"}}, {{namespace: b, group: b}}]')

    assert [binding["metadata"].get("annotations") for binding in bindings] == [{NOTIFY: address}, None]


def test_a_namespace_has_its_labels_and_outlives_its_release() -> None:
    namespace, _ = objects('projects: [{namespace: a, group: a, labels: {cost-center: "007"}}]', "namespaces")

    assert namespace["metadata"]["labels"] == {"cost-center": "007"}
    assert namespace["metadata"]["annotations"]["helm.sh/resource-policy"] == "keep"


@pytest.mark.parametrize(("account", "profile"), [("{}", "sky"), ("{profile: gcp}", "gcp"), ('{profile: ""}', None)])
def test_a_binding_names_its_cloud_profile(account: str, profile: str | None) -> None:
    (binding,) = objects(f"{RED}\naccount: {account}")

    assert binding["metadata"].get("labels", {}).get(PROFILE_LABEL) == profile


@pytest.mark.parametrize("group", ["1234567", "no", "cn=red,ou=teams"])
def test_a_group_in_quotes_stays_as_it_is(group: str) -> None:
    _, members = objects(f'projects: [{{namespace: a, group: "{group}"}}]', "namespaces")

    assert members["subjects"][0]["name"] == group


@pytest.mark.parametrize(
    ("values", "facts"),
    [
        ("projects:", ["projects must be a list"]),
        ("project: [{namespace: a, group: a}]", ["projects must be a list"]),
        ("projects: {garden-red: {group: red}}", ["projects must be a list"]),
        ("projects: [garden-red]", ["project 1", "{namespace: garden-red, group: red}"]),
        ("projects: [{namespace: a, group: a}, null]", ["project 2", "{namespace: garden-red, group: red}"]),
        ("projects: [{namespace: a}]", ["project 1", "needs a group"]),
        ("projects: [{namespace: a, group: 1234567}]", ["group", "quotes"]),
        ("projects: [{namespace: no, group: a}]", ["namespace", "quotes"]),
        ("projects: [{namespace: a, group: [red, blue]}]", ["group", "one name"]),
        ("projects: [{namespace: a, group: cn=red,ou=teams}]", ["ou=teams", "quotes"]),
        ("projects: [{namespace: a, group: a, labels: [team]}]", ["project 1", "labels must look like"]),
        ("projects: [{namespace: a, group: a, labels: {cost-center: 007}}]", ["label cost-center", "quotes"]),
        ("projects: [{namespace: a, group: a, labels: {team: }}]", ["label team", "value"]),
        ("projects:\n- namespace: a\n  group: a\n  notify: #quota-a", ["project 1", "notify", "quotes"]),
        ("projects: [{namespace: a, group: a, shares: large}]", ["unknown key shares"]),
        ("projects: [{namespace: a, group: a}, {namespace: a, group: b}]", ["project 2", "already"]),
        ("projects: [{namespace: garden-trial, group: a}]", ["garden-trial", "Secret"]),
        (f"{RED}\naccount: {{shares: large}}", ["account", "unknown key shares"]),
        (f"{RED}\naccount: {{total: }}", ["account", "needs a total"]),
    ],
)
def test_a_mistake_is_explained_and_nothing_is_printed(values: str, facts: list[str]) -> None:
    done = template(values, "namespaces")

    assert (done.returncode, done.stdout) == (1, "")
    assert mentions(done.stderr, *facts), done.stderr
