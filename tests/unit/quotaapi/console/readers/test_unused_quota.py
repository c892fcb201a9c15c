"""Tests how unused quota is divided between a parent and its descendants."""

import pytest

from quotaapi.console.readers.unused_quota import QuotaUse, with_children

PARENTS = {"company": "", "department": "company", "team": "department"}


@pytest.mark.parametrize(
    ("limits", "unused"),
    [
        pytest.param({"company": 100, "department": 40, "team": 10}, [60, 30, 6], id="three levels"),
        pytest.param({"company": 100, "team": 10}, [90, 6], id="a level without a limit"),
        pytest.param({"department": 8, "team": 10}, [0, 6], id="overcommitted"),
        pytest.param({"department": 8, "team": 1}, [4, -3], id="child over its limit"),
        pytest.param({"department": 3, "team": 10}, [-1, 6], id="parent over its limit"),
    ],
)
def test_a_parent_shows_what_its_descendants_do_not(limits: dict[str, int], unused: list[int]) -> None:
    quotas = {name: QuotaUse(average=4, limit=limit) for name, limit in limits.items()}

    assert [use.unused for use in with_children(quotas, PARENTS).values()] == unused
