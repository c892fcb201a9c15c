"""Requests wait for the quota of objects that have just ended.

Two replicas run in the test's process. One only answers reviews, and the other only releases claims when the test
lets it. No wait ever times out, so a response that arrives before the release shows that its request didn't wait.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Coroutine
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from typing import Any
from uuid import uuid4

import pytest
from prometheus_client.parser import text_string_to_metric_families

from apis.meta.values import Object
from quotaapi.cli.meter.preflight import connect
from quotaapi.kube.keys import Key
from quotaapi.meter.cluster.context import MeterContext, reduced_meter
from quotaapi.meter.controller.claim_sync import ClaimController
from quotaapi.meter.inventory import endings
from quotaapi.meter.inventory.cache import Inventory
from quotaapi.meter.settings import MeterSettings
from quotaapi.meter.webhook import handler, release_wait
from tests.helpers.fakes.kube_apiserver import FakeKubeApiserver
from tests.helpers.meter.metered_cluster import MeteredCluster
from tests.helpers.objects.builders import a_meter, a_metered_cluster, a_pod, a_quota
from tests.helpers.server.process import ServerProcess
from tests.helpers.waiting import until


class Replicas:
    def __init__(
        self, metered: MeteredCluster, stack: AsyncExitStack, reviewer: Inventory, releaser: Inventory
    ) -> None:
        self._metered = metered
        self._stack = stack
        self.reviewer = reviewer
        self._releaser = releaser
        self._webhook = handler.Webhook(reviewer.context, {"pods": reviewer})

    def start[T](self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        task = asyncio.ensure_future(work)
        self._stack.push_async_callback(asyncio.wait, [task])
        self._stack.callback(task.cancel)
        return task

    @asynccontextmanager
    async def syncing(self, *keys: Key) -> AsyncIterator[None]:
        """Runs the controller for just these pods."""
        task = self.start(ClaimController(self._releaser).run())
        for key in keys:
            self._releaser.dispatcher.end_backlog(key)
        yield
        task.cancel()
        await asyncio.wait([task])

    async def charge(self, *keys: Key) -> None:
        """Creates pods with one CPU each, and waits for their claims."""
        async with self.syncing():
            for key in keys:
                await self._metered.create_pod(key.name, key.namespace)
            await until(lambda: all(map(self._is_charged, keys)))

    def _is_charged(self, key: Key) -> bool:
        claims = (inventory.claims.values.get(key) for inventory in (self.reviewer, self._releaser))
        return all(claim and claim.state.charged for claim in claims)

    async def finish(self, *keys: Key) -> None:
        for key in keys:
            await self._metered.finish_pod(key.name, key.namespace)
        caches = (self.reviewer.objects, self._releaser.objects)
        await until(lambda: not any(key in cache.values for key in keys for cache in caches))

    async def review(self, namespace: str, name: str, cpu: str = "1", **fields: object) -> int:
        """Asks the webhook about a new pod, and returns the status code."""
        pod = a_pod(name, namespace, {"cpu": cpu})
        pod["metadata"]["uid"] = str(uuid4())
        request: Object = {"resource": {"version": "v1", "resource": "pods"}, "operation": "CREATE", "object": pod}
        response = await self._webhook.respond(request | fields)
        return 201 if response["allowed"] else int(response["status"]["code"])

    async def compete(self, namespace: str, *, refused: int, waiting: int) -> list[asyncio.Task[int]]:
        """Starts several reviews, checks that some are refused before any release, and returns the others."""
        reviews = [self.start(self.review(namespace, f"next-{number}")) for number in range(refused + waiting)]
        await until(lambda: sum(review.done() for review in reviews) >= refused)
        assert [review.result() for review in reviews if review.done()] == [403] * refused
        return [review for review in reviews if not review.done()]


@pytest.fixture
async def replicas(
    metered: MeteredCluster, fake: FakeKubeApiserver, server: ServerProcess, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[Replicas]:
    monkeypatch.setattr(release_wait, "RELEASE_SECONDS", 3600)
    monkeypatch.setattr(endings, "KEPT_SECONDS", 3600)
    monkeypatch.setattr(handler, "DEADLINE_SECONDS", 3600)
    meter = (await metered.api.create(a_meter(namespaceSelector={}))).body
    await metered.api.have(a_metered_cluster())

    async def an_inventory() -> Inventory:
        context = MeterContext(
            await connect(stack, fake.kubeconfig),
            await connect(stack, server.data_dir / "admin.kubeconfig"),
            MeterSettings("east"),
            relabelled=lambda namespace: inventory.dispatcher.relabelled(namespace),
            limits_changed=lambda: None,
            shoot_changed=lambda: None,
        )
        context.membership.informer.put(a_metered_cluster())
        inventory: Inventory = Inventory(reduced_meter(meter), context)
        return inventory

    async with AsyncExitStack() as stack:
        inventories = [await an_inventory(), await an_inventory()]
        started = Replicas(metered, stack, *inventories)
        for inventory in inventories:
            context = inventory.context
            started.start(inventory.run())
            started.start(context.review_batcher.run())
            started.start(context.controller_batcher.run())
            for informer in context.informers:
                started.start(informer.run())
        await until(lambda: all(inventory.objects.is_watching for inventory in inventories))
        yield started


def refused_total(server: ServerProcess) -> float:
    families = text_string_to_metric_families(server.request("GET", "/metrics").text)
    return next(family.samples[0].value for family in families if family.name == "quotaapi_admission_refused")


async def recorded(metered: MeteredCluster, replicas: Replicas, team: str) -> list[int]:
    """Returns the number of recorded refusals of each pod that has any."""
    counts = Counter[str]()

    async def has_marker() -> bool:
        counts.clear()
        for row in (await metered.api.request("GET", f"namespaces/{team}/refusals")).body["items"]:
            counts[row["workload"]] += row["count"]
        return counts.pop("Pod/marker", 0) > 0

    # Refusals are stored in the background, but in order.
    assert await replicas.review(team, "marker", "99") == 403
    await until(has_marker)
    return list(counts.values())


async def test_only_as_many_wait_as_fit_and_only_the_others_are_recorded(
    metered: MeteredCluster, replicas: Replicas, server: ServerProcess
) -> None:
    team = await metered.namespace({"requests.cpu": "3"})
    ended = [Key(team, "first"), Key(team, "second")]
    await replicas.charge(*ended, Key(team, "running"))
    await replicas.finish(*ended)
    before = refused_total(server)

    waiting = await replicas.compete(team, refused=3, waiting=2)
    async with replicas.syncing(*ended):
        assert await asyncio.gather(*waiting) == [201, 201]

    assert await metered.used(team) == {"requests.cpu": "3"}
    assert refused_total(server) == before + 3
    assert await recorded(metered, replicas, team) == [1, 1, 1]


async def test_a_request_that_loses_the_quota_waits_for_the_next_end(
    metered: MeteredCluster, replicas: Replicas
) -> None:
    team = await metered.namespace({"requests.cpu": "2"})
    first, second, rival = (Key(team, name) for name in ("first", "second", "rival"))
    await replicas.charge(first, second)
    await replicas.finish(first)
    (waiting,) = await replicas.compete(team, refused=1, waiting=1)
    await replicas.charge(rival)
    await replicas.finish(second)

    async with replicas.syncing(first):
        await until(lambda: first not in replicas.reviewer.claims.values)
    async with replicas.syncing(second):
        assert await waiting == 201


async def test_a_request_is_refused_once_if_the_release_is_late(
    metered: MeteredCluster, replicas: Replicas, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(release_wait, "RELEASE_SECONDS", 0.5)
    team = await metered.namespace({"requests.cpu": "1"})
    await replicas.charge(Key(team, "first"))
    await replicas.finish(Key(team, "first"))

    assert await replicas.review(team, "next") == 403
    assert await recorded(metered, replicas, team) == [1]


@pytest.mark.parametrize(("scope", "limit", "fitting"), [("shared", "2", 1), ("project", "1", 0)])
async def test_an_end_in_another_namespace_only_helps_under_a_shared_quota(
    metered: MeteredCluster, replicas: Replicas, scope: str, limit: str, fitting: int
) -> None:
    team = await metered.namespace({"pods": "9"})
    other = await metered.namespace({"pods": "9"})
    await metered.api.have(a_quota(name="both", namespace=team, scope=scope, metrics={"pods": limit}, selects={}))
    await replicas.charge(Key(team, "running"), Key(other, "first"))
    await replicas.finish(Key(other, "first"))

    waiting = await replicas.compete(team, refused=1, waiting=fitting)
    async with replicas.syncing(Key(other, "first")):
        assert await asyncio.gather(*waiting) == [201] * fitting


async def test_nothing_else_waits(metered: MeteredCluster, replicas: Replicas) -> None:
    team = await metered.namespace({"requests.cpu": "1"})
    await replicas.charge(Key(team, "first"))
    await replicas.finish(Key(team, "first"))

    async with asyncio.timeout(60):
        assert await replicas.review(team, "too-large", "2") == 403
        assert await replicas.review(team, "first", "2") == 403
        assert await replicas.review(team, "trial", dryRun=True) == 403

        budget = {"period": "Day", "metrics": {"requests.cpu": "1m"}}
        assert (await metered.api.patch("Quota", team, "quota", {"spec": {"budget": budget}})).status == 200
        assert await replicas.review(team, "unaffordable") == 403
        assert (await metered.api.patch("Quota", team, "quota", {"spec": {"budget": None}})).status == 200

        config = replicas.reviewer.config
        replicas.reviewer.config = replace(config, enforcement=config.enforcement._replace(action="Warn"))
        assert await replicas.review(team, "warned") == 201
