"""Expiration of shoots with server processes on a real etcd."""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import aclosing
from datetime import UTC, datetime, timedelta
from itertools import chain
from pathlib import Path

import aiohttp
import pytest

from apis.garden.v1beta1.gardener.shoot import CREATION_TIME, EXPIRATION
from apis.meta.encoding.codec import decode_json
from apis.meta.schema.object_meta import MAX_ANNOTATIONS_BYTES
from apis.meta.types.times import format_rfc3339, parse_rfc3339
from tests.helpers.clients.api import Api, Object
from tests.helpers.clients.burst import burst, split
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.objects.admission_configurations import a_policy, a_policy_binding, a_rule
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot
from tests.helpers.server.admission_folder import AdmissionFolder
from tests.helpers.server.process import GROUP_PATH, ServerProcess
from tests.helpers.server.set_clock import SetClock
from tests.helpers.waiting import until

FINALIZER = "example.org/teardown"
SHOOTS = 600
"""Ten transactions."""


def born(days_ago: float, *, name: str, finalizers: tuple[str, ...] = ()) -> Object:
    shoot = a_shoot(name=name)
    moment = datetime.now(UTC) - timedelta(days=days_ago)
    shoot["metadata"] |= {"annotations": {CREATION_TIME: format_rfc3339(moment)}, "finalizers": list(finalizers)}
    return shoot


async def events_after(session: aiohttp.ClientSession, version: str) -> AsyncGenerator[tuple[str, str, Object]]:
    """Type, name and object of every change of a shoot."""
    params = {"watch": "1", "resourceVersion": version}
    async with session.get(f"{GROUP_PATH}/shoots", params=params) as answer:
        while line := await answer.content.readline():
            event = decode_json(line).value
            yield event["type"], event["object"]["metadata"]["name"], event["object"]


def revision_of(obj: Object) -> int:
    return int(obj["metadata"]["resourceVersion"]) // 1000


@pytest.mark.slow
async def test_expired_shoots_are_deleted_by_whoever_leads_next_and_their_charge_returns_with_them(
    tmp_path: Path, own_etcd_url: str
) -> None:
    """A new leader immediately deletes the shoots that expired before its term, while it was already serving.

    A shoot with a finalizer stays, and stays charged.
    """
    folder = AdmissionFolder(tmp_path / "admission")
    deletes = [a_rule(operations=["DELETE"])]
    keeps = a_policy(expression="false", matchConstraints={"resourceRules": deletes})
    folder.write(keeps, a_policy_binding())  # for the first leader only
    clock = SetClock(tmp_path / "clock", datetime.now(UTC))
    with (
        clock.server(tmp_path / "one", own_etcd_url, arguments=folder.arguments) as one,
        clock.server(tmp_path / "two", own_etcd_url) as two,
    ):
        async with one.client() as first, two.client() as second:
            api = Api(second)
            await Api(first).have(
                a_profile(),
                a_quota(name="quota", metrics={"cpu": "100"}, days=1),
                a_quota(name="each", scope="project", metrics={"cpu": "100"}),
                a_binding(name="binding", quotas=["quota", "each"]),
                born(0.5, name="young"),
                born(0.5, name="held", finalizers=(FINALIZER,)),
                born(0.5, name="old"),
            )
            soon = clock.now + timedelta(seconds=1)
            due = {"metadata": {"annotations": {EXPIRATION: soon.isoformat()}}}
            for name in ("held", "old"):
                assert (await api.patch("Shoot", "garden-dev", name, due)).status == 200
            clock.set(soon)
            assert await api.used("garden-trial", "quota") == {"cpu": "6"}
            listed = await api.request("GET", "shoots")
            await asyncio.to_thread(one.stop)

            seen: dict[str, tuple[str, Object]] = {}
            async with asyncio.timeout(40):
                async for kind, name, obj in events_after(second, listed.body["metadata"]["resourceVersion"]):
                    assert name not in seen, f"{name} was changed twice"
                    seen[name] = (kind, obj)
                    if len(seen) == 2:
                        break

            ended, gone = seen["old"]
            marked, going = seen["held"]
            assert (ended, marked) == ("DELETED", "MODIFIED")
            assert going["metadata"]["deletionTimestamp"]
            assert going["metadata"]["finalizers"] == [FINALIZER]
            quota = (await api.get("Quota", "garden-trial", "quota")).body
            [usage] = [u for u in await api.items("QuotaUsage") if "each" in u["metadata"]["name"]]
            for account in (quota, usage):
                assert account["status"]["used"] == {"cpu": "4"}
                assert revision_of(account) == revision_of(gone)
            assert [s["metadata"]["name"] for s in await api.items("Shoot")] == ["held", "young"]

            let_go = await api.patch("Shoot", "garden-dev", "held", {"metadata": {"finalizers": []}})
            assert let_go.status == 200
            assert (await api.get("Shoot", "garden-dev", "held")).status == 404
            assert await api.used("garden-trial", "quota") == {"cpu": "2"}
            text = await (await second.get("/metrics")).text()
            assert "\nquotaapi_shoots_expired_total 2\n" in text
    assert_exact(own_etcd_url)


