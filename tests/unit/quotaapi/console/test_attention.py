"""The short list of what needs attention is bounded, ordered, and hides no urgent topic."""

from hypothesis import given
from hypothesis import strategies as st

from quotaapi.console.web.models.attention import (
    SHORTLIST_SIZE,
    Item,
    Rank,
    Topic,
    ranked,
    shortlist,
)

ITEMS = st.builds(Item, st.sampled_from(Topic), st.sampled_from(Rank), *[st.just("")] * 4)


@given(st.lists(ITEMS, max_size=30))
def test_the_short_list_begins_with_the_most_urgent_and_has_every_urgent_topic(
    items: list[Item],
) -> None:
    shown = shortlist(ranked(items))

    assert len(shown) == min(len(items), SHORTLIST_SIZE)
    assert shown == ranked(shown)
    assert shown[:1] == ranked(items)[:1]
    assert {item.topic for item in items if item.rank <= Rank.EXPIRES} <= {
        item.topic for item in shown
    }
