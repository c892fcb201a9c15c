"""The sums of workloads stay small, name the largest, and never exceed what was spent."""

import pickle
from collections import Counter

from hypothesis import example, given
from hypothesis import strategies as st

from admission.quota.model.spending import DAY, day_of
from apis.garden.v1beta1.reports.bill import WORKLOADS_PER_DAY
from apis.meta.types.units import ZERO, NanoHours, Nanos
from quotaapi.quotaserver.reports.bill.workloads import fitted
from quotaapi.quotaserver.workloads.heavy_hitters import HeavyHitters
from quotaapi.quotaserver.workloads.records import DayWorkloads
from quotaapi.quotaserver.workloads.tally import Tally

NAMES = st.integers(0, 40).map(str)
COSTS = st.dictionaries(NAMES, st.integers(1, 1000), min_size=1, max_size=WORKLOADS_PER_DAY)
ONE_PER_MILLISECOND = Nanos(3_600_000)


@given(st.lists(st.tuples(NAMES, st.integers(1, 1000)), min_size=40), st.integers(2, 12))
def test_a_sum_is_never_too_high_and_loses_a_bounded_share(amounts: list[tuple[str, Nanos]], capacity: int) -> None:
    summary = HeavyHitters(capacity)
    exact = Counter[str]()
    for name, amount in amounts:
        summary.add(name, amount)
        exact[name] += amount
        assert len(summary.sums) <= 2 * capacity

    for name, total in exact.items():
        assert 0 <= total - summary.sums.get(name, 0) <= exact.total() / capacity


@given(COSTS, st.integers(1, 20_000))
@example({"web": 10, "train": 20}, 32)
def test_the_remainder_is_never_negative_or_a_rounding_error(costs: dict[str, NanoHours], total: NanoHours) -> None:
    rows = fitted(costs, total)

    remainder = total - sum(rows.values(), ZERO)
    assert remainder == 0 or (remainder > len(costs) and rows == costs)
    assert all(0 <= rows[name] <= cost + len(costs) for name, cost in costs.items())


@given(COSTS, COSTS)
def test_checkpoints_merge_in_any_order_until_the_record_is_final(
    first: dict[str, NanoHours], second: dict[str, NanoHours]
) -> None:
    early = DayWorkloads("uid", {"workload": first}, at=1)
    late = DayWorkloads("uid", {"workload": second}, at=2, rates={"workload": {"web": Nanos(1)}})
    final = DayWorkloads("uid", {"workload": second})

    merged = late.merged_into(early)

    assert merged == early.merged_into(late) == late.merged_into(merged)
    assert merged.rates == late.rates
    assert final.merged_into(early) == DayWorkloads("uid", merged.spent)
    assert early.merged_into(final) == final


def test_a_hundred_thousand_invented_names_hide_no_large_workload() -> None:
    tally = Tally("uid", 0)
    exact = Counter[str]()

    def run(name: str, cost: int) -> None:
        tally.add_rate({"workload": name}, cost * ONE_PER_MILLISECOND)
        tally.advance(tally.at + 1)
        tally.add_rate({"workload": name}, -cost * ONE_PER_MILLISECOND)
        exact[name] += cost

    for number in range(100_000):
        run(f"Job/invented-{number}", 100 + number % 7)
        if number % 5500 == 0:
            run(f"Job/large-{number}", 1000 + number)
        if number > 10_000 and number % 70 == 0:
            run("CronJob/many-cheap-runs", 90)
    memory_bytes = len(pickle.dumps(tally))
    tally.advance(DAY)

    record = tally.ended[day_of(0)]
    for name, cost in exact.most_common(20):
        assert 0.99 * cost <= record.spent["workload"][name] <= cost
    assert memory_bytes < 20_000
    assert len(record.encode()) < 1000
