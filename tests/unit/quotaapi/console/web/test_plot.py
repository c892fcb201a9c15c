"""The y axis that all charts share."""

from decimal import Decimal

from hypothesis import given
from hypothesis import strategies as st

from quotaapi.console.web.models.plot import YAxis


@given(highest=st.floats(0, 1e6) | st.floats(0, 1e120), is_money=st.booleans())
def test_an_axis_has_a_few_exactly_labelled_ticks_that_just_cover_the_highest_amount(
    highest: float, is_money: bool
) -> None:
    axis = YAxis.up_to(highest, is_money=is_money)

    assert 2 <= len(axis.ticks) <= 6
    assert float(axis.ticks[-2]) <= highest <= axis.top
    assert [Decimal(axis.text(tick).replace(",", "")) for tick in axis.ticks] == list(axis.ticks)
    assert (axis.y(0), axis.y(axis.top)) == (100, 0)
