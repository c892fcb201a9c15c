"""Line items in ledgers and books: their bounds, their rounding, and what `verify` and a repair make of them."""

from dataclasses import replace
from datetime import timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from admission.charged_kinds import CHARGED_KINDS
from admission.quota.model.line_items import MAX_PER_DAY, MAX_RUNNING, MAX_WITH_CLUSTER, LineItem, items_in_hours
from admission.quota.model.view_cache import ViewCache
from admission.quota.recount import Recount
from admission.quota.write_rules.change import Change
from admission.quota.write_rules.repair_change import LedgerRepair
from admission.shoots.kind import repriced_header
from apis.garden.storage_keys import namespace_ledger_key
from apis.meta.storage.record import Record, StoredItems
from apis.meta.types.quantity import NANOS
from apis.meta.types.units import NanoMillis, Nanos
from apis.meta.values import Object
from quotaapi.cli.verify.verifier import Verifier
from tests.helpers.in_process.quota_simulator import QuotaSimulator
from tests.helpers.objects.builders import a_binding, a_claim, a_priced_profile, a_shoot

NAMESPACE = "garden-dev"
LEDGER = namespace_ledger_key(NAMESPACE)
PROFILE = a_priced_profile(small="1", gp2="0.1")
HOUR = timedelta(hours=1)


class VerifiedSimulator(QuotaSimulator):
    """Shows every transaction to the verifier."""

    def __init__(self) -> None:
        super().__init__()
        self._verifier = Verifier(now_seconds=int(self.now.timestamp()))
        self._verifier.load(1, [])

    def commit(self, change: Change, *, dry_run: bool = False) -> None:
        before = dict(self.records)
        super().commit(change, dry_run=dry_run)
        after = self.records
        changes = [(key, after.get(key)) for key in before | after if after.get(key) is not before.get(key)]
        assert self._verifier.apply(self.revision, changes, before) == []


def a_running_pod(*prices: int, cost: int | None = None, cluster: str = "east") -> Object:
    """Returns the claim of a pod that has one CPU at each of these prices."""
    items = [{"metric": "requests.cpu", "quantity": "1", "perHour": str(price)} for price in prices]
    status = {"running": {"cost": str(cost or sum(prices))}, "lineItems": items}
    return a_claim(binding=None, objectRef={"cluster": cluster}) | {"status": status}


