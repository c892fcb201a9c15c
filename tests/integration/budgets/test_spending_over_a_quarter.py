"""Random writes over a simulated quarter, on two replicas whose clocks differ and that are killed."""

import asyncio
import random
from collections import Counter
from collections.abc import Sequence
from contextlib import AsyncExitStack, aclosing, suppress
from datetime import UTC, date, datetime, timedelta
from functools import partial
from pathlib import Path

import pytest

from admission.quota.history import days_of, open_spans, stored_spans
from admission.quota.spending import DAY, SECOND, Span, Spending, millis_of, spending_of
from apis.garden.storage_keys import HISTORY, parse_object_key
from tests.builders import a_binding, a_claim, a_priced_profile, a_quota, a_shoot
from tests.harness.api import Answer, Api
from tests.harness.backend import open_backend
from tests.harness.etcd import assert_exact
from tests.harness.server import ServerProcess
from tests.harness.set_clock import SetClock
from tests.harness.spending_oracle import Account, SpendingOracle
from tests.waiting import until

START = datetime(2031, 12, 20, 9, tzinfo=UTC)
"""The quarter has a new year and a 29th of February."""
DAYS = 92
AHEAD_SECONDS = 7 * 3600 + 13
AT_ONCE = 8
PROJECTS = ("red", "green", "blue")
BINDINGS = ("one", "two")
SCOPES = {"each": "project", "each-too": "project", "all": "secret", "all-too": "secret"}
ROOMY = {"shoots": "1000"}
MERGE = {"Content-Type": "application/merge-patch+json"}


async def set_prices(api: Api, cents: int) -> Answer:
    spec = a_priced_profile(small=f"{cents}e-2", large="0.333333", gp2="0.000137")["spec"]
    return await api.request("PATCH", "cloudprofiles/aws", {"spec": spec}, headers=MERGE)


async def populate(api: Api) -> None:
    await api.have(
        a_priced_profile(small="0.1", large="0.333333", gp2="0.000137"),
        *(a_quota(name=name, scope=scope, metrics=ROOMY) for name, scope in SCOPES.items()),
        a_quota(name="team", scope="shared", metrics=ROOMY, selects={}),
        *(
            a_binding(name=b, namespace=p, quotas=["each", "all"])
            for p in PROJECTS
            for b in BINDINGS
        ),
        a_shoot("a", namespace="red", binding="one"),
    )
    before = (await api.get("Shoot", "red", "a")).body

    async def is_repriced() -> bool:
        return (await api.get("Shoot", "red", "a")).body != before

    assert (await set_prices(api, 11)).status == 200
    await until(is_repriced)


async def write(api: Api, chance: random.Random) -> Answer:
    """Makes a random write. There are few names, so that projects often use nothing and start again."""
    project, name, kind = chance.choice(PROJECTS), chance.choice("ab"), chance.random()
    binding = BINDINGS["ab".index(name)]
    if kind < 0.04:
        return await set_prices(api, chance.randint(10, 99))
    if kind < 0.18:
        quotas = [chance.choice(("each", "each-too")), chance.choice(("all", "all-too"))]
        named = a_binding(quotas=chance.sample(quotas, chance.randint(0, 2)))["quotas"]
        return await api.patch("CrossSecretBinding", project, binding, {"quotas": named})
    obj = a_shoot(name, chance.randint(1, 9), namespace=project, binding=binding)
    if kind < 0.6:
        metrics = {chance.choice(("cpu", "example.com/seats")): f"{chance.randint(1, 10**6)}m"}
        obj = a_claim(name, metrics, namespace=project, binding=binding if name == "a" else None)
    if kind < 0.45:
        name = obj["metadata"]["name"] = f"pod-{name}"
        obj["spec"]["objectRef"] = {"cluster": "east", "resource": "pods"}
        if chance.random() < 0.6:
            await api.create(obj)
            # It stops, or runs with less or more than it is charged.
            running = chance.choice((None, *[{"cpu": f"{chance.randint(1, 10**6)}m"}] * 2))
            path = f"namespaces/{project}/quotaclaims/{name}/status"
            return await api.request("PATCH", path, {"status": {"running": running}}, headers=MERGE)
    if chance.random() < 0.45:
        return await api.delete_object(obj)
    if (created := await api.create(obj)).status != 409:
        return created
    return await api.patch(obj["kind"], project, name, {"spec": obj["spec"]})


def moments(chance: random.Random, count: int) -> list[datetime]:
    """Returns times in order: some around the ends of months, and none during two weeks."""
    ends = [datetime(2032, month, 1, tzinfo=UTC) for month in (1, 2, 3)]
    found = [end - timedelta(seconds=s) for end in ends for s in (AHEAD_SECONDS, 0.001, 0)]
    while len(found) < count:
        moment = START + timedelta(milliseconds=chance.randrange(DAYS * DAY))
        if not date(2032, 2, 5) <= moment.date() < date(2032, 2, 19):
            found.append(moment)
    return sorted(found)


