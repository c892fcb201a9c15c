"""The items of a batch are authorized, admitted, logged and answered like single requests."""

from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager
from typing import Any

import aiohttp
import pytest

from admission.quota.write_rules.metric_bounds import MAX_PER_NAMESPACE
from apis.meta.encoding.codec import decode_leniently, encode
from tests.helpers.fakes.host_cluster import ACCESS_REVIEWS
from tests.helpers.objects.builders import a_claim, a_quota, an_object
from tests.helpers.server.process import GROUP_PATH
from tests.helpers.waiting import until

pytestmark = pytest.mark.integration

Post = Callable[..., AbstractAsyncContextManager[aiohttp.ClientResponse]]


@pytest.fixture
async def post(server, authorities, namespace) -> AsyncIterator[Post]:
    """Posts items to the batch of a namespace, or of all namespaces."""
    # The server caches cluster-wide permissions, so each test needs its own user.
    user = f"meter-{namespace}"
    async with aiohttp.ClientSession(server.url) as session:

        def post(items: object, namespace: str = "", group: str = "dev", **options: Any) -> Any:
            tls = server.tls(authorities.users.client(user, group))
            return session.post(f"{claims(namespace)}/-/batch", json=items, ssl=tls, **options)

        yield post


def claims(namespace: str) -> str:
    return f"{GROUP_PATH}{f'/namespaces/{namespace}' if namespace else ''}/quotaclaims"


def item(method: str, path: str, body: object = None) -> dict[str, str]:
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    text = encode(body).decode() if body else ""
    return {"method": method, "path": path, "contentType": kind, "body": text}


def create(namespace: str, name: str, query: str = "", **fields: object) -> dict[str, str]:
    claim = a_claim(name, namespace=namespace, binding=None)
    claim["metadata"] |= fields
    return item("POST", claims(namespace) + query, claim)


async def answers(post: Post, *items: object, **options: Any) -> list[Any]:
    async with post(items, **options) as response:
        assert response.status == 200, await response.text()
        lines = map(decode_leniently, (await response.read()).splitlines())
    return sorted(lines, key=lambda line: line["index"])


async def codes(post: Post, *items: object, **options: Any) -> list[int]:
    return [line["code"] for line in await answers(post, *items, **options)]


async def test_each_item_has_its_own_answer_and_a_failure_is_logged(server, post, namespace) -> None:
    path = claims(namespace)
    long = {"long": "x" * 200_000}
    assert await codes(post, create(namespace, "old", annotations=long), group="system:masters") == [201]

    found = await answers(
        post,
        create(namespace, "new", "?pretty=true", unknown=1),
        create(namespace, "dry", "?dryRun=All"),
        create(namespace, "old"),
        create(namespace, "Invalid"),
        item("PATCH", f"{path}/old", {"metadata": {"resourceVersion": "1"}}),
        item("GET", f"{path}/old"),
        item("GET", f"{claims('')}/old"),
        create(namespace, "bad", "?fieldValidation=Strict", unknown=1),
        headers={"Audit-Id": namespace},
    )

    assert [line["code"] for line in found] == [201, 201, 409, 422, 409, 200, 404, 400]
    assert any("metadata.unknown" in warning for warning in found[0]["warnings"])
    assert found[5]["body"]["metadata"]["annotations"]["long"] == long["long"]
    assert await codes(post, item("GET", f"{path}/new"), item("GET", f"{path}/dry")) == [200, 404]
    await until(lambda: f"{namespace}-7" in server.log())


async def test_one_decision_serves_a_verb_in_all_namespaces(cluster, post, namespace) -> None:
    patches = [item("PATCH", f"{claims(f'{namespace}-{n}')}/claim-{n}", {"spec": {}}) for n in range(20)]

    assert await codes(post, *patches) == [404] * 20

    asked = [review["resourceAttributes"] for review in cluster.reviewed if "resourceAttributes" in review]
    assert [attributes.get("name") for attributes in asked if attributes["verb"] == "patch"] == [None]
    assert cluster.asked[ACCESS_REVIEWS] <= 3  # The tenant limits, the batch and its items.


async def test_a_batch_allows_nothing_that_its_user_may_not_do(cluster, post, namespace) -> None:
    rights = {("create", "batch", None), ("create", None, namespace), ("patch", None, namespace)}
    fields = ("verb", "subresource", "namespace")
    cluster.may = lambda spec: tuple(map(spec["resourceAttributes"].get, fields)) in rights
    path = f"{claims(namespace)}/own"
    assert await codes(post, create(namespace, "own")) == [201]

    found = await codes(
        post,
        item("PATCH", path, {"metadata": {"labels": {"a": "b"}}}),
        item("PATCH", f"{path}/status", {"status": {}}),
        item("DELETE", path),
        item("GET", path),
        create("garden", "foreign"),
    )

    assert found == [200, 403, 403, 403, 403]
    for options in ({"namespace": namespace}, {"headers": {"Impersonate-User": "root"}}):
        async with post([create(namespace, "other")], **options) as response:
            assert response.status == 403