def running(simulator: QuotaSimulator) -> dict[LineItem, int]:
    """Returns the hourly amount of each item in the namespace's ledger."""
    stored = simulator.records[LEDGER].header.items or {}
    return {LineItem.decode(key): int(amount) // NANOS for key, (_, amount) in stored.items()}


def with_items(record: Record, items: StoredItems | None) -> Record:
    return replace(record, header=replace(record.header, items=items))


@given(st.text(), st.text(), st.integers(0, 10**40), st.integers(1, 10**40))
def test_a_key_keeps_any_name_and_price(cluster: str, type_name: str, per_hour: Nanos, per: Nanos) -> None:
    item = LineItem(cluster, "example.com/seats", type_name, (("a.io/b", "c"), ("d", "")), per_hour, per)

    assert LineItem.decode(item.encode()) == item


@given(st.dictionaries(st.text(max_size=2), st.integers(0, 10**8)))
def test_rounded_amounts_add_up_to_the_rounded_sum(amounts: dict[str, NanoMillis]) -> None:
    rounded = items_in_hours({key: (NanoMillis(10**7), amount) for key, amount in amounts.items()})

    assert sum(int(amount) for _, amount in rounded.values()) == sum(map(int, amounts.values())) // 3_600_000
    assert all(abs(rounded[key][1] - amount / 3_600_000) < 1 for key, amount in amounts.items())


def test_the_ledger_follows_changes_that_leave_the_cost_alone() -> None:
    simulator = VerifiedSimulator()
    simulator.put(a_running_pod(2, cost=5))

    simulator.put(a_running_pod(3, cost=5))
    assert running(simulator) == {LineItem("east", "requests.cpu", per_hour=3 * NANOS): 3, LineItem("east"): 2}
    simulator.put(a_running_pod(3, cost=5, cluster="west"))
    assert {item.cluster for item in running(simulator)} == {"west"}


def test_items_cannot_add_up_to_more_than_the_cost() -> None:
    simulator = VerifiedSimulator()

    simulator.put(a_running_pod(2, 4, cost=5))

    assert running(simulator) == {LineItem("east"): 5}


def test_the_meter_of_a_shoot_cannot_name_another_cluster() -> None:
    simulator = VerifiedSimulator()
    claim = a_running_pod(2)
    claim["spec"]["shootRef"] = {"name": "dev", "uid": "1"}

    simulator.put(claim)

    assert [item.cluster for item in running(simulator)] == [f"{NAMESPACE}/dev"]


@pytest.mark.parametrize("cluster", ["east", "\N{SNOWMAN}" * 317], ids=["short", "long"])
def test_invented_prices_fill_neither_the_ledger_nor_the_day_and_lose_no_cost(cluster: str) -> None:
    simulator = VerifiedSimulator()
    for first in range(1, 601, 120):
        simulator.put(a_running_pod(*range(first, first + 120), cluster=cluster))
        simulator.now += HOUR
        assert len(running(simulator)) <= MAX_RUNNING
        assert len(str(simulator.records[LEDGER].header)) < 48 * 1024
    simulator.delete("QuotaClaim", NAMESPACE, "claim")
    assert running(simulator) == {}
    simulator.now += 24 * HOUR
    simulator.record_days()

    (day,) = simulator.days(NAMESPACE)

    assert 0 < len(day.items) <= MAX_PER_DAY
    assert day.spent["cost"] == sum(range(601)) * 10**9


def test_many_shoots_share_items_and_are_not_repriced_for_that() -> None:
    simulator = VerifiedSimulator()
    shoots = [a_shoot(f"shoot-{number}", 1) for number in range(MAX_WITH_CLUSTER // 2 + 3)]
    for obj in (PROFILE, a_binding(quotas=[]), *shoots):
        simulator.put(obj)

    shared = {item.type_name: amount for item, amount in running(simulator).items() if not item.cluster}
    assert shared == {"small": 3, "gp2": 3}
    assert sum(running(simulator).values()) == 2 * len(shoots)
    profile = simulator.records[simulator.key_of(PROFILE)]
    last = simulator.records[simulator.key_of(shoots[-1])]
    assert repriced_header(last, shoots[-1], profile) is None
    assert repriced_header(with_items(last, {}), shoots[-1], profile) is None
    assert repriced_header(with_items(last, None), shoots[-1], profile) is not None


@pytest.mark.parametrize("damaged", [None, {LineItem("west").encode(): ["0", "1"]}])
def test_wrong_items_in_a_ledger_are_found_and_repaired(damaged: StoredItems | None) -> None:
    simulator = QuotaSimulator()
    simulator.put(a_running_pod(2, 3))
    right = running(simulator)
    simulator.records[LEDGER] = with_items(simulator.records[LEDGER], damaged)
    assert {violation.subject for violation in Verifier().load(1, simulator.records.values())} == {LEDGER}

    recount = Recount(CHARGED_KINDS, ViewCache())
    recount.add(simulator.records.values())
    (finding,) = filter(None, recount.findings())
    simulator.commit(LedgerRepair(finding))

    assert running(simulator) == right
    assert Verifier().load(1, simulator.records.values()) == []


@pytest.mark.parametrize(("quantity", "amount"), [(3, 2), (3, 6)], ids=["wrong price", "above the cost"])
def test_wrong_items_of_an_object_are_found_even_if_the_ledger_agrees(quantity: int, amount: int) -> None:
    simulator = QuotaSimulator()
    claim = a_running_pod(2)
    simulator.put(claim)
    damaged = {item.encode(): [str(quantity * NANOS), str(amount * NANOS)] for item in running(simulator)}

    violations = Verifier().load(1, (with_items(record, damaged) for record in simulator.records.values()))

    assert [violation.subject for violation in violations] == [simulator.key_of(claim)]


@pytest.mark.parametrize(
    ("hours", "is_recorded", "when"), [(1, False, "today"), (24, False, "on 2026-01-01"), (24, True, "on 2026-01-01")]
)
def test_items_that_a_day_has_lost_are_found(hours: int, is_recorded: bool, when: str) -> None:
    simulator = QuotaSimulator()
    simulator.put(a_running_pod(2))
    (item,) = running(simulator)
    verifier = Verifier(now_seconds=int(simulator.now.timestamp()))
    verifier.load(1, simulator.records.values())

    simulator.put(a_running_pod(cost=2))
    simulator.now += hours * HOUR
    simulator.put(a_running_pod(2))
    if is_recorded:
        simulator.record_days()

    found = {violation.what for violation in verifier.apply(2, list(simulator.records.items()), {})}
    assert found >= {f"{part} of {item.encode()} {when}" for part in ("quantity", "amount")}
