"""The readiness of a Meter whose resource the cluster does not serve as it says."""

import pytest

from quotaapi.meter.api_resources import ApiResource
from quotaapi.meter.runner import absence
from tests.helpers.facts import mentions

SERVED = {"v1": [{"name": "rayclusters", "kind": "RayCluster", "shortNames": ["ray"]}]}


@pytest.mark.parametrize(
    ("version", "plural", "ready", "reason", "facts"),
    [
        ("v2", "rayclusters", False, "VersionNotServed", ["v1", "v2", "spec.version"]),
        ("v1", "raycluster", False, "WrongName", ["rayclusters.ray.io"]),
        ("v2", "ray", False, "WrongName", ["rayclusters.ray.io"]),
        ("v1", "rayjobs", True, "Skipped", ["kubectl api-resources"]),
    ],
)
def test_only_a_resource_that_is_really_absent_is_skipped(version, plural, ready, reason, facts) -> None:
    found = absence(ApiResource("ray.io", version, plural), SERVED)

    assert found is not None
    assert (found.ready, found.reason) == (ready, reason)
    assert mentions(found.message, *facts)


def test_a_resource_that_is_served_is_not_skipped() -> None:
    assert absence(ApiResource("ray.io", "v1", "rayclusters"), SERVED) is None
