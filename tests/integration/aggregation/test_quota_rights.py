"""Approving a request and selecting namespaces need more than the permission to write the object."""

from collections.abc import Callable

import pytest

from tests.helpers.clients.api import Answer, Api, Object
from tests.helpers.facts import mentions
from tests.helpers.fakes.host_cluster import Cluster
from tests.helpers.objects.builders import a_quota, a_request

pytestmark = pytest.mark.integration

UserWith = Callable[..., Api]


@pytest.fixture
def user_with(cluster: Cluster, connect, namespace: str) -> UserWith:
    """Returns a client for the user with these permissions, such as `get quotas NAMESPACE/NAME` or `*`."""
    users: dict[str, tuple[str, ...]] = {}

    def may(review: Object) -> bool:
        asked = {"namespace": "", "name": ""} | review["resourceAttributes"]
        permission = "{verb} {resource} {namespace}/{name}".format_map(asked)
        return not {"*", permission}.isdisjoint(users[review["user"]])

    def user_with(*permissions: str) -> Api:
        name = f"{namespace}-{hash(permissions)}"
        users[name] = permissions
        return Api(connect(name))

    cluster.may = may
    return user_with


def quota_named(name: str, parent: str | None = None) -> Object:
    return a_quota(name=name, namespace="garden", scope="shared", selects={}, parent=parent)


def request_from(namespace: str, until: str | None = None) -> Object:
    request = a_request(namespace=namespace, metrics={"cpu": "1"}, until=until)
    request["spec"]["quotaRef"] = {"namespace": "garden", "name": namespace}
    return request


async def approve(user_with: UserWith, namespace: str, *permissions: str) -> Answer:
    user = user_with(f"patch quotarequests {namespace}/request", *permissions)
    return await user.request("PATCH", f"namespaces/{namespace}/quotarequests/request/approval", {"decision": "Grant"})


async def test_only_an_approver_of_the_quota_can_grant_a_request(user_with: UserWith, namespace: str) -> None:
    await user_with("*").have(quota_named(namespace))
    await user_with("*").have(request_from(namespace))

    reader = await approve(user_with, namespace, f"get quotarequests {namespace}/request")
    approver = await approve(user_with, namespace, f"approve quotas garden/{namespace}")

    assert reader.status == 403
    assert mentions(reader.body["message"], "approve", f"garden/{namespace}")
    assert approver.body["status"]["phase"] == "Granted"


async def test_another_quotas_approver_cannot_tell_whether_a_request_exists(
    user_with: UserWith, namespace: str
) -> None:
    missing = await approve(user_with, namespace, "approve quotas garden/other")
    await user_with("*").have(quota_named(namespace))
    await user_with("*").have(request_from(namespace))
    existing = await approve(user_with, namespace, "approve quotas garden/other")

    assert missing.status == existing.status == 403
    assert missing.body == existing.body
    assert f"garden/{namespace}" not in existing.body["message"]


async def test_a_request_cannot_end_in_the_past(user_with: UserWith, namespace: str) -> None:
    admin = user_with("*")
    await admin.have(quota_named(namespace))

    answer = await admin.create(request_from(namespace, until="2020-01-01T00:00:00Z"))

    assert answer.causes == [("spec.expirationTime", "FieldValueInvalid")]


@pytest.mark.parametrize(
    ("parent", "permission", "status"),
    [
        (None, "update quotas /", 201),
        (None, "update quotas garden/", 403),
        (None, "divide quotas platform/research", 403),
        ("platform/research", "divide quotas platform/research", 201),
        ("platform/research", "divide quotas platform/sales", 403),
    ],
)
async def test_a_selector_needs_a_permission_on_the_parent_or_in_all_namespaces(
    user_with: UserWith, namespace: str, parent: str | None, permission: str, status: int
) -> None:
    answer = await user_with("create quotas garden/", permission).create(quota_named(namespace, parent))

    assert answer.status == status, answer
    assert status == 201 or mentions(answer.body["message"], "spec.namespaceSelector")
