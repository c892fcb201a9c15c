"""A confirmation covers an effect whose figures have changed, but not one that names something else."""

from types import SimpleNamespace
from typing import cast

import pytest

from quotaapi.console.web.confirming import fingerprints, is_confirmed
from quotaapi.console.web.visit import Visit


@pytest.mark.parametrize(
    ("shown", "now", "is_same"),
    [
        ("It has spent 150 EUR (82%).", "It has spent 1,151.20 EUR (99%).", True),
        ("used: memory=512Mi, limited: memory=1Gi", "used: memory=1.5Gi, limited: memory=1Gi", True),
        ("It expires at 2090-01-01T10:00:00Z.", "It expires at 2090-01-01T10:00:07Z.", True),
        ("It selects team-1.", "It selects team-2.", False),
        ("It selects 3d-lab.", "It selects 2090-interns.", False),
    ],
)
def test_only_figures_may_change(shown: str, now: str, *, is_same: bool) -> None:
    assert (fingerprints("change", [shown]) == fingerprints("change", [now])) is is_same


def test_one_effect_does_not_confirm_two_that_only_differ_in_their_figures() -> None:
    effects = ["Namespace 41 is over its limit.", "Namespace 42 is over its limit."]
    visit = cast("Visit", SimpleNamespace(form={"confirm": fingerprints("change", effects[:1])}))

    assert is_confirmed(visit, fingerprints("change", effects[:1]))
    assert not is_confirmed(visit, fingerprints("change", effects))
