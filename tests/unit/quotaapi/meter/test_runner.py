"""The readiness of a Meter whose resource the cluster does not serve as it says."""

import pytest

from quotaapi.meter.keys import ApiResource
from quotaapi.meter.runner import absence

SERVED = {"v1": [{"name": "rayclusters", "kind": "RayCluster", "shortNames": ["ray"]}]}


@pytest.mark.parametrize(
    ("version", "plural", "ready", "advice"),
    [
        ("v2", "rayclusters", False, "as v1, but not as v2: change spec.version"),
        ("v1", "raycluster", False, "name it rayclusters.ray.io"),
        ("v2", "ray", False, "name it rayclusters.ray.io"),
        ("v1", "rayjobs", True, "the cluster does not have this resource"),
    ],
)
def test_only_a_resource_that_is_really_absent_is_skipped(version, plural, ready, advice) -> None:
    found = absence(ApiResource("ray.io", version, plural), SERVED)

    assert found is not None
    assert found.ready == ready
    assert advice in found.message


def test_a_resource_that_is_served_is_not_skipped() -> None:
    assert absence(ApiResource("ray.io", "v1", "rayclusters"), SERVED) is None
