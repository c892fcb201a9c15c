"""Rules and selectors of webhooks and policies, against the definition of each field in the API's reference."""

from hypothesis import given
from hypothesis import strategies as st

from admission.attributes import Attributes
from admission.policy.registration.match_criteria import MatchCriteria, is_for_group
from apis.garden.v1beta1.register import CLOUD_PROFILE, SHOOT
from apis.meta.values import Object
from tests.helpers.objects.admission_examples import creating, removing, updating

GROUP = SHOOT.group
VERSION = SHOOT.version
LABELS = st.dictionaries(st.sampled_from("ab"), st.sampled_from("xy"))


def some_of(*values: str) -> st.SearchStrategy[list[str]]:
    return st.lists(st.sampled_from(values), max_size=2, unique=True)


rules = st.fixed_dictionaries(
    {
        "operations": some_of("CREATE", "UPDATE", "DELETE", "CONNECT", "*"),
        "apiGroups": some_of(GROUP, "apps", "", "*"),
        "apiVersions": some_of(VERSION, "v1", "*"),
        "resources": some_of("shoots", "shoots/status", "shoots/*", "*/status", "*", "*/*", "cloudprofiles", "pods"),
    },
    optional={"scope": st.sampled_from(("*", "Namespaced", "Cluster"))},
)
named_rules = st.builds(lambda rule, names: {**rule, "resourceNames": names}, rules, some_of("first", "second"))


@st.composite
def requests(draw: st.DrawFn) -> Attributes:
    resource = draw(st.sampled_from((SHOOT, CLOUD_PROFILE)))

    def an_object() -> Object:
        metadata: Object = {"name": "first", "labels": draw(LABELS)}
        if resource.namespaced:
            metadata["namespace"] = "garden-dev"
        return {"apiVersion": resource.api_version, "kind": resource.kind, "metadata": metadata}

    match draw(st.sampled_from(("CREATE", "UPDATE", "DELETE"))):
        case "CREATE":
            return creating(an_object())
        case "UPDATE":
            return updating(an_object(), an_object(), subresource=draw(st.sampled_from(("", "status"))))
        case _:
            return removing(an_object())


def covers(rule: Object, request: Attributes) -> bool:
    resource = request.resource
    path = resource.plural, request.subresource
    paths = [(*entry.split("/"), "")[:2] for entry in rule["resources"]]
    return (
        not {"*", request.operation}.isdisjoint(rule["operations"])
        and not {"*", resource.group}.isdisjoint(rule["apiGroups"])
        and not {"*", resource.version}.isdisjoint(rule["apiVersions"])
        and any(all(a in ("*", b) for a, b in zip(pattern, path, strict=True)) for pattern in paths)
        and rule.get("scope", "*") in ("*", "Namespaced" if request.namespace else "Cluster")
    )


def matches(rule: Object, request: Attributes) -> bool:
    names = rule.get("resourceNames")
    return covers(rule, request) and (not names or request.name in names)


@given(st.lists(rules, max_size=3), requests())
def test_a_webhook_is_for_what_one_of_its_rules_names(listed: list[Object], request: Attributes) -> None:
    criteria = MatchCriteria.of_webhook({"rules": listed})

    assert criteria.matches(request) is any(matches(rule, request) for rule in listed)


@given(st.lists(named_rules, max_size=2), st.lists(named_rules, max_size=2), requests())
def test_excluded_rules_win(included: list[Object], excluded: list[Object], request: Attributes) -> None:
    match = {"resourceRules": included, "excludeResourceRules": excluded}
    criteria = MatchCriteria.of_match_resources(match)

    wanted = not included or any(matches(rule, request) for rule in included)
    assert criteria.matches(request) is (wanted and not any(matches(rule, request) for rule in excluded))


@given(st.lists(named_rules, max_size=2), requests())
def test_rules_that_match_are_for_this_group(listed: list[Object], request: Attributes) -> None:
    assert is_for_group(GROUP, listed) or not any(matches(rule, request) for rule in listed)


@given(LABELS, requests())
def test_an_object_matches_by_its_old_or_its_new_labels(wanted: dict[str, str], request: Attributes) -> None:
    criteria = MatchCriteria.of_match_resources({"objectSelector": {"matchLabels": wanted}})

    states = [obj["metadata"]["labels"] for obj in (request.obj, request.old) if obj is not None]
    assert criteria.matches(request) is any(wanted.items() <= labels.items() for labels in states)


@given(LABELS, LABELS, requests())
def test_only_objects_in_a_namespace_are_selected_by_it(
    wanted: dict[str, str], labels: dict[str, str], request: Attributes
) -> None:
    criteria = MatchCriteria.of_webhook({"namespaceSelector": {"matchLabels": wanted}})

    assert criteria.needs_namespace(request) is (bool(wanted) and bool(request.namespace))
    found = criteria.matches_namespace({"metadata": {"name": "garden-dev", "labels": labels}})
    assert found is (wanted.items() <= labels.items())


@given(requests())
def test_everything_of_every_kind_is_a_single_rule(request: Attributes) -> None:
    anything: Object = {"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*/*"]}
    criteria = MatchCriteria.of_webhook({"rules": [anything]})

    assert criteria.matches(request)