async def live(
    servers: Sequence[ServerProcess], clock: SetClock, times: Sequence[datetime], kills: int
) -> Counter[int]:
    """Writes at each of the times. Returns how often each status was answered."""
    chance, statuses = random.Random(2), Counter[int]()
    killed_at = set(chance.sample(range(len(times)), kills))
    async with AsyncExitStack() as stack:
        apis = [Api(await stack.enter_async_context(server.client())) for server in servers]

        async def one(victim: ServerProcess | None) -> None:
            with suppress(*Api.CLIENT_ERRORS):
                statuses[(await write(chance.choice(apis), chance)).status] += 1
            if victim is not None:
                victim.kill9()

        await populate(apis[0])
        for number, now in enumerate(times):
            if clock.now.date() < date(2032, 1, 20) <= now.date():
                for server in servers:  # Both are down over midnight.
                    server.kill9()
                clock.set(now)
                await asyncio.gather(*(asyncio.to_thread(server.start) for server in servers))
            clock.set(now)
            victim = chance.choice(servers) if number in killed_at else None
            await asyncio.gather(one(victim), *(one(None) for _ in range(AT_ONCE - 1)))
            if victim is not None:
                await asyncio.to_thread(victim.start)
    return statuses


async def recount(etcd_url: str, oracle: SpendingOracle) -> None:
    async with open_backend([etcd_url]) as store:
        last = await store.write_progress_key()
        async with aclosing(store.events(0)) as revisions:
            async for revision, events in revisions:
                oracle.apply(events)
                if revision >= last:
                    return


async def stored(
    etcd_url: str, now: int
) -> tuple[dict[Account, Spending], dict[Account, list[Span]]]:
    """Returns all ledgers as of `now`, and the days of all projects. A total has the project ""."""
    ledgers, spans = dict[Account, Spending](), dict[Account, list[Span]]()
    async with open_backend([etcd_url]) as store:
        records = (await store.range("")).records
    for record in records:
        if record.key.startswith(HISTORY):
            _, name, project, _ = record.key.split("/")
            spans.setdefault((name.partition(".")[2], project), []).extend(stored_spans(record))
        elif (spending := spending_of(record.header)) is not None:
            project, name = record.key.split("/")[-2:]
            is_total = (parse_object_key(record.key) or ("",))[0] == "quotas"
            ledgers[(name, "") if is_total else (name.partition(".")[2], project)] = (
                spending.advanced(now)
            )
    return ledgers, spans


@pytest.mark.slow
@pytest.mark.parametrize(
    ("writes", "kills"),
    [(400, 1), pytest.param(10_000, 20, marks=[pytest.mark.e2e, pytest.mark.timeout(1800)])],
)
async def test_spending_and_every_day_equal_an_independent_sum(
    tmp_path: Path, own_etcd_url: str, writes: int, kills: int
) -> None:
    clock, times = SetClock(tmp_path / "clock", START), moments(random.Random(1), writes // AT_ONCE)
    server = partial(
        clock.server, etcd_url=own_etcd_url, arguments=("--etcd-compaction-interval", "1h")
    )
    with (
        server(tmp_path / "one") as one,
        server(tmp_path / "two", ahead_seconds=AHEAD_SECONDS) as two,
    ):
        statuses = await live((one, two), clock, times, kills)
        assert "drift" not in one.log() + two.log()
    end = START + timedelta(DAYS + 1)
    oracle = SpendingOracle(dict.fromkeys(PROJECTS, ("team",)))
    await recount(own_etcd_url, oracle)
    oracle.finish(millis_of(end))
    ledgers, spans = await stored(own_etcd_url, millis_of(end))

    assert statuses[200] + statuses[201] > writes / 2, statuses
    # On a slow machine, a replica may lose the race for a ledger until the request times out.
    assert statuses.keys() <= {200, 201, 404, 409, 504}, statuses
    assert oracle.repricings
    assert oracle.states == {True, False}
    assert oracle.times <= {
        millis_of(t) + s * SECOND for t in (START, *times) for s in (0, AHEAD_SECONDS)
    }
    assert {quota for quota, _ in oracle.days} == {*SCOPES, "team"}
    assert oracle.days.keys() <= ledgers.keys()
    for account, spending in ledgers.items():
        quota, project = account
        parts = [oracle.days[quota, each] for each in ([project] if project else PROJECTS)]
        days = [(day, spent) for part in parts for day, spent in part.items()]
        assert spending.total == sum((spent for _, spent in days), Counter()), account
        of_month = (spent for day, spent in days if day.month == end.month)
        assert spending.month == sum(of_month, Counter()), account
        if project:
            history = [*spans.get(account, ()), *open_spans(spending)]
            assert list(days_of(history, date.min, date.max)) == sorted(days), account
    assert_exact(own_etcd_url)