@pytest.mark.slow
async def test_a_shorter_lifetime_reaches_every_cluster_although_the_leader_dies_half_way(
    tmp_path: Path, own_etcd_url: str
) -> None:
    """A third of the clusters are so old that they get the grace period instead."""
    grace = ("--lifetime-grace", "48h")
    folder = AdmissionFolder(tmp_path / "admission")
    # However fast the first leader is, its policy keeps it from finishing.
    updates = {"resourceRules": [a_rule(operations=["UPDATE"])]}
    policy = a_policy(expression="request.name != 'shoot-1'", matchConstraints=updates)
    folder.write(policy, a_policy_binding())
    with (
        ServerProcess(tmp_path / "one", etcd_servers=own_etcd_url, arguments=(*grace, *folder.arguments)) as one,
        ServerProcess(tmp_path / "two", etcd_servers=own_etcd_url, arguments=grace) as two,
    ):
        async with two.client() as second:
            api = Api(second)
            await api.have(
                a_profile(), a_quota(name="quota", metrics={"cpu": "10k"}), a_binding(name="binding", quotas=["quota"])
            )
            clusters = [born(0 if n % 3 else 30, name=f"shoot-{n}") for n in range(SHOOTS)]
            assert len(split(await burst([api], clusters))[0]) == SHOOTS
            version = (await api.request("GET", "shoots")).body["metadata"]["resourceVersion"]

            assert "\nquotaapi_leader 1\n" in one.request("GET", "/metrics").text
            shorter = {"spec": {"clusterLifetimeDays": 10}}
            began = datetime.now(UTC).replace(microsecond=0)
            assert (await api.patch("Quota", "garden-trial", "quota", shorter)).status == 200
            async with asyncio.timeout(30), aclosing(events_after(second, version)) as changes:
                await anext(changes)
                one.kill9()

            assert 0 < len(await expirations(api)) < SHOOTS
            async with asyncio.timeout(60):
                while len(await expirations(api)) < SHOOTS:  # noqa: ASYNC110 -- another process writes
                    await asyncio.sleep(0.2)
            ended = datetime.now(UTC)
            for number, expires in (await expirations(api)).items():
                if number % 3:
                    created = parse_rfc3339(clusters[number]["metadata"]["annotations"][CREATION_TIME])
                    assert expires == created + timedelta(days=10)
                else:
                    assert began <= expires - timedelta(hours=48) <= ended
    assert_exact(own_etcd_url)


@pytest.mark.slow
async def test_clusters_that_are_created_meanwhile_have_the_shorter_lifetime_too(
    tmp_path: Path, own_etcd_url: str
) -> None:
    """Two replicas create them. If the lifetime changes under a create, it gets a 504 and stores nothing."""
    with (
        ServerProcess(tmp_path / "one", etcd_servers=own_etcd_url) as one,
        ServerProcess(tmp_path / "two", etcd_servers=own_etcd_url) as two,
    ):
        async with one.client() as first, two.client() as second:
            apis = [Api(first), Api(second)]
            await apis[0].have(
                a_profile(),
                a_quota(name="quota", metrics={"cpu": "10k"}, days=30),
                a_binding(name="binding", quotas=["quota"]),
            )
            under_way = asyncio.Event()

            async def shorten() -> None:
                await under_way.wait()
                shorter = {"spec": {"clusterLifetimeDays": 10}}
                answer = await apis[0].patch("Quota", "garden-trial", "quota", shorter)
                assert answer.status == 200, answer

            answers, _ = await asyncio.gather(
                burst(
                    apis,
                    (a_shoot(name=f"shoot-{n}") for n in range(SHOOTS)),
                    clients=20,
                    answered=lambda count: under_way.set() if count == SHOOTS // 3 else None,
                ),
                shorten(),
            )
            assert len(split(answers)[0]) > SHOOTS // 2

            async def longest() -> timedelta:
                shoots = [shoot["metadata"] for shoot in await apis[1].items("Shoot")]
                return max(
                    parse_rfc3339(m["annotations"][EXPIRATION]) - parse_rfc3339(m["creationTimestamp"]) for m in shoots
                )

            async with asyncio.timeout(60):
                while await longest() > timedelta(days=10):  # noqa: ASYNC110 -- another process writes
                    await asyncio.sleep(0.2)
    assert_exact(own_etcd_url)


async def expirations(api: Api) -> dict[int, datetime]:
    """By the number in the name of the shoot."""
    shoots = [shoot["metadata"] for shoot in await api.items("Shoot")]
    return {
        int(m["name"].rpartition("-")[2]): parse_rfc3339(m["annotations"][EXPIRATION])
        for m in shoots
        if EXPIRATION in m["annotations"]
    }


async def test_a_shoot_stays_writable_when_its_expiration_takes_its_annotations_over_the_limit(api: Api) -> None:
    shoot = a_shoot(name="full")
    where = ("Shoot", "garden-dev", "full")
    await api.have(a_profile(), a_quota(), a_binding(quotas=["quota"]), shoot)

    async def annotations() -> Object:
        return dict((await api.get(*where)).body["metadata"].get("annotations", {}))

    async def pad(size: int) -> int:
        return (await api.patch(*where, {"metadata": {"annotations": {"a": "x" * size}}})).status

    async def expires() -> bool:
        return EXPIRATION in await annotations()

    free_bytes = MAX_ANNOTATIONS_BYTES - 1 - sum(map(len, chain(*(await annotations()).items())))
    assert (await pad(free_bytes + 1), await pad(free_bytes)) == (422, 200)
    await api.patch("Quota", "garden-trial", "quota", {"spec": {"clusterLifetimeDays": 7}})
    await until(expires)

    status = await api.patch("Shoot", "garden-dev", "full/status", {"status": {"seed": "east"}})

    assert status.status == 200, status.message
    assert (await pad(free_bytes + 1), await pad(free_bytes - 1)) == (422, 200)
