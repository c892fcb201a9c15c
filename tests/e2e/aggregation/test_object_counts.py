"""`count/shoots.garden.sapcloud.io` with the real quota controller, which resyncs every five minutes."""

import asyncio
import itertools
import ssl
import time
from collections import Counter
from collections.abc import AsyncIterator
from typing import Any

import aiohttp
import pytest

from tests.helpers.kubernetes.cluster import START_SECONDS
from tests.helpers.objects.admission_configurations import SHOOT_COUNT
from tests.helpers.objects.builders import a_shoot, a_worker
from tests.helpers.server.process import GROUP_PATH

pytestmark = pytest.mark.e2e

MERGE = {"Content-Type": "application/merge-patch+json"}
COUNTS_SHOOTS = 'resource="shoots.garden.sapcloud.io"'
"""The quota controller logs this when it has discovered the kind."""


class Tenant:
    """A namespace with the ResourceQuota `objects`."""

    def __init__(self, session: aiohttp.ClientSession, url: str, namespace: str) -> None:
        self._pods = itertools.cycle((1, 2))
        self.session = session
        self.namespace = namespace
        self.shoots = f"{GROUP_PATH}/namespaces/{namespace}/shoots"
        self.quota = f"{url}/api/v1/namespaces/{namespace}/resourcequotas/objects"

    async def create(self, url: str, name: str, **fields) -> int:
        shoot = a_shoot(name=name, namespace=self.namespace, **fields)
        async with self.session.post(url + self.shoots, json=shoot) as response:
            await response.read()
            return response.status

    async def call(self, method: str, url: str, patch=None) -> Any:
        headers = MERGE if patch else None
        async with self.session.request(method, url, json=patch, headers=headers) as response:
            assert response.ok, await response.text()
            return await response.json()

    async def shows(self, field: str, name: str, value: int) -> None:
        """Returns when the quota's status has this value, long before the controller's next resync."""
        async with asyncio.timeout(START_SECONDS):
            while True:
                status = (await self.call("GET", self.quota))["status"]
                if status.get(field, {}).get(name) == str(value):
                    return
                await asyncio.sleep(0.02)  # polls another process

    async def recount_until(self, burst: asyncio.Future[list[int]]) -> int:
        """Each change of `spec.hard` makes the controller overwrite `used`. Returns how often it did."""
        recounts = 0
        while not burst.done():
            recounts += 1
            pods = next(self._pods)
            await self.call("PATCH", self.quota, {"spec": {"hard": {"pods": str(pods)}}})
            await self.shows("hard", "pods", pods)
        return recounts


@pytest.fixture
async def tenant(cluster, namespace) -> AsyncIterator[Tenant]:
    cluster.wait(lambda: COUNTS_SHOOTS in cluster.log("kube-controller-manager"))
    cluster.kubectl("create", "quota", "objects", "-n", namespace, f"--hard={SHOOT_COUNT}=5")
    admin = cluster.users.client("counter", "system:masters")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.check_hostname = False  # the replica has its service's name
    tls.verify_mode = ssl.CERT_NONE
    tls.load_cert_chain(admin.cert, admin.key)
    async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=tls, limit=0)) as session:
        found = Tenant(session, cluster.url, namespace)
        await found.shows("used", SHOOT_COUNT, 0)
        # Only quotaapi corrects this, so it has then seen the quota.
        await found.call("PATCH", f"{found.quota}/status", {"status": {"used": {SHOOT_COUNT: "9"}}})
        await found.shows("used", SHOOT_COUNT, 0)
        yield found


@pytest.mark.exhaustive
async def test_bursts_at_two_replicas_fill_the_quota_exactly(environment, tenant) -> None:
    urls = (environment.cluster.url, environment.replica.url)
    recounts = 0
    with environment.replica:
        for _ in range(30):
            burst = asyncio.gather(*(tenant.create(urls[n % 2], f"s{n}") for n in range(100)))
            recounts += await tenant.recount_until(burst)

            assert Counter(await burst) == {201: 5, 403: 95}
            assert len((await tenant.call("GET", urls[0] + tenant.shoots))["items"]) == 5
            await tenant.call("DELETE", urls[0] + tenant.shoots)
    print(f"30 rounds of 100 creates admitted 5 each; the controller recounted {recounts} times")  # noqa: T201


async def test_refused_and_failed_creates_leave_no_charge(cluster, tenant) -> None:
    url = cluster.url
    assert await tenant.create(url, "first") == 201
    for _ in range(5):
        assert await tenant.create(url, "first") == 409
        assert await tenant.create(url, "large", workers=[a_worker(maximum=50)]) == 403
        assert await tenant.create(url, "unbound", binding="absent") in (403, 422)
    refused = time.monotonic()

    await tenant.shows("used", SHOOT_COUNT, 1)
    print(f"status.used was 1 within {time.monotonic() - refused:.2f} s of the last refusal")  # noqa: T201
    assert [await tenant.create(url, f"s{n}") for n in range(5)] == [201, 201, 201, 201, 403]
    await tenant.shows("used", SHOOT_COUNT, 5)
