"""Several replicas on the same quotas, and many objects."""

import asyncio
from collections.abc import Sequence

from apis.meta.types.quantity import nanos_of
from tests.faults.footprint import metrics
from tests.faults.load import PAUSE_SECONDS, attempt
from tests.faults.rig import LARGE_DATABASE, Bounds, Rig, one_etcd, rig
from tests.faults.scenarios.storage import keys
from tests.helpers.clients.api import Answer, Api, Object
from tests.helpers.objects.builders import a_binding, a_profile, a_quota, a_shoot


async def two_replicas(bounds: Bounds) -> None:
    await _replicas(bounds, 2)


async def three_replicas(bounds: Bounds) -> None:
    await _replicas(bounds, 3)


async def _replicas(bounds: Bounds, count: int) -> None:
    """The quota is always full, so many creates are refused, and each deletion frees up quota for another."""
    shoot_limit = 4 + 3 * bounds.clients
    async with (
        one_etcd(arguments=LARGE_DATABASE) as etcd,
        rig(etcd.endpoint, bounds, replicas=count, shoot_limit=shoot_limit) as running,
        running.verified_continuously(),
    ):
        async with running.load() as load:
            await asyncio.sleep(bounds.load_seconds)
            await load.some_answers(300 * bounds.rounds, seconds=120 * bounds.rounds)
        counts = load.checker.counts
        assert not any(what.endswith((" 503", "no answer")) for what in counts), counts


async def resync_runs_continuously(bounds: Bounds) -> None:
    """A resync every 200 ms, from lists that are outdated when it ends. It must not find or repair anything."""
    arguments = ("--resync-interval", "200ms")
    async with (
        one_etcd() as etcd,
        rig(etcd.endpoint, bounds, replicas=2, shoot_limit=40, arguments=arguments) as running,
    ):
        async with running.load() as load:
            await load.some_answers(300 * bounds.rounds, seconds=120 * bounds.rounds)
            async with asyncio.timeout(60):
                while await _total(running, "quotaapi_resync_rounds_total") <= 3:
                    await load.some_answers(50)
        assert await _total(running, "quotaapi_ledger_drift_total") == 0


async def _total(running: Rig, metric: str) -> float:
    return sum([(await metrics(session))[metric] for session in running.sessions])


async def many_come_and_go(bounds: Bounds) -> None:
    """Creates many namespaces with quotas, bindings and shoots, and deletes them again.

    Only their spending may remain in etcd.

    There are 10 quotas, and the binding of each namespace names two of them.
    """
    async with (
        one_etcd(arguments=LARGE_DATABASE) as etcd,
        rig(etcd.endpoint, bounds, replicas=2) as running,
        running.verified_continuously(),
    ):
        first = running.apis[0]
        before = await keys(etcd.endpoint)
        quotas = [
            a_quota(name=f"q-{n}", scope=scope, metrics={"shoots": "100000", "cpu": "100k"})
            for n, scope in enumerate(["secret", "project"] * 5)
        ]
        bindings = [
            a_binding(name="many", namespace=f"team-{n}", quotas=[f"q-{2 * (n % 5)}", f"q-{2 * (n % 5) + 1}"])
            for n in range(bounds.namespaces)
        ]
        others = a_profile(name="other")
        await first.have(others, *quotas, *bindings)
        made = [
            a_shoot(name=f"many-{n}", namespace=f"team-{p}", binding="many", profile="other")
            for n in range(bounds.shoots)
            for p in range(bounds.namespaces)
        ]
        await _all(running.apis, "create", made, bounds)
        assert len(await first.items("Shoot")) == len(made)
        for number in range(5):
            mine = sum(n % 5 == number for n in range(bounds.namespaces)) * bounds.shoots
            used = await running.apis[-1].used("garden-trial", f"q-{2 * number}")
            expected = {"shoots": nanos_of(str(mine)), "cpu": nanos_of(str(2 * mine))}
            assert {name: nanos_of(text) for name, text in used.items()} == expected
        await _all(running.apis, "delete_object", made, bounds)
        assert await first.items("QuotaUsage") == []
        for obj in [*bindings, *quotas, others]:
            assert (await first.delete_object(obj)).status == 200
        assert await keys(etcd.endpoint) == before
        left = await asyncio.to_thread(running.verify)
        # The two quotas of `create_quotas`.
        assert (left["shoots"], left["quotas"]) == (0, 2)


DONE = {"create": 201, "delete_object": 200}
DONE_BEFORE = {"create": 409, "delete_object": 404}
"""The status of a retry after a 504 whose write was applied."""


async def _all(apis: Sequence[Api], verb: str, objects: Sequence[Object], bounds: Bounds) -> None:
    waiting = iter(list(objects))
    repeated = 0

    async def client(api: Api) -> None:
        nonlocal repeated
        for obj in waiting:
            expected = {DONE[verb]}
            while True:
                outcome = await attempt(getattr(api, verb)(obj))
                assert isinstance(outcome, Answer), outcome
                if outcome.status != 504:
                    break
                expected.add(DONE_BEFORE[verb])
                repeated += 1
                await asyncio.sleep(PAUSE_SECONDS)
            assert outcome.status in expected, outcome

    loop = asyncio.get_running_loop()
    began = loop.time()
    async with asyncio.TaskGroup() as group:
        for number in range(2 * bounds.clients):
            group.create_task(client(apis[number % len(apis)]))
    seconds = loop.time() - began
    bounds.say(f"{verb} of {len(objects)} in {seconds:.1f} s, {repeated} answers of 504")
