"""The cases that `tests/e2e/workloads/test_deletion_policy.py` doesn't compare with the policy itself."""

import pytest

from quotaapi.cli.doctor.graceless import obstacle_in

MAIN = {"name": "main", "image": "main"}


@pytest.mark.parametrize(
    ("source", "is_obstacle"), [({"image": {"reference": "model"}}, True), ({"emptyDir": {}}, False)]
)
def test_only_an_image_volume_needs_a_grace_period(source, is_obstacle):
    assert bool(obstacle_in({"containers": [MAIN], "volumes": [{"name": "data", **source}]})) is is_obstacle


@pytest.mark.parametrize(("seconds", "is_obstacle"), [(5, False), (6, True)])
def test_a_probe_may_have_a_grace_period_of_five_seconds(seconds, is_obstacle):
    container = MAIN | {"livenessProbe": {"terminationGracePeriodSeconds": seconds}}

    assert bool(obstacle_in({"containers": [container]})) is is_obstacle
