"""Closed days are read once, within a bound on memory. tests/property/test_closed_days.py checks their amounts."""

import pytest

from admission.quota.history.spending_history import add_days
from admission.quota.model.books import Day, Owners
from apis.meta.storage.record import Record
from apis.meta.storage.transaction import Put, Transaction
from apis.meta.types.quantity import NANOS
from apis.meta.types.units import NanoHours
from quotaapi.quotaserver.remembered import Remembered, fingerprint_of
from quotaapi.quotaserver.reports.bill import closed_days
from tests.helpers.in_process.world import World, costs


@pytest.fixture(autouse=True)
def _remember_small_bills(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(closed_days, "MIN_ACCOUNTS", 1)


async def test_a_later_bill_reads_no_history_but_has_the_latest_spending(world: World) -> None:
    world.wait(days=35)
    await world.record_days()
    first = await world.bill("from=2026-03-01")
    world.wait(hours=1)
    await world.correct("refund", "shop", "2026-03-01", "-3")
    ranges = world.registry.backend.ranges

    later = await world.bill("from=2026-03-01")

    assert world.registry.backend.ranges == ranges
    assert int(later["total"]["spent"]["cost"]) == int(first["total"]["spent"]["cost"]) + 113 - 3
    assert float(later["total"]["previousCost"]) == float(first["total"]["previousCost"]) + 113


async def test_today_counts_once_if_another_replica_has_already_recorded_it(world: World) -> None:
    world.wait(hours=1)
    bodies = add_days(lambda _key: None, "shop", [Day(world.now.date(), {"cost": NanoHours(120 * NANOS)}, Owners())])
    await world.registry.backend.commit(Transaction({}, [Put(key, body) for key, body in bodies.items()]))

    assert ("shop", "120") in costs(await world.bill())


def test_the_oldest_results_make_room_and_an_oversized_one_is_not_kept() -> None:
    remembered = Remembered[str](max_bytes=100)
    sizes = {"old": 40, "newer": 40, "newest": 40, "oversized": 101}
    for name, size in sizes.items():
        assert remembered.get("version", name) is None
        remembered.put("version", name, name, size)

    assert [name for name in sizes if remembered.get("version", name)] == ["newer", "newest"]


def test_a_result_is_dropped_if_its_source_changed_while_it_was_computed() -> None:
    remembered = Remembered[str](max_bytes=100)
    remembered.get("before", "slow")
    remembered.get("after", "fast")

    remembered.put("before", "slow", "outdated", 1)

    assert remembered.get("after", "slow") is None


@pytest.mark.parametrize("asked", ["groupBy=cluster", "groupBy=cluster&interval=day"])
async def test_a_later_bill_by_cluster_reads_no_history(world: World, asked: str) -> None:
    world.wait(days=5)
    await world.record_days()
    first = await world.bill(asked)
    ranges = world.registry.backend.ranges

    assert await world.bill(asked) == first
    assert world.registry.backend.ranges == ranges


def test_a_result_is_only_returned_for_the_record_that_it_came_from() -> None:
    remembered = Remembered[str](max_bytes=100)
    record = Record("key", 7, 0, b"before")
    rewritten = Record("key", 8, 0, b"before")
    restored = Record("key", 7, 0, b"after")

    remembered.put(None, "key", "result", 1, fingerprint_of(record))

    found = [remembered.get(None, "key", fingerprint_of(current)) for current in (record, rewritten, restored)]
    assert found == ["result", None, None]
