"""Tests the helpers that check messages. If they matched too much, many other tests couldn't fail."""

import pytest

from tests.helpers.facts import mentions, numbers_in

MESSAGE = "lab/t1 has requests.cpu=15 of 1,200.50 (8Gi) until 2090-03-31 12:30: use --as-group, or 7."


@pytest.mark.parametrize("fact", ["lab/t1", "requests.cpu", 15, "1,200.50", "2090-03-31", 7])
def test_a_whole_name_or_number_is_mentioned(fact: object) -> None:
    assert mentions(MESSAGE, fact)
    assert not mentions(MESSAGE, fact, "absent")


@pytest.mark.parametrize("part", ["lab", "t1", "requests", "cpu", 5, 1, "200.50", 8, 30, "--as"])
def test_part_of_a_name_or_number_is_not_mentioned(part: object) -> None:
    assert not mentions(MESSAGE, part)


def test_only_plain_numbers_are_listed() -> None:
    assert numbers_in(MESSAGE) == ["15", "1,200.50", "7"]
