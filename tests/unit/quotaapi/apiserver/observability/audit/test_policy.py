"""Which rule of an audit policy applies to a request."""

from itertools import chain

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apis.meta.user import UserInfo
from quotaapi.apiserver.endpoints.request.request_info import RequestInfo
from quotaapi.apiserver.observability.audit.policy import GroupResources, Level, Recording, Rule, evaluator

GROUP = "example.com"


def request(
    resource: str = "shoots",
    *,
    namespace: str = "dev",
    name: str = "one",
    subresource: str = "",
    verb: str = "get",
    path: str = "/apis",
) -> RequestInfo:
    return RequestInfo("GET", path, "", verb, resource, namespace, name, subresource, group=GROUP)


ANN = UserInfo("ann", ("admins", "system:authenticated"))

_few = {
    "users": st.frozensets(st.sampled_from(["ann", "ben"]), max_size=2),
    "groups": st.frozensets(st.sampled_from(["admins", "users"]), max_size=2),
    "verbs": st.frozensets(st.sampled_from(["get", "create"]), max_size=2),
    "namespaces": st.frozensets(st.sampled_from(["dev", ""]), max_size=2),
}
_rules = st.builds(
    Rule, st.builds(Recording, st.sampled_from(Level), st.frozensets(st.text(max_size=2), max_size=2)), **_few
)
_requests = st.builds(
    request,
    st.sampled_from(["shoots", "quotas", ""]),
    namespace=st.sampled_from(["dev", "prod", ""]),
    verb=st.sampled_from(["get", "create", "list"]),
)
_users = st.builds(
    UserInfo, st.sampled_from(["ann", "cleo"]), st.lists(st.sampled_from(["admins", "others"]), max_size=2).map(tuple)
)


@given(st.lists(_rules, max_size=6), _users, _requests)
def test_the_first_matching_rule_decides(rules, user, asked) -> None:
    alone = (evaluator([rule])(user, asked) for rule in rules if rule.matches(user, asked))

    assert evaluator(rules)(user, asked) == next(chain(alone, [Recording(Level.NONE)]))


@given(_rules, _users, _requests)
def test_a_rule_matches_if_every_condition_does(rule, user, asked) -> None:
    conditions = (
        not rule.users or user.name in rule.users,
        not rule.groups or any(group in rule.groups for group in user.groups),
        not rule.verbs or asked.verb in rule.verbs,
        not rule.namespaces or (bool(asked.resource) and asked.namespace in rule.namespaces),
    )

    assert rule.matches(user, asked) == all(conditions)


@pytest.mark.parametrize(
    ("pattern", "matched"),
    [
        ("shoots", ["shoots"]),
        ("shoots/status", ["shoots/status"]),
        ("shoots/*", ["shoots", "shoots/status"]),
        ("*/status", ["shoots/status", "quotas/status"]),
        ("*", ["shoots", "shoots/status", "quotas", "quotas/status"]),
    ],
)
def test_a_resource_is_matched_with_its_subresource(pattern, matched) -> None:
    evaluate = evaluator([Rule(Recording(Level.METADATA), resources=(GroupResources(GROUP, (pattern,)),))])

    found = [
        f"{resource}{'/' if subresource else ''}{subresource}"
        for resource in ("shoots", "quotas")
        for subresource in ("", "status")
        if evaluate(ANN, request(resource, subresource=subresource)).level
    ]

    assert found == matched


@pytest.mark.parametrize(
    ("resources", "matches"),
    [
        (GroupResources("*"), True),
        (GroupResources("other.example.com"), False),
        (GroupResources(), False),  # the core group
        (GroupResources(GROUP, ("shoots",), frozenset({"one"})), True),
        (GroupResources(GROUP, ("shoots",), frozenset({"two"})), False),
    ],
)
def test_group_and_name_must_match(resources, matches) -> None:
    assert Rule(Recording(Level.REQUEST), resources=(resources,)).matches(ANN, request()) == matches


@pytest.mark.parametrize(
    ("pattern", "path", "matches"),
    [
        ("/metrics", "/metrics", True),
        ("/metrics", "/metrics/x", False),
        ("/healthz*", "/healthz/ping", True),
        ("*", "/anything", True),
    ],
)
def test_paths_outside_of_resources(pattern, path, matches) -> None:
    rule = Rule(Recording(Level.METADATA), paths=(pattern,))

    assert rule.matches(ANN, request("", path=path)) == matches
    assert not rule.matches(ANN, request(path=path))