async def test_a_batch_with_an_item_that_does_not_belong_does_nothing(post, namespace) -> None:
    path = claims(namespace)
    strangers = [
        item("GET", path),
        item("GET", f"{path}?watch=true"),
        item("DELETE", path),
        item("POST", f"{path}/-/batch", [create(namespace, "nested")]),
        item("GET", f"{GROUP_PATH}/namespaces/{namespace}/quotas/quota"),
        item("GET", "/metrics"),
        create("garden", "elsewhere"),
        7,
    ]
    good = create(namespace, "good")

    for items in ([], {}, [good] * 101, *([good, stranger] for stranger in strangers)):
        async with post(items, namespace) as response:
            assert response.status == 400, items
    async with post([good], namespace, params={"dryRun": "All"}) as response:
        assert response.status == 400

    assert await codes(post, item("GET", f"{path}/good")) == [404]


async def test_an_item_is_answered_while_another_still_waits(cluster, post, namespace) -> None:
    cluster.hold.set()  # The create waits to learn whether its namespace exists.
    items = [create(f"not-{namespace}", "slow"), item("GET", f"{claims(namespace)}/quick")]

    async with post(items, group="system:masters") as response:
        first = decode_leniently(await response.content.readline())
        cluster.hold.clear()
        second = decode_leniently(await response.content.readline())

    assert (first["index"], second["index"]) == (1, 0)


@pytest.fixture
async def root(server, authorities) -> AsyncIterator[aiohttp.ClientSession]:
    """An administrator's session. It has created the MeteredCluster `east`."""
    connector = aiohttp.TCPConnector(ssl=server.tls(authorities.users.client("root", "system:masters")))
    async with aiohttp.ClientSession(server.url, connector=connector) as session:
        east = an_object("MeteredCluster", name="east", spec={})
        assert (await session.post(f"{GROUP_PATH}/meteredclusters", json=east)).status in (201, 409)
        yield session


def observation(namespace: str, name: str, observed: dict[str, str], asked: dict[str, str] | None = None) -> Any:
    claim = a_claim(name, namespace=namespace, binding=None, objectRef={"cluster": "east", "name": name})
    claim["spec"]["metrics"] = asked or {}
    return claim | {"status": {"observed": observed, "charged": {"cpu": "1m"}}}


async def status_after_create(post: Post, claim: Any) -> Any:
    (answer,) = await answers(post, item("POST", claims(claim["metadata"]["namespace"]), claim))
    return answer["body"]["status"] if answer["code"] == 201 else answer["code"]


async def test_a_batch_records_existing_usage_in_one_request_even_over_a_limit(cluster, root, post, namespace) -> None:
    selector = {"team": namespace}
    quota = a_quota(namespace=namespace, metrics={"cpu": "2"}, scope="shared", selects=selector)
    await root.post(f"{GROUP_PATH}/namespaces/{namespace}/quotas", json=quota, raise_for_status=True)
    namespace += "-selected"
    cluster.add_namespace(namespace, labels=selector)
    outside = await root.post(claims(namespace), json=observation(namespace, "outside", {"cpu": "5"}))
    assert not any((await outside.json())["status"].values())

    asking = await status_after_create(post, observation(namespace, "asking", {"cpu": "5"}, asked={"cpu": "1"}))
    existing = await status_after_create(post, observation(namespace, "existing", {"cpu": "5"}))
    too_much = await status_after_create(post, observation(namespace, "more", {"cpu": "5"}, asked={"cpu": "1"}))

    assert asking == {"charged": {"cpu": "1"}}
    assert existing == {"observed": {"cpu": "5"}, "charged": {"cpu": "5"}}
    assert too_much == 403


async def test_a_status_is_dropped_without_the_right_to_update_it(cluster, post, namespace) -> None:
    cluster.may = lambda spec: spec["resourceAttributes"].get("subresource") != "status"

    status = await status_after_create(post, observation(namespace, "web", {"cpu": "5"}))

    assert not any(status.values())


@pytest.mark.usefixtures("root")
@pytest.mark.parametrize("restricted", ["charge", "create", "update"])
async def test_a_right_in_one_namespace_charges_no_other(cluster, post, namespace, restricted: str) -> None:
    def may(spec: Any) -> bool:
        asked: dict[str, str] = spec["resourceAttributes"]
        return asked["verb"] != restricted or asked.get("subresource") == "batch" or asked.get("namespace") == namespace

    cluster.may = may
    other = f"{namespace}-other"
    cluster.add_namespace(other)

    own = await status_after_create(post, observation(namespace, "web", {"cpu": "5"}))
    foreign = await status_after_create(post, observation(other, "web", {"cpu": "5"}))

    assert own["charged"] == {"cpu": "5"}
    assert not any(foreign.values()) if restricted == "update" else foreign == 403


async def test_a_status_on_create_does_not_let_a_tenant_fill_a_ledger_with_metrics(cluster, post, namespace) -> None:
    cluster.exempt = set()
    statuses = []

    for number in range(MAX_PER_NAMESPACE // 16 + 1):
        observed = {f"example.com/metric-{number}-{index}": "1" for index in range(16)}
        statuses.append(await status_after_create(post, observation(namespace, f"web-{number}", observed)))

    assert "observed" in statuses[0]
    assert statuses[-1] == 403


@pytest.mark.parametrize(
    "status", ["text", {"observed": []}, {"observed": {"cpu": "-1"}}, {"lineItems": [7], "running": 1}]
)
async def test_a_status_on_create_is_validated(post, namespace, status: object) -> None:
    assert await status_after_create(post, observation(namespace, "web", {}) | {"status": status}) in (400, 422)
