"""The arithmetic of `kubectl quota why`, and its predictions about controllers."""

from itertools import combinations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apis.meta.types.units import Nanos, Sums
from apis.meta.values import Object
from quotaapi.console.plugin.why.existing import kept_pods
from quotaapi.console.plugin.why.manifest import name_of, parse_objects
from quotaapi.console.plugin.why.needs import Need, Timing, rollout_surge, total_of
from tests.helpers.objects.builders import a_core

SIZES = st.integers(0, 9).map(Nanos)


@given(SIZES, st.integers(1, 5), st.lists(SIZES, max_size=5), st.integers(0, 6))
def test_the_surge_is_the_worst_mix_of_old_and_new_pods(size: Nanos, count: int, old: list[Nanos], extra: int) -> None:
    mixes = [
        created * size + sum(map(int, kept))
        for created in range(1, count + 1)
        for number in range(count + extra - created + 1)
        for kept in combinations(old, number)
    ]

    surge = rollout_surge({"cpu": size}, count, [{"cpu": nanos} for nanos in old], extra)

    assert count * size + surge["cpu"] == max(mixes)


@given(st.lists(st.tuples(st.sampled_from(Timing), st.integers(-9, 9).map(Nanos), SIZES)))
def test_the_upper_end_of_a_total_covers_the_lower_end_and_each_object(entries) -> None:
    needs = [
        Need("Job/a", "shop", timing, final=Sums({"cpu": final}), surge=Sums({"cpu": surge}))
        for timing, final, surge in entries
    ]

    total = total_of(needs, "cpu")

    assert total.settled <= total.least <= total.most
    assert all(need.peak("cpu") <= max(total.most, 0) for need in needs)


@pytest.mark.parametrize(
    ("strategy", "kept"),
    [({}, []), ({"rollingUpdate": {"partition": 1}}, ["db-0"]), ({"type": "OnDelete"}, ["db-0", "db-1"])],
)
def test_a_stateful_set_only_replaces_the_pods_that_its_strategy_allows(strategy: Object, kept: list[str]) -> None:
    old, new = (a_core("StatefulSet", "db", spec={"template": text, "updateStrategy": strategy}) for text in "ab")
    pods = [a_core("Pod", f"db-{number}") for number in range(3)]

    assert list(map(name_of, kept_pods(new, old, pods, 2))) == kept


def test_empty_documents_are_skipped_and_lists_are_unpacked() -> None:
    text = b"---\n# Source: empty.yaml\n---\nkind: List\nitems: [{kind: PodList, items: [{kind: Pod}]}, {kind: Job}]"

    assert parse_objects(text, "-") == [{"kind": "Pod"}, {"kind": "Job"}]
