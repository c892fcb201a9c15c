"""The names that a Meter may charge."""

import pytest

from admission.meter_pricing.charges import name_problem


@pytest.mark.parametrize(
    ("name", "advice"),
    [
        ("request.memory", '"requests.memory"'),
        ("Example.com/seats", '"example.com/seats"'),
        ("widgets", "domain-qualified"),
        (7, "domain-qualified"),
    ],
)
def test_the_error_about_an_unknown_metric_says_what_to_write(name: object, advice: str) -> None:
    assert advice in name_problem(name)
