"""The search for the largest number of machines that is admitted."""

from hypothesis import given
from hypothesis import strategies as st

from admission.shoots.largest_group import search
from apis.garden.v1beta1.gardener.workers import MAX_MACHINES

NUMBERS = st.integers(0, 50) | st.integers(0, MAX_MACHINES)


@given(st.tuples(NUMBERS, NUMBERS).map(sorted), st.integers(-1, MAX_MACHINES), st.lists(NUMBERS), st.booleans())
def test_the_largest_admitted_number_is_found_whatever_is_tried_first(
    bounds: list[int], limit: int, first: list[int], is_known: bool
) -> None:
    least, most = bounds
    asked = []

    def admits(number: int) -> bool:
        assert least <= number <= most
        asked.append(number)
        return number <= limit

    known = least if is_known and limit >= least else None
    *_, found = search(admits, least, most, lambda: first, known)

    assert found == (min(limit, most) if limit >= least else None)
    assert len(asked) == len(set(asked)) <= len(first) + 64


def test_a_right_guess_is_confirmed_by_two_questions() -> None:
    asked = []

    def admits(number: int) -> bool:
        asked.append(number)
        return number <= 1000

    assert list(search(admits, 0, MAX_MACHINES, lambda: [1000])) == [None, 1000, 1000]
    assert asked == [1000, 1001]
