"""What needs attention, and the short list of it, which is bounded, ordered, and hides no urgent topic."""

from typing import cast

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apis.garden.v1beta1.common.fields import METER_ONLY_WARNS, QUOTA_ONLY_WARNS
from apis.garden.v1beta1.wire.quota import RawQuota
from apis.meta.types.quantity import NANOS
from quotaapi.console.web.models.attention import (
    SHORTLIST_SIZE,
    Item,
    Rank,
    Topic,
    limit_items,
    ranked,
    shortlist,
    unenforced_items,
)
from tests.helpers.objects.applied_quotas import applied
from tests.helpers.objects.builders import a_quota

ITEMS = st.builds(Item, st.sampled_from(Topic), st.sampled_from(Rank), *[st.just("")] * 4)


@given(st.lists(ITEMS, max_size=30))
def test_the_short_list_begins_with_the_most_urgent_and_has_every_urgent_topic(items: list[Item]) -> None:
    shown = shortlist(ranked(items))

    assert len(shown) == min(len(items), SHORTLIST_SIZE)
    assert shown == ranked(shown)
    assert shown[:1] == ranked(items)[:1]
    assert {item.topic for item in items if item.rank <= Rank.EXPIRES} <= {item.topic for item in shown}


@pytest.mark.parametrize("scope", ["project", "shared"])
def test_using_one_of_one_gpus_needs_no_attention(scope: str) -> None:
    assert list(limit_items([applied("student", scope=scope, gpu="1/1")], (), {})) == []


def test_an_exceeded_limit_names_its_usage_and_the_pending_part() -> None:
    quota = applied("vision", scope="shared", gpu="46142857142n/43")

    (item,) = limit_items([quota], (), {"garden-trial/vision": {"gpu": 14 * NANOS}})

    assert item.text == "GPUs: 46.14 of 43 in use, of which 14 pending"


@pytest.mark.parametrize(("reason", "count"), [(QUOTA_ONLY_WARNS, 0), (METER_ONLY_WARNS, 0), ("NoMeter", 1)])
def test_an_unenforced_quota_needs_attention_unless_someone_chose_warn(reason: str, count: int) -> None:
    condition = {"type": "Enforced", "status": "False", "reason": reason, "message": "why"}
    quota = cast("RawQuota", a_quota() | {"status": {"conditions": [condition]}})

    assert len(list(unenforced_items([quota]))) == count
