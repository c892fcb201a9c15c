"""Reviews by kube-apiserver while this server shuts down."""

import asyncio

import pytest

from apis.meta.errors import StatusError
from quotaapi.apiserver.composition.secure_serving import ClusterTasks
from quotaapi.kube.review_cache import ReviewCache


async def ask() -> int:
    return 7


async def test_a_review_after_the_shutdown_is_refused_without_waiting() -> None:
    async with asyncio.TaskGroup() as tasks:
        cluster_tasks = ClusterTasks(tasks)
        decisions = asked_through(cluster_tasks)
        assert await decisions.get("before", ask) == 7
        cluster_tasks.cancel()
        for _ in range(2):
            await assert_refused(decisions)
    await assert_refused(decisions)
    assert await decisions.get("before", ask) == 7


async def test_a_review_is_refused_if_the_task_group_has_ended() -> None:
    async with asyncio.TaskGroup() as tasks:
        cluster_tasks = ClusterTasks(tasks)
    await assert_refused(asked_through(cluster_tasks))


def asked_through(cluster_tasks: ClusterTasks) -> ReviewCache[str, int]:
    return ReviewCache(lambda _key: 10.0, size=2, monotonic=lambda: 0.0, spawn=cluster_tasks.spawn)


async def assert_refused(decisions: ReviewCache[str, int]) -> None:
    async with asyncio.timeout(5):
        with pytest.raises(StatusError) as refusal:
            await decisions.get("after", ask)
    assert refusal.value.code == 503
