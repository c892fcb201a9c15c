"""A quarter of random events on two replicas that are killed. The bill and all budgets equal an independent sum.

The clock stands still while the events of one moment happen, all at once. Before it moves on, the test waits until the
leader has followed the new labels, selectors, prices and bindings. So the oracle needs no times from the servers.

A longer run takes several minutes, and is left out of CI. Select it with `-m exhaustive`.
"""

import asyncio
import random
from collections import defaultdict
from datetime import UTC, date, datetime, timedelta
from fractions import Fraction
from functools import partial
from pathlib import Path

import pytest

from apis.garden.storage_keys import NAMESPACE_LEDGERS, namespace_of_ledger, resource_prefix
from tests.helpers.clients.api import Api, Object
from tests.helpers.etcd.backend import open_backend
from tests.helpers.etcd.inspection import assert_exact
from tests.helpers.meter.random_company import CLUSTERS, NAMESPACES, TOTALS, RandomCompany
from tests.helpers.meter.spending_oracle import (
    METRICS,
    Account,
    Amounts,
    Cluster,
    Item,
    Row,
    SpendingOracle,
    amounts_of,
    rate_of,
    round_down,
    total,
)
from tests.helpers.objects.builders import an_object
from tests.helpers.server.set_clock import SetClock
from tests.helpers.server.timed_installation import (
    QUOTA_NAMESPACE,
    TimedInstallation,
    budget_spent,
    read_bill,
    timed_installation,
)
from tests.helpers.waiting import until

START = datetime(2031, 12, 20, 9, tzinfo=UTC)
"""The quarter has a new year and a 29th of February."""
END = START + timedelta(days=92)
OUTAGE = datetime(2032, 2, 5, tzinfo=UTC), datetime(2032, 2, 19, tzinfo=UTC)
"""No server runs between these times."""
GROUPINGS = ("namespace", "label:team", "quota")
ACCOUNTS = [f"{QUOTA_NAMESPACE}/{name}" for name in TOTALS.values()]
WORKLOADS_AT_ONCE = 6
CENT = Fraction(1, 100)
TOLERANCE = Fraction(1, 10**4)
"""A hundredth of a cent. The hourly cost of a pod is rounded up to a billionth."""


def moments(chance: random.Random, count: int) -> list[datetime]:
    """Returns times in order: some at the end of a month, and many only hours after another one."""
    new_year = datetime(2032, 1, 1, tzinfo=UTC)
    found = {new_year - timedelta(milliseconds=1), new_year, END}
    while len(found) < count:
        hours = chance.choice((6, 24 * 92))
        moment = chance.choice([START, *sorted(found)]) + timedelta(
            milliseconds=chance.randrange(-hours * 3_600_000, hours * 3_600_000)
        )
        if START < moment < END and not OUTAGE[0] <= moment < OUTAGE[1]:
            found.add(moment)
    return sorted(found)


