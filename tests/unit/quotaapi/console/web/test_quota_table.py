"""The tree in the overview loses no quota, even if parents are missing or form a cycle."""

from dataclasses import replace
from typing import Any, cast

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apis.garden.v1beta1.wire.quota import RawQuota
from apis.meta.types.quantity import NANOS
from quotaapi.console.model.limits import applied_limits
from quotaapi.console.readers.refusals import RefusalCount
from quotaapi.console.text.display import only_warns
from quotaapi.console.web.models.object_columns import enforcement
from quotaapi.console.web.models.quota_table import QuotaRow, as_tree, quota_table
from quotaapi.console.web.models.tables import Cell
from tests.helpers.objects.applied_quotas import applied
from tests.helpers.objects.builders import a_quota

NAMES = st.sampled_from([f"platform/{letter}" for letter in "abcdef"])


def a_row(name: str, parent: str | None) -> QuotaRow:
    quota = cast("RawQuota", a_quota(parent=parent)) if name else None
    return QuotaRow(
        name=name,
        quota=quota,
        link="",
        limits=(),
        budget=None,
        used={},
        pending={},
        spent=0,
        forecast=0,
        refusals=RefusalCount(),
    )


@given(st.dictionaries(NAMES | st.just(""), st.none() | NAMES))
def test_each_row_appears_once_and_is_indented_only_below_its_parent(parents: dict[str, str | None]) -> None:
    rows = as_tree([a_row(name, parent) for name, parent in parents.items()])

    assert sorted(row.name for row in rows) == sorted(parents)
    path: list[str] = []
    for row in rows:
        path[row.depth :] = [row.name]
        if row.depth or (row.parent and parents.get(row.parent, "missing") is None):
            assert path[-2:] == [row.parent, row.name]


@pytest.mark.parametrize(
    ("amounts", "is_shown"),
    [({"cost": "10/100"}, True), ({"cost": "10/100", "gpu": "1/8"}, False), ({"cost": "10/11", "gpu": "1/8"}, True)],
)
def test_other_limits_are_shown_if_they_are_the_only_ones_or_nearly_reached(amounts, is_shown: bool) -> None:
    limits = applied_limits([applied("a", scope="shared", **amounts)])
    row = replace(a_row("p/a", None), limits=limits, pending={"cost": 6 * NANOS})

    (column,) = (column for column in quota_table([row], {}, "").columns if column.key == "other")

    assert column.shown is is_shown
    assert (column.cell(row).text, column.cell(row).note) == ("10.00", "cost, of which 6.00 pending")


def test_a_quota_for_bindings_is_marked_if_it_only_warns() -> None:
    quota: Any = a_quota()
    assert (enforcement(quota), only_warns(quota)) == (Cell(), False)

    quota["spec"]["action"] = "Warn"

    assert (enforcement(quota), only_warns(quota)) == (Cell("Only warns"), True)

    quota["spec"]["clusterLifetimeDays"] = 7

    assert enforcement(quota) == Cell("Partly enforced")
