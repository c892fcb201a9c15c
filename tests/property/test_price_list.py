"""A pod is admitted at exactly the highest price of the nodes that it can get."""

from fractions import Fraction
from itertools import product

from hypothesis import given
from hypothesis import strategies as st

from admission.meter_pricing.price_list import MeterPrices
from apis.garden.v1beta1.metering.meter_prices import steep_increases
from apis.meta.values import Object

KEYS = "abc"
VALUES = ("x", "y")
METRICS = ("requests.cpu", "pods")
NODES = [dict(zip(KEYS, values, strict=True)) for values in product((*VALUES, "z", None), repeat=3)]

labels = st.dictionaries(st.sampled_from(KEYS), st.sampled_from(VALUES))
selectors = st.dictionaries(st.sampled_from(KEYS), st.sampled_from((*VALUES, "z")))
usages = st.dictionaries(st.sampled_from(METRICS), st.integers(0, 10**12))


@st.composite
def price_lists(draw: st.DrawFn) -> list[Object]:
    heads = draw(st.lists(st.tuples(st.sampled_from(METRICS), labels), max_size=8))
    return [
        {
            "metric": metric,
            "nodeLabels": wanted,
            "perHour": str(draw(st.integers(0, 99))),
            "per": str(draw(st.integers(1, 7))),
        }
        for metric, wanted in (*heads, *((metric, {}) for metric in METRICS))
    ]


@given(price_lists(), selectors)
def test_the_admitted_rate_is_the_highest_on_any_node_that_matches(prices, selector) -> None:
    listed = MeterPrices({"prices": prices})
    possible = [listed.on_node(node) for node in NODES if selector.items() <= node.items()]

    for metric in METRICS:
        assert listed.highest(selector)[metric].rate == max(rates[metric].rate for rates in possible)


@given(price_lists(), st.sampled_from(NODES), usages)
def test_the_cost_is_the_sum_of_the_first_entries_that_match(prices, node, usage) -> None:
    left = dict(usage)
    exact = Fraction()
    for entry in prices:
        if all(node[key] == value for key, value in entry["nodeLabels"].items()):
            exact += left.pop(entry["metric"], 0) * Fraction(int(entry["perHour"]), int(entry["per"]))

    listed = MeterPrices({"prices": prices})
    cost = listed.cost(usage, listed.on_node(node))

    assert exact <= cost < exact + len(METRICS)


@given(price_lists(), price_lists())
def test_a_confirmation_is_needed_exactly_if_a_rate_rises_steeply_on_some_node(old, new) -> None:
    before = MeterPrices({"prices": old})
    after = MeterPrices({"prices": new})
    is_steep = any(
        after.on_node(node)[metric].rate > 10 * before.on_node(node)[metric].rate
        for node in NODES
        for metric in METRICS
    )

    increases = steep_increases({"spec": {"prices": new}}, {"spec": {"prices": old}})

    assert bool(list(increases)) == is_steep