class Quarter:
    """Lets the events of a company happen, and compares the servers' answers with those of the oracle."""

    def __init__(self, installation: TimedInstallation, clock: SetClock, seed: int) -> None:
        self.chance = random.Random(seed)
        self.company = RandomCompany(installation, random.Random(seed))
        self.oracle = SpendingOracle(clock.now)
        self._installation = installation
        self._clock = clock
        self._past: dict[str, tuple[date, dict[Row, Amounts]]] = {}
        self._past_items: dict[date, list[Object]] = {}

    @property
    def _api(self) -> Api:
        return self.chance.choice(self._installation.apis)

    async def move_to(self, now: datetime) -> None:
        stopped = self._installation.servers if self._clock.now < OUTAGE[0] <= now else ()
        for server in stopped:
            server.kill9()
        self._clock.set(now)
        self.oracle.advance(now)
        if stopped:
            await self._installation.restart(stopped)

    async def let_events_happen(self, *, kills: bool) -> None:
        """With `kills`, a server is killed as soon as the first request has been answered."""
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(event) for event in self.company.events(WORKLOADS_AT_ONCE)]
            if kills:
                await asyncio.wait(tasks[-WORKLOADS_AT_ONCE:], return_when=asyncio.FIRST_COMPLETED)
                victim = self.chance.choice(self._installation.servers)
                victim.kill9()
                await self._installation.restart([victim])

    async def settle(self) -> Cluster:
        """Shows the oracle what exists, and waits until the leader has caught up with that."""
        await self.company.meter_shoots()
        await self.company.reprice_pods()
        cluster = await self.company.look()
        self.oracle.observe(cluster)
        await until(partial(self._has_followed, cluster))
        return cluster

    async def _has_followed(self, cluster: Cluster) -> bool:
        async with open_backend([self._installation.etcd_url]) as store:
            ledgers = (await store.range(NAMESPACE_LEDGERS)).records
            shoots = (await store.range(resource_prefix("shoots"))).records
            usages = (await store.range(resource_prefix("quotausages"))).records
        for usage in usages:
            obj = usage.object()
            account = Account(obj["metadata"]["namespace"], "{namespace}/{name}".format_map(obj["spec"]["quotaRef"]))
            known = sum(Fraction(int(amount), 10**9) for _, amount in (usage.header.items or {}).values())
            if abs(known - self.oracle.hourly_items(account)) > TOLERANCE:
                return False
        for ledger in ledgers:
            owners = self.oracle.owners[Account(namespace_of_ledger(ledger.key))]
            stored = ledger.object()
            uids = {quota["uid"] for quota in stored["quotas"]}
            if uids != {quota.uid for quota in owners.quotas} or stored["labels"] != owners.labels:
                return False
        return all(
            amounts_of(shoot.header.charge or {}) == rate_of(shoot.object(), cluster.profile) for shoot in shoots
        )

    async def correct(self) -> None:
        """Corrects a random day, often a recent one. Sometimes it first tries to take the day below zero."""
        rows = sorted((row for row in self.oracle.bill("namespace") if not row.correction), key=lambda row: row.date)
        row = self.chance.choice(rows[-self.chance.choice((4, 12, len(rows))) :])
        net = self.oracle.net(Account(row.name), row.date)
        if not net:
            return
        metric = self.chance.choice(sorted(net))
        nanos = int(net[metric] * 10**9)
        name = f"correction-{len(self.oracle.corrections)}"

        def correction(amount: int) -> Object:
            spec = {"namespace": row.name, "date": str(row.date), "reason": "A test."}
            return an_object("Correction", name=name, spec=spec | {"metrics": {metric: f"{amount}n"}})

        too_much = (nanos + 1) | 1  # An odd amount can't be the rounded spending, which is accepted.
        refused = await self._api.request("POST", "corrections", correction(-too_much))
        assert refused.status == 422, refused
        amount = self.chance.choice((-nanos, -self.chance.randint(1, nanos), nanos))
        accepted = correction(amount)
        pairs = self.oracle.pairs(row.name, row.date, metric)
        if len(pairs) > 1 and amount != -nanos:
            owing = sorted((pair for pair in pairs if pairs[pair] > 2 * CENT), key=sorted)
            if len(owing) > 1:
                refused = await self._api.request("POST", "corrections", correction(amount // 2))
                assert refused.causes == [("spec.quotas", "FieldValueRequired")], refused
            if not owing:
                return
            pair = self.chance.choice(owing)
            accepted = correction(int(pairs[pair] * 10**9 * amount / nanos / 4) or 1)
            accepted["spec"]["quotas"] = [{"namespace": QUOTA_NAMESPACE, "name": name.split("/")[1]} for name in pair]
            self.company.seen["account named"] += 1
        answer = await self._api.request("POST", "corrections", accepted)
        assert answer.status == 201, answer
        self.oracle.correct(accepted)

    async def compare_bills(self) -> None:
        for group_by in GROUPINGS:
            rows = await self._compare_bill(group_by)
            today, earlier = self._past.get(group_by, (date.min, {}))
            assert _before(today, rows) == _before(today, earlier), "a past day has changed"
            self._past[group_by] = self._clock.now.date(), rows
        quota = self.chance.choice(sorted({row.name for row in self.oracle.bill("quota") if row.name}))
        await self._compare_bill(self.chance.choice(GROUPINGS[:2]), quota)
        for scope in dict.fromkeys(("", quota, *ACCOUNTS)):
            await self._compare_items(scope)
            await self._compare_clusters(scope)
        await self._compare_past_items()

    async def _compare_bill(self, group_by: str, quota: str = "") -> dict[Row, Amounts]:
        """Compares a bill for all days so far with the oracle's, by day and as a sum. Returns its rows by day."""
        expected = self.oracle.bill(group_by, quota)
        query = {"from": str(START.date()), "groupBy": group_by, "metrics": ",".join(METRICS)}
        query |= {"quota": quota} if quota else {}
        by_day = await read_bill(self._api, query | {"interval": "day"})
        rows = {_row(row): spent for row in by_day["rows"] if (spent := amounts_of(row["spent"]))}
        assert rows == expected, query
        for row in by_day["rows"]:
            if row["name"] in ACCOUNTS and "correction" not in row:
                assert amounts_of(row["exclusive"]) == amounts_of(row["spent"]), row
        summed = await read_bill(self._api, query)
        for name in {row.name for row in expected} | {row["name"] for row in summed["rows"]}:
            found = total(amounts_of(row["spent"]) for row in summed["rows"] if row["name"] == name)
            assert found == total(spent for row, spent in expected.items() if row.name == name), query
        by_namespace = self.oracle.bill("namespace", quota)
        assert amounts_of(summed["total"]["spent"]) == total(by_namespace.values()), query
        return rows

    async def _compare_items(self, quota: str) -> None:
        query = {"from": str(START.date()), "groupBy": "item", "interval": "day"} | ({"quota": quota} if quota else {})
        bill = await read_bill(self._api, query)
        quantities = {}
        costs: dict[Row, Fraction] = defaultdict(Fraction)
        for row in bill["rows"]:
            of_namespace = _row(row | {"name": row["namespace"]})
            costs[of_namespace] += _cost(row)
            if "item" in row:
                item = _item(row["item"])
                quantities[of_namespace, item] = Fraction(row["item"]["quantity"])
                assert abs(quantities[of_namespace, item] * item.unit_price - _cost(row)) < TOLERANCE, row
        assert quantities == self.oracle.quantities(quota), query
        expected = {
            row: spent["cost"] for row, spent in self.oracle.bill("namespace", quota).items() if "cost" in spent
        }
        assert {row: cost for row, cost in costs.items() if cost} == expected, query
        _assert_adds_up(bill)

    async def _compare_clusters(self, quota: str) -> None:
        query = {"from": str(START.date()), "groupBy": "cluster"} | ({"quota": quota} if quota else {})
        bill = await read_bill(self._api, query)
        quantities = self.oracle.quantities(quota).items()
        expected = total({item.cluster: quantity * item.unit_price} for (_, item), quantity in quantities)
        found = {row["name"]: _cost(row) for row in bill["rows"] if row["name"]}
        assert found.keys() == expected.keys(), query
        assert all(abs(found[name] - expected[name]) < TOLERANCE for name in found), query
        assert _cost(bill["total"]) == total(self.oracle.bill("namespace", quota).values()).get("cost", 0)
        _assert_adds_up(bill)

    async def _compare_past_items(self) -> None:
        """Asks for the bill up to yesterday, and for the two most recent earlier ones. None may have changed."""
        yesterday = self._clock.now.date() - timedelta(1)
        for last in (*list(self._past_items)[-2:], yesterday):
            query = {"from": str(START.date() - timedelta(1)), "to": str(last), "groupBy": "item"}
            rows = (await read_bill(self._api, query))["rows"]
            assert rows == self._past_items.setdefault(last, rows), f"the bill up to {last} has changed"

    async def compare_budgets(self, cluster: Cluster) -> None:
        quotas = {quota["metadata"]["name"]: quota for quota in cluster.quotas}
        for namespace in cluster.namespaces.keys() & NAMESPACES:
            for applied in await self._api.items("AppliedQuota", namespace):
                quota = quotas[applied["spec"]["quotaRef"]["name"]]
                exact = self.oracle.budget_spent(quota, namespace)
                shown = {
                    metric: round_down(exact.get(metric, Fraction()), 100)
                    for metric in quota["spec"]["budget"]["metrics"]
                }
                assert budget_spent(applied) == total([shown]), applied
                self.company.seen["budget compared"] += 1


def _row(row: Object) -> Row:
    return Row(row["name"], date.fromisoformat(row["date"]), row.get("correction", {}).get("name", ""))


def _item(item: Object) -> Item:
    choice = item.get("machineType") or item.get("volumeType") or item.get("nodeLabels", {}).get("pool", "")
    return Item(item["cluster"], item["metric"], choice, Fraction(item["unitPrice"]))


def _cost(row: Object) -> Fraction:
    return Fraction(row["spent"].get("cost", 0))


def _assert_adds_up(bill: Object) -> None:
    assert sum(map(_cost, bill["rows"])) == _cost(bill["total"])
    assert sum(Fraction(row.get("roundedCost", 0)) for row in bill["rows"]) == Fraction(
        bill["total"].get("roundedCost", 0)
    )


def _before(day: date, rows: dict[Row, Amounts]) -> dict[Row, Amounts]:
    return {row: spent for row, spent in rows.items() if row.date < day}


@pytest.mark.parametrize(
    ("count", "kills"),
    [
        pytest.param(16, 1, marks=pytest.mark.slow),
        pytest.param(150, 10, marks=[pytest.mark.exhaustive, pytest.mark.timeout(3600)]),
    ],
)
async def test_the_bill_and_all_budgets_equal_an_independent_sum(
    tmp_path: Path, own_etcd_url: str, count: int, kills: int
) -> None:
    clock = SetClock(tmp_path / "clock", START)
    async with timed_installation(
        tmp_path, own_etcd_url, [clock.program()] * 2, arguments=["--resync-interval=1s"]
    ) as installation:
        quarter = Quarter(installation, clock, seed=1)
        times = moments(quarter.chance, count)
        killed_at = quarter.chance.sample(times, kills)
        await quarter.company.found()
        await quarter.settle()
        for now in times:
            await quarter.move_to(now)
            await quarter.let_events_happen(kills=now in killed_at)
            cluster = await quarter.settle()
            await quarter.correct()
            await quarter.compare_bills()
            await quarter.compare_budgets(cluster)
        assert not any("drift" in server.log() for server in installation.servers)

    items = {item for _, item in quarter.oracle.quantities()}
    assert {item.cluster for item in items} > set(CLUSTERS)
    for choice in ("spot", "small"):
        assert len({item.unit_price for item in items if item.choice == choice}) > 1
    assert quarter.company.seen["budget compared"] > count
    assert all(quarter.company.seen[event] for event in ("account named", "binding changed", "shoot metered"))
    assert len(quarter.oracle.corrections) > count / 2
    assert_exact(own_etcd_url, "--history")


@pytest.mark.slow
async def test_the_books_stay_exact_if_the_clocks_of_two_replicas_differ(tmp_path: Path, own_etcd_url: str) -> None:
    """The time of a write now depends on the replica that stores it, so only `verify` can know the right sums."""
    clock = SetClock(tmp_path / "clock", START)
    programs = [clock.program(ahead_seconds=7 * 3600 + 13), clock.program()]
    async with timed_installation(tmp_path, own_etcd_url, programs) as installation:
        company = RandomCompany(installation, random.Random(2))
        await company.found()
        for step in range(1, 30):
            clock.set(START + timedelta(hours=5 * step))
            await company.look()
            await asyncio.gather(*company.events(WORKLOADS_AT_ONCE))

    assert company.statuses[200] > 29
    assert_exact(own_etcd_url, "--history")
