"""A confirmation covers effects whose figures have changed, but no other change, term or finding."""

from dataclasses import replace

import pytest

from quotaapi.console.web.confirming import Review, terms_of
from tests.helpers.objects.applied_quotas import applied

SHOWN = Review("change", terms_of(applied("share", gpu="1/4", days=7)), ["1 of 4", "It is spent."], ["spent"])


@pytest.mark.parametrize(
    ("now", "is_confirmed"),
    [
        ({}, True),
        ({"terms": terms_of(applied("share", gpu="3/4", days=7)), "effects": ["3 of 4", "It is spent."]}, True),
        ({"effects": ["1 of 4"], "findings": []}, True),
        ({"change": "another"}, False),
        ({"terms": terms_of(applied("share", gpu="1/8", days=7))}, False),
        ({"terms": terms_of(applied("share", gpu="1/4", days=3))}, False),
        ({"effects": ["1 of 4", "It is spent.", "1 of 4"]}, False),
        ({"findings": ["exceeded"]}, False),
    ],
)
def test_only_usage_may_change(now, *, is_confirmed: bool) -> None:
    assert replace(SHOWN, **now).is_confirmed({"confirm": SHOWN.confirmation}) is is_confirmed
