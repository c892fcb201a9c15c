"""What k8s.io/apimachinery answers, in full, but for quirks that are excluded by rule."""

from decimal import Decimal
from typing import Any

import pytest

from apis.meta.types.quantity import NANOS, Quantity, text_of
from tests.helpers.objects.apimachinery_vectors import load_vectors

Vectors = dict[str, list[dict[str, Any]]]

LARGEST_EXACT = 8 * 1024**6 * NANOS
"""apimachinery saturates binary quantities from here on."""


@pytest.fixture(scope="module")
def vectors() -> Vectors:
    loaded: Vectors = load_vectors()
    return loaded


def saturates(text: str) -> bool:
    quantity = Quantity.parse(text)
    return quantity.format == "BinarySI" and abs(quantity.nanos) >= LARGEST_EXACT


def keeps_input(row: dict[str, Any]) -> bool:
    """The canonical text differs from the rule only because the input was kept."""
    return bool(row["canonical"] == row["in"] != str(Quantity.parse(row["in"])))


def loses_suffix(row: dict[str, Any]) -> bool:
    """The canonical text is not even of the same value: an overflowed exponent."""
    return Quantity.parse(row["canonical"]).nanos != Decimal(row["decimal"]) * NANOS


def test_every_input_is_accepted_or_refused_alike(vectors: Vectors) -> None:
    for row in vectors["quantities"]:
        if row["ok"]:
            Quantity.parse(row["in"])
        else:
            with pytest.raises(ValueError, match=r".") as refusal:
                Quantity.parse(row["in"])
            assert str(refusal.value) == row["error"], row


def test_every_accepted_input_has_the_same_value_format_and_canonical_text(vectors: Vectors) -> None:
    excluded = {"saturated": 0, "kept input": 0, "lost suffix": 0}
    compared = 0
    for row in vectors["quantities"]:
        if not row["ok"]:
            continue
        quantity = Quantity.parse(row["in"])
        assert quantity.format == row["format"], row
        if saturates(row["in"]):
            excluded["saturated"] += 1
            continue
        assert quantity.nanos == Decimal(row["decimal"]) * NANOS, row
        if keeps_input(row):
            excluded["kept input"] += 1
        elif loses_suffix(row):
            excluded["lost suffix"] += 1
        else:
            assert str(quantity) == row["canonical"], row
            compared += 1
    print(f"quantities compared in full: {compared}, excluded: {excluded}")  # noqa: T201 - the report
    assert excluded == {"saturated": 37, "kept input": 104, "lost suffix": 1}


def test_every_sum_difference_and_comparison_is_the_same(vectors: Vectors) -> None:
    excluded = 0
    for row in vectors["arithmetic"]:
        if saturates(row["A"]) or saturates(row["B"]):
            excluded += 1
            continue
        a = Quantity.parse(row["A"])
        b = Quantity.parse(row["B"])
        form = a.format if a.nanos else b.format  # apimachinery's choice for a result
        order = (a.nanos > b.nanos) - (a.nanos < b.nanos)
        got = (text_of(a.nanos + b.nanos, form), text_of(a.nanos - b.nanos, form), order)
        assert got == (row["Sum"], row["Diff"], row["Cmp"]), row
    compared = len(vectors["arithmetic"]) - excluded
    print(f"sums compared: {compared}, excluded as saturated: {excluded}")  # noqa: T201 - the report
    assert (compared, excluded) == (350, 50)
