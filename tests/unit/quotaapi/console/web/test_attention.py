"""What needs attention, and the short list of it, which is bounded, ordered, and hides no urgent topic."""

from datetime import UTC, datetime, timedelta
from typing import Any, cast

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apis.garden.v1beta1.common.fields import METER_ONLY_WARNS, QUOTA_ONLY_WARNS
from apis.garden.v1beta1.wire.quota import RawQuota
from apis.meta.types.quantity import NANOS
from apis.meta.types.times import format_rfc3339
from quotaapi.console.readers.recent_refusals import summarize
from quotaapi.console.readers.refusals import Refusal, parse_refusal
from quotaapi.console.web.models.attention import (
    SHORTLIST_SIZE,
    Item,
    Rank,
    Topic,
    limit_items,
    ranked,
    refusal_items,
    shortlist,
    unenforced_items,
)
from tests.helpers.objects.applied_quotas import applied
from tests.helpers.objects.builders import a_quota

NOW = datetime(2090, 1, 2, tzinfo=UTC)
ITEMS = st.builds(Item, st.sampled_from(Topic), st.sampled_from(Rank), *[st.just("")] * 4)


@given(st.lists(ITEMS, max_size=30))
def test_the_short_list_begins_with_the_most_urgent_and_has_every_urgent_topic(items: list[Item]) -> None:
    shown = shortlist(ranked(items))

    refusals = [item for item in ranked(items)[:SHORTLIST_SIZE] if item.rank is Rank.REFUSED]
    assert min(len(items), SHORTLIST_SIZE) <= len(shown) <= SHORTLIST_SIZE + len(refusals)
    assert [item for item in shown if item.rank is Rank.REFUSED][: len(refusals)] == refusals
    assert shown == ranked(shown)
    assert shown[:1] == ranked(items)[:1]
    assert {item.topic for item in items if item.rank <= Rank.EXPIRES} <= {item.topic for item in shown}


@pytest.mark.parametrize("scope", ["project", "shared"])
def test_using_one_of_one_gpus_needs_no_attention(scope: str) -> None:
    assert list(limit_items([applied("student", scope=scope, gpu="1/1")], {})) == []


def test_an_exceeded_limit_names_its_usage_and_the_pending_part() -> None:
    quota = applied("vision", scope="shared", gpu="46142857142n/43")

    (item,) = limit_items([quota], {"garden-trial/vision": {"gpu": 14 * NANOS}})

    assert item.text == "GPUs: 46.14 of 43 in use, of which 14 pending"


@pytest.mark.parametrize(("reason", "count"), [(QUOTA_ONLY_WARNS, 0), (METER_ONLY_WARNS, 0), ("NoMeter", 1)])
def test_an_unenforced_quota_needs_attention_unless_someone_chose_warn(reason: str, count: int) -> None:
    condition = {"type": "Enforced", "status": "False", "reason": reason, "message": "why"}
    quota = cast("RawQuota", a_quota() | {"status": {"conditions": [condition]}})

    assert len(list(unenforced_items([quota]))) == count


def a_refusal(quota: str, minutes_ago: int = 0, **fields: object) -> Refusal:
    time = NOW - timedelta(minutes=minutes_ago)
    item: Any = {
        "metadata": {"namespace": "lab"},
        "date": str(time.date()),
        "lastTime": format_rfc3339(time),
        "workload": "Job/train",
        "metric": "gpu",
        "maxRequested": "4",
        "action": "Deny",
        "count": 13,
    }
    if quota:
        item["quotaRef"] = {"namespace": "garden-trial", "name": quota}
    return parse_refusal(item | fields)


def items_for(quotas: list[Any], *refusals: Refusal) -> list[Item]:
    return ranked([*limit_items(quotas, {}), *refusal_items(summarize(refusals, quotas, NOW), {})])


@pytest.mark.parametrize(
    ("usage", "minutes_ago", "ranks"),
    [
        ("0/2", 0, [Rank.REFUSED]),
        ("6/8", 59, [Rank.REFUSED]),
        ("6/8", 60, [Rank.REFUSED_EARLIER]),
        ("6/8", 24 * 60, []),
        ("9/8", 0, [Rank.REFUSED]),
        ("9/8", 60, [Rank.OVER_LIMIT]),
    ],
)
def test_a_refusal_is_urgent_at_any_usage_until_it_is_old(usage: str, minutes_ago: int, ranks: list[Rank]) -> None:
    items = items_for([applied("vision", scope="shared", gpu=usage)], a_refusal("vision", minutes_ago))

    assert [item.rank for item in items] == ranks


@pytest.mark.parametrize(
    ("refusal", "text"),
    [
        (a_refusal("vision"), "GPUs: 6 of 8 in use. Refused Job/train (4 GPUs) in lab. The last of 13 attempts was"),
        (a_refusal("hidden", count=1), "garden-trial/hidden · GPU limit. Refused Job/train (4 GPUs)"),
        (
            a_refusal("vision", count=1, workload="", metric="", maxRequested=""),
            "garden-trial/vision · Various limits. Refused workloads",
        ),
        (
            a_refusal("", count=1, metric="quotaclaims", maxRequested=""),
            "Too many objects in the namespace. Refused Job/train",
        ),
    ],
)
def test_every_kind_of_refusal_is_explained(refusal: Refusal, text: str) -> None:
    (item,) = items_for([applied("vision", scope="shared", gpu="6/8")], refusal)

    assert item.text == text


def test_a_resolved_refusal_does_not_hide_an_older_one_that_is_still_urgent() -> None:
    quotas = [applied("vision", scope="shared", gpu="6/8")]
    resolved = a_refusal("vision", workload="Job/small", resolved=True)

    (alone,) = items_for(quotas, resolved)
    (both,) = items_for(quotas, resolved, a_refusal("vision", 5))

    assert (alone.rank, both.rank) == (Rank.REFUSED_EARLIER, Rank.REFUSED)
    assert "Job/train" in both.text


def test_a_warning_is_not_a_refusal() -> None:
    assert items_for([], a_refusal("vision", action="Warn")) == []


def test_a_department_comes_before_any_number_of_teams() -> None:
    teams = [a_quota(name=name, scope="shared", parent="garden-trial/research") for name in "abcdefg"]
    department = applied("research", scope="shared", gpu="240/240")

    items = items_for([*teams, department], *map(a_refusal, "abcdefg"), a_refusal("research", 5))

    assert items[0].subject == "garden-trial/research"


@pytest.mark.parametrize("quota", ["class", ""])
def test_the_many_namespaces_of_one_quota_do_not_crowd_out_another_quota(quota: str) -> None:
    students = [a_refusal(quota, metadata={"namespace": f"student-{number}"}) for number in range(20)]
    earlier = [a_refusal("vision", 90, metadata={"namespace": f"idle-{number}"}) for number in range(20)]

    items = shortlist(items_for([], *students, *earlier, a_refusal("vision")))

    assert [item.subject for item in items[:2]] == ["student-0", "lab"]
