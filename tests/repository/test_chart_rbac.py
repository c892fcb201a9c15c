"""What a security review looks for in the rendered chart."""

from collections.abc import Iterator

import pytest

from tests.helpers.server.chart import EVERYTHING, Object, Objects, hooks_of, rendered
from tests.helpers.server.process import ROOT

VALUES = {**EVERYTHING, "meter": {"evict": True, "kueue": True}}
READS = {"get", "list", "watch"}
SENSITIVE = {"apiservices", "secrets", "validatingwebhookconfigurations", "mutatingwebhookconfigurations"}


@pytest.fixture(scope="module")
def objects() -> Objects:
    return rendered(VALUES)


def grants(objects: Objects) -> Iterator[tuple[str, Object]]:
    """Yields the name of each of the chart's service accounts with each rule that the chart's roles give it."""
    for binding in objects.values():
        for subject in binding.get("subjects", ()):
            if subject.get("namespace") == "quotaapi":
                role = objects.get((binding["roleRef"]["kind"], binding["roleRef"]["name"]), {})
                yield from ((subject["name"], rule) for rule in rules_of(role, objects))


def rules_of(role: Object, objects: Objects) -> Iterator[Object]:
    yield from role.get("rules", ())
    for selector in role.get("aggregationRule", {}).get("clusterRoleSelectors", ()):
        for other in objects.values():
            if selector["matchLabels"].items() <= other["metadata"].get("labels", {}).items():
                yield from other["rules"]


def test_the_only_built_in_roles_are_those_of_every_extension_server(objects: Objects) -> None:
    bound = {(obj["roleRef"]["kind"], obj["roleRef"]["name"]) for obj in objects.values() if "roleRef" in obj}

    assert bound - objects.keys() == {
        ("ClusterRole", "system:auth-delegator"),
        ("Role", "extension-apiserver-authentication-reader"),
    }


def test_the_only_wildcard_lets_the_servers_read_gatekeepers_constraints(objects: Objects) -> None:
    constraints = {"apiGroups": ["constraints.gatekeeper.sh"], "resources": ["*"], "verbs": ["list", "watch"]}

    assert [(account, rule) for account, rule in grants(objects) if "*" in str(rule)] == [("quotaapi", constraints)]


def test_no_account_can_give_itself_more(objects: Objects) -> None:
    for account, rule in grants(objects):
        assert not {"bind", "escalate", "impersonate"} & set(rule["verbs"]), account
        if "rbac.authorization.k8s.io" in rule.get("apiGroups", ()):
            assert set(rule["verbs"]) <= {"get", "list", "watch"}, account


def test_writes_to_sensitive_resources_are_limited_by_name(objects: Objects) -> None:
    written = {
        (account, resource, name)
        for account, rule in grants(objects)
        if set(rule["verbs"]) - READS
        for resource in SENSITIVE.intersection(rule["resources"])
        for name in rule.get("resourceNames") or ["any name"]
    }

    assert written == {
        ("quotaapi-register", "apiservices", "v1beta1.garden.sapcloud.io"),
        ("quotaapi-register", "secrets", "quotaapi-serving"),
        ("quotaapi-register", "secrets", "quotaapi-etcd"),
        ("quotaapi-meter", "secrets", "quotaapi-meter"),
        ("quotaapi-meter", "validatingwebhookconfigurations", "quotaapi-meter"),
    }


def test_the_right_to_read_any_secret_must_be_asked_for(objects: Objects) -> None:
    def readers(found: Objects) -> list[tuple[str, list[str]]]:
        return [
            (account, rule["verbs"])
            for account, rule in grants(found)
            if "secrets" in rule.get("resources", ()) and not rule.get("resourceNames")
        ]

    assert readers(objects) == []
    assert readers(rendered({**VALUES, "readSecrets": True})) == [("quotaapi", ["get"])]


def test_the_hooks_that_no_diff_shows_can_only_read_meters(objects: Objects) -> None:
    hooks = {key: obj for key, obj in objects.items() if hooks_of(obj)}

    assert [(rule["resources"], rule["verbs"]) for _, rule in grants(hooks)] == [(["meters"], ["get"])]
    assert not any("delete" in hook for obj in hooks.values() for hook in hooks_of(obj))


def test_the_security_page_describes_every_account(objects: Objects) -> None:
    page = (ROOT / "docs/reference/security.md").read_text()
    accounts = {name for kind, name in objects if kind == "ServiceAccount"}

    assert accounts == {account for account, _ in grants(objects)}
    assert [name for name in accounts if f"| `{name}` |" not in page] == []
