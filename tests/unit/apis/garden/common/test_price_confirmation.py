"""Prices are hard to mistype: a size needs a unit, and a steep increase needs a confirmation."""

import pytest

from apis.garden.v1beta1.common.price_confirmation import PRICE_CONFIRMATION
from apis.garden.v1beta1.register import BY_KIND
from apis.meta.values import Object
from tests.helpers.objects.builders import a_meter, a_priced_profile


def price(per_hour: object, metric: str = "requests.cpu", per: str = "", **labels: str) -> Object:
    entry = {"metric": metric, "perHour": per_hour, "per": per, "nodeLabels": labels}
    return {name: value for name, value in entry.items() if value}


def confirmed(obj: Object, annotation: str) -> Object:
    return obj | {"metadata": obj["metadata"] | {"annotations": {PRICE_CONFIRMATION: annotation}}}


def refused_fields(new: Object, old: Object | None = None) -> list[str]:
    return [error.field for error in BY_KIND[new["kind"]].rules(new, old)]


@pytest.mark.parametrize(
    "metric",
    [
        "requests.memory",
        "limits.memory",
        "nodes.memory",
        "requests.storage",
        "ephemeral-storage",
        "limits.ephemeral-storage",
        "hugepages-2Mi",
        "requests.hugepages-1Gi",
        "fast.storageclass.storage.k8s.io/requests.storage",
        "pvc.fast",
    ],
)
def test_a_price_for_a_size_needs_a_unit_unless_it_is_zero(metric: str) -> None:
    assert refused_fields(a_meter(prices=[price("1", metric)])) == ["spec.prices[0].per"]
    assert refused_fields(a_meter(prices=[price("1", metric, "1Gi")])) == []
    assert refused_fields(a_meter(prices=[price("0", metric)])) == []


@pytest.mark.parametrize(
    ("old", "new", "entry"),
    [
        ([price("1")], [price("10.01")], "requests.cpu=1:10.01"),
        ([price(0.5)], [price(5.5)], "requests.cpu=0.5:5.5"),
        ([price("0")], [price("0.01")], "requests.cpu=0:0.01"),
        (
            [price("1", "requests.ephemeral-storage", "1Gi")],
            [price("1", "ephemeral-storage", "1Mi")],
            "requests.ephemeral-storage=1/1Gi:1/1Mi",
        ),
        ([price("1")], [price("11", pool="a"), price("1")], "requests.cpu=1:11"),
        ([price("1", pool="a"), price("11")], [price("11")], "requests.cpu=1:11"),
        (
            [price("1", pool="a"), price("11", zone="b"), price("5")],
            [price("11", zone="b"), price("1", pool="a"), price("5")],
            "requests.cpu=1:11",
        ),
    ],
    ids=["amount", "numbers", "from zero", "unit", "added", "removed", "reordered"],
)
def test_a_steep_increase_needs_its_own_confirmation(old, new, entry: str) -> None:
    before = a_meter(prices=old)
    after = a_meter(prices=new)
    refused = ["spec.prices[0].perHour"]

    assert refused_fields(after, before) == refused
    assert refused_fields(confirmed(after, "true"), before) == refused
    assert refused_fields(confirmed(after, f"{entry}0"), before) == refused
    assert refused_fields(confirmed(after, entry.replace("=", "=2")), before) == refused
    assert refused_fields(confirmed(after, f"pods=1:20, {entry}"), before) == []


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ([price("1")], [price("10")]),
        ([price("1")], [price("1000", per="1k")]),
        ([price("1")], [price("500", "pods"), price("1")]),
        (
            [price("1", pool="a"), price("99", pool="b"), price("20")],
            [price("99", pool="b"), price("1", pool="a"), price("20")],
        ),
        ([price("99")], [price("1", pool="a"), price("99")]),
    ],
    ids=["tenfold", "same rate", "first price", "same rates on all nodes", "cheaper nodes"],
)
def test_other_changes_need_no_confirmation(old, new) -> None:
    assert refused_fields(a_meter(prices=new), a_meter(prices=old)) == []


def test_the_prices_of_a_cloud_profile_need_the_same_confirmation() -> None:
    before = a_priced_profile(small="0.09", gp2="0.0001")
    after = a_priced_profile(small="9", large="50", gp2="0.08")

    fields = [path.rpartition(".")[2] for path in refused_fields(after, before)]

    assert fields == ["pricePerHour", "pricePerGiHour"]
    assert refused_fields(confirmed(after, "small=0.09:9,gp2=0.0001:0.08"), before) == []
    assert refused_fields(before, after) == []
