"""Tests the effects of a grant that an administrator is shown before deciding."""

import pytest

from quotaapi.console.model.grant_effects import increases, more_text
from tests.helpers.facts import mentions
from tests.helpers.objects.applied_quotas import applied, decided
from tests.helpers.objects.builders import a_request

REQUEST = a_request(quota="share")
SHARE = applied("share", gpu="12/12", days=14)


@pytest.mark.parametrize(("more", "usable"), [("1", True), ("2", False)])
def test_a_grant_is_usable_only_if_the_total_has_headroom(more, usable) -> None:
    total = applied("total", scope="secret", gpus="15/16")

    (effect,) = increases(decided(REQUEST), {"metrics": {"gpu": more}}, [SHARE, total])

    assert effect.usable is usable
    assert mentions(effect.other_limits[0].text, "shared quota", "garden-trial/total", "1 of 16")


def test_the_unused_part_of_the_share_needs_headroom_too() -> None:
    quotas = [applied("share", gpu="0/4"), applied("team", (), scope="shared", gpu="4/8")]

    (effect,) = increases(decided(REQUEST), {"metrics": {"gpu": "1"}}, quotas)

    [limit] = effect.other_limits
    assert not limit.enough
    assert mentions(limit.text, "garden-trial/team", "garden-trial/share", "5 left", "4 of 8")


def test_a_quota_that_only_warns_does_not_stand_in_the_way_of_a_grant() -> None:
    soft = applied("soft", (), scope="shared", gpu="8/8")
    soft["spec"]["action"] = "Warn"

    (effect,) = increases(decided(REQUEST), {"metrics": {"gpu": "1"}}, [SHARE, soft])

    assert effect.usable
    assert mentions(effect.other_limits[0].text, "garden-trial/soft", "0 of 8", "only warns")


def test_the_total_of_another_account_does_not_count() -> None:
    other = applied("total", ["other"], scope="secret", gpu="8/8")

    (effect,) = increases(decided(REQUEST), {"metrics": {"gpus": "8"}}, [SHARE, other])

    assert (effect.text, effect.other_limits) == ("from 12 to 20 (8 more)", [])


def test_a_new_decision_replaces_the_earlier_grant() -> None:
    request = decided(REQUEST, {"metrics": {"gpu": "8"}, "additionalLifetimeDays": 7})
    terms = {"metrics": {"gpu": "2"}, "additionalLifetimeDays": 3}

    gpu, days = increases(request, terms, [SHARE, applied("total", scope="secret", days=9)])

    assert (gpu.text, days.text) == ("from 4 to 6 (2 more)", "from 7 to 10 (3 more)")
    assert "12 of 6" in gpu.shortfall
    assert (gpu.usable, gpu.other_limits, days.usable) == (False, [], False)


def test_terms_that_the_api_refuses_have_no_effect() -> None:
    terms = {"metrics": {"gpu": "many", "cpu": "1"}}

    assert increases(decided(REQUEST), terms, [SHARE]) == []


def test_a_fraction_is_written_like_the_limits_beside_it() -> None:
    assert more_text({"metrics": {"cpu": "2500m"}}) == "2.5 more CPUs"
