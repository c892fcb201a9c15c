"""The groups that authentication adds to a user."""

import pytest

from quotaapi.apiserver.auth.interface import authenticated


@pytest.mark.parametrize(
    ("name", "given", "groups"),
    [
        ("alice", ("team",), ("team", "system:authenticated")),
        ("alice", ("system:authenticated",), ("system:authenticated",)),
        ("alice", ("system:unauthenticated",), ("system:unauthenticated",)),
        ("system:anonymous", (), ()),
    ],
)
def test_only_a_known_user_joins_the_group_of_authenticated_users(name, given, groups) -> None:
    assert authenticated(name, given).groups == groups
