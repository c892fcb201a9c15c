"""Lists that are too long for a message."""

import pytest

from apis.meta.abridging import some_of


@pytest.mark.parametrize(
    ("names", "total", "expected"),
    [("", 0, ""), ("ba", 0, "b, a"), ("abc", 0, "a, b and 1 more"), ("a", 5, "a and 4 more"), ("ab", 1, "a, b")],
)
def test_a_shortened_list_says_how_many_are_missing(names: str, total: int, expected: str) -> None:
    assert some_of(list(names), 2, total=total) == expected
