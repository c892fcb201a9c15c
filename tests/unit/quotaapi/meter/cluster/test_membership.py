"""A meter may only write claims once its MeteredCluster has recorded the cluster's uid."""

from unittest.mock import Mock

import pytest

from quotaapi.meter.cluster.membership import Membership
from quotaapi.meter.settings import MeterSettings
from tests.helpers.facts import mentions
from tests.helpers.objects.builders import a_metered_cluster


@pytest.mark.parametrize(("shoot", "what_to_check"), [(None, "status"), (("garden-dev", "dev"), "Shoot")])
def test_a_meter_that_has_not_joined_says_what_to_check(shoot: tuple[str, str] | None, what_to_check: str) -> None:
    membership = Membership(Mock(), MeterSettings("east", shoot, cluster_uid="own"), changed=lambda: None)

    membership.informer.put(a_metered_cluster("east"))
    assert mentions(membership.fault, "east", what_to_check)

    membership.informer.put(a_metered_cluster("east") | {"status": {"clusterUID": "own"}})
    assert membership.fault == ""
