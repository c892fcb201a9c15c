"""A tenant's bodies, headers and watches are limited, and ordinary bursts go unnoticed."""

import asyncio
from collections import Counter

import pytest

from apis.meta.encoding.codec import encode, encode_yaml
from tests.helpers.clients.api import Api, path_of
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_claim, a_quota
from tests.helpers.server.aggregated import EXEMPT
from tests.helpers.server.process import GROUP_PATH
from tests.helpers.waiting import until

pytestmark = pytest.mark.integration
PERMISSION = ("bypass", "tenantlimits.garden.sapcloud.io")
WATCH = f"{GROUP_PATH}/cloudprofiles?watch=true"


@pytest.mark.parametrize("chunked", [None, True])
async def test_only_exempt_users_may_send_large_bodies(connect, namespace, quotas, chunked) -> None:
    body = encode(a_quota(namespace=namespace)) + b" " * 256 * 1024
    options = {"data": body, "chunked": chunked, "headers": {"Content-Type": "application/json"}}

    refused = await Api(connect(namespace)).request("POST", quotas, **options)
    created = await Api(connect(EXEMPT)).request("POST", quotas, **options)

    assert (refused.status, created.status) == (413, 201)
    assert mentions(refused.message, 256 * 1024, *PERMISSION)


def aliases(count: int) -> bytes:
    return encode_yaml(a_quota(namespace="")) + b"a: &a %b\nb: [%b]" % (b"x" * 1000, b"*a," * count)


def copies(count: int) -> bytes:
    copy = {"op": "copy", "from": "/a", "path": "/b"}
    return encode([{"op": "add", "path": "/a", "value": "x" * 1000}, *[copy] * count])


@pytest.mark.parametrize(
    ("method", "path", "media_type", "body", "refusal"),
    [("POST", "", "application/yaml", aliases, 400), ("PATCH", "/old", "application/json-patch+json", copies, 422)],
)
async def test_a_tenants_body_can_only_expand_a_little(
    connect, namespace, quotas, method, path, media_type, body, refusal
) -> None:
    await Api(connect(EXEMPT)).have(a_quota(name="old", namespace=namespace))

    async def send(user: str, count: int) -> int:
        options = {"data": body(count), "headers": {"Content-Type": media_type}}
        return (await Api(connect(user)).request(method, f"{quotas}{path}?dryRun=All", **options)).status

    assert await send(namespace, 50) == await send(EXEMPT, 100) < 300
    assert await send(namespace, 100) == refusal


async def test_padded_headers_are_refused_or_count_as_several_watches(connect, namespace) -> None:
    session = connect(namespace)
    padding = [(f"X-Padding-{number}", "x" * 30_000) for number in range(3)]

    watches = [await session.get(WATCH, headers=padding[:2]) for _ in range(70)]

    assert (watches[0].status, watches[-1].status) == (200, 429)
    assert (await session.get(WATCH, headers=padding)).status == 413


async def test_the_service_accounts_of_a_namespace_share_their_watches(connect, namespace) -> None:
    one, another = (connect(f"system:serviceaccount:{namespace}:{name}") for name in ("one", "another"))
    watches = [await one.get(WATCH) for _ in range(200)]

    refused = await another.get(WATCH)

    assert (refused.status, refused.headers["Retry-After"]) == (429, "1")
    assert mentions((await refused.json())["message"], "watches", namespace, *PERMISSION)
    assert (await connect("system:serviceaccount:elsewhere:one").get(WATCH)).status == 200
    for watch in watches:
        watch.close()

    async def can_watch() -> bool:
        return bool((await another.get(WATCH)).ok)

    await until(can_watch)


async def test_a_burst_of_writes_waits_instead_of_being_refused(connect, namespace) -> None:
    api = Api(connect(namespace))
    claims = [a_claim(f"claim-{number}", namespace=namespace, binding=None) for number in range(100)]

    answers = await asyncio.gather(*map(api.create, claims))

    assert Counter(answer.status for answer in answers) == {201: 100}
    assert len((await api.request("DELETE", path_of(claims[0]))).body["items"]) == 100
